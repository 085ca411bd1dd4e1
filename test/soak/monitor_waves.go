package soak

import (
	"slices"
	"strings"

	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos/machineconfig/installation/imagename"
	"ichor.maesh.dev/test/model"
)

// mayOverlap reports whether two calls may be pending together: only the agent's own, to different
// workers of a cluster that permits it.
func (c *cluster) mayOverlap(a, b *clusterstate.Intent) bool {
	return c.parallel > 1 && a.Machine != b.Machine && !slices.ContainsFunc([]*clusterstate.Intent{a, b}, func(i *clusterstate.Intent) bool {
		return i.Operation != "" || c.Machine(i.Machine) == nil || c.Machine(i.Machine).ControlPlane()
	})
}

// downByCall reports whether a call has taken a worker down. One that was shut down waits for its operator.
func downByCall(m *model.Machine) bool {
	// No observer can tell a machine that has gone silent on its way to power off from one that is off.
	resting := m.DownBy != "reboot" && !m.Powered || (m.DownBy == "shutdown" || m.DownBy == "reset-machine") && !m.Answers()
	return m.DownBy != "" && !resting && m.Stage != model.StageRunning
}

// workers checks a call to a worker against the other workers that the agent has interrupted, as
// the model shows them.
func (o *monitor) workers(t taken, i *meant, what string) {
	m, c := t.Machine, o.w.cluster(t.Machine.Cluster.Name)
	stops := slices.Contains([]string{"reboot", "shutdown", "reset-machine"}, t.Action)
	if m.ControlPlane() || !stops && (c.parallel <= 1 || t.Action != "config-try" && t.Action != "install") {
		return
	}
	returns := t.Action == "config-try" && o.reports.hasRun(m, t.Config)
	together, finished := []string{m.Name}, 0
	for _, other := range c.Machines {
		switch {
		case other == m || other.ControlPlane():
		case returns && downByCall(other): // A return without a reboot does not wait for a worker that is down.
		case downByCall(other), !stops && other.BeforeTry != nil && o.isPending(other):
			if together = append(together, other.Name); c.zoneOf(other.Name) != c.zoneOf(m.Name) {
				o.violate(ruleWaves, "%s was accepted while %s was interrupted in another zone", what, other.Name)
			}
		case other.Version == imagename.ReleaseOf(t.Note):
			finished++
		}
	}
	if limit := max(1, c.parallel); len(together) > limit || len(together) > 1 && i.Operation != "" {
		o.violate(ruleWaves, "%s was accepted while %s was still down by a call, and the limit is %d", what, strings.Join(together[1:], ", "), limit)
	}
	if t.Action != "install" || i.Operation != "" {
		return
	}
	if installing := o.installing(c); installing > finished+1 {
		o.violate(ruleWaves, "%s is one of %d installs at once, and only %d workers run that version", what, installing, finished)
	}
}

// isPending reports whether a rollout still follows a machine. Talos rolls an abandoned try back by itself.
func (o *monitor) isPending(m *model.Machine) bool {
	return slices.ContainsFunc(o.w.stateOf(m.Cluster.Name).Wave(), func(f clusterstate.Flight) bool { return f.Rollout != nil && f.Rollout.Machine == m.Name })
}

// installing counts the installs that the state has an intent for.
func (o *monitor) installing(c *cluster) (count int) {
	for _, i := range o.w.stateOf(c.Name).Intents() {
		if i.Action == "install" {
			count++
		}
	}
	return count
}
