package upgrade

import (
	"cmp"
	"slices"

	"ichor.maesh.dev/internal/problem/diag"
	"ichor.maesh.dev/reconcile/internal/engine/core"
	"ichor.maesh.dev/reconcile/internal/engine/steps"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/talos"
)

// The etcd and CoreDNS images follow Talos unless a patch sets them. Such an image changes like any
// other config field, except that a difference that exists at first sight is held: it may predate
// adoption or this version of Ichor.

// trackImages holds those differences until the image in Git changes.
func trackImages(memory *statefile.MachineState, seen core.Seen) {
	if seen.Config.Active == "" || seen.Config.Wanted == "" {
		return
	}
	var holds map[string]string
	for _, c := range []talos.Component{talos.Etcd, talos.CoreDNS} {
		running, target := talos.TagOf(seen.Config.Images.Of(c)), talos.TagOf(seen.Config.Targets.Of(c))
		if running == "" && target == "" {
			continue
		}
		if holds == nil {
			holds = map[string]string{}
		}
		if holds[string(c)] = target; running == "" || running == target || released(memory, c, target) {
			holds[string(c)] = ""
		}
	}
	memory.HeldImages = holds
	if !memory.Managed {
		memory.HeldImages = nil
	}
}

func released(memory *statefile.MachineState, c talos.Component, target string) bool {
	held, known := memory.HeldImages[string(c)]
	return known && held != target
}

// Unpin removes the versions that may move to the desired images. A nil state holds none.
func Unpin(running talos.Versions, desired talos.Images, s *statefile.State, name string) talos.Versions {
	for c, version := range map[talos.Component]*string{talos.Etcd: &running.Etcd, talos.CoreDNS: &running.CoreDNS} {
		if s == nil || s.Machines[name] != nil && released(s.Machines[name], c, talos.TagOf(desired.Of(c))) {
			*version = ""
		}
	}
	return running
}

func holdsImage(memory *statefile.MachineState) bool {
	return memory.HeldImages[string(talos.Etcd)]+memory.HeldImages[string(talos.CoreDNS)] != ""
}

// ReleaseImages lets a machine's held images move.
func ReleaseImages(d *steps.Decision, name string) {
	memory := d.Next.Machines[name]
	memory.HeldImages = map[string]string{string(talos.Etcd): "", string(talos.CoreDNS): ""}
	trackImages(memory, d.In.Seen[name])
}

const etcdImageOccasion = "etcd-image"

// etcdChange returns the etcd releases before and after a machine's pending config change. They are
// equal for the repair of a member that is down, which must not wait for etcd.
func etcdChange(in *core.Input, next *statefile.State, name string) (from, to string) {
	seen, _ := in.Observed(name)
	if !seen.Config.EtcdChanges || seen.Config.Active == seen.Config.Wanted || core.RollingBack(next) {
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
func EtcdImageObjection(in *core.Input, next *statefile.State, name string) diag.Message {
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
