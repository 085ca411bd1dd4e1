package ops

import (
	"cmp"
	"fmt"
	"time"

	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/reconcile/internal/steps"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/talos"
)

const stepShutdown = "shutdown"

// refuseShutdown requires that the cluster can do without the machine, which need not be Ready.
func refuseShutdown(s Situation) (refuse, wait string) {
	m, refuse := s.target(s.Spec.Node.MachineRef)
	if refuse != "" {
		return refuse, ""
	}
	name := m.Metadata.Name
	seen, refuse := s.ours(m)
	switch {
	case refuse != "":
		return refuse, ""
	case core.IsControlPlane(m) && s.Etcd.Known && core.NeedsRepair(s.In, s.Next, name):
		return s.CheckFailing(m)
	case core.IsControlPlane(m):
		return s.CheckControlPlane(name)
	case seen.BootID == "":
		return fmt.Sprintf("cannot read the boot ID of %s: %s", name, cmp.Or(seen.Problem, "no reason given")), ""
	}
	return s.CheckCapacity(name, schema.ActionShutdown, s.skipsDrain()), s.awaitWrites(m)
}

// ours requires a managed machine that responds, in any state of health.
func (s Situation) ours(m *schema.TalosMachine) (core.Seen, string) {
	name := m.Metadata.Name
	seen, ok := s.In.Observed(name)
	memory := s.Next.Machines[name]
	switch {
	case !ok:
		return seen, s.Unobserved(m).Message
	case seen.Mode != talos.ModeConfigured:
		return seen, fmt.Sprintf("%s is in maintenance mode, where Talos does not support this call", name)
	case seen.BootID == "":
		return seen, fmt.Sprintf("cannot read the boot ID of %s: %s", name, cmp.Or(seen.Problem, "no reason given"))
	case memory == nil || !memory.Managed || !steps.Marked(s.In, memory, seen.Config.Owner):
		return seen, fmt.Sprintf("%s is not managed by this Ichor instance (%s); adopt it first ('ichor node adopt %s')", name, s.WhyUnmanaged(name, seen), name)
	}
	return seen, ""
}

// nextShutdown drains the machine, shuts it down once, rests while it is off, and is complete when it is back.
func nextShutdown(s Situation) move {
	name := s.Spec.Node.MachineRef.Name
	if s.sent(core.ActShutdown) > 0 {
		return s.resting(name)
	}
	step := steps.Disrupt(s.Decision, s.disruption(refuseShutdown), steps.StageCheck)
	if step.Stage == steps.StageDrain {
		s.report(name, "Operating", fmt.Sprintf("draining %s before its shutdown (operation %s)", name, s.Op.Name))
	}
	if step.Stage != steps.StageCall {
		return s.prepare(step)
	}
	seen, _ := s.In.Observed(name)
	s.Op.BootID = seen.BootID
	// Force only skips Talos's own drain, which powers the machine off even if it fails.
	return move{Step: stepShutdown, act: &core.Action{Kind: core.ActShutdown, Machine: name, UUID: seen.UUID, Boot: seen.BootID, Attempt: 1, Force: true,
		Facts: map[string]string{"boot": seen.BootID, "force": "yes"}, Why: fmt.Sprintf("shutting down %s for operation %s", name, s.Op.Name)}}
}

// resting waits, without any lock, until a machine that was shut down is back.
func (s Situation) resting(name string) move {
	memory, seen := s.Next.Machines[name], core.Seen{}
	if memory == nil || memory.Removed {
		return move{Step: stepShutdown, Done: name + " was shut down and then removed from the cluster"}
	}
	x := s.disruption(refuseShutdown)
	x.IgnoreNode = true
	step := steps.Disrupt(s.Decision, x, steps.StageReturn)
	returned, missing := step.Stage > steps.StageReturn, step.Wait
	if returned && s.Op.Pause > 0 && s.Op.SilentSince.IsZero() {
		// It paused because nothing showed that the call had arrived, and whatever booted it since, nobody saw it off.
		return s.fail(name, fmt.Sprintf("%s rebooted and was never observed to be off, so the shutdown is unconfirmed; "+
			"cancel this operation, and sign a new one to shut it down", name))
	}
	if returned {
		// Whoever holds the lock may rely on the cordon. Then, or without an API, the removal of leftover cordons does it later.
		if l := s.Next.Lock; l == nil || l.Holder == core.OperationLock(s.Op.Digest) {
			if step.NeedKubernetes || step.Act != nil {
				return move{Step: stepShutdown, act: step.Act}
			}
		}
		said := "is running again"
		if s.Op.SilentSince.IsZero() {
			said = "is running again, although it was never observed to be off"
		}
		seen, _ = s.In.Observed(name)
		return move{Step: stepShutdown, Done: fmt.Sprintf("%s was shut down and %s (boot %s)", name, said, core.Short(seen.BootID)) + steps.DrainNote(s.Op.Evacuation)}
	}
	seen, ok := s.In.Observed(name)
	if ok && seen.BootID == s.Op.BootID && s.Op.Phase != statefile.OperationShutDown {
		if s.Since() >= s.In.Timing.Return {
			return s.fail(name, fmt.Sprintf("%s did not shut down; cancel this operation and sign a new one", name))
		}
		return move{Step: stepShutdown, Wait: missing}
	}
	rest := fmt.Sprintf("%s is off; the operation completes when it is back", name) + steps.DrainNote(s.Op.Evacuation)
	if ok {
		rest = fmt.Sprintf("%s is starting again: %s", name, missing)
	}
	s.report(name, "ShutDown", rest)
	return move{Step: stepShutdown, rest: rest}
}

// resolveShutdown waits until the machine is off. Silence alone may be a network failure.
func resolveShutdown(s Situation, intent statefile.Intent) steps.Outcome {
	name := intent.Machine
	seen, ok := s.In.Observed(name)
	late := s.In.IntentAge(intent) >= s.In.Timing.Return
	switch {
	case ok && seen.Mode == talos.ModeConfigured && seen.BootID != "" && seen.BootID != intent.BootID && intent.Outcome != statefile.OutcomeOK && s.Op.SilentSince.IsZero():
		return steps.Outcome{Result: steps.ResolveTimedOut, Message: "it rebooted and was never observed to be off",
			Failure: fmt.Sprintf("%s rebooted and was never observed to be off, and the shutdown request may not have reached it (%s); "+
				"cancel this operation, and sign a new one to shut it down", name, cmp.Or(intent.Message, "the agent stopped before it recorded a response"))}
	case ok && seen.Mode == talos.ModeConfigured && seen.BootID != "" && seen.BootID != intent.BootID:
		return steps.Done("it has a new boot ID")
	case ok && late:
		return steps.Outcome{Result: steps.ResolveTimedOut, Message: "it is still running",
			Failure: fmt.Sprintf("%s did not shut down within %s (%s%s); the request is not repeated, so check its console, "+
				"cancel this operation and sign a new one",
				name, s.In.Timing.Return, steps.DescribeBoot(s.In, intent), steps.ResponseNote(s.In, intent))}
	case ok:
		s.Op.SilentSince, s.Op.Heartbeat = time.Time{}, time.Time{}
		return steps.Waiting(fmt.Sprintf("waiting for the shutdown of %s, requested at %s: %s", name, intent.At.Format("15:04:05Z"), steps.DescribeBoot(s.In, intent)))
	}
	off, say := GoneSilent(s.In, s.Op, name, s.In.Timing.Silent)
	switch {
	case off:
		return steps.Done(say)
	case late && s.In.WatchedFor(s.In.Timing.Silent):
		return steps.Outcome{Result: steps.ResolveTimedOut, Message: say,
			Failure: fmt.Sprintf("cannot confirm that %s is off after the shutdown request: %s; "+
				"check the machine, and resume this operation once it is off or running again", name, say)}
	}
	return steps.Waiting(fmt.Sprintf("waiting for %s to shut down: %s", name, say))
}

// GoneSilent reports whether a silent machine is off: Kubernetes has had no heartbeat from it
// for as long or, for a sole control plane, is down too.
func GoneSilent(in *core.Input, op *statefile.OperationState, name string, long time.Duration) (off bool, say string) {
	if in.Seen[name].Unwitnessed {
		op.SilentSince = time.Time{}
		return false, unwitnessedSilence
	}
	if op.SilentSince.IsZero() {
		op.SilentSince = in.Timestamp()
	}
	if in.Kubernetes == nil {
		in.RequestKubernetes()
		return false, "it is unreachable"
	}
	node, known := core.NodeOf(in, name)
	if known && !node.Heartbeat.Equal(op.Heartbeat) {
		lives := !op.Heartbeat.IsZero() // else this is the first heartbeat that is looked at
		op.SilentSince, op.Heartbeat = in.Timestamp(), node.Heartbeat
		if lives {
			return false, "it is unreachable from the agent, but still sends heartbeats to Kubernetes"
		}
	}
	since := fmt.Sprintf("it has been unreachable since %s", op.SilentSince.Format("15:04:05Z"))
	alone := onlyControlPlane(in, name)
	switch problem := in.Kubernetes.Problem; {
	case in.ElapsedAtLeast(core.SilentMoment(op), op.SilentSince) < long:
		return false, since
	case problem != "" && alone:
		return true, since + ", as has the Kubernetes API that ran on it"
	case problem != "":
		return false, since + ", and its heartbeat cannot be read from Kubernetes: " + problem
	case !known:
		return true, since + ", and it has no Node in Kubernetes"
	}
	return true, since + ", and it has sent no heartbeat to Kubernetes since then"
}

// onlyControlPlane reports whether a machine is the cluster's sole control plane.
func onlyControlPlane(in *core.Input, name string) bool {
	m := in.Cluster.Machine(name)
	return m != nil && core.IsControlPlane(m) && len(steps.WantedControlPlanes(in, nil)) == 1
}

func describeShutdown(d *description, m *schema.TalosMachine, node schema.NodeOperation) {
	name, controlPlane := node.MachineRef.Name, m != nil && core.IsControlPlane(m)
	switch {
	case controlPlane && len(d.controlPlanes()) > 1:
		d.step("it starts when etcd is healthy and keeps quorum without %s; %s does not have to be Ready", name, name)
	case !controlPlane && !d.spec.Node.SkipDrain:
		d.step("it starts when another node can take the pods of %s; %s does not have to be Ready", name, name)
	}
	d.evacuates(name)
	d.step("%s is shut down once", name)
	d.step("once the machine is off, the operation stays in phase ShutDown without blocking others; it completes when you power %s on again", name)
	if controlPlane {
		d.away(name, "off", "until you power it on again")
		if len(d.controlPlanes()) > 2 {
			d.warn("while %s is off, no operation can take down another control plane", name)
		}
	}
}

// unwitnessedSilence explains why a machine with [talos.Observation.Unwitnessed] does not count as off.
const unwitnessedSilence = "nothing responds through the node proxy, so its silence proves nothing; " +
	"repair the proxy or, if every machine is off, add ?witness=HOST:PORT to the agent's --node-proxy"
