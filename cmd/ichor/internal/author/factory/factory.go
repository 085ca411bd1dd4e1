// Package factory registers schematics with an Image Factory. Validation and the agent do not use it.
package factory

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"

	"ichor.maesh.dev/schema/schematic"
)

// MismatchError means that the factory computed a different ID than Ichor.
type MismatchError struct{ Local, Remote string }

func (e *MismatchError) Error() string {
	return fmt.Sprintf("the factory registered the schematic as %s, but Ichor computes %s", e.Remote, e.Local)
}

// RefusedError means that the factory found a schematic invalid.
type RefusedError struct{ error }

// maxReply leaves room for a schematic that is escaped in JSON.
const maxReply = 2 << 20

// Push validates a schematic, registers it and returns its ID. A user and password in the URL are
// sent as basic authentication.
func Push(ctx context.Context, client *http.Client, factoryURL string, data []byte) (string, error) {
	id, err := schematic.ID(data)
	if err != nil {
		return "", err
	}
	base, err := parseURL(factoryURL)
	if err != nil {
		return "", err
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, base.JoinPath("schematics").String(), bytes.NewReader(data))
	if err != nil {
		return "", err
	}
	request.Header.Set("Content-Type", "application/yaml")
	response, err := client.Do(request)
	if err != nil {
		return "", err
	}
	defer func() { _ = response.Body.Close() }()
	body, err := io.ReadAll(io.LimitReader(response.Body, maxReply))
	if err != nil {
		return "", fmt.Errorf("read the response of %s: %w", base.Host, err)
	}
	var reply struct{ ID string }
	switch failure := fmt.Errorf("%s responded with status %d: %.200q", base.Host, response.StatusCode, bytes.TrimSpace(body)); {
	case response.StatusCode == http.StatusBadRequest:
		return "", &RefusedError{failure}
	case response.StatusCode != http.StatusCreated && response.StatusCode != http.StatusOK:
		return "", failure
	case json.Unmarshal(body, &reply) != nil || !schematic.IsID(reply.ID):
		return "", fmt.Errorf("%s did not return a schematic ID; check that it is an Image Factory", base.Host)
	case reply.ID != id:
		return "", &MismatchError{Local: id, Remote: reply.ID}
	}
	return id, nil
}

func parseURL(factoryURL string) (*url.URL, error) {
	base, err := url.Parse(factoryURL)
	if err != nil || base.Host == "" || base.Scheme != "https" && base.Scheme != "http" {
		return nil, errors.New("the factory must be an http or https URL") // err may contain a password
	}
	return base, nil
}
