package compare

import (
	"fmt"
	"maps"
	"slices"

	"github.com/siderolabs/talos/pkg/machinery/config"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/effect"
	"ichor.maesh.dev/reconcile/engine/trial"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/machineconfig/meaning"
	"ichor.maesh.dev/talos/machineconfig/transition"
)

// RefuseClusterWideHarm refuses the configs with which one control plane would harm the whole cluster.
// There is nothing to harm until etcd has had data. A rollback is not checked, because it ends such harm.
func (c *Comparer) RefuseClusterWideHarm(in *core.Input) {
	refused := map[string]string{}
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
			refused[name] = refusal
		}
	}
	if len(refused) > 0 {
		c.keepEndpointOfWorkers(in, refused[slices.Min(slices.Collect(maps.Keys(refused)))])
	}
}

// keepEndpointOfWorkers gives no worker a new endpoint while the control planes are refused their config.
func (c *Comparer) keepEndpointOfWorkers(in *core.Input, refusal string) {
	for _, m := range in.Cluster.Machines {
		seen := in.Seen[m.Metadata.Name]
		if core.IsControlPlane(m) || seen.Active == nil || seen.Config.Unsafe != "" {
			continue
		}
		wanted, err := c.Desired(m, seen.Observation)
		if err == nil && endpointOf(seen.Active) != endpointOf(wanted.Config) {
			seen.Config.Unsafe = refusal
			in.Seen[m.Metadata.Name] = seen
		}
	}
}

func endpointOf(provider config.Provider) string {
	if cluster := provider.K8sClusterConfig(); cluster != nil {
		return fmt.Sprint(cluster.ClusterEndpoint())
	}
	return ""
}

// undoesUnfinished is undoesChange until that change has succeeded. After that, the cluster depends on the new config.
func undoesUnfinished(s *clusterstate.State, name string, view core.ConfigView) bool {
	record := s.Machines[name]
	if record == nil {
		return false
	}
	keepsCNI := slices.ContainsFunc(record.Deferred, func(change clusterstate.DeferredChange) bool { return change.Field == effect.CNI })
	notInEffect := keepsCNI && record.PreviousSettings == view.WantedSettings
	rollout := s.FlightOf(name).Rollout
	inProgress := rollout != nil && rollout.From == view.Wanted
	return notInEffect || inProgress || configBeforeChange(s, name) == view.Wanted || trial.HadSettings(s.Trial, name, view.WantedSettings)
}

// refuseJoins withholds a first config that has a change which the running control planes are refused.
func (c *Comparer) refuseJoins(in *core.Input) {
	members := configuredControlPlanes(in)
	for name, seen := range in.Seen {
		if seen.Mode != talos.ModeMaintenance || seen.Config.Wanted == "" || len(members) == 0 || core.EtcdNeverHadData(in) {
			continue
		}
		m := in.Cluster.Machine(name)
		if !core.IsControlPlane(m) {
			m = members[0] // A worker's config may lack the settings of the whole cluster.
		}
		if wanted, err := c.Desired(m, in.Seen[m.Metadata.Name].Observation); err == nil {
			running := xslices.Map(members, func(member *schema.TalosMachine) meaning.Settings {
				return meaning.Of(in.Seen[member.Metadata.Name].Active)
			})
			seen.Config.JoinRefusal = transition.JoinRefusal(c.cluster, meaning.Of(wanted.Config), running)
			in.Seen[name] = seen
		}
	}
}

// configuredControlPlanes includes those that have lost etcd's data, because a restore keeps their configs.
func configuredControlPlanes(in *core.Input) []*schema.TalosMachine {
	return xslices.Filter(in.Cluster.Machines, func(m *schema.TalosMachine) bool {
		name := m.Metadata.Name
		stale := in.State != nil && core.HasStaleData(in.Record(name))
		return core.IsControlPlane(m) && in.Seen[name].Config.Active != "" && !stale
	})
}

// peersOf returns the settings that the other etcd members run.
func peersOf(in *core.Input, name string) (peers []meaning.Settings) {
	for other, seen := range in.Seen {
		stale := in.State != nil && core.HasStaleData(in.Record(other))
		if other != name && seen.Config.Active != "" && seen.Etcd.Data == fact.Yes && !stale {
			peers = append(peers, meaning.Of(seen.Active))
		}
	}
	return peers
}
