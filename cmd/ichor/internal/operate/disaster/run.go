package disaster

import (
	"context"
	"errors"
	"fmt"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/recovery"
	"ichor.maesh.dev/statefile"
)

// Run carries out a proposal and returns the final marker.
func (r *Recovery) Run(ctx context.Context, p *Proposal) (*recovery.Marker, error) {
	m := p.Marker
	if p.Action == ReleaseLock {
		if err := r.release(ctx, m, "the recovery had already finished", r.fence(m.ID)); err != nil {
			return nil, r.stateError(err)
		}
		return m, nil
	}
	if err := r.storeReplaced(ctx, p); err != nil {
		return nil, err
	}
	if err := r.pin(ctx, m, p.Snapshot, p.spool); err != nil {
		return nil, err
	}
	// The marker does not show a restore that kept its own elsewhere.
	if last := r.lastRestore(ctx); last != nil && !last.At.Equal(r.restoredAt) {
		return nil, failure.Refuse(errors.New("another restore has finished since this one was planned; nothing was sent to any machine"), "check the cluster before recovering it again")
	}
	fence, err := r.takeFence(ctx, m)
	if err != nil {
		return nil, err
	}
	kubernetes, err := r.kubernetes(ctx, m.Machines)
	if err != nil {
		return nil, err
	}
	run := &recovery.Run{
		Nodes: r.nodes, Marker: r.marker, Fence: fence, Kubernetes: kubernetes, Config: r.config, Count: recovery.CountIn(p.spool), Say: r.progress,
		Clock: r.Clock, Clocks: statefile.SystemClocks(), Timing: r.Timing, Scrubber: r.source.Scrubber, Excluded: r.excluded(m),
	}
	if p.Snapshot != nil {
		run.Prepared = p.Snapshot.Prepared
	}
	if err := run.Begin(ctx, m); err != nil {
		return nil, failure.New(fmt.Errorf("%w; nothing was sent to any machine", err), "")
	}
	if p.abandonedPin != m.Pinned {
		r.deletePin(ctx, p.abandonedPin)
	}
	ended, err := run.Go(ctx)
	if err != nil {
		return nil, r.interrupted(err)
	}
	if ended.Recovered != nil {
		r.dropEarlierCAs(ctx, p, kubernetes)
		r.snapshotAfter(ctx, ended, p.spool)
	}
	what := "the cluster was recovered from " + ended.Snapshot.Name
	if ended.Recovered == nil {
		what = "the restore was cancelled and the old etcd is still in use"
	}
	if err := r.release(ctx, ended, what, fence); err != nil {
		return nil, failure.New(fmt.Errorf("%s: %s, but cannot release the lock: %w", r.Name, what, err), "")
	}
	return ended, nil
}

// release releases the cluster lock and deletes the snapshot copies that are no longer needed.
func (r *Recovery) release(ctx context.Context, ended *recovery.Marker, why string, fence recovery.Fence) error {
	last := r.lastRestore(ctx)
	if state, ok := fence.(*recovery.StateFence); ok {
		if err := r.recordExclusions(ctx, ended, state); err != nil {
			return err
		}
		if err := state.Release(ctx, why, r.record(ended)); err != nil {
			return err
		}
	}
	if ended.Recovered != nil {
		r.unpin(ctx, ended, last)
	}
	return nil
}

// interrupted adds the command that resumes the recovery to an error.
func (r *Recovery) interrupted(err error) error {
	var stopped *recovery.StoppedError
	var fenced *recovery.FenceError
	if errors.As(err, &stopped) || errors.As(err, &fenced) || errors.Is(err, recovery.ErrOtherDriver) {
		return failure.Refuse(fmt.Errorf("the recovery of %s did not finish: %w", r.Name, err), "resume with: "+r.ResumeCommand)
	}
	return failure.New(fmt.Errorf("the recovery of %s was interrupted: %w", r.Name, err), "resume with: "+r.ResumeCommand)
}

// snapshotAfter stores a snapshot of the recovered etcd, so that the default snapshot is not one of
// the data that was just replaced. A failure does not fail the recovery.
func (r *Recovery) snapshotAfter(ctx context.Context, ended *recovery.Marker, spool *backup.Spool) {
	why := "--file has no backup destination"
	if r.marker.destination != nil {
		name, err := r.storeSnapshot(ctx, ended.Machines, spool)
		if err == nil {
			r.progress("stored a snapshot of the recovered etcd: " + name)
			return
		}
		why = err.Error()
	}
	next := "run 'ichor backup now' once the agent is running"
	if r.state != nil {
		next = "the agent takes one when it starts"
	}
	r.progress(fmt.Sprintf("no snapshot of the recovered etcd was stored (%s); %s", why, next))
}

func (r *Recovery) storeSnapshot(ctx context.Context, machines []recovery.Machine, spool *backup.Spool) (string, error) {
	taken, err := backup.Take(ctx, r.members(machines), spool, r.source.Owner.Passphrase, r.Clock)
	if err != nil {
		return "", err
	}
	defer func() { _ = taken.Close() }()
	snapshot := r.describe(taken)
	return snapshot.Name, r.marker.destination.Store(ctx, snapshot, taken)
}
