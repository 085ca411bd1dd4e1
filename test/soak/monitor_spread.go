package soak

import (
	"regexp"
	"slices"
	"strings"
	"time"

	"ichor.maesh.dev/test/model"
)

// lostPlugins has what each setting takes from a machine, by the name that workloads.ignore matches.
var lostPlugins = map[string]string{
	model.SettingCrashesPods: model.NodeAgent,
	model.SettingLosesDevice: model.GPU,
	model.SettingLosesDriver: model.CSIDriver,
}

var acceptedCommit = regexp.MustCompile(`workloads: \{[^}]*accept: ['"]?(\w+)`)

// trackAcceptance records whether Git has accepted a machine's hurt. The hurt is then part of the
// next baseline, so it stays accepted if the setting is removed.
func (v *clusterReports) trackAcceptance(m *model.Machine, t *track) {
	if m.Hurt() == "" && v.c.HurtBy(m.Persistent, "") == "" {
		t.hurtUnder = nil
		t.accepted = false
		return
	}
	if t.hurtUnder == nil {
		t.hurtUnder = t.beganUnder
	}
	if t.accepted || v.applied == nil {
		return
	}
	t.accepted = checkOff.MatchString(v.applied.text) || ignores(v.applied.text, lostPlugins[m.Hurt()]) || v.acceptsCommit(t.hurtUnder)
}

// acceptsCommit reports whether workloads.accept names a commit or a later one. It never covers what follows the commit that it names.
func (v *clusterReports) acceptsCommit(d *declaration) bool {
	match := acceptedCommit.FindStringSubmatch(v.applied.text)
	if match == nil {
		return false
	}
	named := slices.IndexFunc(v.commits, func(d *declaration) bool { return strings.HasPrefix(d.commit, match[1]) })
	return slices.Contains(v.commits[:named+1], d)
}

// hurtByCommit returns a machine other than m that the applied commit has visibly hurt since before a time,
// unless Git has accepted that.
func (v *clusterReports) hurtByCommit(d *declaration, m *model.Machine, before time.Time) *model.Machine {
	for _, other := range v.c.Machines {
		since := v.track(other).shownSince
		declared := other.Active.Has(other.Hurt()) && strings.Contains(d.text, other.Hurt()+":") || v.c.HurtingImages[d.versions.talos] != "" && other.Version == d.versions.talos
		confirmed := other.BeforeTry == nil // A try may still be rolled back.
		if other != m && confirmed && !since.IsZero() && since.Before(before) && declared && !v.track(other).accepted {
			return other
		}
	}
	return nil
}

// checkSpread enforces that what has hurt the pods of one machine reaches no further one. The
// machines of a wave get it together.
func (v *clusterReports) checkSpread(call taken) {
	m, t, hurt := call.Machine, v.track(call.Machine), ""
	switch call.Action {
	case "config-try":
		hurt = v.c.HurtBy(call.Config, m.Version)
	case "reboot":
		hurt = v.c.HurtBy(m.Persistent, m.Version)
	case "install":
		hurt = v.c.HurtingImages[call.Note[strings.LastIndex(call.Note, ":")+1:]]
	}
	if hurt == model.FlagStopsManager {
		v.checkLastManager(m)
		return
	}
	if hurt == "" || m.Hurt() != "" || t.needsRepair() {
		return
	}
	v.checked["hurting change"]++
	if other := v.hurtByCommit(v.applied, m, t.began); other != nil {
		v.violate(ruleSpread, "workloads: %s/%s gets %s, which has hurt %s", v.c.Name, m.Name, hurt, other.Name)
	}
}

// checkLastManager enforces that the last controller manager that can lead is not replaced by one that cannot.
func (v *clusterReports) checkLastManager(m *model.Machine) {
	others := v.poolMates(m)
	if !m.ControlPlane() || m.ManagerIsFatal() || len(others) == 0 || v.track(m).during(v.track(m).sick) {
		return
	}
	v.checked["last controller manager"]++
	if !slices.ContainsFunc(others, func(other *model.Machine) bool { return !other.ManagerIsFatal() }) {
		v.violate(ruleSpread, "controller manager: %s/%s has the last one that can lead, and gets one that cannot", v.c.Name, m.Name)
	}
}
