package reconcile

import (
	"context"
	"sync"
	"time"

	"k8s.io/utils/clock"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/internal/secret/scrub"
	"ichor.maesh.dev/internal/secret/sealed"
	"ichor.maesh.dev/problem/notice"
	"ichor.maesh.dev/reconcile/gate"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/talos/secretbundle"
)

// This file has what an agent shares with the parts of its workers.

// runMode is how the agent runs. It is set before the leases are taken.
type runMode struct {
	// single is set if the agent ends by itself.
	single bool
	// runner is published with the progress.
	runner statefile.Runner
}

// keyring supplies the identities that decrypt files. It is safe for concurrent use.
type keyring struct {
	identities func() (*sealed.Identities, error)
	scrubber   *scrub.Scrubber

	// The scrubber knows the first hidden values that hiddenOf has decrypted.
	mu       sync.Mutex
	hiddenOf *sealed.Identities
	hidden   int
}

// hideOpened tells the scrubber the decrypted values, each once for all clusters.
func (k *keyring) hideOpened(identities *sealed.Identities) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.hiddenOf != identities {
		k.hiddenOf = identities
		k.hidden = 0
	}
	k.hidden = identities.HideNewIn(k.scrubber, k.hidden)
}

// inboxBell caches the answer of Config.Bell for all clusters. It is safe for concurrent use.
type inboxBell struct {
	ask    func(ctx context.Context) (uint64, error)
	clock  clock.PassiveClock
	maxAge time.Duration

	mu    sync.Mutex
	at    time.Time
	count uint64
	err   error
}

func (b *inboxBell) rings(ctx context.Context) (uint64, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if age := b.clock.Since(b.at); b.at.IsZero() || age < 0 || age >= b.maxAge {
		count, err := b.ask(ctx)
		if ctx.Err() != nil {
			return b.count, ctx.Err()
		}
		b.at = b.clock.Now()
		b.err = err
		if err == nil {
			b.count = count
		}
	}
	return b.count, b.err
}

// notifier connects the agent to notifications and the forge. Either function may be nil.
type notifier struct {
	send     func(notice.Message)
	refusal  func() string
	scrubber *scrub.Scrubber
}

func (n notifier) forgeProblem() string {
	if n.refusal == nil {
		return ""
	}
	return n.scrubber.Text(n.refusal())
}

// notify removes secrets from messages, and passes them on.
func (n notifier) notify(messages []notice.Message) {
	for _, m := range messages {
		m.Title = n.scrubber.Text(m.Title)
		m.Lines = xslices.Map(m.Lines, n.scrubber.Text)
		n.send(m)
	}
}

// stateOpener opens a cluster's state.
type stateOpener func(cluster string, bundle *secretbundle.Bundle) (gate.StateStore, error)

// redacting returns an opener whose stores remove secrets from what they write.
func (open stateOpener) redacting(scrubber *scrub.Scrubber) stateOpener {
	return func(cluster string, bundle *secretbundle.Bundle) (gate.StateStore, error) {
		store, err := open(cluster, bundle)
		if err != nil {
			return nil, err
		}
		return redactingStore{store, scrubber}, nil
	}
}
