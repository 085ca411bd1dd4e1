package plan

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"k8s.io/utils/clock"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/internal/helper/sleep"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/reconcile/engine/admit"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/reconcile/forecast"
	"ichor.maesh.dev/reconcile/gate"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/contract"
	"ichor.maesh.dev/talos"
)

// Foreground marks a plan that a run of 'ichor apply' is then held to.
type Foreground struct {
	// Patience is how long to wait for a machine that an earlier run has rebooted. Nothing after that
	// machine can be forecast until it responds.
	Patience time.Duration
	// Waiting, if set, is called when such a wait begins, and then once a minute.
	Waiting func(machine string)
	// Applied is set if the cluster is already on this commit. A newer rule that refuses the commit
	// then stops neither its backups nor its operations.
	Applied bool
	// TimeScale is the speed-up of simulated machines, which shortens the estimate.
	TimeScale float64
}

// observe observes the machines, after any wait that [Foreground] asks for.
func (c *clusterPlan) observe(ctx context.Context, in *core.Input, targets []talos.Target) map[string]talos.Observation {
	run := cmp.Or(c.options.Look.Foreground, &Foreground{})
	start := time.Now()
	var told string
	var toldAt time.Time
	for {
		seen := reconcile.Observe(ctx, c.nodes, targets, in.Timing)
		away := rebooting(in, seen, in.Now.Add(-in.Timing.Return))
		if away != "" && c.hasLiveReturn(in, seen) { // The run would not wait any longer either.
			away = rebooting(in, seen, in.Now.Add(time.Since(start)-in.Timing.Patience))
		}
		if away == "" || time.Since(start) >= run.Patience {
			return seen
		}
		if run.Waiting != nil && (away != told || time.Since(toldAt) >= time.Minute) {
			run.Waiting(away)
			told, toldAt = away, time.Now()
		}
		if sleep.For(ctx, clock.RealClock{}, time.Second) != nil {
			return seen
		}
	}
}

// hasLiveReturn reports whether a machine is to take its previous config without a reboot.
func (c *clusterPlan) hasLiveReturn(in *core.Input, seen map[string]talos.Observation) bool {
	compared := c.after.compare.Compare(in.Cluster, c.state, seen, slices.Values([]*schema.Fleet{}))
	d := &steps.Decision{In: &core.Input{Cluster: in.Cluster, State: in.State, Seen: compared}, Next: in.State}
	return slices.ContainsFunc(in.Cluster.Machines, func(m *schema.TalosMachine) bool {
		view := compared[m.Metadata.Name].Config
		return view.Active != view.Wanted && !view.NeedsReboot && admit.Returns(d, m.Metadata.Name)
	})
}

// rebooting returns a machine that was told to reboot after a time and has not booted yet, or "".
func rebooting(in *core.Input, seen map[string]talos.Observation, after time.Time) string {
	for _, intent := range in.State.Intents() {
		o, kind := seen[intent.Machine], core.ActionKind(intent.Action)
		sameBoot := o.BootID == intent.BootID && intent.Outcome == clusterstate.OutcomeOK
		reboots := kind == core.ActReboot || kind == core.ActLegacyUpgrade
		notBack := o.Mode == talos.ModeUnknown || sameBoot
		if reboots && intent.At.After(after) && notBack {
			return intent.Machine
		}
	}
	for _, f := range in.State.Flights {
		r, n := f.Rollout, f.Node
		forConfig := core.Advances(r) && r.Phase == clusterstate.PhaseReboot
		forUpgrade := n != nil && n.Stopped == diag.None && n.Phase == clusterstate.UpgradeReboot
		sent := forConfig && r.Since.After(after) || forUpgrade && n.Since.After(after)
		if o := seen[f.Machine()]; sent && o.Stage != "running" && o.Stage != "booting" {
			return f.Machine()
		}
	}
	return ""
}

// describeTerms collects the disruptions of a live plan, and the machines that may be rolled back.
func (c *clusterPlan) describeTerms(in core.Input, f forecast.Forecast) {
	if c.options.Look == nil {
		return
	}
	terms := &c.out.Terms
	for _, step := range f.Steps {
		if a := step.Action; a != nil && step.Refused == "" {
			if a.Operation == "" {
				terms.Disruptions = append(terms.Disruptions, gate.DisruptionsOf(*a)...)
			}
			terms.Steps = append(terms.Steps, gate.StepsOf(*a)...)
			if gate.CallSpecs[a.Kind].Mode != "" || a.Kind == core.ActReboot {
				terms.Changing = append(terms.Changing, a.Machine)
			}
		}
	}
	for _, flight := range in.State.Flights {
		if !core.Failed(flight) {
			terms.InProgress = append(terms.InProgress, flight.Machine())
		}
	}
	c.describeOperations(in, f)
	if c.options.Look.Foreground != nil {
		c.describeUncertain(in, f.End.Next)
		c.describeDifference(in, f)
		c.describeSplitBoots(in)
		c.describeLiveChanges(in, f)
		c.describeRefused(in, f)
		c.noteRollbacks(in)
	}
	c.out.Disruptions = terms.Disruptions
	c.countOperated()
}

// describeUncertain lists the disruptions that a run may need although the forecast does not show them.
func (c *clusterPlan) describeUncertain(in core.Input, end *clusterstate.State) {
	c.describeRollbacksFirst(in)
	for _, f := range core.Rollouts(in.State) {
		name := f.Machine()
		if f.Rollback == nil && f.Rollout.Stopped != diag.None || c.listed(contract.Reboot, name) > 0 {
			continue
		}
		c.out.Terms.Changing = append(c.out.Terms.Changing, name)
		if !isNeverRebooted(in, name) {
			c.note("%s is in the middle of a config change; if that fails, it is rolled back, which may reboot it", name)
		}
	}
	for _, m := range in.Cluster.Machines {
		name := m.Metadata.Name
		if m.Spec.Approved && in.Seen[name].Mode == talos.ModeUnknown {
			c.describeUnreachable(in, end, name)
		}
		if m.Spec.Approved && mayGetEarlierConfig(in, name) {
			c.mayChange("once it runs its earlier config again", name)
			c.permit("for the changes since its earlier config", name, contract.Reboot)
		}
		if m.Spec.Approved && joinsOutdated(in.Seen[name], in.Cluster.Object.Spec.Target(m.Spec).Version) {
			c.permit("to upgrade it after it has joined", name, contract.Install, contract.Reboot)
		}
	}
}

// joinsOutdated reports whether a first config starts another Talos than Git declares.
func joinsOutdated(seen core.Seen, declared string) bool {
	installer := seen.Config.Installer
	if seen.Mode != talos.ModeMaintenance || installer.Version == "" {
		return false
	}
	if seen.Preinstalled == fact.Yes { // No installer runs.
		return seen.TalosVersion != declared || installer.SameSchematic(seen.Installation) == fact.No
	}
	return installer.Version != declared
}

// describeRollbacksFirst lists the machines that may be rolled back before they take the config in Git. A plan
// cannot render the previous config, so the forecast compares Git with the failed one, and may miss a reboot.
func (c *clusterPlan) describeRollbacksFirst(in core.Input) {
	for _, f := range in.State.Flights {
		name := f.Machine()
		seen := in.Seen[name]
		booted := bootedConfigOf(f)
		if booted == "" || seen.Config.Wanted == booted || seen.Config.OnlyInstaller {
			continue
		}
		if f.Rollback == nil && core.RunsReady(seen) {
			continue
		}
		c.out.Terms.Changing = append(c.out.Terms.Changing, name)
		if isNeverRebooted(in, name) {
			continue
		}
		c.note("if an earlier config has broken %s, it is first rolled back, which may reboot it", name)
		c.mayAlso("to give it the config in Git after that rollback", contract.Reboot, name)
	}
}

// isNeverRebooted reports whether a machine's default boot entry rules out a reboot, even for a rollback.
func isNeverRebooted(in core.Input, name string) bool {
	memory := in.State.Machines[name]
	return memory != nil && core.BootEntryInDoubt(memory, in.Seen[name])
}

// bootedConfigOf returns the digest of the config that a flight boots or is rolling back, or "".
func bootedConfigOf(f clusterstate.Flight) string {
	switch {
	case f.Rollback != nil:
		return f.Rollback.Digest
	case f.Rollout != nil && f.Rollout.Phase == clusterstate.PhaseReboot:
		return f.Rollout.Digest
	case f.Node != nil && f.Node.Phase == clusterstate.UpgradeReboot:
		return f.Node.Config
	}
	return ""
}

// noteRollbacks says that the contract covers the rollback of a config.
func (c *clusterPlan) noteRollbacks(in core.Input) {
	reboots := slices.ContainsFunc(c.out.Terms.Disruptions, func(d contract.Disruption) bool {
		return d.Kind == contract.Reboot && d.Operation == "" && !isNeverRebooted(in, d.Machine)
	})
	if reboots || slices.ContainsFunc(c.out.Reboots, func(r Reboot) bool { return !isNeverRebooted(in, r.Machine) }) {
		c.note("a machine that fails with a new config is rolled back, which may reboot it again")
	}
}

// describeRefused lists what the previous run of this commit needed, such as a repair that no plan can foresee.
func (c *clusterPlan) describeRefused(in core.Input, f forecast.Forecast) {
	const why = "because the previous run stopped before that"
	for _, d := range c.refusedBefore {
		if d.Operation != "" || in.Cluster.Machine(d.Machine) == nil {
			continue
		}
		if d.Kind == contract.Install || d.Kind == contract.Wipe {
			c.mayAlso(why, d.Kind, d.Machine)
		}
		if d.Kind == contract.Install || d.Kind == contract.Reboot {
			c.mayAlso(why, contract.Reboot, d.Machine)
		}
		if d.Kind == contract.Kubernetes {
			view := f.Seen[d.Machine].Config
			c.mayUpgrade(why, d.Machine, outdated(view.Images, view.Targets))
		}
		if d.Kind == contract.Change {
			c.mayChange(why, d.Machine)
		}
	}
}

// describeUnreachable lists a machine that does not respond, unless it is removed by the end of the run.
func (c *clusterPlan) describeUnreachable(in core.Input, end *clusterstate.State, name string) {
	if after := end.Machines[name]; after != nil && after.Removed {
		return
	}
	c.out.Unreachable = append(c.out.Unreachable, name)
	if in.State.FlightOf(name).Node != nil {
		c.mayChange("to finish its upgrade once it responds", name)
	}
	before := in.State.Machines[name]
	mayBeNew := before == nil || !before.Managed && !before.Removed
	if mayBeNew && !in.Cluster.Object.Spec.Observes() {
		c.mayAlso("if it appears in maintenance mode", contract.Install, name)
	}
}

var verbs = map[contract.Kind]string{contract.Restore: "restore", contract.Wipe: "wipe", contract.Install: "install Talos on",
	contract.Shutdown: "shut down", contract.Reboot: "reboot"}

// mayAlso permits a disruption unless the plan already lists it.
func (c *clusterPlan) mayAlso(when string, kind contract.Kind, machine string) {
	if !slices.Contains(c.out.Terms.Disruptions, contract.Disruption{Kind: kind, Machine: machine}) {
		c.permit(when, machine, kind)
	}
}

// permit adds disruptions that no step shows, and says so.
func (c *clusterPlan) permit(when, machine string, kinds ...contract.Kind) {
	var does []string
	for _, kind := range kinds {
		c.out.Terms.Disruptions = append(c.out.Terms.Disruptions, contract.Disruption{Kind: kind, Machine: machine})
		does = append(does, verbs[kind]+" "+machine)
	}
	c.note("this run may %s, %s", strings.Join(does, " and "), when)
}

// countOperated keeps the machines that an operation disrupts from being counted as unchanged.
func (c *clusterPlan) countOperated() {
	c.out.Counts = Counts{}
	for n := range c.out.Machines {
		m := &c.out.Machines[n]
		operated := slices.ContainsFunc(c.out.Disruptions, func(d contract.Disruption) bool { return d.Operation != "" && d.Machine == m.Name })
		if operated && (m.Outcome == OutcomeNothing || m.Outcome == OutcomeWaiting || m.Outcome == OutcomeUnmanaged) {
			m.Outcome = OutcomeOperated
		}
		c.count(*m)
	}
}

// effects describes the disruptions of one operation, or of none, as in "wipe cp-1, cp-2".
func (c *Cluster) effects(digest string, include func(contract.Kind) bool) (parts []string) {
	for _, kind := range []contract.Kind{contract.Restore, contract.Wipe, contract.Install, contract.Shutdown, contract.Reboot} {
		var names []string
		for _, d := range c.Disruptions {
			if d.Kind == kind && d.Operation == digest && include(kind) && !slices.Contains(names, d.Machine) {
				names = append(names, cmp.Or(d.Machine, "etcd from a snapshot"))
			}
		}
		if names != nil {
			parts = append(parts, verbs[kind]+" "+strings.Join(names, ", "))
		}
	}
	return parts
}

// dataLoss has a line for each operation or repair that destroys data.
func (c *Cluster) dataLoss() (lines []string) {
	for _, o := range append(slices.Clone(c.Operations), Operation{}) {
		who := "operation " + o.Name
		if o.Name == "" {
			who = "a repair"
		}
		if parts := c.effects(o.Digest, contract.Kind.DestroysData); parts != nil && (o.Digest != "" || o.Name == "") {
			lines = append(lines, fmt.Sprintf("DATA LOSS in cluster %s: %s will %s", c.Name, who, strings.Join(parts, ", and may ")))
		}
	}
	return lines
}

// operationLine describes an operation, with its disruptions if the plan has forecast it.
func (c *Cluster) operationLine(o Operation) string {
	line := fmt.Sprintf("operation %s %s", o.Name, o.Sentence)
	if parts := c.effects(o.Digest, func(contract.Kind) bool { return true }); o.Digest != "" && parts != nil {
		line += "; it may " + strings.Join(parts, ", and ")
	}
	return line
}

// mayGetEarlierConfig reports whether a machine has lost a config that differs from Git's. The run
// searches more commits for that config than the plan does.
func mayGetEarlierConfig(in core.Input, name string) bool {
	seen := in.Seen[name]
	if seen.Config.Earlier {
		return true
	}
	return core.LostOnlyConfig(in.State, name, seen) && in.State.Machines[name].ConfigDigest != seen.Config.Wanted
}
