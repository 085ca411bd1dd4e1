package reconcile

import (
	"cmp"
	"fmt"

	"ichor.maesh.dev/kube"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos"
)

// The steps of a reboot.
const (
	stepEvacuate = "evacuate"
	stepRebooted = "reboot"
	stepHeld     = "held up"
)

// refuseReboot wants a machine that is Ready, and a cluster that can do without it for a while.
func refuseReboot(s situation) (refuse, wait string) {
	m, refuse := s.target(s.spec.Node.MachineRef)
	if refuse != "" {
		return refuse, ""
	}
	return s.checkReboot(m, s.spec.Node.SkipDrain)
}

// checkReboot holds the guards of a reboot, signed or rolled.
func (d *decision) checkReboot(m *schema.TalosMachine, skipDrain bool) (refuse, wait string) {
	name := m.Metadata.Name
	seen, refuse := d.within(m)
	switch {
	case refuse != "":
		return refuse, ""
	case seen.BootID == "":
		return fmt.Sprintf("the boot ID of %s could not be read, so whether it rebooted could not be told: %s", name, cmp.Or(seen.Problem, "no reason given")), ""
	case d.repairedByReboot(name):
		return d.mayRebootToRepair(m)
	case !runsReady(seen):
		return fmt.Sprintf("%s is not Ready: %s", name, unhealthy(d.in, d.next, name)), ""
	}
	if isControlPlane(m) {
		return d.controlPlane(name)
	}
	return d.onlyNode(name, schema.ActionReboot, skipDrain), ""
}

// nextReboot empties the machine, reboots it once, waits until it is back, and lets it take pods again.
func nextReboot(s situation) move {
	name := s.spec.Node.MachineRef.Name
	switch {
	case s.op.FailureReason != "":
		return s.failing(name)
	case s.sent(ActReboot) > 0:
		return s.comeBack(name)
	}
	m, why := s.target(s.spec.Node.MachineRef)
	wait := ""
	if why == "" {
		why, wait = s.checkReboot(m, s.spec.Node.SkipDrain)
	}
	if held, is := s.held(name, why, wait); is {
		return held
	}
	if empty, is := s.emptied(stepEvacuate, name); !is {
		s.say(name, "Rebooting", fmt.Sprintf("%s is emptied of its pods and then rebooted, as %s asks", name, s.op.Name))
		return empty
	}
	s.say(name, "Rebooting", fmt.Sprintf("%s is about to reboot, as %s asks", name, s.op.Name))
	seen, _ := s.in.see(name)
	s.op.BootID = seen.BootID
	return move{step: stepRebooted, act: rebootAction(name, seen, fmt.Sprintf("%s reboots, as %s asks", name, s.op.Name))}
}

// held waits for a while for what speaks against going on, and then fails. It is a step of its own, so that one look at which a machine gives
// no answer doesn't end what goes on for longer. What passes by itself is waited for without the lock where nothing was done yet: what it
// waits for may be another operation, which needs the lock.
func (s situation) held(machine, why, wait string) (move, bool) {
	late := s.op.Step == stepHeld && s.since() >= s.in.Timing.Patience
	switch {
	case why == "" && wait == "":
		return move{}, false
	case why == "" && s.untouched():
		return move{later: wait}, true
	case late:
		return s.fail(machine, cmp.Or(why, wait)), true
	}
	return move{step: stepHeld, wait: cmp.Or(why, wait)}, true
}

// untouched says whether nothing was done for the operation yet, to no machine and in no Node.
func (s situation) untouched() bool {
	for kind, calls := range s.op.Sent {
		if calls > 0 && !ActionKind(kind).idempotent() {
			return false
		}
	}
	return s.op.Evacuation == nil
}

// emptied moves the pods off the operation's machine; true once nothing is left to move.
func (s situation) emptied(step, machine string) (move, bool) {
	var out emptying
	switch node, owner := s.spec.Node, cordonOwner(s.op); {
	case node.SkipDrain:
		out = skipDrain(s.in, machine, owner, &s.op.Evacuation, "the operation sets skipDrain")
	case node.Action == schema.ActionRemove:
		// Always drained: a PodDisruptionBudget may guard the last replica on the disk that is wiped.
		out = drainNode(s.in, machine, owner, &s.op.Evacuation)
	default:
		if out = evacuate(s.in, machine, owner, &s.op.Evacuation); out.stuck != "" {
			out.stuck += "; " + skipDrainHint(node.Action, machine)
		}
	}
	switch {
	case out.need:
		return move{step: step, needKubernetes: true}, false
	case out.stuck != "":
		return s.fail(machine, out.stuck), false
	case out.act != nil:
		return move{step: step, act: out.act}, false
	case out.wait != "":
		return move{step: step, wait: out.wait}, false
	}
	return move{}, true
}

// rebootAction reboots a machine in the boot that it shows.
func rebootAction(name string, seen Seen, why string) *Action {
	return &Action{Kind: ActReboot, Machine: name, UUID: seen.UUID, Boot: seen.BootID, Attempt: 1, Facts: map[string]string{"boot": seen.BootID}, Why: why}
}

// comeBack waits until a machine that was asked to reboot is back in another boot, Ready, its Node too, and a member of etcd. It is
// never asked again.
func (s situation) comeBack(name string) move {
	missing := returned(s.decision, name, s.op.BootID)
	view := s.in.Kubernetes
	if e := s.op.Evacuation; missing == "" && (e == nil || e.Undrained == "") {
		if view == nil {
			return move{step: stepRebooted, needKubernetes: true}
		}
		missing = nodeReturned(s.in, name)
	}
	if missing != "" && s.since() >= s.in.Timing.Return {
		return s.fail(name, fmt.Sprintf("%s did not come back within %s of its reboot: %s; it is not rebooted again by this operation: look at its console, and resume "+
			"%s once it is back, or cancel it", name, s.in.Timing.Return, missing, s.op.Name))
	}
	s.say(name, "Rebooting", fmt.Sprintf("%s reboots, as %s asks: %s", name, s.op.Name, cmp.Or(missing, "it is back")))
	if missing != "" {
		return move{step: stepRebooted, wait: missing}
	}
	switch back := lift(s.in, name, s.op.Evacuation); {
	case back.need:
		return move{step: stepRebooted, needKubernetes: true}
	case !back.done() && s.since() >= s.in.Timing.Return:
		return s.fail(name, fmt.Sprintf("%s rebooted and is Ready (boot %s), and does not take pods again", name, short(s.op.BootID)))
	case back.act != nil:
		return move{step: stepRebooted, act: back.act}
	case back.wait != "":
		return move{step: stepRebooted, wait: back.wait}
	}
	return move{step: stepRebooted, done: s.rebooted(name)}
}

func (s situation) rebooted(name string) string {
	seen, _ := s.in.see(name)
	said := fmt.Sprintf("%s rebooted (boot %s, before %s) and is Ready", name, short(seen.BootID), short(s.op.BootID))
	return said + drainNote(s.op.Evacuation)
}

// returned says what is still missing for a machine to be back in another boot than the one it was asked to leave; empty when it is.
func returned(d *decision, name, left string) string {
	seen, ok := d.in.see(name)
	switch {
	case !ok:
		return fmt.Sprintf("%s gives no answer (%s)", name, cmp.Or(d.in.Seen[name].Problem, "another machine answers there"))
	case seen.Mode == talos.ModeMaintenance:
		return fmt.Sprintf("%s is in maintenance mode: it has lost its config", name)
	case seen.BootID == "":
		return fmt.Sprintf("the boot ID of %s could not be read", name)
	case seen.BootID == left:
		return fmt.Sprintf("%s still shows the boot that it was asked to leave (%s)", name, short(left))
	}
	if why := unhealthy(d.in, d.next, name); why != "" {
		return fmt.Sprintf("%s is up again and not Ready: %s", name, why)
	}
	m := d.in.Cluster.Machine(name)
	if m != nil && isControlPlane(m) && !d.etcd.joined[name] {
		return fmt.Sprintf("%s is up again and its etcd member has not joined", name)
	}
	return ""
}

// nodeReturned says what a machine's Node lacks after a boot: it must be Ready by the word of this boot's kubelet.
func nodeReturned(in *Input, name string) string {
	seen, _ := in.see(name)
	node, known := in.Kubernetes.Nodes[name]
	switch {
	case in.Kubernetes.Problem != "":
		return fmt.Sprintf("%s is up again, and whether its Node is Ready is not known: %s", name, in.Kubernetes.Problem)
	case !known:
		return fmt.Sprintf("%s is up again and has no Node in Kubernetes", name)
	case node.BootID != seen.BootID:
		return fmt.Sprintf("the kubelet of %s has not reported since its boot", name)
	case node.Ready != kube.Yes:
		return fmt.Sprintf("the Node of %s is not Ready: %s", name, cmp.Or(node.ReadyReason, "no reason given"))
	}
	return ""
}

func describeReboot(d *description, m *schema.TalosMachine, node schema.NodeOperation) {
	name, controlPlane := node.MachineRef.Name, m != nil && isControlPlane(m)
	if controlPlane {
		d.away(name, "away", "until it is back")
		d.step("it starts when %s is Ready and etcd is healthy: all of its members joined", name)
	} else if d.spec.Node.SkipDrain {
		d.step("it starts when %s is Ready", name)
	} else {
		d.step("it starts when %s is Ready and another node can take its pods", name)
	}
	d.evacuates(name)
	d.step("%s is rebooted, once", name)
	back := "be Ready"
	if controlPlane {
		back = "be Ready, and rejoin etcd"
	}
	d.step("it has 20 minutes to show another boot ID and to %s; then what Ichor cordoned takes pods again", back)
}
