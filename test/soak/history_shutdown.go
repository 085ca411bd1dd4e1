package soak

import (
	"fmt"
	"slices"
	"time"

	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
)

const kindShutdown = string(schema.OperationShutdown)

// signClusterShutdown signs the shutdown of the approved machines.
func (r *run) signClusterShutdown(c *wantedCluster) string {
	name := r.sign(c.c, shutdownBody(c), true, time.Hour)
	r.push(fmt.Sprintf("%s: shut down %s", name, c.c.Name))
	return name
}

func shutdownBody(c *wantedCluster) string {
	body := fmt.Sprintf("  kind: shutdown\n  shutdown:\n    confirm: %s\n    machines:\n", c.c.Name)
	for _, name := range slices.Concat(c.approved(schema.RoleControlPlane), c.approved(schema.RoleWorker)) {
		body += fmt.Sprintf("      %s: %s\n", name, c.machines[name].m.UUID)
	}
	return body
}

// shutDownCluster signs a shutdown. Half the time, later events interrupt it. Otherwise it runs its
// course under the current faults, and the machines return in a random order.
func (r *run) shutDownCluster() bool {
	c := r.aCluster()
	r.signClusterShutdown(c)
	r.w.befell("cluster shutdown signed")
	stage := func(want string) func() bool {
		return func() bool { s := r.stateOf(c.c); return s != nil && s.ShutdownStage() == want }
	}
	if !r.until(5*time.Minute, stage(clusterstate.ShutdownStopping)) || r.oneIn(2, "interrupted") || !r.until(15*time.Minute, stage(clusterstate.ShutdownOff)) {
		return true
	}
	r.w.befell("cluster shut down")
	names := c.names()
	for _, n := range r.lot.Perm(len(names)) {
		name := r.choose.option("switch on", n, names...)
		r.sleep(r.seconds("before "+name, 0, 90))
		if m := c.machines[name].m; m.Wiped == 0 {
			r.w.say("%s/%s is switched on", c.c.Name, m.Name)
			r.locked(m.PowerOn)
		}
	}
	return true
}

// pause signs the pause of an operation.
func (r *run) pause(c *wantedCluster, op *clusterstate.OperationState) string {
	name := r.sign(c.c, fmt.Sprintf("  kind: pause\n  pause:\n    operation: %s\n    digest: %s\n", op.Name, op.Digest), op.Override, time.Hour)
	r.push(fmt.Sprintf("%s: pause %s of %s (%s)", name, op.Name, c.c.Name, op.Step))
	return name
}

// signPause pauses a running operation of any kind.
func (r *run) signPause() bool {
	c := r.aCluster()
	state := r.stateOf(c.c)
	if state == nil {
		return false
	}
	n := slices.IndexFunc(state.Operations, func(op *clusterstate.OperationState) bool { return op.Phase == clusterstate.OperationRunning })
	if n >= 0 {
		r.pause(c, state.Operations[n])
		r.w.befell("pause signed")
	}
	return n >= 0
}

// seeToShutdown cancels a shutdown whose cluster has shown no restarted machine for an hour.
func (r *run) seeToShutdown(c *wantedCluster, state *clusterstate.State) {
	for _, op := range state.Operations {
		key := "return " + op.Digest
		if op.Shutdown != nil && op.Phase == clusterstate.OperationShutDown && time.Since(op.StepSince) > time.Hour && !r.resumed[key] {
			r.resumed[key] = true
			r.control(c, op, false, ": "+display.Text(op.Message))
		}
	}
}
