package opplan

import (
	"maps"
	"slices"
	"strings"
	"time"

	"ichor.maesh.dev/internal/text/duration"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/ops"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/reconcile/healthgate"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
)

func describeClusterShutdown(d *description) {
	timing := core.DefaultTiming()
	machines := core.ShutdownMachines(d.cluster, d.state)
	if why := ops.OtherMachines(*d.spec.Shutdown, machines); why != diag.None {
		d.block("%s", why)
	}
	if b := steps.ActiveBackup(d.cluster); b != nil {
		d.step("the backup %s takes a snapshot; if that fails or takes over %s, the shutdown continues without one",
			b.Metadata.Name, duration.Format(ops.SnapshotLimit(timing)))
	} else {
		d.warn("the cluster has no active backup, so no snapshot is taken first")
	}
	workers, controlPlanes, own := d.shutdownGroups(machines)
	if len(workers)+len(controlPlanes) == 0 && own == "" && len(machines) > 0 {
		d.refuse(diag.New("every machine is paused in Git").With(core.Unpause))
	}
	storage := healthgate.HasStorage(d.cluster.Object.Spec.Rollout)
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
	d.shutdownDuration(timing, shutdownSize{workers: len(workers), controlPlanes: len(controlPlanes), storage: storage, agent: own != ""})
	d.step("the operation rests in ShutDown; rollouts, repairs and other changes wait")
	d.step("you power the machines on in any order; it ends when they are Ready, or %s after the first has restarted", duration.Format(timing.Return))
	d.warn("every pod stops, without a drain and regardless of PodDisruptionBudgets and health gates")
	d.warn("Ichor cannot power machines on")
	if d.state != nil && d.state.Rotation != nil {
		d.warn("the CA rotation stays in phase %s; if the cluster returns unhealthy, cancel the shutdown so that the rotation can continue", d.state.Rotation.Phase)
	}
	if storage {
		d.warn("first stop the workloads that use Longhorn or Ceph volumes; 'kubectl get volumeattachments' lists those in use")
	}
}

// whileOff describes an operation for a cluster that was last seen off. An agent in that cluster cannot
// refuse it, and would run it when the power returns.
func (d *description) whileOff(shutdown *clusterstate.OperationState) {
	if d.state.AgentOn != "" {
		d.blockedBy(shutdown)
		return
	}
	d.warn("the cluster was shut down by %s, so the operation is refused unless a machine has restarted", shutdown.Name)
}

// shutdownSize is what the duration of a cluster shutdown depends on. The counts omit the agent's machine.
type shutdownSize struct {
	workers, controlPlanes int
	storage, agent         bool
}

// powerOffTime is how long a plan allows Talos to stop a machine's pods and services.
const powerOffTime = 2 * time.Minute

// durations returns the longest time from the submission until the last machine is off, if each one
// powers off within powerOffTime. limit is when the operation has rested or paused in any case.
func (z shutdownSize) durations(t core.Timing) (longest, limit time.Duration) {
	groups := min(z.workers, 1) + min(z.controlPlanes, 2) // The leader follows the other control planes.
	if z.storage && z.workers > 1 {
		groups++
	}
	if z.agent {
		groups++
	}
	// Each batch of calls follows an observation, which waits for the machines that are off.
	observations := time.Duration(groups+(z.workers+z.controlPlanes)/ops.StopBatch) * t.Observe
	overhead := t.Inbox + ops.SnapshotLimit(t) + observations
	// The first silence, or timeout, is that of the machines that are already unreachable.
	longest = overhead + t.Silent + time.Duration(groups)*(powerOffTime+t.Silent)
	limit = overhead + time.Duration(groups+1)*t.Return
	roundUp := func(d time.Duration) time.Duration { return (d + time.Minute - 1).Truncate(time.Minute) }
	return roundUp(longest), roundUp(limit)
}

// shutdownDuration states how long a battery must last.
func (d *description) shutdownDuration(t core.Timing, size shutdownSize) {
	longest, limit := size.durations(t)
	d.step("this takes at most %s, after any install or config change in progress; a machine that does not return from its reboot adds %s; "+
		"if a machine needs over %s to power off, it can take %s or pause",
		duration.Format(longest), duration.Format(t.Return), duration.Format(powerOffTime), duration.Format(limit))
	if life := d.spec.ExpiresAt.Sub(d.spec.CreatedAt); life < t.Inbox+ops.SnapshotLimit(t)+t.Silent {
		d.warn("it ends if it has stopped no machine within %s; an unreachable machine delays the first by %s", duration.Format(life), duration.Format(t.Silent))
	}
}

// shutdownGroups sorts the machines by role, and adds what the state and Git say about each.
func (d *description) shutdownGroups(machines map[string]string) (workers, controlPlanes []string, own string) {
	for _, name := range slices.Sorted(maps.Keys(machines)) {
		m := d.cluster.Machine(name)
		if d.removed(name) {
			continue
		}
		if ops.PausedInGit(d.cluster, name) {
			d.warn("%s is paused in Git, so it stays on; power it off yourself", name)
			continue
		}
		switch reason := d.lastSeen(name); {
		case reason == "Unreachable" || reason == "ShutDown":
			d.warn("%s was last seen as %s; it is skipped if it stays silent and Kubernetes gets no heartbeats from it", name, reason)
		case d.state != nil && (d.state.Machines[name] == nil || !d.state.Machines[name].Managed):
			d.warn("%s is not managed yet: in maintenance mode it stays on, and otherwise it pauses the operation", name)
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
