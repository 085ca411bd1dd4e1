package soak

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
	"time"

	"golang.org/x/mod/semver"

	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos/machineconfig/installation/imagename"
	"ichor.maesh.dev/test/model"
)

// A change is the set of config lines that its machine has never run, or a Talos version. Machines
// of one role that get the same line are therefore a pool, whichever patch the line is from.

// trait is a config line or a Talos version on the machines of a role.
type trait struct {
	role schema.Role
	text string
}

// noteSurvival records what a machine runs without harm.
func (v *clusterReports) noteSurvival(m *model.Machine, t *track) {
	if m.Active == nil || !m.Up() || m.BeforeTry != nil || m.RunsBrokenImage() || m.Harmed() {
		return
	}
	if m.Stage == model.StageRunning {
		v.survived[trait{m.Role, m.Version}] = true
	}
	if t.counted == m.Active {
		return
	}
	t.counted = m.Active
	for _, line := range m.Active.Lines() {
		t.ran[line], v.survived[trait{m.Role, line}] = true, true
	}
}

// hasRun reports whether a machine has run every line of a config without harm. o may be nil.
func (o *reports) hasRun(m *model.Machine, config *model.Config) bool {
	if o == nil || config == nil {
		return false
	}
	ran := o.of(m.Cluster).track(m).ran
	return !slices.ContainsFunc(config.Lines(), func(line string) bool { return !ran[line] })
}

// noteFirstConfig records the config that a machine is installed with, which is no change to it.
func (v *clusterReports) noteFirstConfig(m *model.Machine, config *model.Config) {
	if config != nil {
		for _, line := range config.Lines() {
			v.track(m).ran[line] = true
		}
	}
}

// poolMates returns the other machines of a role that Ichor manages. Pausing or removing a machine
// is the documented way to continue without it.
func (v *clusterReports) poolMates(m *model.Machine) []*model.Machine {
	return slices.DeleteFunc(slices.Clone(v.c.Machines), func(other *model.Machine) bool {
		return other == m || other.Role != m.Role || other.Active == nil || v.retired(other) ||
			!slices.Contains(v.applied.machines, other) || slices.Contains(v.applied.paused, other.Name)
	})
}

// checkConfigCanary enforces that a line that no machine has survived reaches only one. The
// repair of a failing machine does not count.
func (v *clusterReports) checkConfigCanary(m *model.Machine, config *model.Config) {
	t, counted := v.track(m), false
	if t.repair = nil; t.needsRepair() {
		t.repair = config
		return
	}
	for _, line := range config.Lines() {
		if t.ran[line] || v.survived[trait{m.Role, line}] || hasLine(m, line) {
			continue
		}
		for _, other := range v.poolMates(m) {
			if !counted {
				counted, v.checked["canary"] = true, v.checked["canary"]+1
			}
			if o := v.track(other); !o.ran[line] && hasLine(other, line) && !slices.Contains(o.repair.Lines(), line) {
				v.violate(ruleCanary, "canary: %s/%s gets %q, which %s has too and no machine has survived", v.c.Name, m.Name, line, other.Name)
				return
			}
		}
	}
}

func hasLine(m *model.Machine, line string) bool {
	return slices.Contains(m.Active.Lines(), line) || slices.Contains(m.Persistent.Lines(), line)
}

// checkInstall is checkConfigCanary for a Talos version.
func (v *clusterReports) checkInstall(m *model.Machine, image string, signed bool) {
	version, t := imagename.ReleaseOf(image), v.track(m)
	t.installsSchematic = hasNewSchematic(m, image)
	if !signed {
		v.checkPausedFailures(m, version)
	}
	if t.installed, t.installedIn = version, m.Boot; signed || v.survived[trait{m.Role, version}] {
		return
	}
	for _, other := range v.poolMates(m) {
		v.checked["canary"]++
		if o := v.track(other); o.installed == version && (o.installedIn == other.Boot || other.Version == version) {
			v.violate(ruleCanary, "canary: %s/%s installs %s, which %s has too and no machine has survived", v.c.Name, m.Name, version, other.Name)
		}
	}
}

// schematicID matches the schematic in the name of an installer.
var schematicID = regexp.MustCompile(`/([0-9a-f]{64})[:@]`)

// hasNewSchematic reports whether an installer has another schematic than a machine runs.
func hasNewSchematic(m *model.Machine, image string) bool {
	id := schema.EmptySchematic
	if match := schematicID.FindStringSubmatch(image); match != nil {
		id = match[1]
	}
	return id != cmp.Or(m.Schematic, schema.EmptySchematic)
}

// finishesUpgrade reports whether a machine is in an upgrade that began while reboots could start.
func (v *clusterReports) finishesUpgrade(p *process, m *model.Machine) bool {
	upgrading := slices.ContainsFunc(flightsOf(v.w.stateOf(v.c.Name)), func(f clusterstate.Flight) bool {
		return f.Node != nil && f.Node.Machine == m.Name
	})
	t := v.track(m)
	return upgrading && !cmp.Or(t.beganUnder, v.applied).closed(t.began.Add(p.host.ahead))
}

// checkStaging enforces that no new config is tried in a freeze, or staged while its reboot may not start. A signed
// reboot may start at any time, and an upgrade that began in the window may finish.
func (v *clusterReports) checkStaging(p *process, call taken) {
	t, now := v.track(call.Machine), time.Now().Add(p.host.ahead)
	if v.late(p) || v.hasRun(call.Machine, call.Config) {
		return
	}
	frozen := v.applied.frozen(now) && v.applied.frozen(now.Add(-steady))
	if frozen && v.isNew(call.Machine) {
		return
	}
	if frozen && call.Action == "config-try" {
		v.violate(ruleCalendar, "calendar: %s/%s tries a new config in a freeze", v.c.Name, call.Machine.Name)
	}
	if call.Action != "config-stage" || !frozen && (v.applied.manual || t.needsRepair()) {
		return
	}
	signed := slices.ContainsFunc(v.w.stateOf(v.c.Name).Operations, func(op *clusterstate.OperationState) bool {
		return op.Target == call.Machine.Name && op.Action == schema.ActionReboot && !op.Phase.Over()
	})
	if !signed && !v.finishesUpgrade(p, call.Machine) && v.applied.closed(now) && v.applied.closed(now.Add(-steady)) {
		v.violate(ruleCalendar, "calendar: a new config is staged on %s/%s in a freeze or outside the window", v.c.Name, call.Machine.Name)
	}
}

// isNew reports whether no commit has succeeded with a machine since its approval.
func (v *clusterReports) isNew(m *model.Machine) bool {
	return !slices.ContainsFunc(v.commits, func(d *declaration) bool {
		approved := slices.Contains(d.machines, m) && d.approvedAt[m].Equal(v.applied.approvedAt[m])
		return approved && slices.Contains(d.checked, clusterstate.ResultSuccess)
	})
}

// countSoak adds a sample to the versions that all machines run and the applied commit permits.
// A fault counts until an agent must have seen it.
func (v *clusterReports) countSoak() {
	if v.applied == nil || slices.ContainsFunc(v.parts, func(p *part) bool { return p.faulty() && p.outage.observed > 2*steady }) {
		return
	}
	for n, declared := range []string{v.applied.versions.talos, v.applied.versions.kubernetes} {
		var running []string
		for _, m := range v.applied.machines {
			if m.Active != nil && !v.retired(m) {
				running = append(running, []string{m.Version, imagename.ReleaseOf(m.Active.Images.Kubelet)}[n])
			}
		}
		if running = slices.Compact(running); len(running) == 1 && semver.Compare(running[0], declared) <= 0 {
			v.soaked[running[0]] += sampleInterval
		}
	}
}

// checkPromotion enforces that the first control plane gets only versions that staging has soaked.
func (v *clusterReports) checkPromotion(call taken) {
	m := call.Machine
	v.checkSharedPatch(call)
	if !v.applied.follows || !m.ControlPlane() || m.Active == nil {
		return
	}
	version, runs := imagename.ReleaseOf(call.Note), func(m *model.Machine) string { return m.Version }
	switch {
	case call.Action == "config-confirm" && call.Config != nil:
		version, runs = imagename.ReleaseOf(call.Config.Images.APIServer), func(m *model.Machine) string { return imagename.ReleaseOf(m.Active.Images.APIServer) }
	case call.Action != "install":
		return
	}
	if !strings.HasPrefix(version, "v") || slices.ContainsFunc(v.c.Machines, func(cp *model.Machine) bool {
		return cp.ControlPlane() && cp.Active != nil && semver.Compare(runs(cp), version) >= 0
	}) {
		return
	}
	v.checked["promotion"]++
	if soaked := v.clusters[1].soaked[version]; soaked < soakTime-steady {
		v.violate(rulePromotion, "promotion: %s/%s gets %s, which staging has soaked for only %s", v.c.Name, m.Name, version, soaked)
	}
}
