package verdicts

import (
	"fmt"
	"slices"
	"strings"

	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/reconcile/engine/converge"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/readout"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/machineconfig/noderestriction"
)

// conditionDiffers replaces the reasons and conditions that announce a change, because none follows in observe mode.
const conditionDiffers = "DiffersFromGit"

// TrackDifference keeps conditionDiffers on a machine that is compared with Git in observe mode.
func TrackDifference(d *steps.Decision, m *schema.TalosMachine, memory *clusterstate.MachineState) {
	seen, _ := d.In.Observed(m.Metadata.Name)
	view := seen.Config
	if !d.In.Observes() || !m.Spec.Approved || memory.Removed || seen.Mode == talos.ModeMaintenance {
		memory.Conditions.Drop(conditionDiffers)
		return
	}
	if view.Active == "" || view.Wanted == "" {
		return
	}
	memory.BehindGit = false
	for _, kind := range []string{core.ConditionUpgradePending, conditionAhead, conditionNotInEffect} {
		memory.Conditions.Drop(kind)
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
		memory.Conditions.Drop(conditionDiffers)
		return
	}
	core.RaiseCondition(d.In, memory, conditionDiffers, diag.New(strings.Join(parts, "; ")))
}

// observedSummary is the message of a Ready cluster in observe mode.
func observedSummary(d *steps.Decision, machines, etcd string) string {
	var differing []string
	for _, m := range d.In.Cluster.Machines {
		if readout.Find(d.Next.Machines[m.Metadata.Name], conditionDiffers) != nil {
			differing = append(differing, m.Metadata.Name)
		}
	}
	if len(differing) > 0 {
		return fmt.Sprintf("observe mode: %s healthy, and %s; different from Git: %s", machines, etcd, plural.List(differing, 10))
	}
	return fmt.Sprintf("observe mode: %s in sync with Git, and %s", machines, etcd)
}
