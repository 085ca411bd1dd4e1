package disaster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/backup/revision"
	"ichor.maesh.dev/cmd/ichor/internal/checkout/snapshots"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/internal/helper/sleep"
	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/kube/storage"
	"ichor.maesh.dev/problem/reason"
	"ichor.maesh.dev/recovery"
	"ichor.maesh.dev/recovery/restorecheck"
	"ichor.maesh.dev/talos/bundles"
)

// How long Prepare waits for the control planes to answer.
const (
	answerTimeout = 10 * time.Minute
	dryRunTimeout = 20 * time.Second
)

// Action is what Run does with a proposal.
type Action int

// The actions. ReleaseLock is for a recovery whose process died after it had finished.
const (
	Start Action = iota + 1
	Resume
	ReleaseLock
)

// Proposal is what a recovery would do. The caller must close it.
type Proposal struct {
	Action Action
	Marker *recovery.Marker
	// Snapshot is nil if none is needed any more.
	Snapshot *snapshots.Prepared
	// Plan and Listed, the stored snapshots from newest to oldest, are set for Start.
	Plan   recovery.Plan
	Listed []backup.Snapshot
	// Loss is what the wipes that this run allows would destroy besides etcd's data.
	Loss storage.Loss
	// Replaced is the etcd data that those wipes erase.
	Replaced Replaced

	spool *backup.Spool
	// abandonedPin is the snapshot copy of the recovery that StartOver replaces.
	abandonedPin string
}

// Close deletes the decrypted snapshot, and the spooled copy of the replaced data.
func (p *Proposal) Close() {
	p.Replaced.close()
	if p.Snapshot != nil {
		_ = p.Snapshot.Close()
	}
}

// Prepare plans a new recovery, or the rest of the one in progress. It changes nothing, but
// except in a dry run it probes the bucket with a temporary object.
func (r *Recovery) Prepare(ctx context.Context) (*Proposal, error) {
	if last := r.lastRestore(ctx); last != nil {
		r.restoredAt = last.At
	}
	found, err := r.findMarker(ctx)
	switch {
	case errors.Is(err, errReadOnlyMarker):
		return nil, failure.Refuse(err, "use credentials with write access; if the bucket is a replica and that "+
			"restore is no longer running, download a snapshot with 'ichor backup get' and recover with --file")
	case errors.Is(err, recovery.ErrOtherRestore):
		return nil, failure.Refuse(err, "let the agent finish it, or follow the instructions in 'ichor status'")
	case err != nil:
		return nil, failure.New(err, "")
	case found != nil && found.Cluster.Name != r.Name && (!r.UseFleet || found.Phase != recovery.PhaseDone):
		return nil, failure.Refuse(fmt.Errorf("%s belongs to a recovery of %s, not %s", backup.DisplayLocation(r.marker.Location()), found.Cluster.Name, r.Name),
			"set --cluster "+found.Cluster.Name)
	case found != nil && found.Phase != recovery.PhaseDone && !r.StartOver:
		return r.prepareResume(ctx, found)
	case found != nil && found.Phase == recovery.PhaseDone && r.state != nil:
		holder, _, err := recovery.Standing(ctx, r.state)
		if err != nil {
			return nil, r.stateError(err)
		}
		if holder == found.ID {
			return &Proposal{Action: ReleaseLock, Marker: found}, nil
		}
	}
	return r.prepareStart(ctx, found)
}

func (r *Recovery) prepareResume(ctx context.Context, found *recovery.Marker) (*Proposal, error) {
	switch {
	case found.Cluster.ID != r.source.Owner.ClusterID:
		return nil, failure.Refuse(fmt.Errorf("%s belongs to a recovery of another cluster", backup.DisplayLocation(r.marker.Location())), "use that cluster's bundle")
	case r.Snapshot != "latest" && r.Snapshot != found.Snapshot.Name:
		return nil, failure.Refuse(fmt.Errorf("a recovery from %s is in progress", found.Snapshot.Name), "omit --snapshot to resume it, or add "+
			"--start-over")
	case r.Target != "" && (r.Target != found.Target || slices.Contains(r.Without, r.Target)):
		return nil, failure.Refuse(fmt.Errorf("the recovery in progress has the target %s", found.Target), "omit --target to resume it, or add --start-over")
	}
	if r.FromSurvivor {
		if err := r.resumesSurvivor(found); err != nil {
			return nil, err
		}
	}
	if !r.DryRun {
		r.source.Noticef("Resuming the recovery of %s from %s, started at %s (%s)", r.Name, found.Snapshot.Name,
			found.Began.Format(time.RFC3339), found.Phase)
	}
	if found.Problem != "" {
		r.source.Noticef("  the last run stopped: %s", found.Problem)
	}
	target, allowed := found.Target, len(found.Wipe)
	if err := r.adjust(found); err != nil {
		return nil, err
	}
	state, err := r.loadState(ctx)
	if err != nil {
		return nil, err
	}
	if r.superseded(found, state) {
		return nil, failure.Refuse(fmt.Errorf("another restore has replaced the recovery in %s", r.WorkDir), "add --start-over if the cluster must be recovered again")
	}
	if err := found.RaiseAbove(max(state.RaisedRevision, r.MinRevision)); err != nil {
		return nil, failure.New(err, "")
	}
	if max(found.Snapshot.Raised, found.Snapshot.Revision) < r.MinRevision {
		return nil, failure.Refuse(errors.New("--min-revision can no longer be applied to the recovery in progress"), "omit the flag, or add --start-over")
	}
	found.Resume(r.Clock.Now(), found.Pause)
	spool, err := backup.OpenSpool(r.SpoolDir)
	if err != nil {
		return nil, failure.New(err, "set --spool to another directory")
	}
	ready, err := r.prepareAgain(ctx, found, spool)
	if err != nil {
		return nil, err
	}
	if ready != nil && found.Recovered == nil {
		if err := r.recheckEtcd(ctx, found, ready, found.Target != target); err != nil {
			_ = ready.Close()
			return nil, failure.Refuse(err, "to use another snapshot, add --start-over")
		}
	}
	p := &Proposal{Action: Resume, Marker: found, Snapshot: ready, spool: spool}
	if len(found.Wipe) > allowed { // The earlier wipes were accepted when they were added.
		p.Loss = r.loss(ctx, found.Machines, found.Wipe, ready)
		if p.Replaced, err = r.copyReplaced(ctx, found.Machines, found.Wipe[allowed:], spool); err != nil {
			p.Close()
			return nil, err
		}
	}
	return p, nil
}

// recheckEtcd repeats the etcd version check, because machines may have been reinstalled since the
// recovery began. With retarget, it also chooses the machine that recovers.
func (r *Recovery) recheckEtcd(ctx context.Context, m *recovery.Marker, ready *snapshots.Prepared, retarget bool) error {
	plan := recovery.Assess(recovery.Assessment{Machines: m.Machines, Seen: recovery.LookAt(ctx, r.nodes, m.Machines, r.config)})
	if retarget {
		m.Target = plan.Target
	}
	return plan.Releases.Check(restorecheck.Snapshot{Storage: ready.Before.StorageVersion}, false)
}

// adjust applies changed addresses, Wipe and Without to the marker.
func (r *Recovery) adjust(m *recovery.Marker) error {
	if err := r.checkNames(m.Machines); err != nil {
		return err
	}
	if err := m.Leave(r.Without); err != nil {
		return failure.Refuse(err, "power it off permanently, then rerun with --start-over and --without")
	}
	if len(r.ControlPlanes) > 0 {
		for _, given := range r.machines {
			at := slices.IndexFunc(m.Machines, func(one recovery.Machine) bool { return one.Name == given.Name })
			if at < 0 {
				return failure.Refuse(fmt.Errorf("the recovery in progress does not use %s", given.Name), "add --start-over to recover from this snapshot")
			}
			m.Machines[at].Endpoint = given.Endpoint
		}
	}
	m.Wipe = xslices.AppendNew(m.Wipe, r.Wipe...)
	return nil
}

func (r *Recovery) prepareStart(ctx context.Context, before *recovery.Marker) (*Proposal, error) {
	if err := r.checkNames(r.machines); err != nil {
		return nil, err
	}
	spool, err := backup.OpenSpool(r.SpoolDir)
	if err != nil {
		return nil, failure.New(err, "set --spool to another directory")
	}
	state, err := r.loadState(ctx)
	if err != nil {
		return nil, err
	}
	last := before
	if shared := r.marker.shared; shared != nil && (last == nil || shared.Began.After(last.Began)) {
		last = shared
	}
	assessment := recovery.Assessment{Machines: r.machines, Wipe: r.Wipe, Mark: r.mark, Target: r.Target, LastTarget: recovery.LastTarget(last, state.LastRestore)}
	assessment.TakenFrom = map[string]string{}
	for name, m := range state.Machines {
		assessment.TakenFrom[name] = m.TakenFrom
	}
	if r.NewState {
		assessment.Mark = ""
	}
	plan, err := r.assess(ctx, assessment)
	if err != nil {
		return nil, err
	}
	if len(plan.Blockers) > 0 {
		return nil, failure.Refuse(fmt.Errorf("cannot start the recovery; nothing was changed: %s", strings.Join(plan.Blockers, "; ")), r.blockedHint(plan))
	}
	known := r.revisions(ctx, state, before)
	p := &Proposal{Action: Start, Plan: plan, Listed: r.marker.snapshots, spool: spool}
	if err := r.prepareData(ctx, p, known.Known); err != nil {
		p.Close()
		return nil, err
	}
	ready := p.Snapshot
	m := &recovery.Marker{
		Cluster:  recovery.Cluster{Name: r.Name, ID: r.source.Owner.ClusterID},
		Snapshot: recovery.Snapshot{Name: ready.Name, SHA256: ready.Digest, Revision: ready.Before.Revision, Keys: ready.Before.Keys},
		Machines: plan.Machines, Target: plan.Target, Wipe: r.Wipe, Workers: r.workers,
	}
	m.Snapshot.Raise(ready.After.Revision, known.LastRestore)
	versions := restorecheck.SnapshotOf(ready.Before, ready.Listed)
	m.Downgrade = plan.Releases.Downgrade(versions, r.kubernetesVersion)
	p.Plan.Lines = append(p.Plan.Lines, plan.Releases.DescribeKubernetes(versions, m.Downgrade))
	p.Marker = m
	p.Loss = r.loss(ctx, plan.Machines, r.Wipe, ready)
	if before != nil {
		m.Driver.Epoch = before.Driver.Epoch
	}
	if before != nil && before.Phase != recovery.PhaseDone {
		m.ID, p.abandonedPin = before.ID, before.Pinned // It holds the lock.
	}
	return p, nil
}

// prepareData copies the data that the recovery replaces, and prepares and checks the data that it restores.
func (r *Recovery) prepareData(ctx context.Context, p *Proposal, known revision.Known) (err error) {
	if p.Replaced, err = r.copyReplaced(ctx, p.Plan.Machines, r.Wipe, p.spool); err != nil {
		return err
	}
	if kept := p.Replaced.Entry; kept != nil {
		known.NewestListed = max(known.NewestListed, kept.Revision)
	}
	raise := func(own int64) (int64, error) {
		if !r.BumpRevision {
			return 0, nil
		}
		known.Snapshot = own
		return revision.Target(known)
	}
	if r.FromSurvivor {
		p.Snapshot, err = r.prepareSurvivor(ctx, p.Replaced, p.spool, raise)
	} else {
		p.Snapshot, err = r.source.Prepare(ctx, r.Snapshot, p.spool, raise)
	}
	if err != nil {
		return err
	}
	return r.checkSnapshot(ctx, p.Snapshot, p.Plan)
}

// checkSnapshot refuses a snapshot of another cluster, or one that the machines cannot run.
func (r *Recovery) checkSnapshot(ctx context.Context, ready *snapshots.Prepared, plan recovery.Plan) error {
	if !r.CustomEncryption {
		if err := r.source.CheckFile(ctx, ready); err != nil {
			return err
		}
	}
	versions := restorecheck.SnapshotOf(ready.Before, ready.Listed)
	if err := plan.Releases.CheckDowngraded(versions, plan.Releases.Downgrade(versions, r.kubernetesVersion), r.AcceptOlder); err != nil {
		return failure.Refuse(fmt.Errorf("nothing was changed: %w", err), "run 'ichor backup list' to see each snapshot's versions")
	}
	if err := restorecheck.CheckRotation(bundles.Authorities(r.source.Bundle), ready.Name, ready.Listed, r.AcceptOlder); err != nil {
		return failure.Refuse(fmt.Errorf("nothing was changed: %w", err), "run 'ichor backup list' to see the snapshots")
	}
	return nil
}

// assess observes the machines until it can plan.
func (r *Recovery) assess(ctx context.Context, assessment recovery.Assessment) (recovery.Plan, error) {
	began, said, limit := r.Clock.Now(), "", answerTimeout
	if r.DryRun {
		limit = dryRunTimeout
	}
	for {
		assessment.Seen = recovery.LookAt(ctx, r.nodes, r.machines, r.config)
		assessment.Strangers, assessment.Others = recovery.Beside(ctx, r.nodes, r.machines, r.others(), assessment.Seen)
		for _, m := range r.machines {
			if assessment.Seen[m.Name].InContainer {
				return recovery.Plan{}, failure.Refuse(fmt.Errorf("%s runs in a container, which Ichor can only observe and back up", m.Name),
					"test the snapshot with 'ichor backup drill' instead")
			}
		}
		plan := recovery.Assess(assessment)
		if len(plan.Blockers) > 0 || len(plan.Waits) == 0 {
			return plan, nil
		}
		if line := strings.Join(plan.Waits, "; "); line != said {
			said = line
			r.progress("waiting: " + line)
		}
		if r.Clock.Since(began) > limit {
			return plan, failure.Refuse(fmt.Errorf("timed out after %s; nothing was changed: %s", limit, said), "power on the unreachable machines, or "+
				"skip them with --without NAME")
		}
		if err := sleep.For(ctx, r.Clock, r.Timing.Look); err != nil {
			return plan, err
		}
	}
}

// blockedHint returns the remedy that the blockers of a plan share, or "".
func (r *Recovery) blockedHint(plan recovery.Plan) string {
	switch {
	case plan.EtcdAnswers:
		return "etcd is still responding, so use 'ichor restore --live'; to discard its data anyway, add --wipe to: " + r.RetryCommand
	case plan.WrongMachine:
		return "for each machine with another UUID, " + reason.WrongMachineRemedy +
			"; set spec.hostname to the name of its old Node, and run 'ichor approve MACHINE'"
	}
	return ""
}
