package ops

import (
	"fmt"
	"slices"

	"ichor.maesh.dev/backup/keeper"
	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/schema"
)

// offerSurvivor starts the plan with the way that loses nothing, unless the signer has taken it.
func (d *description) offerSurvivor(restore schema.RestoreOperation, forecast *restoreForecast) {
	if forecast == nil || len(forecast.Survivors) == 0 || d.backupIsSuspended(restore) {
		return
	}
	if s := d.known.Snapshot; s != nil && s.Copied && d.known.Newer == 0 {
		return
	}
	name := restore.BackupRef.Name
	if d.state != nil && d.state.Backups[name] != nil && d.state.Backups[name].LastReason == keeper.ReasonSurvivorUnusable {
		return
	}
	d.plan.Restores = append(d.plan.Restores, fmt.Sprintf("the database of %s may be newer than this snapshot; to lose none of it, "+
		"first run 'ichor backup now %s --cluster %s --follow', and then restore the newest snapshot", plural.List(forecast.Survivors, 7), name, d.cluster.Name()))
}

func (d *description) backupIsSuspended(restore schema.RestoreOperation) bool {
	return slices.ContainsFunc(d.cluster.Backups, func(b *schema.TalosEtcdBackup) bool {
		return b.Metadata.Name == restore.BackupRef.Name && b.Spec.Suspend
	})
}

// keepsReplaced describes how the replaced data is kept.
func keepsReplaced(restore schema.RestoreOperation, forecast *restoreForecast) string {
	if !restore.RequireCopy {
		return "if etcd responds, a pre-restore snapshot is stored so that the restore can be undone"
	}
	whose := "the newest surviving member"
	if forecast != nil && len(forecast.Survivors) == 1 {
		whose = forecast.Survivors[0]
	}
	return fmt.Sprintf("the database of %s is copied, drilled and stored as the pre-restore snapshot, so that the restore can be undone; "+
		"if that fails, the restore pauses", whose)
}

// losesSurvivor lists the data that the restore may wipe without a copy.
func (d *description) losesSurvivor(restore schema.RestoreOperation, forecast *restoreForecast) {
	var lost string
	switch {
	case restore.RequireCopy:
		return
	case forecast == nil:
		lost = "the only copy of newer data, if etcd does not respond and no member's database can be copied"
	case len(forecast.Survivors) == 0:
		return
	case d.backupIsSuspended(restore):
		lost = fmt.Sprintf("the etcd database of %s, which cannot be copied while backup %s is suspended", plural.List(forecast.Survivors, 7), restore.BackupRef.Name)
	default:
		lost = fmt.Sprintf("the etcd database of %s, if it cannot be copied", plural.List(forecast.Survivors, 7))
	}
	d.plan.Lost = append(d.plan.Lost, lost+"; the restore then cannot be undone")
}
