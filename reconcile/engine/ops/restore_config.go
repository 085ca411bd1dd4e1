package ops

import (
	"slices"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/statefile/clusterstate"
)

// A machine whose config stops its boot could not start etcd after its wipe, and the restore would
// hold up the repair of that config.

// stepStoppedBoot records that the operator has been asked about a boot that stops for an unknown reason.
const stepStoppedBoot = "checking a boot"

// restoredControlPlanes returns the control planes that a restore does not leave out.
func (s Situation) restoredControlPlanes() []string {
	return xslices.Filter(s.Wanted, func(name string) bool {
		_, gone := s.Spec.EtcdRestore.Without[name]
		return !gone
	})
}

// unfinishedBoots returns the control planes of a restore that have not reached their services.
func (s Situation) unfinishedBoots() (names []string) {
	for _, name := range s.restoredControlPlanes() {
		if memory := s.Next.Machines[name]; memory != nil && memory.Withheld != "" {
			continue // It was healthy with this config while the next one waited.
		}
		if seen, _ := s.In.Observed(name); seen.Stage == "booting" && seen.Etcd.Service == "" {
			names = append(names, name)
		}
	}
	return names
}

// brokenByConfig refuses a restore while a config change keeps a control plane from booting.
func (s Situation) brokenByConfig() diag.Message {
	if s.Op.Marked {
		return diag.None
	}
	for _, name := range s.unfinishedBoots() {
		config := s.In.Seen[name].Config
		rollout := s.Next.FlightOf(name).Rollout
		bootsChange := rollout != nil && rollout.WasReady && rollout.Digest == config.Active
		awaitsRepair := config.NeedsReboot && config.Active != config.Wanted && core.NeedsRepair(s.In, s.Next, name)
		if bootsChange || awaitsRepair {
			return diag.Newf("%s does not finish booting with its config, and a restore cannot change that", name).With(
				remedy.Cancel.Then(remedy.Edit("revert or correct the commit")),
				remedy.Resume.When("only if etcd still fails with a working config"),
			)
		}
	}
	return diag.None
}

// pauseForBoot returns the pause for a control plane that does not boot, or the zero move. Unless the
// config is known to be the cause, a restore pauses only once, because the wipe may be the repair.
func (s Situation) pauseForBoot() move {
	if s.Op.Sent[SentRestore] > 0 {
		return move{} // A crashed agent may have written the marker.
	}
	if why := s.brokenByConfig(); why != diag.None {
		return move{Step: StepPreparing, Pause: unchanged(why)}
	}
	asked := slices.ContainsFunc(s.Op.Steps, func(step clusterstate.OperationStep) bool { return step.Name == stepStoppedBoot })
	question := s.doubtAboutBoot()
	if question == diag.None || asked {
		return move{}
	}
	return move{Step: stepStoppedBoot, Pause: unchanged(question)}
}

// doubtAboutBoot describes a control plane that may not start after its wipe, or returns diag.None.
func (s Situation) doubtAboutBoot() diag.Message {
	if names := s.unfinishedBoots(); len(names) > 0 {
		return diag.Newf("%s does not finish booting, and a restore changes no config", names[0]).With(
			remedy.Cancel.Then(remedy.Edit("revert or correct the commit")).When("if its console blames the config"),
			remedy.Resume.When("if the config is not the cause"),
		)
	}
	for _, name := range s.Wanted {
		seen, _ := s.In.Observed(name)
		if why := core.VolumeBlocksBoot(seen, seen.TalosVersion); why != diag.None {
			return diag.Newf("a restore reboots %s, but its %s", name, why.Bare()).With(
				remedy.Cancel.Then(remedy.Edit("remove the volume from the machine's patches")),
				remedy.Do("repair its disk").Then(remedy.Resume),
			)
		}
		if stranded := core.StrandedByBoot(seen); stranded != "" {
			return diag.Newf("a restore reboots %s with its present config, and its %s", name, stranded).With(
				remedy.Cancel.Then(remedy.Edit("correct that setting")),
				remedy.Resume.When("only if the machine has such an address after a boot"),
			)
		}
	}
	return s.doubtAboutFirewall()
}

// doubtAboutFirewall describes a firewall that would keep the wiped control planes from joining, or returns diag.None.
func (s Situation) doubtAboutFirewall() diag.Message {
	names := s.restoredControlPlanes()
	if len(names) == 1 {
		return diag.None
	}
	for _, name := range names {
		if firewall := s.In.Seen[name].Config.Firewall; firewall.ClosesEtcd {
			return diag.Newf("a restore changes no config, and the firewall of %s %s", name, firewall.Closed).With(
				remedy.Cancel.Then(remedy.Edit("add that to the firewall")),
				remedy.Resume.When("only if the restored machines can reach each other"),
			)
		}
	}
	return diag.None
}
