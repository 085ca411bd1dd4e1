package reconcile

import "context"

// backgroundBackups takes the due backups of a foreground run beside its passes, which keep the
// status current and confirm tried configs.
type backgroundBackups struct {
	worker *worker
	// done is closed when the current round ends. It is nil without one.
	done   chan struct{}
	cancel context.CancelFunc
}

func (b *backgroundBackups) running() bool { return b.done != nil }

// advance starts a round, or notes the end of the current one. It never does both, so that a run
// can end even if every round is slow.
func (b *backgroundBackups) advance(ctx context.Context) {
	w := b.worker
	switch {
	case !w.writer.owns():
		b.stop()
	case b.running():
		select {
		case <-b.done:
			b.stop()
		default:
		}
	case w.backups.dueRound() != nil:
		b.start(ctx)
	}
}

// start waits briefly for the round, because most have nothing to do.
func (b *backgroundBackups) start(ctx context.Context) {
	w := b.worker
	ctx, b.cancel = context.WithCancel(ctx)
	b.done = make(chan struct{})
	go func(due func(context.Context), done chan struct{}) {
		defer close(done)
		due(ctx)
	}(w.backups.dueRound(), b.done)
	timer := w.clock.NewTimer(w.timing.Busy)
	defer timer.Stop()
	select {
	case <-b.done:
		b.stop()
	case <-timer.C():
	}
}

// stop ends the current round, if there is one, and takes its results into the report.
func (b *backgroundBackups) stop() {
	if !b.running() {
		return
	}
	b.cancel()
	<-b.done
	b.done = nil
	b.worker.reports.refresh()
}
