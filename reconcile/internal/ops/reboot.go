package ops

import (
	"cmp"
	"fmt"

	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/reconcile/internal/steps"
	"ichor.maesh.dev/schema"
)

// The steps of a reboot.
const (
	stepDrain    = "evacuate"
	StepRebooted = "reboot"
	stepHeld     = "held up"
)

// refuseReboot wants a machine that is Ready, and a cluster that can do without it for a while.
func refuseReboot(s Situation) (refuse, wait string) {
	m, refuse := s.target(s.Spec.Node.MachineRef)
	if refuse != "" {
		return refuse, ""
	}
	return s.CheckReboot(m, s.Spec.Node.SkipDrain)
}

// nextReboot empties the machine, reboots it once, waits until it is back, and lets it take pods again.
func nextReboot(s Situation) move {
	name := s.Spec.Node.MachineRef.Name
	switch {
	case s.Op.FailureReason != "":
		return s.failing(name)
	case s.sent(core.ActReboot) > 0:
		return s.comeBack(name)
	}
	m, why := s.target(s.Spec.Node.MachineRef)
	wait := ""
	if why == "" {
		why, wait = s.CheckReboot(m, s.Spec.Node.SkipDrain)
	}
	if held, is := s.held(name, why, wait); is {
		return held
	}
	if empty, is := s.drained(stepDrain, name); !is {
		s.report(name, "Rebooting", fmt.Sprintf("%s is emptied of its pods and then rebooted, as %s asks", name, s.Op.Name))
		return empty
	}
	s.report(name, "Rebooting", fmt.Sprintf("%s is about to reboot, as %s asks", name, s.Op.Name))
	seen, _ := s.In.Observed(name)
	s.Op.BootID = seen.BootID
	return move{Step: StepRebooted, act: steps.RebootAction(name, seen, fmt.Sprintf("%s reboots, as %s asks", name, s.Op.Name))}
}

// held waits for a while for what speaks against going on, and then fails. It is a step of its own, so that one look at which a machine gives
// no answer doesn't end what goes on for longer. What passes by itself is waited for without the lock where nothing was done yet: what it
// waits for may be another operation, which needs the lock.
func (s Situation) held(machine, why, wait string) (move, bool) {
	late := s.Op.Step == stepHeld && s.Since() >= s.In.Timing.Patience
	switch {
	case why == "" && wait == "":
		return move{}, false
	case why == "" && s.untouched():
		return move{later: wait}, true
	case late:
		return s.fail(machine, cmp.Or(why, wait)), true
	}
	return move{Step: stepHeld, Wait: cmp.Or(why, wait)}, true
}

// untouched says whether nothing was done for the operation yet, to no machine and in no Node.
func (s Situation) untouched() bool {
	for kind, calls := range s.Op.Sent {
		if calls > 0 && !core.Idempotent(core.ActionKind(kind)) {
			return false
		}
	}
	return s.Op.Evacuation == nil
}

// drained moves the pods off the operation's machine; true once nothing is left to move.
func (s Situation) drained(step, machine string) (move, bool) {
	var out steps.Progress
	switch node, owner := s.Spec.Node, cordonOwner(s.Op); {
	case node.SkipDrain:
		out = steps.SkipDrain(s.In, machine, owner, &s.Op.Evacuation, "the operation sets skipDrain")
	case node.Action == schema.ActionRemove:
		// Always drained: a PodDisruptionBudget may guard the last replica on the disk that is wiped.
		out = steps.DrainNode(s.In, machine, owner, &s.Op.Evacuation)
	default:
		if out = steps.Drain(s.In, machine, owner, &s.Op.Evacuation); out.Stuck != "" {
			out.Stuck += "; " + steps.SkipDrainHint(node.Action, machine)
		}
	}
	switch {
	case out.NeedKubernetes:
		return move{Step: step, needKubernetes: true}, false
	case out.Stuck != "":
		return s.fail(machine, out.Stuck), false
	case out.Act != nil:
		return move{Step: step, act: out.Act}, false
	case out.Wait != "":
		return move{Step: step, Wait: out.Wait}, false
	}
	return move{}, true
}

// comeBack waits until a machine that was asked to reboot is back in another boot, Ready, its Node too, and a member of etcd. It is
// never asked again.
func (s Situation) comeBack(name string) move {
	missing := steps.AwaitReturn(s.Decision, name, s.Op.BootID)
	view := s.In.Kubernetes
	if e := s.Op.Evacuation; missing == "" && (e == nil || e.Undrained == "") {
		if view == nil {
			return move{Step: StepRebooted, needKubernetes: true}
		}
		missing = steps.AwaitNode(s.In, name)
	}
	if missing != "" && s.Since() >= s.In.Timing.Return {
		return s.fail(name, fmt.Sprintf("%s did not come back within %s of its reboot: %s; it is not rebooted again by this operation: look at its console, and resume "+
			"%s once it is back, or cancel it", name, s.In.Timing.Return, missing, s.Op.Name))
	}
	s.report(name, "Rebooting", fmt.Sprintf("%s reboots, as %s asks: %s", name, s.Op.Name, cmp.Or(missing, "it is back")))
	if missing != "" {
		return move{Step: StepRebooted, Wait: missing}
	}
	switch back := steps.Uncordon(s.In, name, s.Op.Evacuation); {
	case back.NeedKubernetes:
		return move{Step: StepRebooted, needKubernetes: true}
	case !back.Done() && s.Since() >= s.In.Timing.Return:
		return s.fail(name, fmt.Sprintf("%s rebooted and is Ready (boot %s), and does not take pods again", name, core.Short(s.Op.BootID)))
	case back.Act != nil:
		return move{Step: StepRebooted, act: back.Act}
	case back.Wait != "":
		return move{Step: StepRebooted, Wait: back.Wait}
	}
	return move{Step: StepRebooted, Done: s.rebooted(name)}
}

func (s Situation) rebooted(name string) string {
	seen, _ := s.In.Observed(name)
	said := fmt.Sprintf("%s rebooted (boot %s, before %s) and is Ready", name, core.Short(seen.BootID), core.Short(s.Op.BootID))
	return said + steps.DrainNote(s.Op.Evacuation)
}

func describeReboot(d *description, m *schema.TalosMachine, node schema.NodeOperation) {
	name, controlPlane := node.MachineRef.Name, m != nil && core.IsControlPlane(m)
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
