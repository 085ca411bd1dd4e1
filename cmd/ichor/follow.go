package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"ichor.maesh.dev/cmd/ichor/internal/access"
	"ichor.maesh.dev/cmd/ichor/internal/progress"
	"ichor.maesh.dev/internal/userfile"
	"ichor.maesh.dev/operation"
	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/reconcile/runop"
	"ichor.maesh.dev/statefile"
)

const (
	// askAgent bounds one question to an agent.
	askAgent = 15 * time.Second
	// maxAnswer bounds an agent's answer, in bytes.
	maxAnswer = 32 << 20
)

// followFlags say how an operation is followed.
type followFlags struct {
	follow           bool
	agent, tokenFile string
}

func (f *followFlags) add(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.BoolVarP(&f.follow, "follow", "f", false, "print progress until the operation ends or pauses, running it if there is no agent; exit 1 unless it completes")
	flags.StringVar(&f.agent, "agent", "", "follow through the agent at this URL, instead of the state")
	flags.StringVar(&f.tokenFile, "agent-token-file", "", "file with an access token for --agent")
}

// look says how a cluster stands: by an agent where one is named, else by the state.
func (r *runOpRun) look() runop.Look {
	cluster := r.Draft.Target.Cluster
	if r.f.follow.agent != "" {
		return r.f.follow.askAgent(cluster.Name())
	}
	return lookInto(r.store, cluster.Name(), func(string) (*statefile.Sealer, error) {
		return access.FleetSealer(r.workspace.Fleet, cluster.Object, r.f.state.identities)
	}, r.scrubber.Error)
}

// lookInto reads how a cluster stands from a state.
func lookInto(store statefile.Store, cluster string, sealer func(string) (*statefile.Sealer, error), scrubbed func(error) error) runop.Look {
	reader := reconcile.StatusReader{Store: store, Sealer: sealer}
	return func(ctx context.Context) (*reconcile.ClusterStatus, error) {
		status, err := reader.Read(ctx, []string{cluster})
		if errors.Is(err, statefile.ErrNotFound) {
			return &reconcile.ClusterStatus{Name: cluster}, nil
		}
		if err != nil {
			return nil, scrubbed(err)
		}
		return &status.Clusters[0], nil
	}
}

// askAgent reads how a cluster stands from a running agent.
func (f *followFlags) askAgent(cluster string) runop.Look {
	client := &http.Client{Timeout: askAgent, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	return func(ctx context.Context) (*reconcile.ClusterStatus, error) {
		request, err := http.NewRequestWithContext(ctx, http.MethodGet, strings.TrimRight(f.agent, "/")+"/api/v1/clusters/"+url.PathEscape(cluster), nil)
		if err != nil || request.URL.Host == "" {
			return nil, fmt.Errorf("--agent must be a URL such as http://127.0.0.1:4246")
		}
		if f.tokenFile != "" {
			text, err := os.ReadFile(f.tokenFile)
			if err != nil {
				return nil, fmt.Errorf("--agent-token-file: %w", err)
			}
			tokens, err := userfile.Tokens(text)
			if err != nil {
				return nil, fmt.Errorf("--agent-token-file: %s: %w", f.tokenFile, err)
			}
			request.Header.Set("Authorization", "Bearer "+cmp.Or(tokens...))
		}
		answer, err := client.Do(request)
		if err != nil {
			return nil, fmt.Errorf("the agent at %s is unreachable: %w", request.URL.Host, errors.Unwrap(err))
		}
		defer answer.Body.Close()
		if answer.StatusCode == http.StatusNotFound {
			return &reconcile.ClusterStatus{Name: cluster}, nil
		}
		if answer.StatusCode != http.StatusOK {
			return nil, fmt.Errorf("the agent at %s returned %s", request.URL.Host, answer.Status)
		}
		var status reconcile.ClusterStatus
		if err := json.NewDecoder(io.LimitReader(answer.Body, maxAnswer)).Decode(&status); err != nil {
			return nil, fmt.Errorf("cannot read the status from the agent at %s: %w", request.URL.Host, err)
		}
		return &status, nil
	}
}

// followOperation shows how an operation goes on. It ends with 0 where it completed (or rests, its machine being off), with 1 where
// it didn't, and with 2 where nobody waited for the end.
func (a *app) followOperation(ctx context.Context, f *followFlags, look runop.Look, cluster, name, digest string) error {
	waiting, giveUp := context.WithCancelCause(ctx)
	defer giveUp(nil)
	start := a.clock.Now()
	watch := func(ctx context.Context) (*reconcile.ClusterStatus, error) {
		status, err := look(ctx)
		if err == nil {
			if gone := unattended(status, digest, a.clock.Since(start)); gone != nil {
				giveUp(gone)
			}
		}
		return status, err
	}
	follower := runop.Follower{Look: watch, Clock: a.clock, Say: func(at time.Time, text string) {
		fmt.Fprintf(a.out, "%s  %s\n", at.UTC().Format(time.RFC3339), a.clean(text))
	}}
	stop := func() {}
	if !a.verbose {
		d := &clusterDisplay{app: a, tracker: progress.Tracker{Only: []string{digest}}}
		d.Display, stop = a.startDisplay(a.out)
		follower.Look, follower.Say = d.following(watch, cluster, digest)
	}
	op, err := follower.Follow(waiting, digest)
	stop()
	switch {
	case err != nil && ctx.Err() == nil:
		return context.Cause(waiting)
	case err != nil:
		return cannot(fmt.Errorf("stopped following %s; that does not cancel it", name), "to follow it again, run 'ichor operation get "+name+" --follow'")
	}
	return a.reportOperation(cluster, op)
}

// following returns what a follower needs to show an operation. Its messages matter only while the
// status lacks the operation.
func (d *clusterDisplay) following(look runop.Look, cluster, digest string) (runop.Look, func(time.Time, string)) {
	unseen, failure := false, ""
	observe := func(ctx context.Context) (*reconcile.ClusterStatus, error) {
		status, err := look(ctx)
		if unseen = false; err != nil {
			if failure != err.Error() && ctx.Err() == nil {
				d.fail("cannot read the status, and will try again: " + err.Error())
			}
			failure = err.Error()
			return nil, err
		}
		failure = ""
		if unseen = !slices.ContainsFunc(status.Operations, func(op reconcile.OperationStatus) bool { return op.Digest == digest }); !unseen {
			d.observe(*status)
		}
		return status, nil
	}
	return observe, func(_ time.Time, text string) {
		if unseen {
			d.wait(cluster, text)
		}
	}
}

// unattended returns an error if an operation needs more work, and no process is left to do it.
func unattended(c *reconcile.ClusterStatus, digest string, waited time.Duration) error {
	if slices.ContainsFunc(c.Operations, func(op reconcile.OperationStatus) bool {
		return op.Digest == digest && op.Phase != string(statefile.OperationPending) && op.Phase != string(statefile.OperationRunning)
	}) {
		return nil
	}
	if c.Freshness == nil && c.ID == "" && waited >= agentGrace || c.Freshness != nil && c.Freshness.Agentless && !c.Freshness.Shared {
		return &exitError{code: exitWaiting, err: fmt.Errorf("%w, so the operation waits", errAgentGone), hint: "run 'ichor apply'"}
	}
	return agentGone(c, waited)
}

// reportOperation returns nil if an operation has succeeded, and prints how to continue one that has not.
func (a *app) reportOperation(cluster string, op *reconcile.OperationStatus) error {
	switch statefile.OperationPhase(op.Phase) {
	case statefile.OperationCompleted, statefile.OperationShutDown:
		return nil
	case statefile.OperationPending, statefile.OperationRunning:
		return &exitError{code: exitWaiting, err: fmt.Errorf("%s waits: %s", op.Name, op.Message), hint: "resolve that, and run 'ichor apply'"}
	case statefile.OperationPaused:
		fmt.Fprintln(a.err, "To resume or cancel it:")
		for _, command := range runop.Next(cluster, *op) {
			fmt.Fprintf(a.err, "  %s\n", a.clean(forTyping(command)))
		}
	case statefile.OperationRefused:
		if way := refusalRemedy(operation.Reason(op.FailureReason)); way != "" {
			fmt.Fprintf(a.err, "  → %s\n", way)
		}
	}
	return errNo
}
