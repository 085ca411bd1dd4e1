package reconcile

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/backup/keeper"
	"ichor.maesh.dev/backup/revision"
	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/ops"
	"ichor.maesh.dev/reconcile/gate"
	"ichor.maesh.dev/reconcile/verdicts"
	"ichor.maesh.dev/recovery"
	"ichor.maesh.dev/recovery/restorecheck"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/objectstore"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/bundles"
)

// restoreDriver makes the steps of a signed restore.
type restoreDriver struct {
	*scope
	secrets  *secretsBundle
	writer   *stateWriter
	revision *selectedRevision
	kube     *kubeClient

	places         *Backups
	lease          gate.Lease
	recoveryTiming recovery.Timing

	// current is the restore that this process drives, if any.
	current *restoration
}

// restoration is a restore that this process drives.
type restoration struct {
	order core.RestoreOrder
	place *keeper.Place
	ready *revision.Prepared
	run   *recovery.Run
	view  *core.RestoreView
	// state is that of the current pass.
	state *clusterstate.State
	// watched is when the marker of a paused restore was last read.
	watched *statefile.Instant
}

func (r *restoration) close() {
	if r.ready != nil {
		_ = r.ready.Close()
	}
	if r.place != nil {
		_ = r.place.Close()
	}
	r.ready, r.place, r.run = nil, nil, nil
}

// view is what the last step of a restore left; nil where this process made none.
func (rd *restoreDriver) view() *core.RestoreView {
	if rd.current == nil {
		return nil
	}
	return rd.current.view
}

// drop forgets the restore that this process drove: another one may have driven it since, and only the marker says how far it is.
func (rd *restoreDriver) drop() {
	if rd.current != nil {
		rd.current.close()
	}
	rd.current = nil
}

// step makes the next step of a restore. What came of it is decided on in the next pass.
func (rd *restoreDriver) step(ctx context.Context, desired core.Cluster, order *core.RestoreOrder, in core.Input) {
	r := rd.current
	if order == nil || r == nil || r.order.Digest != order.Digest || r.order.Pause != order.Pause || r.order.Watch != order.Watch {
		rd.drop()
		if order == nil {
			return
		}
		r = &restoration{order: *order}
		rd.current = r
	}
	r.state = in.State
	if order.Watch {
		rd.watch(ctx, desired, r, in)
		return
	}
	if r.run == nil {
		view := core.RestoreView{Digest: order.Digest, Pause: order.Pause, Marked: order.Marked}
		err := rd.begin(ctx, desired, r, &view)
		var away *awayError
		var fenced *recovery.FenceError
		switch {
		case ctx.Err() != nil:
			return
		case errors.As(err, &away), errors.As(err, &fenced):
			view.Say = err.Error()
		case err != nil:
			view.Problem, view.Diagnosis = display.Split(diag.Of(err))
		}
		rd.keep(r, view)
		return
	}
	r.order.Cancel = order.Cancel
	rd.advance(ctx, r)
}

// advance makes one step of a restore whose marker is written.
func (rd *restoreDriver) advance(ctx context.Context, r *restoration) {
	view := core.RestoreView{Digest: r.order.Digest, Pause: r.order.Pause, Marked: true}
	r.run.Cancel = r.order.Cancel
	marker, said, err := r.run.Advance(ctx)
	view.Step, view.Say, view.Undo = string(marker.Phase), said, marker.Undo()
	r.noteMachines(&view, marker)
	var stopped *recovery.StoppedError
	var fenced *recovery.FenceError
	switch {
	case ctx.Err() != nil:
		return
	case errors.Is(err, recovery.ErrOtherDriver):
		view.Problem = "another process has taken over this restore: " + err.Error()
	case errors.As(err, &stopped):
		view.Problem, view.Diagnosis = display.Split(stopped.Diagnose())
	case errors.As(err, &fenced):
		view.Say = fenced.Why
	case err != nil:
		view.Say = err.Error()
	case marker.Phase == recovery.PhaseDone:
		rd.end(ctx, r, &view, marker)
	}
	rd.keep(r, view)
}

// keep keeps a view. A restore that cannot continue is closed, because a resume starts from the marker.
func (rd *restoreDriver) keep(r *restoration, view core.RestoreView) {
	view.Say, view.Problem = rd.scrubber.Text(view.Say), rd.scrubber.Text(view.Problem)
	view.Diagnosis = display.Rewrite(view.Diagnosis, rd.scrubber.Text)
	if view.Problem != "" || view.Done {
		r.close()
	}
	r.view = &view
}

// end says how a restore ended. The copy that it rested on is kept for a day, unless the old etcd lives on.
func (rd *restoreDriver) end(ctx context.Context, r *restoration, v *core.RestoreView, m *recovery.Marker) {
	v.Marked, v.Done, v.Step, v.Say = true, true, string(m.Phase), restored(m)
	v.Cancelled, v.Cordons = m.Cancelled, m.LeftCordons()
	r.noteMachines(v, m)
	if v.Restored = m.Restored(); v.Restored != nil {
		v.Say += excludedNote(v.Excluded)
		v.Restored.Backup, v.Restored.Pinned = r.order.Spec.BackupRef.Name, m.Pinned
		return
	}
	if err := r.place.Unpin(ctx, m.Pinned); err != nil {
		v.Say += fmt.Sprintf("; cannot delete its snapshot copy %s: %s", m.Pinned, err)
	}
}

// restored is the sentence of a restore that is over.
func restored(m *recovery.Marker) string {
	if m.Cancelled && m.Recovered == nil {
		return strings.Join(m.Notes, "; ")
	}
	said := fmt.Sprintf("restored etcd from %s on %s, and %s joined: %s", m.Snapshot.Name, m.Target,
		plural.Of(len(m.Machines), "control plane has", "control planes have"), m.Recovered.Verified)
	if m.Cancelled {
		said = fmt.Sprintf("restored etcd from %s on %s", m.Snapshot.Name, m.Target)
	}
	if m.Downgrade != "" {
		said += "; Kubernetes was downgraded to " + m.Downgrade
	}
	if m.Snapshot.Raised > 0 {
		said += "; the revision was raised so that API clients reload their data"
	} else {
		said += "; the revision was not raised, as requested, so restart controllers and pods that watch the API, which may keep stale data"
	}
	if m.Survivors != nil {
		said += "; " + survived(m.Survivors)
	}
	for _, note := range m.Notes {
		said += "; " + note
	}
	return said
}

// survived says that Kubernetes answers, and what lived through the restore and was brought to read everything anew.
func survived(s *recovery.Survivors) string {
	var lived []string
	if n := len(s.Kubelets); n > 0 {
		lived = append(lived, plural.Count(n, "kubelet"))
	}
	if n := len(s.Pods); n > 0 {
		lived = append(lived, plural.Count(n, "network pod"))
	}
	if len(lived) == 0 {
		return "the Kubernetes API responds"
	}
	return "the Kubernetes API responds; restarted " + strings.Join(lived, " and ")
}

// awayError: a store can't be reached at the moment, and the restore waits.
type awayError struct{ err error }

func (e *awayError) Error() string { return e.err.Error() }
func (e *awayError) Unwrap() error { return e.err }

// begin reads the marker and makes the snapshot ready; a new restore pins its copy and writes its marker last.
func (rd *restoreDriver) begin(ctx context.Context, desired core.Cluster, r *restoration, view *core.RestoreView) (err error) {
	defer func() {
		if err == nil {
			return
		}
		r.close()
		if view.Marked && !errors.Is(err, errRestoreLost) && !errors.Is(err, errRestoreOld) {
			err = &awayError{fmt.Errorf("waiting: %w", err)}
		}
	}()
	if r.place, err = rd.openBackup(ctx, desired, r.order.Spec.BackupRef.Name); err != nil {
		return err
	}
	file := r.place.Marker()
	found, err := readMarker(ctx, file)
	if err != nil {
		return err
	}
	switch mine := found != nil && found.Operation == r.order.Digest; {
	case mine && found.Phase == recovery.PhaseDone:
		rd.end(ctx, r, view, found)
		return nil
	case mine && rd.clock.Since(found.Began) > followed && !r.order.Cancel:
		view.Marked, view.Step, view.Undo = true, string(found.Phase), found.Undo()
		return fmt.Errorf("%w: it was written at %s, and the machines may have changed since", errRestoreOld, found.Began.Format(time.RFC3339))
	case mine:
		view.Marked = true
		return rd.resume(ctx, desired, r, file, found, view)
	case r.order.Marked && (found == nil || found.Phase == recovery.PhaseDone) && r.order.Cancel:
		view.Done, view.Cancelled, view.Say = true, true, "its marker is gone or was replaced by a finished restore, so there is nothing to resume"
		return nil
	case r.order.Marked && (found == nil || found.Phase == recovery.PhaseDone):
		view.Undo = clusterstate.UndoEnd
		return fmt.Errorf("%w (%s); it can only be cancelled", errRestoreLost, backup.DisplayLocation(file.Location()))
	case r.order.Marked:
		return fmt.Errorf("%w: %s", errRestoreLost, backup.DisplayLocation(file.Location()))
	case found != nil && found.Phase != recovery.PhaseDone:
		return diag.Wrap(fmt.Errorf("another restore (%s, from %s, started %s) has a marker at %s",
			found.ID, found.Snapshot.Name, found.Began.Format("2006-01-02T15:04:05Z"), backup.DisplayLocation(file.Location())),
			remedy.Do("finish that restore first"))
	case r.order.Refuse != diag.None:
		return errors.New(display.Text(r.order.Refuse))
	}
	view.RestoredSince = ops.RestoredSince(r.order, found, r.state.LastRestore)
	if view.RestoredSince != nil {
		return errRestoredSince
	}
	return rd.start(ctx, desired, r, file, found, view)
}

// openBackup opens the destination of a TalosEtcdBackup.
func (rd *restoreDriver) openBackup(ctx context.Context, desired core.Cluster, name string) (*keeper.Place, error) {
	at := slices.IndexFunc(desired.Backups, func(b *schema.TalosEtcdBackup) bool { return b.Metadata.Name == name })
	if at < 0 {
		return nil, fmt.Errorf("TalosEtcdBackup %s is not in the applied revision (%.12s)", name, desired.Commit)
	}
	owner, err := rd.secrets.owner()
	if err != nil {
		return nil, err
	}
	return rd.places.Opener.Open(ctx, rd.revision.contents().Fleet, desired.Backups[at], owner)
}

// watch reads the marker of a paused restore, and leaves a view only if the restore is over.
func (rd *restoreDriver) watch(ctx context.Context, desired core.Cluster, r *restoration, in core.Input) {
	now := rd.clocks.Now()
	if r.watched != nil && now.Since(*r.watched) < rd.timing.Steady {
		return
	}
	r.watched = &now
	defer r.close()
	var found *recovery.Marker
	var err error
	if r.place, err = rd.openBackup(ctx, desired, r.order.Spec.BackupRef.Name); err == nil {
		found, err = readMarker(ctx, r.place.Marker())
	}
	view := core.RestoreView{Digest: r.order.Digest, Pause: r.order.Pause}
	switch op := core.AcceptedOperation(in.State, r.order.Digest); {
	case err != nil:
		rd.logOnce("marker", verdicts.Stable(err.Error()), func() {
			rd.log.Warn("cannot read the marker of a paused restore", "error", rd.scrubber.Error(err))
		})
	case found == nil || found.Phase != recovery.PhaseDone:
	case found.Operation == r.order.Digest:
		rd.end(ctx, r, &view, found)
	case op != nil && found.Began.After(op.StartedAt): // --start-over, and not an old marker that was put back
		view.Done, view.Cancelled, view.Say = true, true, "it was superseded by a recovery from "+found.Snapshot.Name
	}
	if view.Done {
		rd.keep(r, view)
	}
}

// followed is how old a marker may be that an agent goes on with.
const followed = 24 * time.Hour

var errRestoreOld = errors.New("the marker of this restore is older than 24 hours, so the agent does not resume it")

var errRestoredSince = errors.New("etcd was restored after this restore was signed")

var errRestoreLost = errors.New("the marker of this restore is gone or was replaced by another restore")

func readMarker(ctx context.Context, file *backup.Marker) (*recovery.Marker, error) {
	content, err := file.Read(ctx)
	if err != nil || content == nil {
		return nil, err
	}
	return recovery.DecodeMarker(content)
}

// resume makes this process the driver of the restore that a marker speaks of.
func (rd *restoreDriver) resume(ctx context.Context, desired core.Cluster, r *restoration, file *backup.Marker, found *recovery.Marker, view *core.RestoreView) (err error) {
	if !r.order.Cancel || found.Undo() != clusterstate.UndoRejoin { // a cancel must not fail for want of a snapshot
		if err := found.RaiseAbove(r.state.RaisedRevision); err != nil {
			return err
		}
		if found.Snapshot.Highest() > r.state.RaisedRevision {
			if err := rd.fence(r).reserve(ctx, found.Snapshot.Highest()); err != nil {
				return err
			}
		}
		raised := func(int64) (int64, error) { return found.Snapshot.Raised, nil }
		if r.ready, err = rd.readyFor(ctx, r.place, found.Pinned, found.Snapshot.SHA256, 0, raised); err != nil {
			return err
		}
	}
	view.Step, view.Say, view.Undo = string(found.Phase), "resuming from the restore marker", found.Undo()
	if found.Pause != r.order.Pause {
		found.Resume(rd.clock.Now(), r.order.Pause)
	}
	return rd.drive(ctx, desired, r, file, found)
}

// start checks the snapshot, pins it, makes it ready, and writes the marker: from then on the restore is under way.
func (rd *restoreDriver) start(ctx context.Context, desired core.Cluster, r *restoration, file *backup.Marker, before *recovery.Marker, view *core.RestoreView) error {
	spec := r.order.Spec
	contents, err := r.place.Contents(ctx)
	if err != nil {
		return err
	}
	listed, err := contents.Find(spec.Snapshot.Name)
	switch {
	case err != nil && spec.AcceptUnlisted && !errors.Is(err, backup.ErrReplaced):
	case err != nil:
		return err
	case listed.SHA256 != spec.Snapshot.SHA256:
		return diag.Wrap(fmt.Errorf("the index lists %s with SHA-256 %s, but the operation was signed for %s", listed.Name, listed.SHA256, spec.Snapshot.SHA256),
			remedy.Cancel.Then(remedy.Do("sign a new operation for the intended snapshot")))
	}
	if err := restorecheck.CheckRotation(bundles.Authorities(rd.secrets.bundle()), spec.Snapshot.Name, &listed, spec.AcceptOlder); err != nil {
		return err
	}
	known := rd.revisionsElsewhere(ctx, desired, r)
	for _, s := range contents.Snapshots {
		known.NewestListed = max(known.NewestListed, s.Revision)
	}
	known.APIServer = rd.revisionOfAPI(ctx, desired)
	m := &recovery.Marker{ID: recovery.NewID(), Operation: r.order.Digest, Cluster: recovery.Cluster{Name: rd.name, ID: schema.ClusterID(rd.secrets.bundle().ClusterID())},
		Machines: r.order.Machines, Target: r.order.Target, Holder: r.order.Holder, Own: r.order.Own, Pinned: backup.PinnedName(r.order.Digest), Pause: r.order.Pause,
		Workers: r.order.Workers, Downgrade: spec.KubernetesVersion}
	for _, machine := range m.Machines {
		m.Wipe = append(m.Wipe, machine.Name)
	}
	if before != nil {
		known.LastRestore, m.Driver.Epoch = max(known.LastRestore, before.Snapshot.Highest()), before.Driver.Epoch
	}
	if err := ops.SettleTarget(m, spec.Target, recovery.LastTarget(before, r.state.LastRestore), r.order.Releases); err != nil {
		return err
	}
	if err := r.place.Pin(ctx, rd.places.Spool, spec.Snapshot.Name, spec.Snapshot.SHA256, m.Pinned); err != nil {
		return err
	}
	r.ready, err = rd.readyFor(ctx, r.place, m.Pinned, spec.Snapshot.SHA256, listed.Size, func(own int64) (int64, error) {
		if spec.RevisionBump != nil && !*spec.RevisionBump {
			return 0, nil
		}
		known.Snapshot = own
		return revision.Target(known.Known)
	})
	if err == nil {
		err = r.order.Releases.CheckDowngraded(restorecheck.SnapshotOf(r.ready.Before, &listed), spec.KubernetesVersion, spec.AcceptOlder)
	}
	if err == nil {
		err = rd.checkLoss(ctx, desired, r, known.APIServer > 0)
	}
	if err != nil {
		if rd.fence(r).lease() != nil {
			return err // whoever holds the cluster now may rest on the same copy
		}
		return errors.Join(err, r.place.Unpin(ctx, m.Pinned))
	}
	m.Snapshot = recovery.Snapshot{Name: spec.Snapshot.Name, SHA256: spec.Snapshot.SHA256, Revision: r.ready.Before.Revision, Keys: r.ready.Before.Keys}
	m.Snapshot.Raise(r.ready.After.Revision, known.LastRestore)
	if err := rd.fence(r).reserve(ctx, m.Snapshot.Highest()); err != nil {
		return err
	}
	if err := rd.drive(ctx, desired, r, file, m); errors.Is(err, objectstore.ErrUnacknowledged) {
		return &awayError{err} // it may stand there: it is read again
	} else if err != nil {
		return err
	}
	view.Marked, view.Undo, view.Say = true, m.Undo(), "wrote the restore marker; the restore has started"
	return nil
}

// readyFor opens a snapshot in the bucket and makes it ready to be uploaded. Size is its plaintext's, zero where that isn't known.
func (rd *restoreDriver) readyFor(ctx context.Context, place *keeper.Place, name, digest string, size int64, choose func(int64) (int64, error)) (*revision.Prepared, error) {
	plain, err := place.Destination.Open(ctx, name, digest)
	if err != nil {
		return nil, err
	}
	defer func() { _ = plain.Close() }()
	ready, err := revision.Prepare(ctx, plain, size, rd.places.Spool, choose)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return ready, nil
}

// drive makes this process the driver of a restore.
func (rd *restoreDriver) drive(ctx context.Context, desired core.Cluster, r *restoration, file *backup.Marker, m *recovery.Marker) error {
	drain := desired.Object.Spec.Rollout.Drain
	state := rd.secrets.knownState()
	nodes := talos.WithFallbacks(rd.secrets.nodes().Recovery(), core.Targets(desired, cmp.Or(state, &clusterstate.State{})))
	run := &recovery.Run{DrainLimit: drain.Limit(), DrainForce: drain.Force, Cancel: r.order.Cancel, Nodes: nodes, Marker: file, Fence: rd.fence(r), Prepared: r.ready,
		Excluded: r.excluded(), StopIfUnhealthy: true, Kubernetes: rd.kubernetes(ctx, desired), Count: recovery.CountIn(rd.places.Spool),
		Say:   func(line string) { rd.log.Info("restore", "says", rd.scrubber.Text(line)) },
		Clock: rd.clock, Clocks: rd.clocks, Timing: rd.recoveryTiming, Scrubber: rd.scrubber}
	if err := run.Begin(ctx, m); err != nil {
		return err
	}
	r.run = run
	return nil
}

// kubernetes gives a restore the way to the Kubernetes API; nil where there is none.
func (rd *restoreDriver) kubernetes(ctx context.Context, desired core.Cluster) recovery.Kubernetes {
	api, problem := rd.kube.client(ctx, desired)
	if problem != "" {
		rd.log.Warn("restoring without the Kubernetes API", "problem", problem)
		return nil
	}
	return api
}

// revisionsElsewhere collects revisions from the state and from the cluster's other destinations.
func (rd *restoreDriver) revisionsElsewhere(ctx context.Context, desired core.Cluster, r *restoration) (known recovery.Revisions) {
	known.AddState(r.state)
	for _, b := range desired.Backups {
		name := b.Metadata.Name
		if name == r.order.Spec.BackupRef.Name {
			continue
		}
		place, err := rd.openBackup(ctx, desired, name)
		if err == nil {
			err = errors.Join(known.AddDestination(ctx, place.Destination), place.Close())
		}
		if err != nil {
			rd.log.Warn("cannot read the revisions of another backup; restoring without them", "backup", name, "error", rd.scrubber.Error(err))
		}
	}
	return known
}

// revisionOfAPI is the revision that the Kubernetes API has reached; zero where it doesn't answer.
func (rd *restoreDriver) revisionOfAPI(ctx context.Context, desired core.Cluster) int64 {
	api := rd.kubernetes(ctx, desired)
	if api == nil {
		return 0
	}
	ctx, cancel := context.WithTimeout(ctx, kubernetesLook)
	defer cancel()
	at, err := api.Revision(ctx)
	if err != nil {
		rd.log.Warn("cannot read the current revision from the Kubernetes API", "problem", rd.scrubber.Text(err.Error()))
		return 0
	}
	return at
}

// localAddresses are those of this machine that others may know it by.
func localAddresses() []string {
	var list []string
	addresses, _ := net.InterfaceAddrs() // without them the name of the node decides
	for _, address := range addresses {
		if network, is := address.(*net.IPNet); is && !network.IP.IsLoopback() && !network.IP.IsLinkLocalUnicast() {
			list = append(list, network.IP.String())
		}
	}
	return list
}
