package opplan

import (
	"fmt"
	"strings"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/reconcile/engine/ops"
	"ichor.maesh.dev/schema"
)

// offerSurvivor starts the plan with the way that loses nothing, unless the signer has taken it.
func (d *description) offerSurvivor(restore schema.RestoreOperation, forecast *ops.RestoreForecast) {
	if forecast == nil || len(forecast.Survivors) == 0 || ops.IsSuspended(d.cluster, restore.BackupRef.Name) {
		return
	}
	if s := d.known.Snapshot; s != nil && s.Copied && d.known.Newer == 0 {
		return
	}
	name := restore.BackupRef.Name
	if d.state != nil && d.state.Backups[name].SurvivorsUnusable() {
		return
	}
	d.plan.Restores = append(d.plan.Restores, fmt.Sprintf("the database of %s may be newer than this snapshot; to lose none of it, "+
		"first run 'ichor backup now %s --cluster %s --follow', and then restore the newest snapshot", plural.List(forecast.Survivors, 7), name, d.cluster.Name()))
}

// keepsReplaced describes how the replaced data is kept.
func keepsReplaced(restore schema.RestoreOperation, forecast *ops.RestoreForecast) string {
	if !restore.RequireCopy {
		return "if etcd responds, a pre-restore snapshot is stored so that the restore can be undone"
	}
	whose := "the newest intact member"
	if forecast != nil && len(forecast.Survivors) == 1 {
		whose = forecast.Survivors[0]
	}
	return fmt.Sprintf("the database of %s is copied, drilled and stored as the pre-restore snapshot, so that the restore can be undone; "+
		"if that fails, the restore pauses", whose)
}

// losesSurvivor lists the data that the restore may wipe without a copy.
func (d *description) losesSurvivor(restore schema.RestoreOperation, forecast *ops.RestoreForecast) {
	whose := "a member, if etcd stops responding and that"
	if forecast != nil && len(forecast.Survivors) > 0 {
		whose = plural.List(forecast.Survivors, 7) + ", if that"
	}
	const lost = "the etcd database of %s database %s; the restore then cannot be undone"
	switch {
	case restore.RequireCopy:
	case ops.IsSuspended(d.cluster, restore.BackupRef.Name):
		d.plan.Lost = append(d.plan.Lost, "any surviving etcd database, which cannot be copied while the backup is suspended; the restore cannot be undone")
	case restore.AcceptNoCopy:
		d.plan.Lost = append(d.plan.Lost, fmt.Sprintf(lost, whose, "cannot be copied"))
	case forecast == nil, len(forecast.Survivors) > 0:
		d.plan.Lost = append(d.plan.Lost, fmt.Sprintf(lost, whose, "is damaged"))
	}
}

// keepsPodData is false if the machines were not probed.
func (d *description) keepsPodData(names []string) bool {
	return d.known != nil && ops.KeepsPodData(d.known.Seen, names)
}

// partitions names what a restore wipes on the machines.
func (d *description) partitions(names ...string) string {
	own := xslices.Filter(names, func(name string) bool { return d.keepsPodData([]string{name}) })
	switch len(own) {
	case 0:
		return "EPHEMERAL"
	case len(names):
		return "only the ETCD partition"
	}
	return "only the ETCD partition on " + strings.Join(own, ", ") + ", and EPHEMERAL on the others"
}
