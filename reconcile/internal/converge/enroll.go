package converge

import (
	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/reconcile/internal/steps"
	"ichor.maesh.dev/reconcile/internal/upgrade"
	"ichor.maesh.dev/schema"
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
		if why := d.In.Deferred[name]; seen.Mode == talos.ModeMaintenance && why != "" {
			d.Verdicts[name] = core.Verdictf("NotConfigured", "could not configure %s, and will retry: %s", name, why)
			continue
		}
		if seen.Mode == talos.ModeMaintenance {
			action, v := firstConfig(d.In, d.Next, m, seen)
			if action != nil {
				if objection := upgrade.CheckJoin(d, m, seen); !objection.None() {
					action, v = nil, objection
				}
			}
			d.Verdicts[name] = v
			if action != nil {
				d.FirstConfigs = append(d.FirstConfigs, *action)
			}
			continue
		}
		if seen.Installing() || d.Next.Machines[name].Installs {
			d.Verdicts[name] = followInstall(d, name, seen)
			continue
		}
		memory := d.Next.Machines[name]
		if seen.EphemeralMounted == talos.Yes {
			core.DropCondition(memory, conditionInstallFailed)
		}
		installed := !memory.Managed && memory.ConfigSentTo != ""
		if v := Adopt(d.In, d.Next, m, seen); !v.None() {
			d.Verdicts[name] = v
		} else if installed {
			upgrade.RequestTalos(d, name) // It may have joined with an older version.
		}
	}
}

// spendApproval makes a configured machine need a new approval if it appears in maintenance mode.
func spendApproval(d *steps.Decision, m *schema.TalosMachine) {
	if memory := d.Next.Machines[m.Metadata.Name]; memory.ConfigSentFor == "" {
		memory.ConfigSentFor = approvalKey(d.In, m)
	}
}
