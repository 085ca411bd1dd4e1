package plan

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/reconcile/engine/converge"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/reconcile/engine/trial"
	"ichor.maesh.dev/reconcile/forecast"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/readout"
	"ichor.maesh.dev/talos"
)

// describe puts a forecast into words. started is what was said of each machine before the change; nil where the machines were
// looked at.
func (c *clusterPlan) describe(in core.Input, f forecast.Forecast, started map[string]string) {
	c.out.Reason, c.out.Message = readout.Of(f.End.Next.Ready).Reason, c.textOf(readout.Of(f.End.Next.Ready))
	c.out.Waves = f.Waves
	did := map[string][]core.ActionKind{}
	held := trial.PreviewHold(in)
	for _, step := range f.Steps {
		described := c.step(step, in)
		described.brief = c.clean(briefOf(step, in, described.Sentence))
		described.duration = durationOf(step, in)
		if step.Action != nil && held(*step.Action) {
			described.markHeld()
		}
		c.out.Steps = append(c.out.Steps, described)
		switch {
		case step.Event == forecast.EventSnapshot:
			continue
		case step.Action == nil:
			c.out.Etcd.Joins = append(c.out.Etcd.Joins, step.Machine)
			continue
		case step.Refused != "":
			continue
		case step.Action.Kind == core.ActBootstrap:
			c.out.Etcd.Bootstrap = step.Machine
		case step.Action.Kind == core.ActRemoveMember:
			c.out.Etcd.Removed = append(c.out.Etcd.Removed, step.Machine)
		}
		did[step.Machine] = append(did[step.Machine], step.Action.Kind)
	}
	if f.Unfinished {
		c.note("the plan of %s is incomplete: it did not converge within %d steps", c.name, len(f.Steps))
	}
	end := in
	end.State, end.Seen = f.End.Next, f.Seen
	c.out.Etcd.Members, _, _, _ = forecast.Members(end)
	if c.out.Etcd.Members == nil {
		c.out.Etcd.Members = []string{}
	}
	slices.Sort(c.out.Etcd.Members)
	if len(c.out.Etcd.Members) == 2 && len(c.out.Etcd.Joins) > 0 && c.out.Etcd.Bootstrap == "" {
		c.note("with two members, etcd needs both, and losing either takes a restore; make sure that you have a recent snapshot")
	}
	for _, name := range machineNames(in, f) {
		m := c.machine(in, f, name, did[name], started).named()
		c.out.Machines = append(c.out.Machines, m)
		c.count(m)
	}
	c.noteMode(in)
	c.reboots(end)
	c.upgradeNotes(in, f)
	c.noteRotation(in, f)
	c.assumptions(in)
	c.noteUnready(in, f)
	c.noteLinks(in)
	c.refuseMisfit(in)
	c.noteInstallations(in, f)
	c.noteWorkloads(in)
	c.noteRebootPolicy(in)
	c.noteMoves(in)
	c.noteEndpoint(in, f)
	c.noteEtcdRestart(in, f)
	c.noteRegistryTest(in)
	c.noteUntestedTime(in)
	c.describeTerms(in, f)
	c.estimate(in, f)
}

// machineNames are the machines of a plan: control planes first, each by name, those that only the state knows last.
func machineNames(in core.Input, f forecast.Forecast) []string {
	var names, gone []string
	for name := range f.End.Next.Machines {
		if in.Cluster.Machine(name) == nil {
			gone = append(gone, name)
		} else {
			names = append(names, name)
		}
	}
	slices.SortFunc(names, func(a, b string) int { return controlPlanesFirst(in.Cluster.Machine(a), in.Cluster.Machine(b)) })
	slices.Sort(gone)
	return append(names, gone...)
}

// controlPlanesFirst orders machines by role, and then by name.
func controlPlanesFirst(a, b *schema.TalosMachine) int {
	return cmp.Or(cmp.Compare(a.Spec.Role, b.Spec.Role), cmp.Compare(a.Metadata.Name, b.Metadata.Name))
}

// machine is what happens to one machine.
func (c *clusterPlan) machine(in core.Input, f forecast.Forecast, name string, did []core.ActionKind, started map[string]string) Machine {
	memory := f.End.Next.Machines[name]
	m := Machine{Name: name, Role: memory.Role, Address: memory.Address, Reason: readout.Of(memory.Ready).Reason, Message: c.textOf(readout.Of(memory.Ready))}
	declared := in.Cluster.Machine(name)
	if declared == nil {
		m.Outcome = OutcomeUnmanaged
		return m
	}
	seen := in.Seen[name]
	view := seen.Config
	was, known := started[name]
	m.Upgrade = c.clean(view.Upgrade)
	m.AtUpgrade, m.Never = c.describeDeferred(in, declared, did)
	switch m.Outcome = outcome(did, m.Reason, view); {
	case m.Outcome == OutcomeLive && m.AtUpgrade != "":
		m.Outcome = OutcomeUpgrade
	case m.Outcome == OutcomeLive && m.Never != "":
		m.Outcome = OutcomeNever
	}
	if m.Outcome == OutcomeWaiting && known && was == m.Reason && (view.Diff == "" || !declared.Spec.Approved) {
		m.Outcome = OutcomeNothing // as it was before the change
	}
	if seen.Mode == talos.ModeConfigured && c.options.Look == nil {
		switch {
		case view.Problem != "":
			m.Outcome, m.Message = OutcomeUnknown, c.clean(view.Problem)
			if c.closedDiffer(name, declared.Spec.UUID) != "" {
				m.Reason = "Unknown" // Nothing is known to be wrong with the patch.
			}
			m.Settings = strings.Join(c.schematicChanges(seen), "\n")
		case view.Active == "":
			m.Outcome, m.Message = OutcomeUnknown, fmt.Sprintf("cannot render the base config of %s, so its changes are unknown", name)
		}
	}
	if seen.Mode == talos.ModeConfigured && view.Active != "" && view.Active != view.Wanted && view.Problem == "" && declared.Spec.Approved {
		change := c.describeConfig(declared, seen)
		m.Diff = change.diff
		m.Settings = strings.Join(change.settings.full, "\n")
		m.wantedSettings = strings.Join(change.settings.wanted, "\n")
		m.RebootBecause = c.clean(view.Why)
	}
	if declared.Spec.Approved && seen.Mode != talos.ModeMaintenance {
		same := view.Active != "" && view.Active == view.Wanted
		m.uncompared = !same && m.Diff == ""
	}
	for _, condition := range readout.All(memory.Conditions) {
		if m.Reason == "Ready" && m.Upgrade != "" && (condition.Type == "UpgradePending" || condition.Type == "Ahead") {
			m.Reason, m.Message = condition.Reason, c.textOf(condition)
		}
	}
	if (m.Upgrade != "" || m.Diff != "") && m.Outcome == OutcomeNothing {
		m.Outcome = OutcomeWaiting
	}
	if m.Outcome == OutcomeWaiting && m.Reason == "Removed" {
		m.Outcome = OutcomeNothing // Its YAML stays only so that Ichor notices if it runs again.
	}
	return m
}

// outcome is what the calls that are made to a machine, and what is said of it in the end, come to.
func outcome(did []core.ActionKind, reason string, view core.ConfigView) Outcome {
	switch {
	case slices.Contains(did, core.ActFirstConfig):
		return OutcomeFirstConfig
	case upgrades(did):
		return OutcomeUpgraded
	case slices.Contains(did, core.ActStage), slices.Contains(did, core.ActReboot), reason == "RebootRequired":
		return OutcomeReboot
	case slices.Contains(did, core.ActTry), slices.Contains(did, core.ActConfirm), slices.Contains(did, core.ActUpdateNode):
		return OutcomeLive
	case reason == "Ready", reason == "Joining", reason == "WaitingForBootstrap" && view.Diff == "":
		return OutcomeNothing
	}
	return OutcomeWaiting
}

func (c *clusterPlan) count(m Machine) {
	counts := &c.out.Counts
	switch m.Outcome {
	case OutcomeFirstConfig:
		counts.FirstConfig++
	case OutcomeLive:
		counts.Live++
	case OutcomeReboot:
		counts.Reboot++
	case OutcomeUpgrade:
		counts.Upgrade++
	case OutcomeUpgraded:
		counts.Upgraded++
	case OutcomeNever:
		counts.Never++
	case OutcomeWaiting:
		counts.Waiting++
	case OutcomeUnknown:
		counts.Unknown++
	case OutcomeUnmanaged:
		counts.Unmanaged++
	case OutcomeOperated:
		counts.Operated++
	default:
		counts.Nothing++
	}
}

// step is one step in words.
func (c *clusterPlan) step(s forecast.Step, in core.Input) Step {
	step := Step{Action: string(s.Event), Machine: s.Machine, Refused: c.clean(s.Refused)}
	if s.Event == forecast.EventSnapshot {
		step.Sentence = fmt.Sprintf("backup %s takes a snapshot", steps.ActiveBackup(in.Cluster).Metadata.Name)
		return step
	}
	if s.Action == nil {
		step.Sentence = s.Machine + " joins etcd as a learner and is promoted to a voter"
		return step
	}
	step.Action, step.Via = string(s.Action.Kind), s.Action.Via
	if s.Action.Image != "" {
		step.Sentence, step.PointOfNoReturn = c.clean(upgradeSentence(s, in)), s.PointOfNoReturn
		return step
	}
	sentence := c.clean(display.Text(s.Action.Why))
	switch s.Action.Kind {
	case core.ActFirstConfig:
		sentence = c.clean(firstConfigSentence(s.Machine, in.Seen[s.Machine]))
	case core.ActTry:
		sentence = fmt.Sprintf("%s applies the new config in try mode (rolls back unless it stays healthy)", s.Machine)
		if in.Seen[s.Machine].Config.RestartsEtcd {
			sentence = fmt.Sprintf("%s applies the new config in try mode, which restarts its etcd (rolls back unless it stays healthy)", s.Machine)
		}
	case core.ActConfirm:
		sentence = fmt.Sprintf("%s confirms the new config", s.Machine)
		if in.Seen[s.Machine].Config.Active == s.Action.Digest {
			sentence = fmt.Sprintf("%s keeps the config that it already runs, also after a reboot", s.Machine)
		}
	case core.ActStage:
		sentence = fmt.Sprintf("%s stages the new config (changing %s needs a reboot)", s.Machine,
			cmp.Or(c.clean(in.Seen[s.Machine].Config.Why), "it"))
		if converge.Unstages(*s.Action) {
			sentence = c.clean(display.Text(s.Action.Why))
		}
	case core.ActBootstrap:
		sentence = fmt.Sprintf("etcd is bootstrapped on %s: %s", s.Machine, c.clean(display.Text(s.Action.Why)))
	case core.ActReset:
		sentence = fmt.Sprintf("%s wipes EPHEMERAL and reboots: %s", s.Machine, c.clean(display.Text(s.Action.Why)))
	case core.ActCreateManifests:
		sentence = c.initialManifestsSentence()
	case core.ActDeleteKubeProxy:
		step.Machine, sentence = "", "the kube-proxy DaemonSet is deleted; its packet rules remain on each machine until the next reboot"
	case core.ActCordon:
		sentence = fmt.Sprintf("%s is cordoned", s.Machine)
	case core.ActEvict:
		sentence = fmt.Sprintf("%s is drained, respecting PodDisruptionBudgets (timeout %s)", s.Machine, in.Cluster.Object.Spec.Rollout.Drain.Limit())
	case core.ActUncordon:
		sentence = fmt.Sprintf("%s is uncordoned", s.Machine)
	case core.ActReboot:
		sentence = fmt.Sprintf("%s reboots: %s", s.Machine, c.clean(display.Text(s.Action.Why)))
	case core.ActRemoveMember:
		sentence = fmt.Sprintf("the etcd member of %s is removed through %s: %s", s.Machine, s.Action.Via, c.clean(display.Text(s.Action.Why)))
	}
	step.Sentence = sentence
	return step
}

// reboots lists the machines that reboot, in the order of the steps, and those that have to.
func (c *clusterPlan) reboots(end core.Input) {
	rollout := c.after.cluster.Object.Spec.Rollout
	drain := rollout.Drain.Limit()
	for _, step := range c.out.Steps {
		if kind := core.ActionKind(step.Action); step.Refused == "" && (kind == core.ActReboot || kind == core.ActReset || kind == core.ActLegacyUpgrade) {
			c.out.Reboots = append(c.out.Reboots, Reboot{Machine: step.Machine, When: "now", Because: step.Sentence, Drain: drain.String(),
				Message: c.etcdMeanwhile(end, step.Machine)})
		}
	}
	policy := rollout.RebootPolicy()
	for _, m := range c.out.Machines {
		if m.Reason != "RebootRequired" {
			continue
		}
		message := fmt.Sprintf("waiting (rollout.reboots is %s): %s", policy, m.Message)
		c.out.Reboots = append(c.out.Reboots, Reboot{Machine: m.Name, When: "waiting", Because: m.RebootBecause, Drain: drain.String(),
			Message: joined("; ", message, c.etcdMeanwhile(end, m.Name))})
	}
}

// etcdMeanwhile says what a reboot of a machine means for etcd.
func (c *clusterPlan) etcdMeanwhile(end core.Input, name string) string {
	m := end.Cluster.Machine(name)
	if m == nil || m.Spec.Role != schema.RoleControlPlane || !slices.Contains(c.out.Etcd.Members, name) {
		return ""
	}
	_, voters, healthy, need := forecast.Members(end)
	if core.ViewEtcd(&end).Joined[name] {
		healthy-- // An unhealthy member is not in the count.
	}
	switch {
	case voters == 1:
		return "it is the only etcd member, so the Kubernetes API is unavailable until it is back"
	case healthy < need:
		return fmt.Sprintf("etcd would have %d of %d healthy voters, and quorum is %d, so the reboot is refused", healthy, voters, need)
	}
	return fmt.Sprintf("etcd has %d of %d members during the reboot, and quorum is %d", healthy, voters, need)
}

// assumptions names what the plan takes for granted.
func (c *clusterPlan) assumptions(in core.Input) {
	first, unproven := 0, []string{}
	for _, m := range c.out.Machines {
		if m.Outcome != OutcomeFirstConfig {
			continue
		}
		first++
		if declared := in.Cluster.Machine(m.Name); declared.Spec.Fingerprint == "" {
			unproven = append(unproven, m.Name)
		}
	}
	if first > 0 && slices.ContainsFunc(c.out.Machines, func(m Machine) bool { return m.Upgrade != "" }) {
		c.note("new machines join with the lowest versions that the control planes run, and are then upgraded like the others")
	}
	if c.options.Look != nil {
		return
	}
	if len(c.out.Reboots) > 1 {
		c.note("the etcd leader reboots last among the control planes, and a machine that runs the agent last in its role; --live with --state shows that order")
	}
	if first > 0 {
		c.note("this plan assumes that new machines are in maintenance mode and have an empty install disk")
	}
	if len(unproven) > 0 && c.options.TrustedNetworks == nil {
		c.note("spec.fingerprint is not set on %s, so Ichor needs --trust-maintenance-network to send the first config", list(unproven))
	}
	if c.out.Etcd.Bootstrap != "" && len(in.Cluster.Backups) > 0 {
		c.note("etcd is bootstrapped only if the backup destinations have no snapshots, which would mean that the cluster ran before")
	}
	c.overCap()
}

// overCap says what Git alone can't tell of a base with more control planes than places.
func (c *clusterPlan) overCap() {
	if !c.hasBase {
		return
	}
	approved := xslices.Count(c.before.cluster.Machines, func(m *schema.TalosMachine) bool {
		return m.Spec.Approved && m.Spec.Role == schema.RoleControlPlane
	})
	if count := c.before.cluster.Object.Spec.ControlPlane.Count; approved > count+1 {
		c.note("%d control planes are approved at the base and count is %d; this plan assumes that all are etcd members and none is held; use --live to check",
			approved, count)
	}
}

// changes says whether anything would happen to the cluster.
func (c *clusterPlan) changes() bool {
	n := c.out.Counts
	return len(c.out.Steps) > 0 || n.FirstConfig+n.Live+n.Reboot+n.Waiting+n.Unknown+n.Unmanaged > 0 || len(c.out.Backups) > 0 ||
		len(c.out.Operations) > 0 || c.out.TakesControl || len(c.out.Disruptions) > 0 || countOwnEffects(c.out.Edits) > 0
}

func joined(separator string, parts ...string) string {
	return strings.Join(slices.DeleteFunc(parts, func(s string) bool { return s == "" }), separator)
}

// list names a few and counts the rest.
func list(names []string) string {
	return plural.List(names, 8)
}

// textOf returns the message of a condition.
func (c *clusterPlan) textOf(condition clusterstate.Condition) string {
	return c.clean(readout.Show(condition, c.out.Name).Message)
}
