// Package reporter turns an agent's reports into commit statuses and notifications. It only reads
// the agent's latest report, so a slow forge or receiver cannot delay a reconcile.
//
// cluster.go, findings.go and incidents.go decide what to send, without I/O. Queues send it.
package reporter

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"k8s.io/utils/clock"

	"ichor.maesh.dev/cmd/ichor/internal/forge"
	"ichor.maesh.dev/cmd/ichor/internal/notify"
	"ichor.maesh.dev/internal/scrub"
	"ichor.maesh.dev/internal/sleep"
	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/web"
)

const (
	pollInterval = 2 * time.Second
	// resendInterval is how often dropped commit statuses are queued again.
	resendInterval = time.Hour
	sendTimeout    = 20 * time.Second
	maxStatuses    = 20000
	maxMessages    = 200
)

// Config is what a Reporter needs. Forge and Receivers may be nil.
type Config struct {
	Forge Forge
	// Receivers returns the current receivers. It is called before each poll.
	Receivers func() ([]*notify.Receiver, error)
	// ProblemsOnly omits the messages about commits that succeeded.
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
	agent           problems

	sender   *statusSender
	statuses *queue
	// messages has a queue for each position in the list of receivers, so a retry uses a corrected URL.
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
	r.running.Go(func() {
		for last := false; !last; {
			last = sleep.For(polling, r.config.Clock, pollInterval) != nil
			r.poll(sending, report)
		}
		for _, q := range append(r.messages, r.statuses) {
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
	report := latest()
	r.loadReceivers(ctx)
	r.forgetDropped(now)
	for _, one := range report.Clusters {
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
		c, changed := c.observe(one, now)
		r.clusters[one.Name] = c
		for _, update := range changed.statuses {
			if r.statuses != nil {
				r.statuses.add(r.sender.delivery(one.Name, update))
			}
		}
		if !r.config.ProblemsOnly {
			r.notify(changed.successes, true)
		}
		r.notify(changed.incidents, false)
	}
	var messages []notify.Message
	r.agent, messages = r.agent.advance(agentFindings(report, r.agent), now)
	r.notify(messages, false)
}

// forgetDropped makes the next diff repeat dropped statuses, so that no commit stays pending after an outage.
func (r *Reporter) forgetDropped(now time.Time) {
	if r.statuses == nil || now.Sub(r.resent) < resendInterval {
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
	r.receivers.Store(&receivers)
	always := func(error) (time.Duration, bool) { return 0, true }
	for len(r.messages) < len(receivers) {
		r.messages = append(r.messages, r.startQueue(ctx, &queue{limit: maxMessages, retry: always, counts: &r.messageCounts}))
	}
}

func (r *Reporter) notify(messages []notify.Message, minor bool) {
	for _, m := range messages {
		// Secrets are removed first, because rendering may alter them.
		clean := notify.Message{Title: r.config.Scrubber.Text(m.Title)}
		for _, line := range m.Lines {
			clean.Lines = append(clean.Lines, r.config.Scrubber.Text(line))
		}
		for n, receiver := range *r.receivers.Load() {
			r.messages[n].add(delivery{minor: minor, about: receiver.Name + ": " + clean.Title,
				send: func(ctx context.Context) error { return r.send(ctx, n, clean) }})
		}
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
