package ops

import (
	"maps"
	"net/url"
	"slices"
	"strings"

	"ichor.maesh.dev/internal/diag"
	"ichor.maesh.dev/internal/remedy"
	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/reconcile/internal/steps"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/validate"
)

// StateInside returns why the state backend at host would stop with the cluster, or diag.None. Service
// names and networks repeat across clusters, so they count only if the agent runs in this one.
func StateInside(c core.Cluster, host string, agentInside bool) diag.Message {
	is := validate.Inside(&schema.Fleet{Clusters: []*schema.TalosCluster{c.Object}, Machines: c.Machines}, host)
	if is == "" || !agentInside && !isAddressOf(c, host) {
		return diag.None
	}
	return diag.Newf("the state backend (%s) is %s, so it would stop halfway through the shutdown", host, is).
		With(remedy.Do("move the state outside the cluster"))
}

// isAddressOf reports whether an endpoint is at one of the cluster's own addresses.
func isAddressOf(c core.Cluster, endpoint string) bool {
	host := func(address string) string {
		if u, err := url.Parse(address); err == nil && u.Host != "" {
			address = u.Host
		}
		return strings.ToLower(core.Host(address))
	}
	return host(endpoint) == host(c.Endpoint()) ||
		slices.ContainsFunc(c.Machines, func(m *schema.TalosMachine) bool { return host(endpoint) == host(m.Spec.Endpoint) })
}

func describeClusterShutdown(d *description) {
	machines := core.ShutdownMachines(d.cluster, d.state)
	if why := otherMachines(*d.spec.Shutdown, machines); why != diag.None {
		d.block("%s", why)
	}
	if b := steps.ActiveBackup(d.cluster); b != nil {
		d.step("the backup %s takes a snapshot, unless etcd is down", b.Metadata.Name)
	} else {
		d.warn("the cluster has no active backup, so no snapshot is taken first")
	}
	workers, controlPlanes, own := d.shutdownGroups(machines)
	storage := d.cluster.Object.Spec.Rollout.Storage != nil
	if len(workers) > 0 {
		order := ""
		if storage {
			order = ", those with Longhorn replicas or Ceph OSDs last"
		}
		d.step("the workers shut down%s: %s", order, strings.Join(workers, ", "))
		d.step("each must be silent for two minutes; one that stays up pauses the operation before any control plane stops")
	}
	if len(controlPlanes) > 0 {
		d.step("the control planes shut down, the etcd leader last: %s", strings.Join(controlPlanes, ", "))
	}
	if own != "" {
		d.step("%s, which runs the agent, shuts down last", own)
		d.warn("nothing can confirm that %s is off; check it before you cut the power", own)
	}
	d.step("the operation rests in ShutDown; rollouts, repairs, backups and other operations wait")
	d.step("you power the machines on in any order; it completes when they are Ready and etcd is healthy")
	d.warn("every pod stops, without a drain and regardless of PodDisruptionBudgets and health gates")
	d.warn("Ichor cannot power machines on")
	if d.state != nil && d.state.Rotation != nil {
		d.warn("the CA rotation stays in phase %s; if the cluster returns unhealthy, cancel the shutdown so that the rotation can continue", d.state.Rotation.Phase)
	}
	if storage {
		d.warn("first stop the workloads that use Longhorn or Ceph volumes; 'kubectl get volumeattachments' lists those in use")
	}
}

// shutdownGroups sorts the machines by role, and adds what the state and Git say about each.
func (d *description) shutdownGroups(machines map[string]string) (workers, controlPlanes []string, own string) {
	for _, name := range slices.Sorted(maps.Keys(machines)) {
		m := d.cluster.Machine(name)
		if d.removed(name) {
			continue
		}
		switch reason := d.lastSeen(name); {
		case reason == "Unreachable" || reason == "ShutDown":
			d.warn("%s was last seen as %s; it is skipped if it stays silent and Kubernetes gets no heartbeats from it", name, reason)
		case d.state != nil && (d.state.Machines[name] == nil || !d.state.Machines[name].Managed):
			d.warn("%s is not managed yet: in maintenance mode it stays on, and otherwise it pauses the operation", name)
		case m != nil:
			if _, paused := core.Paused(m.Metadata); paused {
				d.refuse(diag.Newf("%s is paused in Git", name).With(remedy.Edit("remove its %s annotation", schema.AnnotationPaused)))
			}
		}
		switch {
		case d.state != nil && d.state.AgentOn == name:
			own = name
		case m != nil && core.IsControlPlane(m), m == nil && d.state.Machines[name].Role == string(schema.RoleControlPlane):
			controlPlanes = append(controlPlanes, name)
		default:
			workers = append(workers, name)
		}
	}
	return workers, controlPlanes, own
}
