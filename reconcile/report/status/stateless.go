package status

import (
	"cmp"
	"strings"

	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/problem/reason"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/readout"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/render"
)

// resultUnknown is the result of a commit while the state cannot be read, or has expired. It is never stored.
const resultUnknown clusterstate.Result = "unknown"

// WithoutState returns what the machines alone show, for a reader that cannot read the state.
// The input has an empty state. cause is why the real one is missing.
func WithoutState(in *core.Input, cause string, redact func(string) string) ClusterStatus {
	c := ClusterStatus{
		Name: in.Cluster.Name(), ID: in.Cluster.Object.Spec.ID, Reason: "StateUnavailable", Message: cause,
		Seal: "not checked: the state cannot be read", Freshness: &Freshness{Observed: true}, Machines: []MachineStatus{},
		Unknown: []string{"sync", "revision", "lease", "lock", "waiting", "backups", "operations", "rollout", "upgrade", "rotation", "machines.managed"},
	}
	d := steps.NewDecision(in)
	for _, m := range in.Cluster.Machines {
		c.Machines = append(c.Machines, observedMachine(d, m, redact))
	}
	sortMachines(c.Machines)
	c.renderMessages()
	c.Assess()
	return c
}

// assessWithoutState is Assess for such a status. Only the state knows which machines are down on
// purpose, and which faults of the cluster are recorded, so health is Unknown whatever they show.
func (c *ClusterStatus) assessWithoutState() {
	unread := AgentProblem(c.Reason, c.Message, c.Name)
	unread.Title = "the state cannot be read"
	c.Problems = append([]Problem{unread}, c.downMachines()...)
	for n, p := range c.Problems {
		c.Problems[n] = c.complete(p)
	}
	c.Health = Health{reason.HealthUnknown, "the state cannot be read; " + c.countMachines()}
	c.Sync = Sync{CommitOutcome: outcome(resultUnknown, c.Reason, "the applied commit, operations, backups and work in progress are not known")}
	c.Verdict = c.verdict()
}

func observedMachine(d *steps.Decision, m *schema.TalosMachine, redact func(string) string) MachineStatus {
	name := m.Metadata.Name
	seen, _ := d.In.Observed(name)
	v, healthy := observedVerdict(d, m)
	ready := readout.Shown{Type: "Ready", Reason: v.Reason}
	ready.SetMessage(display.Rewrite(v.Message, redact))
	versions := render.VersionsOf(seen.Active)
	kubernetes, _, _ := strings.Cut(cmp.Or(versions.APIServer, versions.Kubelet), "@")
	return MachineStatus{Name: name, Role: string(m.Spec.Role), Address: m.Spec.Endpoint, Reason: v.Reason, Message: ready.Message,
		Conditions: []readout.Shown{ready}, Healthy: healthy, TalosVersion: seen.TalosVersion, KubernetesVersion: kubernetes,
		BootID: seen.BootID, UUID: m.Spec.UUID, Hostname: seen.Hostname}
}

// observedVerdict is never Ready, which would mean that the machine has the applied commit.
func observedVerdict(d *steps.Decision, m *schema.TalosMachine) (v core.Verdict, healthy bool) {
	name := m.Metadata.Name
	seen, responds := d.In.Observed(name)
	switch {
	case !m.Spec.Approved:
		return core.Verdictf("NotApproved", "%s is not approved", name), false
	case !responds:
		return d.Unobserved(m), false
	case seen.Mode == talos.ModeMaintenance:
		return core.Verdictf("NotRunning", "%s is in maintenance mode", name), false
	case !core.RunsReady(seen):
		return core.Verdictf("NotReady", "%s is not ready: %s", name, core.Problems(seen).String()), false
	}
	return core.Verdictf(reasonUnknown, "its components are ready, but it cannot be compared with the applied commit"), true
}
