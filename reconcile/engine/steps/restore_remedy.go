package steps

import (
	"maps"
	"slices"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/statefile/exclusion"
	"ichor.maesh.dev/talos"
)

// RecordedMembers returns the control planes that were etcd members when etcd last answered.
func RecordedMembers(d *Decision) []string {
	return xslices.Filter(core.ControlPlaneNames(d.In), func(name string) bool {
		// A cluster that was found without quorum has no recorded members.
		memory := d.In.Record(name)
		adopted := d.Next.Bootstrap != nil && d.Next.Bootstrap.Adopted
		presumed := adopted && memory.ConfigSentTo == "" && memory.Unhealthy != nil
		return !memory.Removed && (memory.MemberID != "" || presumed)
	})
}

// RestoreRemedy returns the commands that restore an etcd that has no quorum or is corrupt. They start
// from a survivor's database if one may be usable, and otherwise from the last snapshot.
func RestoreRemedy(d *Decision) remedy.Remedy {
	var first remedy.Remedy
	var silent []string
	installed := false
	for _, name := range RecordedMembers(d) {
		seen, responds := d.In.Observed(name)
		switch {
		case !responds:
			silent = append(silent, name)
		case seen.Mode == talos.ModeMaintenance:
			first = first.Then(Approve(name)) // Its fingerprint has changed.
		default:
			installed = true
		}
	}
	for _, name := range d.Wanted {
		if _, responds := d.In.Observed(name); !responds && exclusion.Recorded(d.In.Record(name)) {
			silent = append(silent, name) // It is no member, but a restore must account for it.
		}
	}
	source := restoreSourceOf(d)
	agentCanRestore := d.Next.AgentOn == "" && d.Cluster.Reason != "Paused" && !d.In.Observes()
	var restore remedy.Remedy
	if agentCanRestore && installed && source.atBackup() {
		first, restore = source.live(first.Then(adoptSurvivors(d)))
	} else {
		first, restore = source.withoutAgent(first)
	}
	for _, name := range silent {
		restore = restore.Flag("--without %s", name)
	}
	return first.Then(restore)
}

// TotalLossRemedy returns what restores a cluster whose control planes are all lost. Without a snapshot, their disks
// have the only copy of etcd.
func TotalLossRemedy(d *Decision) remedy.Remedy {
	replace := remedy.Do("replace them")
	for _, b := range d.Next.Backups {
		if len(b.Available()) > 0 {
			return replace.Then(remedy.Run("ichor restore --recover-cluster")).When("if they are lost")
		}
	}
	return replace.Then(remedy.Run("ichor restore --recover-cluster --file FILE")).
		When("if they are lost and you have a snapshot of your own, because Ichor knows of none")
}

// adoptSurvivors returns the commands that take the responding members from another state. They name
// each machine, because the adoption of a cluster needs all of them.
func adoptSurvivors(d *Decision) (adoptions remedy.Remedy) {
	for _, name := range RecordedMembers(d) {
		seen, _ := d.In.Observed(name)
		if !core.Marked(d.In, d.Next.Machines[name], seen.Config.Owner) {
			adoptions = adoptions.Then(remedy.Run("ichor node adopt %s", name).As("take %s from the other Ichor instance", name))
		}
	}
	return adoptions
}

// restoreSource is what a restore could start from.
type restoreSource struct {
	// survivors have etcd data, and unusable is set if the last attempt found none of it worth restoring.
	survivors []string
	unusable  bool
	// corrupt is set if etcd runs with a CORRUPT alarm. Its members then count as survivors that are only wiped.
	corrupt bool
	// backup names the one that gets the copy or has the snapshot, or is "". It must be given if there are several.
	backup      string
	several     bool
	hasSnapshot bool
}

func restoreSourceOf(d *Decision) restoreSource {
	source := restoreSource{survivors: Survivors(d), several: len(d.In.Cluster.Backups) > 1}
	if d.Etcd.Corrupt() {
		source.corrupt = true
		source.survivors = withEtcdData(d)
	}
	if b := ActiveBackup(d.In.Cluster); b != nil {
		source.backup = b.Metadata.Name
	}
	for _, b := range d.Next.Backups {
		source.unusable = source.unusable || b.SurvivorsUnusable()
	}
	for _, name := range slices.Sorted(maps.Keys(d.Next.Backups)) {
		if len(d.Next.Backups[name].Available()) > 0 && !source.fromSurvivor() {
			source.backup, source.hasSnapshot = name, true
			break
		}
	}
	return source
}

func (s restoreSource) fromSurvivor() bool { return len(s.survivors) > 0 && !s.unusable && !s.corrupt }

// atBackup reports whether a backup has the best data, or can get it. A live restore needs that.
func (s restoreSource) atBackup() bool {
	if s.fromSurvivor() {
		return s.backup != ""
	}
	return s.hasSnapshot
}

// live returns the steps before a live restore, and the restore.
func (s restoreSource) live(first remedy.Remedy) (before, restore remedy.Remedy) {
	restore = remedy.Run("ichor restore --live --cluster CLUSTER")
	save := remedy.Run("ichor backup now --cluster CLUSTER")
	if s.several && s.backup != "" {
		restore = restore.Flag("--backup %s", s.backup)
		save = remedy.Run("ichor backup now %s --cluster CLUSTER", s.backup)
	}
	save = save.Flag("--follow") // The restore takes the newest snapshot, so it must not start earlier.
	if s.unusable {
		restore = restore.Flag("--accept-no-copy")
	}
	if !s.fromSurvivor() {
		return first, restore.As("restore a snapshot")
	}
	return first.Then(save.As("save the database of %s", plural.List(s.survivors, 7))), restore.As("restore that copy")
}

// withoutAgent returns the steps before 'ichor restore --recover-cluster', and that command.
func (s restoreSource) withoutAgent(first remedy.Remedy) (before, restore remedy.Remedy) {
	restore = remedy.Run("ichor restore --recover-cluster --cluster CLUSTER")
	if s.several && s.backup != "" {
		restore = restore.Flag("--backup %s", s.backup)
	}
	switch {
	case s.fromSurvivor():
		restore = restore.Flag("--from-survivor").As("restore the database of %s", plural.List(s.survivors, 7))
	case s.hasSnapshot:
		restore = restore.As("restore a snapshot")
	default:
		first = remedy.Do("make sure that you have a snapshot of your own, because Ichor has no snapshot").Then(first)
		restore = restore.Flag("--file FILE").As("restore it")
	}
	for _, name := range s.survivors {
		restore = restore.Flag("--wipe %s", name)
	}
	return first, restore
}
