package talos

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strconv"

	"ichor.maesh.dev/talos/secretbundle"
)

// ProbeCAs returns the stage of the bundle's rotation that a server shows on new connections, one
// with a client certificate from each CA. Existing connections prove nothing, because they survive
// a change of CA. The server is the Talos API or, for the Kubernetes CA, the API server at apiPort.
func (c *Client) ProbeCAs(ctx context.Context, target Target, apiPort int) (secretbundle.CAStage, error) {
	old, next := c.bundle.Sides()
	if next == nil {
		return secretbundle.CAOld, errors.New("there is no next secrets bundle")
	}
	servesNew := true
	accepts := func(client *secretbundle.Bundle) (bool, error) {
		choose := func(server *secretbundle.Bundle) *secretbundle.Bundle {
			servesNew = servesNew && server == next
			return client
		}
		if c.bundle.Rotation().Authority == secretbundle.AuthorityTalos {
			return c.talosAccepts(ctx, target, choose)
		}
		return c.kubernetesAccepts(ctx, net.JoinHostPort(target.Host(), strconv.Itoa(apiPort)), choose)
	}
	acceptsOld, err := accepts(old)
	if err != nil {
		return secretbundle.CAOld, err
	}
	acceptsNew, err := accepts(next)
	switch {
	case err != nil || !acceptsNew:
		return secretbundle.CAOld, err
	case !servesNew:
		return secretbundle.CAAccept, nil
	case acceptsOld:
		return secretbundle.CAIssue, nil
	}
	return secretbundle.CADrop, nil
}

func (c *Client) talosAccepts(ctx context.Context, target Target, choose chooseIssuer) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, c.limits.dial+c.limits.read)
	defer cancel()
	config, err := c.talosTLS(target, secretbundle.RoleReader, choose)
	if err != nil {
		return false, err
	}
	session, err := c.connect(ctx, target, string(secretbundle.RoleReader), false, config)
	if dial, ok := errors.AsType[*dialFailure](err); ok && isCertificateDemand(dial.err) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	defer session.Close()
	_, err = session.UUID(ctx)
	return err == nil, err
}

func (c *Client) kubernetesAccepts(ctx context.Context, address string, choose chooseIssuer) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, c.limits.dial+c.limits.read)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://"+address+"/api", nil)
	if err != nil {
		return false, err
	}
	response, err := (&http.Transport{TLSClientConfig: c.kubernetesTLS(choose), DisableKeepAlives: true}).RoundTrip(request)
	if err != nil {
		return false, fmt.Errorf("cannot reach the API server at %s: %s", address, sane(c.scrubber, err.Error()))
	}
	defer response.Body.Close()
	if code := response.StatusCode; code != http.StatusOK && code != http.StatusUnauthorized {
		return false, fmt.Errorf("HTTP %d from %s", code, address)
	}
	return response.StatusCode == http.StatusOK, nil
}
