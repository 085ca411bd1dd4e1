package plan

import (
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/effect"
	"ichor.maesh.dev/reconcile/engine/upgrade"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos/render"
)

// describeDeferred explains the changes that will not be in effect after a machine's calls: those that
// need an upgrade, and those that no upgrade helps.
func (c *clusterPlan) describeDeferred(in core.Input, m *schema.TalosMachine, did []core.ActionKind) (atUpgrade, never string) {
	seen := in.Seen[m.Metadata.Name]
	fields := strings.Fields(seen.Config.Deferred)
	if len(fields) == 0 {
		return "", ""
	}
	desired, err := c.after.compare.Desired(m, seen.Observation)
	if err != nil {
		return "", "" // The machine's view has that problem.
	}
	fields = slices.DeleteFunc(fields, func(field string) bool {
		synced := slices.Contains(strings.Fields(seen.Config.Synced), field)
		return synced || restoresEffective(in.State, m.Metadata.Name, field, desired.Config)
	})
	ignored := diag.None
	bootloader := bootsWithSystemd(seen.Installation)
	if bootloader == fact.Yes && slices.Contains(fields, effect.InstallOptions) {
		fields = slices.DeleteFunc(fields, func(field string) bool { return field == effect.InstallOptions })
		next := seen
		next.Active = desired.Config
		next.Installation.SDBoot = fact.Yes
		_, ignored = upgrade.KernelArgsConditions(next)
	}
	fields = slices.DeleteFunc(fields, func(field string) bool { return installedBy(did, field) })

	pending := upgrade.ForVersion(seen, effect.Explain(effect.AtUpgrade, fields))
	if bootloader == fact.Unknown && slices.Contains(fields, effect.InstallOptions) {
		pending = pending.WithCause(display.Cause(pending) + " (the installer's options only with GRUB, because systemd-boot ignores them)")
	}
	return display.Text(pending), display.Text(diag.Join(ignored, effect.Explain(effect.Never, fields)))
}

// bootsWithSystemd also knows the answer for an offline plan with Secure Boot, which GRUB does not support.
func bootsWithSystemd(on render.Installation) fact.Fact {
	if on.SecureBoot == fact.Yes {
		return fact.Yes
	}
	return on.SDBoot
}

// restoresEffective reports whether a config gives a field the value that has been in effect all along.
func restoresEffective(state *clusterstate.State, machine, field string, desired config.Provider) bool {
	if state == nil || state.Machines[machine] == nil {
		return false
	}
	return slices.ContainsFunc(state.Machines[machine].Deferred, func(record clusterstate.DeferredChange) bool {
		return record.Field == field && record.InEffect == effect.Hash(desired, field)
	})
}

// installedBy reports whether an install among a machine's calls brings a field into effect.
func installedBy(did []core.ActionKind, field string) bool {
	install := slices.IndexFunc(did, core.Installs)
	if install < 0 {
		return false
	}
	// An installer reads its options from the active config, and never from a staged one.
	return field == effect.InstallImage || field == effect.InstallOptions && slices.Contains(did[:install], core.ActConfirm)
}
