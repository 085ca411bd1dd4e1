package trial

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos/render"
)

// convertChecks turns stored records for each machine into a Trial.
func convertChecks(d *steps.Decision) {
	checks, changed := d.Next.Workloads, d.Next.Changed
	d.Next.Workloads = nil
	d.Next.Changed = nil
	if len(checks) == 0 {
		return
	}
	t := recordOf(d)
	t.Phase = clusterstate.TrialWatching
	t.Commit = d.In.State.Revision.Applied
	t.Taken = checks[0].Taken
	for _, name := range changed {
		addMachine(t, name)
	}
	for _, c := range checks {
		if !setAside(d, c.Machine) {
			convertCheck(d, t, c)
		}
	}
}

// convertPauses checks the changed machines that are stored as accepted only because they were paused.
// A machine that an operator has accepted has no parts.
func convertPauses(t *clusterstate.Trial) {
	for _, m := range t.Machines {
		if m.Phase == clusterstate.MachineAccepted && len(m.Parts) > 0 {
			m.Phase = clusterstate.MachineChecking
		}
	}
}

func convertCheck(d *steps.Decision, t *clusterstate.Trial, c *clusterstate.WorkloadCheck) {
	m := addMachine(t, c.Machine)
	*m = clusterstate.TrialMachine{Phase: clusterstate.MachineChanging, Parts: []clusterstate.Part{partOfCheck(d, c)}, Commit: t.Commit, Taken: c.Taken, BootID: c.BootID, Placement: c.Placement}
	m.Before = append(xslices.Filter(c.Before, func(w clusterstate.Workload) bool { return !movesPods(w.Kind) }), healthOf(c.Machine))
	t.Last = c.Machine
	for _, w := range c.Before {
		// Those records listed only the owners that had all their replicas.
		b := clusterstate.OwnerBaseline{Kind: w.Kind, Name: w.Name, Ready: math.MaxInt32}
		if movesPods(w.Kind) && !slices.Contains(t.Baseline, b) {
			t.Baseline = append(t.Baseline, b)
		}
		if w.Worse && c.Regressed {
			t.Findings = append(t.Findings, findingOfCheck(d, c, w, m.Parts))
		}
	}
}

func findingOfCheck(d *steps.Decision, c *clusterstate.WorkloadCheck, w clusterstate.Workload, parts []clusterstate.Part) clusterstate.Finding {
	f := clusterstate.Finding{Machine: c.Machine, Kind: w.Kind, Name: w.Name, Symptom: clusterstate.SymptomFails, Phase: clusterstate.FindingFailed,
		Message: fmt.Sprintf("%s %s is worse on %s", w.Kind, w.Name, c.Machine), Since: d.In.Timestamp(), Commit: d.In.State.Revision.Applied, Parts: slices.Clone(parts)}
	if movesPods(w.Kind) && c.From == "" { // Those records did not say where the pods failed.
		f.Symptom = clusterstate.SymptomElsewhere
	}
	if c.Retried {
		f.Phase = clusterstate.FindingRetrying
	}
	return f
}

// partOfCheck infers the change, which those records did not name, from what the machine runs.
func partOfCheck(d *steps.Decision, c *clusterstate.WorkloadCheck) clusterstate.Part {
	memory := d.Next.Machines[c.Machine]
	receivedDuringUpgrade := c.From != "" && c.Versions == ""
	switch {
	case c.Component == string(render.Talos), receivedDuringUpgrade:
		if n := core.FlightOf(d.Next, c.Machine).Node; n != nil {
			return clusterstate.Part{Kind: clusterstate.PartTalos, To: n.Image}
		}
		return clusterstate.Part{Kind: clusterstate.PartTalos, To: "installer:" + memory.TalosVersion}
	case c.Component != "":
		image := d.In.Seen[c.Machine].Config.Images.Of(render.Component(c.Component))
		return clusterstate.Part{Kind: clusterstate.PartKubernetes, Component: c.Component, To: cmp.Or(image, c.Component+":"+memory.Kubernetes)}
	}
	part := clusterstate.Part{Kind: clusterstate.PartConfig, From: c.Config, To: c.Suspect}
	if c.Reverted {
		part.Revert = clusterstate.RevertDone
	}
	return part
}
