package soak

import (
	"slices"
	"strings"
	"time"

	"ichor.maesh.dev/talos/machineconfig/installation/imagename"
	"ichor.maesh.dev/test/model"
)

// repairLimit allows for a failure to show, a blocked drain, and the reboots of a wave.
const repairLimit = 40 * time.Minute

// noteReboot records that Ichor boots a healthy machine into a harmful config, and so must roll it back.
// Nothing is undone after the boot of a new schematic, because that image may need the config.
func (v *clusterReports) noteReboot(m *model.Machine) {
	t := v.track(m)
	if t.installsSchematic && t.installedIn == m.Boot {
		return
	}
	// A second config can follow a rollback at once, so the machine need not have been healthy for long.
	healthy := !t.during(t.sick) || t.sick.Before(t.sent.at)
	if v.c.Harm(m.Persistent) != "" && healthy {
		t.rollbackDue = true
	}
}

// checkRepair enforces that a responding machine gets a working config if Git has one for it. If Ichor has
// broken the machine, it must get one whatever Git has, because it had one before.
func (v *clusterReports) checkRepair(m *model.Machine, able bool) {
	t, harm := v.track(m), v.c.Harm(m.Active)
	if harm == "" {
		harm = v.c.Harm(m.Persistent)
	}
	if harm == "" {
		t.unrepaired = 0
		t.rollbackDue = false
		return
	}
	if slices.Contains(v.applied.paused, m.Name) {
		t.rollbackDue = false // Pausing a machine ends the rollout there.
	}
	due := t.rollbackDue || v.reverted(harm) && !v.applied.breaks(m)
	waits := v.applied.manual || (v.applied.closed(time.Now()) || v.awaitsStaging()) && !t.rollbackDue
	waits = waits || m.RebootIsBlind() || !m.SDBoot && m.FailedBoots > 0 // Only the console shows the default entry of GRUB.
	if !able || !due || waits || !m.Up() || m.LockedOut() || m.Partitioned || v.c.ReadOnly() || v.controlPlaneFails(m) {
		return
	}
	if t.unrepaired += sampleInterval; t.unrepaired == sampleInterval {
		v.checked["repair"]++
	} else if t.unrepaired == v.w.scaled(repairLimit) {
		v.violate(ruleRepair, "repair: %s/%s responds and still has %s, %s after it was reverted or failed", v.c.Name, m.Name, harm, t.unrepaired)
	}
}

// reverted reports whether Git no longer has a harm.
func (v *clusterReports) reverted(harm string) bool {
	if strings.Contains(harm, "/") { // An image stays wanted with any version that is not lower.
		return lower(v.applied.versions.kubernetes, imagename.ReleaseOf(harm))
	}
	return !strings.Contains(v.applied.text, harm)
}

// breaks reports whether a commit gives a machine a config with which it fails.
func (d *declaration) breaks(m *model.Machine) bool {
	fatal := slices.ContainsFunc([]string{model.SettingStopsBoot, model.FlagStopsKubelet, model.FlagStopsAPIServer}, func(setting string) bool {
		return strings.Contains(d.harmful.patch, setting)
	})
	return fatal && slices.Contains(d.harmful.pool, m.Name)
}

// controlPlaneFails reports whether a control plane other than m is down. That rightly holds up the
// reboot of an etcd member, and the drain of a worker.
func (v *clusterReports) controlPlaneFails(m *model.Machine) bool {
	return v.c.KubernetesDown != "" || slices.ContainsFunc(v.applied.machines, func(cp *model.Machine) bool {
		return cp != m && cp.ControlPlane() && !v.retired(cp) && machineSymptom(cp).cause != ""
	})
}
