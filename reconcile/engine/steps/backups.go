package steps

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"ichor.maesh.dev/backup/keeper"
	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/exclusion"
)

// FirstBackupPatience is how long the first snapshot waits for all etcd members to join.
const FirstBackupPatience = 15 * time.Minute

// EmptyEtcdLimit is well above the size of an empty etcd database, and below that of the objects that an API
// server creates in its first minutes. It exposes a server that ran while Ichor was not watching.
const EmptyEtcdLimit = 256 << 10

// awaitsFirstWrites reports whether nothing has shown that a new etcd has data. A snapshot of it
// would pass its drill, and become the default.
func awaitsFirstWrites(state *clusterstate.State, in core.Input) bool {
	hasData := slices.ContainsFunc(core.ControlPlaneNames(&in), func(name string) bool { return in.Seen[name].Etcd.DBSizeInUse > EmptyEtcdLimit })
	return state.Bootstrap.AwaitsKubernetes && !hasData
}

// attempted reports whether any backup of the present cluster was attempted.
func attempted(state *clusterstate.State) bool {
	for _, b := range state.Backups {
		if b.LastAttempt.After(state.RebuiltAt()) {
			return true
		}
	}
	return false
}

// Elsewhere returns a machine of the cluster that another Ichor manages, or "".
func Elsewhere(state *clusterstate.State) string {
	for _, name := range slices.Sorted(maps.Keys(state.Machines)) {
		memory := state.Machines[name]
		if memory.Standing == clusterstate.StandingManagedElsewhere && !exclusion.Recorded(memory) {
			return name
		}
	}
	return ""
}

func hasLeader(in core.Input) bool {
	return slices.ContainsFunc(core.ControlPlaneNames(&in), func(name string) bool { return in.Seen[name].Etcd.Leader != 0 })
}

// etcdIsShutDown reports whether a cluster shutdown is stopping etcd, or has stopped it. It observes etcd,
// because the operation also waits for machines that a snapshot does not need.
func etcdIsShutDown(state *clusterstate.State, in core.Input) bool {
	if state.ShutdownStage() == "" {
		return false
	}
	goingDown := slices.ContainsFunc(core.ControlPlaneNames(&in), func(name string) bool { return GoingDown(in.Seen[name].Stage) })
	return goingDown || !hasLeader(in)
}

// Survivors returns the wanted control planes that have etcd data, unless etcd can provide a snapshot.
func Survivors(d *Decision) []string {
	if d.Etcd.Known && hasLeader(*d.In) {
		return nil
	}
	return withEtcdData(d)
}

// withEtcdData omits the machines that were signed out, unless a restore is about to erase them and
// no other has data. They could have the only copy of what was written since they returned.
func withEtcdData(d *Decision) []string {
	all := xslices.Filter(d.Wanted, func(name string) bool {
		seen, responds := d.In.Observed(name)
		return responds && seen.Etcd.Data == fact.Yes
	})
	current := xslices.Filter(all, func(name string) bool { return !core.SignedOut(d.In, name) })
	if len(current) == 0 && core.Restoring(d.Next) != nil {
		return all
	}
	return current
}

// copyRequested reports whether an operation waits for a copy of a survivor's database.
func copyRequested(state *clusterstate.State) bool {
	for _, b := range state.Backups {
		if r := b.Request; r != nil && len(r.Survivors) > 0 && r.Done.IsZero() {
			return true
		}
	}
	return false
}

// AwaitsBootstrap holds the backups of a cluster whose etcd has yet to start.
var AwaitsBootstrap = keeper.Verdict{Reason: "WaitingForBootstrap", Message: "the first snapshot is taken once etcd is bootstrapped"}

// BackupHold returns why a cluster's backups are suspended, or the zero Verdict.
func BackupHold(state *clusterstate.State, in core.Input) keeper.Verdict {
	etcd := core.ViewEtcd(&in)
	switch {
	case etcdIsShutDown(state, in):
		return keeper.Verdict{Reason: "ShutDown", Message: "backups are suspended until etcd is back from the cluster's shutdown"}
	case Elsewhere(state) != "":
		return keeper.Verdict{Reason: "ManagedElsewhere",
			Message: fmt.Sprintf("%s is managed by another Ichor instance, so this one takes no snapshots and runs no drills or pruning; "+
				"run only one Ichor instance per cluster", Elsewhere(state))}
	case !core.Bootstrapped(state):
		return AwaitsBootstrap
	case etcd.SplitUndecided(), core.WasSplit(state) && len(etcd.Stale) == 0:
		return keeper.Verdict{Reason: "EtcdSplit",
			Message: "the control planes are in different etcd clusters; snapshots are suspended until you choose one, so that good snapshots are not pruned"}
	case copyRequested(state): // A copy needs no running etcd.
	case core.PlannedDowntime(state, in.Timestamp(), false).Etcd() && !hasLeader(in):
		return keeper.Verdict{Reason: "WaitingForEtcd", Message: "a snapshot that is due is taken once etcd is back from its planned downtime"}
	case awaitsFirstWrites(state, in) && core.Restoring(state) == nil: // A pre-restore snapshot is never the default.
		return keeper.Verdict{Reason: "WaitingForBootstrap", Message: "the first snapshot is taken once Kubernetes has written to etcd"}
	case !attempted(state) && in.Timestamp().Sub(state.Bootstrap.Done) < FirstBackupPatience:
		if ok, why := etcd.Intact(WantedControlPlanes(&in, Hold(&in, etcd))); !ok {
			return keeper.Verdict{Reason: "WaitingForEtcd",
				Message: fmt.Sprintf("the first snapshot is taken once etcd is healthy, or at most %s after the bootstrap: %s", FirstBackupPatience, why)}
		}
	}
	return keeper.Verdict{}
}
