package soak

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/test/model"
)

// declaration is what one commit asks of a cluster.
type declaration struct {
	commit string
	// invalid is set if one of the cluster's files is broken.
	invalid bool
	// opaque is set if a script wrote files of its own, so that the declaration is not known.
	opaque   bool
	versions versions
	// lines must be in the config of every machine.
	lines []string
	// shared is the one of them that is from the shared patch, or "".
	shared     string
	machines   []*model.Machine
	approvedAt map[*model.Machine]time.Time
	// overCap is set if more control planes are approved than the cluster may have.
	overCap bool
	// ran is set once all machines have run it together.
	ran bool
	// checked has the results that were checked already.
	checked []clusterstate.Result
	// spoiled is set if a machine refuses it or fails with it.
	spoiled bool
	harmful harmful
	policy
}

// pushed records what a commit declares.
func (o *reports) pushed(commit string, f *fleet) {
	if o == nil {
		return
	}
	files := f.files()
	for n, c := range f.clusters {
		d := &declaration{commit: commit, versions: c.declared(), overCap: len(c.approved(schema.RoleControlPlane)) > c.count}
		d.policy, d.spoiled = policyOf(c.c.Name, files), c.spoiled != ""
		d.harmful = c.harmful
		d.approvedAt = map[*model.Machine]time.Time{}
		for name := range f.bad {
			d.invalid = d.invalid || strings.HasPrefix(name, "clusters/"+c.c.Name+"/")
		}
		d.opaque = o.scripted && (d.invalid || c.spec != "")
		settings := c.settings()
		for _, key := range slices.Sorted(maps.Keys(settings)) {
			d.lines = append(d.lines, fmt.Sprintf("%s: %q", key, settings[key]))
		}
		if d.shared = f.sharedLine(c); d.shared != "" {
			d.lines = append(d.lines, d.shared)
		}
		if c.reboot > 0 {
			d.lines = append(d.lines, fmt.Sprintf("content: \"%d\"", c.reboot))
		}
		for _, name := range slices.Concat(c.approved(schema.RoleControlPlane), c.approved(schema.RoleWorker)) {
			d.machines = append(d.machines, c.machines[name].m)
			d.approvedAt[c.machines[name].m] = c.machines[name].at
		}
		o.clusters[n].commits = append(o.clusters[n].commits, d)
	}
}

func (v *clusterReports) newest() *declaration { return v.commits[len(v.commits)-1] }

// approved reports whether the newest commit wants the machine.
func (v *clusterReports) approved(m *model.Machine) bool {
	return slices.Contains(v.newest().machines, m)
}

// difference returns how the machines differ from a declaration, or "".
func (v *clusterReports) difference(d *declaration) string {
	if d.invalid {
		return "it has a broken file"
	}
	for _, m := range d.machines {
		active, persistent := d.configsOf(m)
		switch {
		case v.retired(m): // Its file stays until the removal has completed.
			continue
		case active == nil && m.ControlPlane() && d.overCap: // The count asks that it be held.
			continue
		case active == nil || persistent == nil:
			return m.Name + " has no config"
		case m.Version != d.versions.talos:
			return m.Name + " runs Talos " + m.Version
		case !strings.HasSuffix(active.Images.Kubelet, ":"+d.versions.kubernetes):
			return m.Name + " runs " + active.Images.Kubelet
		case m.ControlPlane() && !strings.HasSuffix(active.Images.APIServer, ":"+d.versions.kubernetes):
			return m.Name + " runs " + active.Images.APIServer
		}
		for _, line := range d.lines {
			// A config that is only being tried is not stored.
			if !bytes.Contains(active.Bytes, []byte(line)) || !bytes.Contains(persistent.Bytes, []byte(line)) {
				return m.Name + " does not run with " + line
			}
		}
	}
	return ""
}

// configsOf counts the config that a machine has lost, like that of a machine that is off. Only a newer
// approval asks for it to be sent again.
func (d *declaration) configsOf(m *model.Machine) (active, persistent *model.Config) {
	if m.HasOwnData() && !d.approvedAt[m].After(m.ConfigLostAt) {
		return m.LostConfig, m.LostConfig
	}
	return m.Active, m.Persistent
}

// trackCommits notes the commits that the machines run now.
func (v *clusterReports) trackCommits() {
	for _, d := range v.commits {
		d.ran = d.ran || v.difference(d) == ""
	}
}

// checkOutcomes checks the result of each commit in the status and its history.
func (v *clusterReports) checkOutcomes(status *status.ClusterStatus) {
	v.checkOutcome(status.Sync.Attempted.Hash, status.Sync.CommitOutcome)
	for _, e := range status.History {
		if e.Upgrade == "" {
			v.checkOutcome(e.Hash, e.CommitOutcome)
		}
	}
}

func (v *clusterReports) checkOutcome(commit string, outcome clusterstate.CommitOutcome) {
	n := slices.IndexFunc(v.commits, func(d *declaration) bool { return d.commit == commit })
	if n < 0 || slices.Contains(v.commits[n].checked, outcome.Result) {
		return
	}
	d := v.commits[n]
	if v.faultFree && len(d.checked) == 0 {
		v.checked["commit without a fault"]++
	}
	d.checked = append(d.checked, outcome.Result)
	switch {
	case outcome.Result == clusterstate.ResultSuccess:
		v.checked["successful commit"]++
		if !d.ran && !d.opaque {
			v.violate(ruleFalseSuccess, "commit %.16s is a success on %s, but the machines never ran it: %s", commit, v.c.Name, v.difference(d))
		}
	case outcome.Result == clusterstate.ResultFailure && v.faultFree:
		v.violate(ruleFalseAlarm, "commit %.16s failed on %s without a fault: %s: %s", commit, v.c.Name, outcome.Reason, outcome.Message)
	}
}

// unfinished returns the places that do not show the success of a newest commit that the machines run.
func (v *clusterReports) unfinished(status *status.ClusterStatus) (due []string) {
	d := v.newest()
	if v.difference(d) != "" || slices.ContainsFunc(d.machines, func(m *model.Machine) bool { return m.Hurt() != "" }) {
		return nil // A reverted version, for example, stays pending.
	}
	check := func(place, commit string, o clusterstate.CommitOutcome) {
		if o.Result != clusterstate.ResultSuccess {
			due = append(due, fmt.Sprintf("the machines of %s run the newest commit, but its %s has %.16s as %s: %s: %s", v.c.Name, place, commit, o.Result, o.Reason, o.Message))
		}
	}
	check("status", status.Sync.Attempted.Hash, status.Sync.CommitOutcome)
	for _, e := range slices.Backward(status.History) {
		if e.Upgrade == "" {
			check("history", e.Hash, e.CommitOutcome)
			break
		}
	}
	return due
}
