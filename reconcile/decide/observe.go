package decide

import (
	"fmt"
	"slices"
	"strings"

	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/activity"
	"ichor.maesh.dev/reconcile/engine/converge"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/intake"
	"ichor.maesh.dev/reconcile/engine/ops"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/machineconfig/noderestriction"
)

// conditionDiffers replaces the reasons and conditions that announce a change, because none follows in observe mode.
const conditionDiffers = "DiffersFromGit"

// observe is the rest of a decision in observe mode. It adopts no machine, so whatever another tool
// changes meanwhile still needs a signed adoption when the mode ends.
func observe(d *steps.Decision) {
	if op := activity.Exclusive(d.Next); op != nil {
		d.Cluster = core.Verdictf("Paused", "operation %s cannot continue in observe mode", op.Name).
			With(remedy.Edit("remove spec.mode to let it finish"))
		return
	}
	if d.Next.Origin == "" && converge.SettleOrigin(d) {
		switch d.Next.Origin {
		case clusterstate.OriginNew:
			// Another tool may create the cluster before the mode ends, so it is not recorded as new.
			d.Next.Origin = ""
		case clusterstate.OriginLost:
			// This may be a run's only pass. The next run would take new operations for older than the state.
			intake.Admit(d)
		}
	}
	d.Cluster = core.Verdict{}
	ops.PauseChanges(d)
	ops.Run(d)
	converge.Withdraw(d)
}

// ContainerVerdict refuses to take control of containers. They cannot be installed, upgraded or wiped, and
// they have their host's boot ID, so nothing would show that a reboot has happened.
func ContainerVerdict(in *core.Input) core.Verdict {
	for _, m := range in.Cluster.Machines {
		seen, _ := in.Observed(m.Metadata.Name)
		if seen.InContainer && m.Spec.Approved {
			return core.Verdictf("InContainer", "%s runs in a container, which Ichor can only observe and back up", m.Metadata.Name).
				With(remedy.Edit("set spec.mode to observe in %s", steps.FileOr(in.Cluster.Object)))
		}
	}
	return core.Verdict{}
}

// trackDifference keeps conditionDiffers on a machine that is compared with Git in observe mode.
func trackDifference(d *steps.Decision, m *schema.TalosMachine, memory *clusterstate.MachineState) {
	seen, _ := d.In.Observed(m.Metadata.Name)
	view := seen.Config
	if !d.In.Observes() || !m.Spec.Approved || memory.Removed || seen.Mode == talos.ModeMaintenance {
		core.DropCondition(memory, conditionDiffers)
		return
	}
	if view.Active == "" || view.Wanted == "" {
		return
	}
	memory.BehindGit = false
	for _, kind := range []string{core.ConditionUpgradePending, conditionAhead, conditionNotInEffect} {
		core.DropCondition(memory, kind)
	}
	var parts []string
	if !view.BareSame {
		parts = append(parts, "its config differs"+converge.DescribeDifference(view))
	}
	if view.Upgrade != "" {
		parts = append(parts, "its versions differ ("+view.Upgrade+")")
	}
	if want := noderestriction.Forbidden(&m.Spec); len(want) > 0 {
		if d.In.RequestKubernetes(); d.In.Kubernetes == nil || d.In.Kubernetes.Problem != "" {
			if len(parts) == 0 {
				return // The last result holds until the Node can be read.
			}
		} else if missing := slices.DeleteFunc(want, func(entry string) bool {
			return slices.Contains(d.In.Kubernetes.Nodes[m.Metadata.Name].Metadata, entry)
		}); len(missing) > 0 {
			parts = append(parts, "its Node lacks "+strings.Join(missing, ", "))
		}
	}
	if len(parts) == 0 {
		core.DropCondition(memory, conditionDiffers)
		return
	}
	core.RaiseCondition(d.In, memory, conditionDiffers, diag.New(strings.Join(parts, "; ")))
}

// observedSummary is the message of a Ready cluster in observe mode.
func observedSummary(d *steps.Decision, machines, etcd string) string {
	var differing []string
	for _, m := range d.In.Cluster.Machines {
		if core.FindCondition(d.Next.Machines[m.Metadata.Name], conditionDiffers) != nil {
			differing = append(differing, m.Metadata.Name)
		}
	}
	if len(differing) > 0 {
		return fmt.Sprintf("observe mode: %s healthy, and %s; different from Git: %s", machines, etcd, plural.List(differing, 10))
	}
	return fmt.Sprintf("observe mode: %s in sync with Git, and %s", machines, etcd)
}
