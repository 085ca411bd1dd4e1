package foreground

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"ichor.maesh.dev/internal/file/boundedfile"
	"ichor.maesh.dev/internal/file/userfile"
	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/reconcile/runop"
	"ichor.maesh.dev/statefile/objectstore"
)

const (
	// agentTimeout bounds one question to an agent.
	agentTimeout = 15 * time.Second
	// maxAnswer bounds an agent's answer, in bytes.
	maxAnswer = 32 << 20
)

// LookInState reads a cluster's status from a state.
func LookInState(reader status.StatusReader, cluster string, scrubbed func(error) error) runop.Look {
	return func(ctx context.Context) (*status.ClusterStatus, error) {
		current, err := reader.Read(ctx, []string{cluster})
		if errors.Is(err, objectstore.ErrNotFound) {
			return &status.ClusterStatus{Name: cluster}, nil
		}
		if err != nil {
			return nil, scrubbed(err)
		}
		return &current.Clusters[0], nil
	}
}

// LookAtAgent reads a cluster's status from a running agent.
func LookAtAgent(agent, tokenFile, cluster string) runop.Look {
	client := &http.Client{Timeout: agentTimeout, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	return func(ctx context.Context) (*status.ClusterStatus, error) {
		request, err := http.NewRequestWithContext(ctx, http.MethodGet, strings.TrimRight(agent, "/")+"/api/v1/clusters/"+url.PathEscape(cluster), nil)
		if err != nil || request.URL.Host == "" {
			return nil, fmt.Errorf("--agent must be a URL such as http://127.0.0.1:4246")
		}
		if tokenFile != "" {
			text, err := boundedfile.Read(tokenFile)
			if err != nil {
				return nil, fmt.Errorf("--agent-token-file: %w", err)
			}
			tokens, err := userfile.Tokens(text)
			if err != nil {
				return nil, fmt.Errorf("--agent-token-file: %s: %w", tokenFile, err)
			}
			request.Header.Set("Authorization", "Bearer "+cmp.Or(tokens...))
		}
		answer, err := client.Do(request)
		if err != nil {
			return nil, fmt.Errorf("the agent at %s is unreachable: %w", request.URL.Host, errors.Unwrap(err))
		}
		defer answer.Body.Close()
		if answer.StatusCode == http.StatusNotFound {
			return &status.ClusterStatus{Name: cluster}, nil
		}
		if answer.StatusCode != http.StatusOK {
			return nil, fmt.Errorf("the agent at %s returned %s", request.URL.Host, answer.Status)
		}
		var status status.ClusterStatus
		if err := json.NewDecoder(io.LimitReader(answer.Body, maxAnswer)).Decode(&status); err != nil {
			return nil, fmt.Errorf("cannot read the status from the agent at %s: %w", request.URL.Host, err)
		}
		return &status, nil
	}
}
