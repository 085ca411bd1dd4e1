package reconcile

import (
	"ichor.maesh.dev/internal/machineconfig/meaning"
	"ichor.maesh.dev/internal/machineconfig/transition"
	"ichor.maesh.dev/reconcile/internal/engine/core"
	"ichor.maesh.dev/reconcile/internal/engine/trial"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/talos"
)

// RefuseClusterWideHarm refuses the configs with which one control plane would harm the whole cluster.
// There is nothing to harm until etcd has had data. A rollback is not checked, because it ends such harm.
func (c *Comparer) RefuseClusterWideHarm(in *core.Input) {
	for name, seen := range in.Seen {
		if !seen.Config.HarmsCluster || seen.Config.Unsafe != "" && seen.Config.Unsafe != seen.Config.Networks.Refusal {
			continue
		}
		if in.State != nil && core.EtcdNeverHadData(in) {
			return
		}
		if in.State != nil && undoesUnfinished(in.State, name, seen.Config) {
			continue
		}
		wanted, err := c.Desired(in.Cluster.Machine(name), seen.Observation)
		if err != nil {
			continue // Its view has the problem.
		}
		if refusal := transition.ClusterWideRefusal(c.cluster, meaning.Of(seen.Active), meaning.Of(wanted.Config), peersOf(in, name)); refusal != "" {
			seen.Config.Unsafe = refusal
			in.Seen[name] = seen
		}
	}
}

// undoesUnfinished is undoesChange until that change has succeeded. After that, the cluster depends on the new config.
func undoesUnfinished(s *statefile.State, name string, view ConfigView) bool {
	record := s.Machines[name]
	if record == nil {
		return false
	}
	notInEffect := len(record.Deferred) > 0 && record.PreviousSettings == view.WantedSettings
	return notInEffect || configBeforeChange(s, name) == view.Wanted || trial.HadSettings(s.Trial, name, view.WantedSettings)
}

// refuseJoins withholds a first config that has a change which the running control planes are refused.
func (c *Comparer) refuseJoins(in *core.Input) {
	for name, seen := range in.Seen {
		if seen.Mode != talos.ModeMaintenance || seen.Config.Wanted == "" || core.EtcdNeverHadData(in) {
			continue
		}
		if wanted, err := c.Desired(in.Cluster.Machine(name), seen.Observation); err == nil {
			seen.Config.JoinRefusal = transition.JoinRefusal(c.cluster, meaning.Of(wanted.Config), peersOf(in, name))
			in.Seen[name] = seen
		}
	}
}

// peersOf returns the settings that the other etcd members run.
func peersOf(in *core.Input, name string) (peers []meaning.Settings) {
	for other, seen := range in.Seen {
		stale := in.State != nil && core.HasStaleData(in.Record(other))
		if other != name && seen.Config.Active != "" && seen.Etcd.Data == talos.Yes && !stale {
			peers = append(peers, meaning.Of(seen.Active))
		}
	}
	return peers
}
