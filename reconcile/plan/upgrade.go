package plan

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/reconcile/engine/canary"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/reconcile/engine/upgrade"
	"ichor.maesh.dev/reconcile/forecast"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/readout"
	"ichor.maesh.dev/talos/machineconfig/installation/imagename"
	"ichor.maesh.dev/talos/render"
)

// upgradeSentence describes a call of an upgrade.
func upgradeSentence(s forecast.Step, in core.Input) string {
	a, seen := s.Action, in.Seen[s.Machine]
	var text string
	switch a.Kind {
	case core.ActInstall:
		return fmt.Sprintf("%s installs %s", s.Machine, a.Image)
	case core.ActStage:
		if a.Facts[canary.FactUnstage] != "" {
			return s.Machine + " removes its staged config"
		}
		return s.Machine + " stages the new config for the same boot"
	case core.ActForfeit:
		return s.Machine + " hands over etcd leadership"
	case core.ActSetImage:
		if a.Component == render.Talos {
			return s.Machine + " records the new installer in its config"
		}
		text = imagesSentence(*a, seen.Config.Images)
	case core.ActLegacyUpgrade:
		text = fmt.Sprintf("%s installs %s and reboots", s.Machine, a.Image)
	default:
		if a.Facts[upgrade.FactBeforeInstall] != "" {
			return s.Machine + " reboots, because a boot permits only one install"
		}
		text = fmt.Sprintf("%s reboots into Talos %s", s.Machine, cmp.Or(imagename.ReleaseOf(a.Image), seen.Config.Installer.Version))
	}
	if s.PointOfNoReturn {
		text += "; POINT OF NO RETURN: the previous etcd can no longer read the data"
	}
	return text
}

// imagesSentence describes a call that changes Kubernetes components.
func imagesSentence(a core.Action, running render.Images) string {
	var moves []string
	components := map[string][]string{}
	for c, image := range core.ImagesOf(a) {
		move := fmt.Sprintf("from %s to %s", imagename.ReleaseOf(running.Of(c)), imagename.ReleaseOf(image))
		if components[move] = append(components[move], string(c)); len(components[move]) == 1 {
			moves = append(moves, move)
		}
	}
	for n, move := range moves {
		verb := "move"
		if len(components[move]) == 1 {
			verb = "moves"
		}
		moves[n] = fmt.Sprintf("%s on %s %s %s", list(components[move]), a.Machine, verb, move)
	}
	if a.Component != render.APIServer && (a.Component == render.Scheduler || a.Scheduler != "") {
		moves = append(moves, "Talos also restarts the API server there")
	}
	return strings.Join(moves, "; ")
}

// upgrades reports whether the calls to a machine include an upgrade.
func upgrades(did []core.ActionKind) bool {
	return slices.ContainsFunc(did, core.Installs) || slices.Contains(did, core.ActSetImage)
}

// forecast follows the agent's decisions. An upgrade is planned as if its window were open and
// nothing else delayed it, since its steps are what a reviewer needs to see.
func (c *clusterPlan) forecast(in core.Input) forecast.Forecast {
	if c.hasBase {
		in.SetPrevious(&core.Previous{Cluster: c.before.cluster, Compared: func(string) bool { return c.options.Look == nil || c.options.Look.State != nil }})
	}
	rollout, object := in.Cluster.Object.Spec.Rollout, *in.Cluster.Object
	in.Cluster.Object, object.Spec.Rollout.Freezes = &object, nil
	if in.State.SharedWait != nil { // The other cluster may succeed during a foreground run.
		in.State = core.CloneState(in.State)
		in.State.SharedWait = nil
	}
	foreground := c.options.Look != nil && c.options.Look.Foreground != nil
	if foreground {
		// The plan is a contract, which must not permit what a current freeze forbids.
		object.Spec.Rollout.Freezes = currentFreezes(rollout, in.Now)
	}
	f := forecast.Foretell(in)
	// A window may open during a foreground run, which is held to this plan.
	rebootWaits := func(m *clusterstate.MachineState) bool { return readout.Of(m.Ready).Reason == "RebootRequired" }
	waiting := f.End.Next.Upgrade != nil || foreground && slices.ContainsFunc(slices.Collect(maps.Values(f.End.Next.Machines)), rebootWaits)
	if waiting && rollout.RebootPolicy() == schema.RebootsWindow {
		object.Spec.Rollout.Reboots = schema.RebootsAutomatic
		f = forecast.Foretell(in)
		c.note("each upgrade step and each reboot starts only during a maintenance window")
	}
	c.noteFreezes(rollout, in.Now, f)
	return f
}

// noteFreezes names the freezes that the steps may wait for. A later one matters only to steps that can take long.
func (c *clusterPlan) noteFreezes(rollout schema.RolloutSpec, now time.Time, f forecast.Forecast) {
	changes := slices.ContainsFunc(f.Steps, func(s forecast.Step) bool { return s.Action != nil && changesMachineInService(*s.Action) })
	reboots := slices.ContainsFunc(f.Steps, func(s forecast.Step) bool {
		return s.Action != nil && (s.Action.Image != "" || s.Action.Kind == core.ActStage)
	})
	for _, freeze := range rollout.Freezes {
		current := !freeze.From.After(now)
		switch {
		case !freeze.To.After(now):
		case current && (changes || f.End.Waits.Declared):
			c.note("no change but a revert starts during %s; to apply this one earlier, shorten the freeze in the same commit", core.DescribeFreeze(freeze))
		case reboots:
			c.note("no change but a revert starts during %s", core.DescribeFreeze(freeze))
		}
	}
}

func changesMachineInService(a core.Action) bool {
	return a.Image != "" || slices.Contains([]core.ActionKind{core.ActTry, core.ActStage, core.ActUpdateNode}, a.Kind)
}

func currentFreezes(rollout schema.RolloutSpec, now time.Time) []schema.Freeze {
	return xslices.Filter(rollout.Freezes, func(f schema.Freeze) bool { return !f.From.After(now) && f.To.After(now) })
}

// upgradeNotes adds why an upgrade stops, and what a revert cannot undo.
func (c *clusterPlan) upgradeNotes(in core.Input, f forecast.Forecast) {
	if end := f.End.Next; end.Upgrade != nil && !readout.Of(end.Ready).Status {
		c.note("the upgrade does not finish (%s): %s", readout.Of(end.Ready).Reason, c.textOf(readout.Of(end.Ready)))
	}
	c.promotionNotes(in)
	for _, s := range f.Steps {
		if s.Action == nil || s.Action.Image == "" {
			continue
		}
		c.note("reverting this change stops the upgrade, but downgrades nothing that has finished")
		if steps.ActiveBackup(in.Cluster) == nil {
			c.note("the cluster has no active backup, so no snapshot is taken before the upgrade")
		}
		if bootsThroughFirmware(*s.Action, in) {
			c.note("upgraded machines reboot through their firmware, which can take minutes on a server; detach any boot media first")
		}
		if s.Action.Kind == core.ActStage && !in.Seen[s.Machine].Config.NeedsReboot {
			c.note("the new image boots with the new config, which is therefore not tried first; a mistake in the network settings would need the first machine's console")
		}
		if seen := in.Seen[s.Machine]; s.Action.Kind == core.ActStage && seen.Config.Installer.SameSchematic(seen.Installation) != fact.Yes {
			c.note("a config that boots with other extensions or kernel arguments is not rolled back, because that image may need it; the upgrade stops at the machine that fails")
		}
		if s.PointOfNoReturn {
			c.note("the last control plane (%s) is etcd's point of no return; after it, going back means reinstalling and recovering a snapshot", s.Machine)
		}
	}
}
