package converge

import (
	"cmp"
	"fmt"
	"slices"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/health"
)

// Before a machine goes down, Talos waits up to 20 minutes for the kubelet to release its shutdown
// inhibitor. A kubelet that hangs never does, but a restart kills it. A forced reboot would also
// avoid the wait, but it skips the orderly stop of pods and etcd, needs Talos 1.12, and has no
// counterpart for a shutdown or a reset.

// RestartHungKubelet postpones the planned calls that would wait for a hung kubelet, and restarts
// the first such kubelet once no other call is left. The owner of a postponed call plans it again
// with all its guards. A restart that was sent is not repeated, whatever its result.
func RestartHungKubelet(d *steps.Decision) {
	var restart []core.Action
	d.Plan.Actions = slices.DeleteFunc(d.Plan.Actions, func(a core.Action) bool {
		seen, _ := d.In.Observed(a.Machine)
		kubelet, _ := talos.ServiceNamed(seen.Services, health.Kubelet)
		if !slices.Contains(core.EndsBoot, a.Kind) || kubelet.State != "Running" || kubelet.Healthy != fact.No || d.Next.Machines[a.Machine].KubeletRestarted {
			return false
		}
		call := steps.RestartAction(a.Machine, seen, health.Kubelet,
			fmt.Sprintf("restarting the unhealthy kubelet on %s before the machine goes down, because Talos may wait 20 minutes for it", a.Machine))
		call.Owner = clusterstate.OwnerHungKubelet
		call.Lock, call.InWave, call.Facts["hung"] = a.Lock, a.InWave, "yes"
		restart = append(restart, *call)
		return true
	})
	if len(restart) > 0 && len(d.Plan.Actions) == 0 {
		d.Plan.Actions = restart[:1]
	}
}

// recordKubeletRestart records the attempt with its intent. The machine's next call clears it.
func recordKubeletRestart(s *clusterstate.State, intent clusterstate.Intent) {
	if memory := s.Machines[intent.Machine]; memory != nil {
		memory.KubeletRestarted = intent.Owner == clusterstate.OwnerHungKubelet
	}
}

// resolveKubeletRestart waits until the hung process is gone. The new one need not become healthy.
func resolveKubeletRestart(d *steps.Decision, intent clusterstate.Intent) steps.Outcome {
	seen, _ := d.In.Observed(intent.Machine)
	kubelet, _ := talos.ServiceNamed(seen.Services, health.Kubelet)
	switch {
	case !kubelet.Started.IsZero() && core.StartedFact(seen.Services, health.Kubelet) != intent.Facts.Started:
		return steps.Done(diag.New("the kubelet restarted"))
	case intent.Withdrawn, intent.Outcome == "" && steps.Elapsed(d.In, d.Next, intent, d.In.Timing.Patience/2):
		if memory := d.Next.Machines[intent.Machine]; memory != nil {
			memory.KubeletRestarted = false
		}
		return steps.Ineffective("the call was not sent")
	case intent.Outcome == clusterstate.OutcomeRefused, steps.Elapsed(d.In, d.Next, intent, d.In.Timing.Patience/2):
		return steps.TimedOut("the kubelet did not restart (%s), so the machine may take 20 minutes to go down", cmp.Or(intent.Message, diag.New("no error")))
	}
	return steps.Waiting(diag.New("waiting for the unhealthy kubelet to restart before the machine goes down"))
}
