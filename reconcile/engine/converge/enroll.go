package converge

import (
	"cmp"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/reconcile/engine/upgrade"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos"
)

// EnrollMachines adopts configured machines and finds those that are ready for their first config.
func EnrollMachines(d *steps.Decision) {
	for _, m := range d.InOrder() {
		name := m.Metadata.Name
		if v := d.Excluded(m); !v.None() {
			d.Verdicts[name] = v
			continue
		}
		seen, ok := d.In.Observed(name)
		if !ok {
			d.Verdicts[name] = d.Unobserved(m)
			continue
		}
		if seen.Mode == talos.ModeConfigured {
			spendApproval(d, m)
		}
		trackWipe(d.Next.Machines[name], seen)
		enroll(d, m, seen)
	}
}

// enroll takes the step of a machine's phase.
func enroll(d *steps.Decision, m *schema.TalosMachine, seen core.Seen) {
	name := m.Metadata.Name
	memory := d.Next.Machines[name]
	switch enrollmentOf(d, m, seen).phase() {
	case awaitingConfig:
		d.Verdicts[name] = queueFirstConfig(d, m, seen)
	case sendDeferred:
		d.Verdicts[name] = core.Verdictf("NotConfigured", "could not configure %s, and will retry: %s", name, d.In.Deferred[name])
	case configSent:
		d.Verdicts[name] = awaitConfigured(name, memory)
	case approvalUsed:
		d.Verdicts[name] = awaitNewApproval(d, m, seen)
	case installInterrupted:
		d.Verdicts[name] = refuseInterruptedInstall(d.In, name, memory)
	case installing:
		d.Verdicts[name] = followInstall(d, name, seen)
	case installUnread:
		d.Verdicts[name] = core.Verdictf("Configuring", "%s has not reported how far its install is: %s", name, cmp.Or(seen.Problem, "it is booting"))
	case installStalled:
		d.Verdicts[name] = reportStalledInstall(d, name)
	case firstBoot:
		if manage(d, m, seen) {
			upgrade.RequestTalos(d, name) // It may have joined with an older version.
		}
	case configured:
		manage(d, m, seen)
	}
}

func enrollmentOf(d *steps.Decision, m *schema.TalosMachine, seen core.Seen) enrollment {
	name := m.Metadata.Name
	return enrollment{memory: d.Next.Machines[name], seen: seen, approval: approvalKey(d.In, m), deferred: d.In.Deferred[name] != ""}
}

// NeedsNewApproval reports whether only an approval lets a machine in maintenance mode get its config.
func NeedsNewApproval(d *steps.Decision, name string) bool {
	m := d.In.Cluster.Machine(name)
	seen, _ := d.In.Observed(name)
	if m == nil || seen.Mode != talos.ModeMaintenance {
		return false
	}
	phase := enrollmentOf(d, m, seen).phase()
	untrusted := Untrusted(m, seen.Observation, d.In.TrustedNetworks) != diag.None
	return phase == approvalUsed || phase == awaitingConfig && untrusted
}

// queueFirstConfig adds a machine's first config to those that are due, unless a guard objects.
func queueFirstConfig(d *steps.Decision, m *schema.TalosMachine, seen core.Seen) core.Verdict {
	action, v := firstConfig(d.In, d.Next, m, seen)
	if action == nil {
		return v
	}
	if objection := upgrade.CheckJoin(d, m, seen); !objection.None() {
		return objection
	}
	d.FirstConfigs = append(d.FirstConfigs, *action)
	return v
}

func awaitConfigured(name string, memory *clusterstate.MachineState) core.Verdict {
	return refusalOr(memory, memory.ConfigDigest, core.Verdictf("Configuring", "%s received its config and has not left maintenance mode yet", name))
}

func awaitNewApproval(d *steps.Decision, m *schema.TalosMachine, seen core.Seen) core.Verdict {
	name := m.Metadata.Name
	memory := d.Next.Machines[name]
	recordInstallFailure(d.In, memory, d.In.LastJobResult(awaitInstall(name, memory)).Output)
	approve := remedy.Do("check its console").Then(steps.Approve(name))
	if core.LostOnlyConfig(d.Next, name, seen) {
		return core.Verdictf("NeedsApproval", "%s (%s) has started in maintenance mode without its config; "+
			"its data is still on the disk, and a new approval keeps it", name, m.Spec.Endpoint).
			With(approve, remedy.Do("reboot it from its disk").When("if it has booted another medium"))
	}
	return core.Verdictf("NeedsApproval", "%s%s (%s) is in maintenance mode, but its approval of %s was already used to send a config; "+
		"its address and UUID do not prove that it is the same machine",
		installNote(name, memory), name, m.Spec.Endpoint, memory.ConfigSentFor).
		With(approve)
}

// manage adopts a machine that runs an installed system, or reports why it is left alone.
func manage(d *steps.Decision, m *schema.TalosMachine, seen core.Seen) (managed bool) {
	name := m.Metadata.Name
	if seen.EphemeralMounted == fact.Yes {
		endInstallFailure(d.Next.Machines[name])
	}
	if v := Adopt(d.In, d.Next, m, seen); !v.None() {
		d.Verdicts[name] = v
		return false
	}
	return true
}

// spendApproval makes a configured machine need a new approval if it appears in maintenance mode.
func spendApproval(d *steps.Decision, m *schema.TalosMachine) {
	if memory := d.Next.Machines[m.Metadata.Name]; memory.ConfigSentFor == "" {
		memory.ConfigSentFor = approvalKey(d.In, m)
	}
}
