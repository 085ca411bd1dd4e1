package forecast

import (
	"cmp"
	"maps"
	"time"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/machineconfig/installdisk"
)

// unseenFingerprint is the placeholder fingerprint of a machine that was not probed.
const unseenFingerprint = "(not probed)"

// Waiting returns an assumed observation of the declared machine in maintenance mode.
func Waiting(m *schema.TalosMachine, config core.ConfigView) core.Seen {
	config.Active, config.Persistent, config.Owner, config.Disk, config.DiskProblem = "", "", "", "", ""
	config.DiskOutcome = installdisk.Installs
	config.Diagnosis = diag.None
	config.ActiveSettings = ""
	return core.Seen{Config: config, Observation: talos.Observation{
		Mode: talos.ModeMaintenance, UUID: m.Spec.UUID, Fingerprint: cmp.Or(m.Spec.Fingerprint, unseenFingerprint), Stage: "maintenance",
		Ready: true, Addresses: []string{m.Spec.Host()},
	}}
}

// Settled returns an input for the converged cluster, by forecasting its creation. Every approved
// machine is configured, managed and Ready, and every approved control plane is an etcd member.
// Other machines are in maintenance mode. Pauses, observe mode and the control plane limit are
// ignored. configs holds each machine's desired config.
func Settled(in core.Input, configs map[string]core.ConfigView) core.Input {
	begin := in.Now.Add(-24 * time.Hour)
	up := in
	up.Now, up.Seen, up.Backups = begin, map[string]core.Seen{}, nil
	up.State = &clusterstate.State{SchemaVersion: clusterstate.SchemaVersion, Machines: map[string]*clusterstate.MachineState{},
		Writer: clusterstate.Writer{ID: "forecast", Epoch: 1, Since: begin}}
	object := *in.Cluster.Object
	object.Metadata.Annotations, object.Spec.Mode = unpaused(object.Metadata.Annotations), ""
	up.Cluster.Object, up.Cluster.Machines, up.Cluster.Backups = &object, nil, nil
	approved := 0
	for _, m := range in.Cluster.Machines {
		plain := *m
		plain.Metadata.Annotations = unpaused(m.Metadata.Annotations)
		plain.Spec.Fingerprint = cmp.Or(m.Spec.Fingerprint, unseenFingerprint)
		config := configs[m.Metadata.Name]
		config.Problem = ""
		up.Seen[m.Metadata.Name] = Waiting(&plain, config)
		up.Cluster.Machines = append(up.Cluster.Machines, &plain)
		if m.Spec.Approved && core.IsControlPlane(m) {
			approved++
		}
	}
	object.Spec.ControlPlane.Count = max(object.Spec.ControlPlane.Count, approved)
	Approve(up.State, up.Cluster, begin)
	f := Foretell(up)
	in.State, in.Seen = f.End.Next, f.Seen
	if record := in.State.Bootstrap; record != nil {
		record.AwaitsKubernetes = false // The forecast of a creation starts no API server.
	}
	return in
}

func unpaused(annotations map[string]string) map[string]string {
	kept := maps.Clone(annotations)
	delete(kept, schema.AnnotationPaused)
	return kept
}

// Approve records at as the approval time of approved machines that have none in Git or the state.
// The agent uses the commit time.
func Approve(s *clusterstate.State, c core.Cluster, at time.Time) {
	steps.SetAside(s, c)
	for _, m := range c.Machines {
		if !m.Spec.Approved || m.Spec.ApprovalDecision != nil && !m.Spec.ApprovalDecision.At.IsZero() {
			continue
		}
		if s.Machines == nil {
			s.Machines = map[string]*clusterstate.MachineState{}
		}
		memory := s.Machines[m.Metadata.Name]
		if memory == nil {
			memory = &clusterstate.MachineState{}
			s.Machines[m.Metadata.Name] = memory
		}
		if memory.FirstApproved.IsZero() {
			memory.FirstApproved = core.Stamp(at)
		}
	}
}
