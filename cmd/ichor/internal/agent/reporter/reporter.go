// Package reporter delivers an agent's notifications, and turns its reports into commit statuses.
// Queues send both, so a slow forge or receiver cannot delay a reconcile.
package reporter

import (
	"context"
	"log/slog"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"k8s.io/utils/clock"

	"ichor.maesh.dev/cmd/ichor/internal/agent/forge"
	"ichor.maesh.dev/cmd/ichor/internal/agent/notify"
	"ichor.maesh.dev/internal/helper/sleep"
	"ichor.maesh.dev/internal/secret/scrub"
	"ichor.maesh.dev/problem/notice"
	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/web"
	"ichor.maesh.dev/web/ui"
)

const (
	pollInterval = 2 * time.Second
	// resendInterval is how often dropped commit statuses are queued again.
	resendInterval = time.Hour
	// afterNewToken lets a request with the old token end before they are.
	afterNewToken = 5 * time.Second
	sendTimeout   = 20 * time.Second
	maxStatuses   = 20000
	maxMessages   = 200
)

// Config is what a Reporter needs. Forge and Receivers may be nil.
type Config struct {
	Forge Forge
	// Token returns the forge's token, so that its replacement is noticed. It may be nil.
	Token func() (string, error)
	// URL is where people reach the agent's web UI, without a trailing slash, or "".
	URL string
	// Receivers returns the current receivers. It is called before each poll.
	Receivers func() ([]*notify.Receiver, error)
	// Heartbeat, if set, returns the URL of a monitor. Once marks an agent that exits after one run.
	Heartbeat func() (string, error)
	Once      bool
	// ProblemsOnly omits the messages of low priority.
	ProblemsOnly bool
	Clock        clock.Clock
	Log          *slog.Logger
	Scrubber     *scrub.Scrubber
}

// Reporter reports for one agent.
type Reporter struct {
	config                      Config
	statusCounts, messageCounts counters
	// receivers holds the last valid list, and receiversProblem why a newer one is not.
	receivers        atomic.Pointer[[]*notify.Receiver]
	receiversProblem string

	started, resent time.Time
	clusters        map[string]cluster
	// token is the forge's token at the last poll.
	token string

	// transport is nil except in tests. heartbeatProblem is the last one that was logged.
	transport        http.RoundTripper
	heartbeatProblem string

	sender   *statusSender
	statuses *queue
	// mu guards messages, which has a queue for each position in the list of receivers, so that a
	// retry uses a corrected URL.
	mu       sync.Mutex
	messages []*queue
	running  sync.WaitGroup
}

// New returns a reporter. Results from before this call are not announced.
func New(config Config) *Reporter {
	now := config.Clock.Now()
	r := &Reporter{config: config, started: now, resent: now, clusters: map[string]cluster{}, sender: &statusSender{forge: config.Forge, clock: config.Clock}}
	r.receivers.Store(&[]*notify.Receiver{})
	return r
}

// Start polls report until stop is called. Stop polls once more, and waits for the queues to empty, at most for timeout.
func (r *Reporter) Start(ctx context.Context, report func() reconcile.Report) (stop func(timeout time.Duration)) {
	sending, abort := context.WithCancel(context.WithoutCancel(ctx))
	polling, stopPolling := context.WithCancel(sending)
	if r.config.Forge != nil {
		r.statuses = r.startQueue(sending, &queue{limit: maxStatuses, minorLast: true, retry: forge.Retry, counts: &r.statusCounts})
	}
	r.loadReceivers(sending)
	if r.config.Heartbeat != nil {
		r.running.Go(func() { r.sendHeartbeats(polling, sending, report) })
	}
	r.running.Go(func() {
		for last := false; !last; {
			last = sleep.For(polling, r.config.Clock, pollInterval) != nil
			r.poll(sending, report)
		}
		for _, q := range append(slices.Clone(r.messages), r.statuses) {
			if q != nil {
				q.close()
			}
		}
	})
	return func(timeout time.Duration) {
		defer abort()
		stopPolling()
		go func() {
			_ = sleep.For(sending, r.config.Clock, timeout)
			abort()
		}()
		r.running.Wait()
	}
}

func (r *Reporter) startQueue(ctx context.Context, q *queue) *queue {
	q.clock, q.log, q.wake = r.config.Clock, r.config.Log, make(chan struct{}, 1)
	q.byKey, q.dropped = map[string]*delivery{}, map[string]bool{}
	r.running.Go(func() { q.run(ctx) })
	return q
}

func (r *Reporter) poll(ctx context.Context, latest func() reconcile.Report) {
	defer r.config.Scrubber.Recover(func(text string) { r.config.Log.Error("reporting failed; this is a bug in Ichor", "problem", text) })
	now := r.config.Clock.Now()
	r.loadReceivers(ctx)
	if r.statuses == nil {
		return
	}
	r.forgetDropped(now)
	for _, one := range latest().Clusters {
		c, known := r.clusters[one.Name]
		if !known {
			c.since = r.started.Truncate(time.Millisecond) // The precision of stored times.
		}
		if one.Ready.Reason == "Standby" {
			if !one.Lease.Held {
				r.clusters[one.Name] = cluster{since: now.Truncate(time.Millisecond)}
			}
			continue
		}
		c, updates := c.observe(one, now)
		r.clusters[one.Name] = c
		for _, update := range updates {
			r.statuses.add(r.sender.delivery(one.Name, r.link(one.Name, "/history"), update))
		}
	}
}

// link returns the URL of a cluster's page, of the fleet's if cluster is "", or "" if the agent has none.
func (r *Reporter) link(cluster, page string) string {
	if r.config.URL == "" || cluster == "" {
		return r.config.URL
	}
	return r.config.URL + ui.ClusterURL(cluster) + page
}

// ForgeProblem returns why the forge refuses commit statuses, or "".
func (r *Reporter) ForgeProblem() string {
	if refusal := r.sender.refusal.Load(); refusal != nil {
		return *refusal
	}
	return ""
}

// tokenReplaced reports whether the token differs from that of the last poll, and then forgets its refusal.
func (r *Reporter) tokenReplaced() bool {
	if r.config.Token == nil {
		return false
	}
	token, err := r.config.Token()
	if err != nil || token == r.token {
		return false
	}
	r.token = token
	r.sender.refusal.Store(nil)
	return true
}

// forgetDropped makes the next diff repeat dropped statuses, so that no commit stays pending after
// an outage or a refused token.
func (r *Reporter) forgetDropped(now time.Time) {
	if r.tokenReplaced() {
		r.resent = now.Add(afterNewToken - resendInterval)
	}
	if now.Sub(r.resent) < resendInterval {
		return
	}
	r.resent = now
	dropped := r.statuses.takeDropped()
	for name, c := range r.clusters {
		for commit := range c.posted {
			if dropped[statusKey(name, commit)] {
				delete(c.posted, commit)
			}
		}
	}
}

func (r *Reporter) loadReceivers(ctx context.Context) {
	if r.config.Receivers == nil {
		return
	}
	receivers, err := r.config.Receivers()
	if err != nil {
		if r.receiversProblem != err.Error() {
			r.config.Log.Error("cannot reload the receivers; using the previous ones", "problem", err)
		}
		r.receiversProblem = err.Error()
		return
	}
	r.receiversProblem = ""
	r.mu.Lock()
	defer r.mu.Unlock()
	r.receivers.Store(&receivers)
	always := func(error) (time.Duration, bool) { return 0, true }
	for len(r.messages) < len(receivers) {
		r.messages = append(r.messages, r.startQueue(ctx, &queue{limit: maxMessages, retry: always, counts: &r.messageCounts}))
	}
}

// Notify queues a message for each receiver. It does not block, and must follow Start.
func (r *Reporter) Notify(n notice.Message) {
	minor := n.Priority == notice.Low
	if minor && r.config.ProblemsOnly {
		return
	}
	m := notify.Message{Title: n.Title, Lines: n.Lines, Priority: n.Priority, Link: r.link(n.Cluster, "")}
	r.mu.Lock()
	defer r.mu.Unlock()
	for position, receiver := range *r.receivers.Load() {
		r.messages[position].add(delivery{minor: minor, about: receiver.Name + ": " + m.Title,
			send: func(ctx context.Context) error { return r.send(ctx, position, m) }})
	}
}

func (r *Reporter) send(ctx context.Context, position int, m notify.Message) error {
	receivers := *r.receivers.Load()
	if position >= len(receivers) {
		return nil // It was removed from the file.
	}
	ctx, cancel := context.WithTimeout(ctx, sendTimeout)
	defer cancel()
	return receivers[position].Send(ctx, m)
}

// Deliveries returns the counts for each kind of target that is configured.
func (r *Reporter) Deliveries() []web.Deliveries {
	var list []web.Deliveries
	add := func(target string, c *counters) {
		list = append(list, web.Deliveries{Target: target, Delivered: c.delivered.Load(), Failed: c.failed.Load(), Dropped: c.dropped.Load()})
	}
	if r.config.Forge != nil {
		add("forge", &r.statusCounts)
	}
	if r.config.Receivers != nil {
		add("notification", &r.messageCounts)
	}
	return list
}
