package soak

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"ichor.maesh.dev/test/model"
)

// failure is a harmful config at which a rollout has stopped.
type failure struct {
	m    *model.Machine
	harm string
	// configs are those of the commit. Any change to them permits a new attempt.
	configs string
	// versions are those of the machine. After an upgrade, the same setting may work.
	versions string
	// at is when the config was sent.
	at time.Time
}

func versionsOf(m *model.Machine) string { return fmt.Sprint(m.Version, m.Active.Images) }

// stopped takes a new stop of the work on a machine. One without a cause breaks a rule, so that the
// scripted operator cannot sign it away.
func (v *clusterReports) stopped(m *model.Machine, t *track, why string) {
	v.noteDisturbance()
	v.checked["stop"]++
	hasCause := t.during(v.disturbed) || v.budgetIsSpentByDamage(why) || v.lastNodeWasCordonedByHand(m, why)
	if !hasCause {
		v.violate(ruleNeedlessStop, "needless stop: the work on %s/%s has stopped without a fault: %s", v.c.Name, m.Name, why)
	}
	if t.sent.harm != "" && v.applied != nil && t.sent.configs == v.applied.configs {
		v.failures = append(v.failures, t.sent)
	}
}

// forgetFailures drops the failures that a commit has ended, by a new config or by leaving the machine behind.
func (v *clusterReports) forgetFailures() {
	v.failures = slices.DeleteFunc(v.failures, func(f failure) bool {
		return f.configs != v.applied.configs || v.leftBehind(f.m) || v.retired(f.m)
	})
}

// leftBehind reports whether Git pauses a machine and accepts a failure.
func (v *clusterReports) leftBehind(m *model.Machine) bool {
	return slices.Contains(v.applied.paused, m.Name) && acceptedCommit.MatchString(v.applied.text)
}

// checkPausedFailures enforces that a version which a paused machine could not boot reaches no other.
func (v *clusterReports) checkPausedFailures(m *model.Machine, version string) {
	for _, other := range v.c.Machines {
		held := slices.Contains(v.applied.paused, other.Name) && !v.leftBehind(other) && !v.retired(other)
		if held && v.track(other).fellBack == version {
			v.violate(ruleFailure, "failure forgotten: %s/%s installs %s, which the paused %s could not boot", v.c.Name, m.Name, version, other.Name)
		}
	}
}

// trackFallback remembers the version that a machine could not boot, while Git declares it.
func (v *clusterReports) trackFallback(m *model.Machine, t *track) {
	if t.installed != "" && t.installedIn != m.Boot && m.Up() && m.Version != t.installed && m.HasBrokenImage() {
		t.fellBack = t.installed
	}
	if m.Version == t.fellBack || v.applied == nil || v.applied.versions.talos != t.fellBack {
		t.fellBack = ""
	}
}

// checkRemembered enforces that a config that has failed is not sent again.
func (v *clusterReports) checkRemembered(m *model.Machine, config *model.Config) {
	harm := v.c.Harm(config)
	if harm == "" || v.c.Harm(m.Active) == harm {
		return
	}
	rollsBack := v.reverted(harm) && v.track(m).sent.configs == v.applied.configs
	if !rollsBack { // The previous config can be broken too, but it is not the one that has failed.
		v.track(m).sent = failure{m, harm, v.applied.configs, versionsOf(m), time.Now()}
	}
	repeated := func(f failure) bool {
		return f.harm == harm && f.m.Role == m.Role && f.m.Active != nil && f.versions == versionsOf(f.m)
	}
	if n := slices.IndexFunc(v.failures, repeated); n >= 0 {
		v.violate(ruleFailure, "failure forgotten: %s/%s gets %s, which has failed on %s", v.c.Name, m.Name, harm, v.failures[n].m.Name)
	}
}

// checkRecovered enforces that a machine gets no newer config while it recovers from a rollback.
func (v *clusterReports) checkRecovered(m *model.Machine, config *model.Config) {
	t := v.track(m)
	if config.Digest == m.Active.Digest || t.worked != nil && config.Digest == t.worked.Digest {
		return // A confirmation, or the rollback itself.
	}
	if t.worked != nil && t.worked.Digest == m.Active.Digest && m.Recovering() && time.Since(m.TouchedAt) > repairLimit {
		v.violate(ruleFailure, "rollback cut short: %s/%s gets a config before it has recovered with its previous one", v.c.Name, m.Name)
	}
	t.worked = nil
	if v.c.Harm(config) != "" && m.NotReady() == "" && time.Since(t.failing) > steady {
		t.worked = m.Active
	}
}

// noteDisturbance records a fault of the cluster, its images, the network, the store or an agent.
// Pauses, freezes, observe mode, commits, signed reboots, manual cordons and graceful stops are none.
func (v *clusterReports) noteDisturbance() {
	c := v.c
	faulty := c.KubernetesDown != "" || c.ReadOnly() || len(c.Images) > 0 || c.RegistryDown || v.w.bucketDown || v.w.slowdown > 1 || v.w.look != nil || v.w.agentsDisturbed() ||
		v.applied != nil && v.applied.spoiled ||
		slices.ContainsFunc(v.parts, (*part).faulty) ||
		slices.ContainsFunc(c.Machines, func(m *model.Machine) bool {
			blocked := m.Node != nil && m.Node.Unschedulable && (m.Node.Held != "" || m.Node.Attached != "" || m.Node.BarePod != "" || m.DrainStarved()) || m.Stuck()
			late := slices.ContainsFunc(slices.Collect(maps.Values(m.Delays)), func(d time.Duration) bool { return d > returnLimit })
			unapproved := c.ApproverDown && m.LacksServingCertificate()
			return blocked || late || unapproved || m.Hung != "" || m.Partitioned || m.Faulty() || m.LockedOut() || time.Since(m.TouchedAt) < steady || m.Harmed() || m.HasBrokenImage() || m.ManagerIsFatal()
		})
	if faulty {
		v.disturbed = time.Now()
	}
}

// agentsDisturbed reports whether an agent has, or has just had, a fault of its own.
func (w *World) agentsDisturbed() bool {
	return time.Since(w.agentFailed) < steady || slices.ContainsFunc(w.hosts, func(h *host) bool {
		for _, l := range h.links {
			if *l != (link{}) {
				return true
			}
		}
		return h.store != "" || h.ahead != 0 || h.process != nil && time.Since(h.process.thawed) < steady
	})
}

// terminated enforces that a graceful stop leaves no intent whose call was never sent.
func (o *reports) terminated(p *process) {
	if o == nil {
		return
	}
	for _, v := range o.clusters {
		v.noteDisturbance()
		state := o.w.stateOf(v.c.Name)
		if state == nil || o.w.agentsDisturbed() || p.host.on != nil && p.host.on.Partitioned {
			continue
		}
		o.checked["graceful stop"]++
		for _, i := range state.Intents() {
			if m := v.c.Machine(i.Machine); i.Writer.ID == p.id && i.Outcome == "" && o.w.monitor.intents[i.Nonce].accepted == 0 && m != nil && m.Answers() && !m.LockedOut() {
				v.violate(ruleIntent, "graceful stop: %s leaves the intent of %s on %s/%s without an outcome, and never sent it", p.id, i.Action, v.c.Name, i.Machine)
			}
		}
	}
}

// applyEnded enforces that 'ichor apply' does not end by itself while it reboots a machine.
func (o *reports) applyEnded(p *process) {
	for _, v := range o.clusters {
		for _, m := range v.c.Machines {
			if v.applied != nil && !v.applied.holds(v.c.Name, m.Name) && cordonedUnsigned(m) && downByCall(m) && m.Powered && time.Since(m.Since) < steady && !o.w.agentsDisturbed() {
				v.violate(ruleContract, "apply: %s ends while it reboots %s/%s", p.id, v.c.Name, m.Name)
			}
		}
	}
}

// budgetIsSpentByDamage reports whether a stop names the budget of a workload that a harmful change keeps down.
func (v *clusterReports) budgetIsSpentByDamage(why string) bool {
	return slices.ContainsFunc(v.c.Workloads, func(w *model.Workload) bool {
		return strings.Contains(why, "the budget shop/"+w.Name) && w.HasHurtPod()
	})
}

// lastNodeWasCordonedByHand reports whether a drain stopped because a person's cordon left its pods no Node.
func (v *clusterReports) lastNodeWasCordonedByHand(from *model.Machine, why string) bool {
	if !strings.Contains(why, "can take the pods of "+from.Name) {
		return false
	}
	byHand := false
	for _, to := range v.c.Machines {
		if !takesPodsOf(to, from) {
			continue
		}
		if !to.Node.Unschedulable {
			return false
		}
		if to.Node.CordonedBy == "" {
			byHand = true
		}
	}
	return byHand
}
