package reporter

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"time"

	"ichor.maesh.dev/cmd/ichor/internal/agent/notify"
	"ichor.maesh.dev/internal/helper/sleep"
	"ichor.maesh.dev/problem/notice"
	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/statefile"
)

const (
	heartbeatInterval = time.Minute
	// maxPassAge exceeds the longest call that a pass waits for.
	maxPassAge = 15 * time.Minute
)

// sendHeartbeats pings the monitor while the agent works. A ping is never queued or retried, because
// a late one would be untrue. An agent that stops sends none, unless it was to run only once.
func (r *Reporter) sendHeartbeats(polling, sending context.Context, report func() reconcile.Report) {
	if r.config.Once {
		<-polling.Done()
		for slices.ContainsFunc(r.queues(), func(q *queue) bool { return !q.idle() }) && sleep.For(sending, r.config.Clock, time.Second) == nil {
		}
		r.heartbeat(sending, report())
		return
	}
	for wait := pollInterval; sleep.For(polling, r.config.Clock, wait) == nil; {
		if wait = pollInterval; r.heartbeat(polling, report()) {
			wait = heartbeatInterval
		}
	}
}

// heartbeat sends one ping if that is warranted, and reports whether it tried.
func (r *Reporter) heartbeat(ctx context.Context, report reconcile.Report) (tried bool) {
	defer r.config.Scrubber.Recover(func(text string) { r.config.Log.Error("the heartbeat failed; this is a bug in Ichor", "problem", text) })
	active := slices.ContainsFunc(report.Leases, func(l statefile.LeaseStatus) bool { return l.Held })
	if r.config.Once { // It has released its leases.
		active = slices.ContainsFunc(report.Clusters, func(c reconcile.ClusterReport) bool { return c.Ready.Reason != "Standby" })
	}
	if !active {
		return false // Another agent pings.
	}
	problem := stalled(report, r.config.Clock.Now(), r.config.Once)
	if problem == "" {
		problem = r.cannotNotify()
	}
	if tried = problem == ""; tried {
		if err := r.ping(ctx); err != nil && ctx.Err() == nil {
			problem = err.Error()
		}
	}
	if problem != r.heartbeatProblem && problem != "" && (tried || r.config.Clock.Since(r.started) > heartbeatInterval) {
		r.config.Log.Warn("the monitor has no heartbeat", "problem", problem)
		r.heartbeatProblem = problem
	} else if problem == "" {
		r.heartbeatProblem = ""
	}
	return tried
}

// stalled returns why the agent does not count as working, or "". A fault of a cluster is no reason.
func stalled(report reconcile.Report, now time.Time, once bool) string {
	if report.Git != "" && len(report.Clusters) == 0 {
		return "the repository has not been read"
	}
	for _, c := range report.Clusters {
		// A single run may have finished one cluster long before another.
		recent := now.Sub(c.Passes.LastWhole) <= maxPassAge || once && !c.Blocked && !c.Passes.LastWhole.IsZero()
		if own := c.Lease.Held || once && c.Ready.Reason != "Standby"; own && c.Ready.Reason != "NoCluster" && !recent {
			return "no recent pass of cluster " + c.Name + " has completed"
		}
	}
	return ""
}

// cannotNotify returns why a notification might not arrive, or "". After a lost message it queues
// one that says so, whose delivery shows that the receiver works again.
func (r *Reporter) cannotNotify() (problem string) {
	receivers := *r.receivers.Load()
	for position, q := range r.queues() {
		if position >= len(receivers) || !q.failing.Load() {
			continue
		}
		problem = "notifications to " + receivers[position].Name + " fail"
		if q.idle() {
			m := notify.Message{Title: "notifications were lost", Lines: []string{"Remedy: run 'ichor status' to see the open problems"}, Priority: notice.High}
			q.add(delivery{about: receivers[position].Name + ": " + m.Title, send: func(ctx context.Context) error { return r.send(ctx, position, m) }})
		}
	}
	return problem
}

func (r *Reporter) queues() []*queue {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.messages)
}

// ping returns errors without the URL, which is a secret.
func (r *Reporter) ping(ctx context.Context) error {
	address, err := r.config.Heartbeat()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, sendTimeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, address, nil)
	if err != nil {
		return errors.New("the URL is invalid")
	}
	// A redirect to a login page would appear to succeed.
	client := http.Client{Transport: r.transport, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	response, err := client.Do(request)
	if failed, is := errors.AsType[*url.Error](err); is {
		return r.config.Scrubber.Error(failed.Err)
	}
	defer response.Body.Close()
	if response.StatusCode/100 != 2 {
		return fmt.Errorf("the monitor answered with HTTP %d", response.StatusCode)
	}
	return nil
}
