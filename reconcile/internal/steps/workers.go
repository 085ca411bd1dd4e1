package steps

import (
	"cmp"
	"fmt"

	"ichor.maesh.dev/internal/health"
	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/talos"
)

// TooManyWorkersDown checks the other workers against maxUnavailableWorkers. Before a drain,
// cordoned workers count as unavailable.
func TooManyWorkersDown(in *core.Input, next *statefile.State, name string, drain bool) string {
	repair := core.NeedsRepair(in, next, name)
	if repair && (!drain || !acceptsPods(in, name)) {
		return ""
	}
	total, down := in.Aside().Approved, in.Aside().Down
	if drain {
		down = in.Aside().DownOrCordoned
	}
	first := ""
	for _, m := range in.Cluster.Machines {
		if core.IsControlPlane(m) || !m.Spec.Approved || in.Record(m.Metadata.Name).Removed {
			continue
		}
		total++
		// Workers that share a minor failure must not wait for each other forever.
		if m.Metadata.Name != name && core.Unavailable(in, m, drain) && !(repair && acceptsPods(in, m.Metadata.Name)) {
			down++
			first = cmp.Or(first, m.Metadata.Name)
		}
	}
	limit, err := in.Cluster.Object.Spec.Rollout.MaxUnavailableWorkers.Of(total)
	if err != nil {
		return "spec.rollout.maxUnavailableWorkers: " + err.Error()
	}
	if down < limit {
		return ""
	}
	state, remedy := "not Ready", fmt.Sprintf("repair it, reboot it with 'ichor node reboot %s'", first)
	if seen, responds := in.Observed(first); !responds && core.Trying(next, first) {
		state, remedy = "unreachable", core.TryingHint
	} else if !responds {
		state, remedy = "unreachable", "start it; "+core.RemoveGoneHint(first)
	} else if core.RunsReady(seen) {
		state, remedy = "cordoned", fmt.Sprintf("run 'kubectl uncordon %s'", in.Hostname(first))
	}
	return fmt.Sprintf("%s is %s (%d of %d workers unavailable, maxUnavailableWorkers is %d); %s, or raise spec.rollout.maxUnavailableWorkers",
		first, state, down, total, limit, remedy)
}

// acceptsPods reports whether a machine runs and accepts pods, whatever else fails on it.
func acceptsPods(in *core.Input, name string) bool {
	seen, ok := in.Observed(name)
	problems := core.Problems(seen)
	return ok && seen.Unschedulable != talos.Yes && !problems.Has(health.Boot) && !problems.Has(health.Kubelet) && !problems.Has(health.Node)
}
