package upgrade

import (
	"cmp"
	"slices"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/statefile/clusterstate"
)

// A config change that moves etcd to another release needs the same checks and snapshot as an upgrade.

const etcdImageOccasion = "etcd-image"

// etcdChange returns the etcd releases before and after a machine's pending config change. They are
// equal for the repair of a member that is down, which must not wait for etcd.
func etcdChange(in *core.Input, next *clusterstate.State, name string) (from, to string) {
	seen, _ := in.Observed(name)
	changePending := seen.Config.EtcdChanges && seen.Config.Active != seen.Config.Wanted
	if !changePending || core.RollingBack(next) {
		return "", ""
	}
	if storageVersion(in) == "" && !core.RunsReady(seen) {
		return "", ""
	}
	from = etcdOf(seen, seen.TalosVersion)
	seen.Config.Images = seen.Config.Targets
	return from, etcdOf(seen, seen.TalosVersion)
}

// EtcdImageObjection returns why a config change must not move a machine's etcd now, or diag.None.
func EtcdImageObjection(in *core.Input, next *clusterstate.State, name string) diag.Message {
	from, to := etcdChange(in, next, name)
	why := cmp.Or(EtcdObjection(in, name, from, to), etcdSnapshotObjection(in, from, to).Message)
	needsSnapshot := minor(to) > minor(from) && steps.ActiveBackup(in.Cluster) != nil
	if why == diag.None && needsSnapshot && !hasEtcdImageSnapshot(next.Upgrade) {
		return diag.New("a snapshot must precede the move to etcd " + to)
	}
	return why
}

// etcdImageRises reports whether a config change is about to move a member to a newer release.
func etcdImageRises(d *steps.Decision) bool {
	return slices.ContainsFunc(d.Wanted, func(name string) bool {
		from, to := etcdChange(d.In, d.Next, name)
		return minor(to) > minor(from) && d.Eligible(name) && EtcdObjection(d.In, name, from, to) == diag.None
	})
}

// snapshotForEtcdImage takes the snapshot that EtcdImageObjection waits for.
func snapshotForEtcdImage(d *steps.Decision) {
	if !etcdImageRises(d) || core.IsOperationLock(d.Next.Lock) {
		return
	}
	current(d)
	r := snapshot(d, etcdImageOccasion)
	d.Upgrade = r.Verdict
	d.Plan.Busy = d.Plan.Busy || r.Active
}

// hasEtcdImageSnapshot reports whether the last snapshot was taken for a new etcd image. u may be nil.
func hasEtcdImageSnapshot(u *clusterstate.Upgrade) bool {
	return u != nil && u.SnapshotOccasion == etcdImageOccasion
}
