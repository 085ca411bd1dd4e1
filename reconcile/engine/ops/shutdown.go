package ops

import (
	"cmp"
	"fmt"
	"time"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos"
)

const stepShutdown = "shutdown"

// refuseShutdown requires that the cluster can do without the machine, which need not be Ready.
func refuseShutdown(s Situation) (refuse, wait diag.Message) {
	m, refuse := s.Target(s.Spec.Node.MachineRef)
	if refuse != diag.None {
		return refuse, diag.None
	}
	name := m.Metadata.Name
	seen, refuse := s.Ours(m)
	switch {
	case refuse != diag.None:
		return refuse, diag.None
	case core.IsControlPlane(m) && s.Etcd.Known && core.NeedsRepair(s.In, s.Next, name):
		return s.CheckFailing(m)
	case core.IsControlPlane(m):
		return s.CheckControlPlane(name)
	case seen.BootID == "":
		return diag.Newf("cannot read the boot ID of %s: %s", name, cmp.Or(seen.Problem, "no reason given")), diag.None
	}
	return s.CheckCapacity(name, schema.ActionShutdown, s.skipsDrain()), s.awaitWrites(m)
}

// Ours requires a managed machine that responds, in any state of health.
func (s Situation) Ours(m *schema.TalosMachine) (core.Seen, diag.Message) {
	name := m.Metadata.Name
	seen, ok := s.In.Observed(name)
	memory := s.Next.Machines[name]
	switch {
	case !ok:
		return seen, s.Unobserved(m).Message
	case seen.Mode != talos.ModeConfigured:
		return seen, diag.Newf("%s is in maintenance mode, where Talos does not support this call", name)
	case seen.BootID == "":
		return seen, diag.Newf("cannot read the boot ID of %s: %s", name, cmp.Or(seen.Problem, "no reason given"))
	case memory == nil || !memory.Managed || !core.Marked(s.In, memory, seen.Config.Owner):
		return seen, diag.Newf("%s is not managed by this Ichor instance (%s)", name, s.WhyUnmanaged(name)).
			With(core.AdoptFirst(memory, name)...)
	}
	return seen, diag.None
}

// nextShutdown drains the machine, shuts it down once, rests while it is off, and is complete when it is back.
func nextShutdown(s Situation) move {
	name := s.Spec.Node.MachineRef.Name
	if s.sent(core.ActShutdown) > 0 {
		return s.resting(name)
	}
	step := steps.Disrupt(s.Decision, s.disruption(refuseShutdown), steps.StageCheck)
	if step.Stage == steps.StageDrain {
		s.report(name, "Operating", diag.Newf("draining %s before its shutdown (operation %s)", name, s.Op.Name))
	}
	if step.Stage != steps.StageCall {
		return s.prepare(step)
	}
	seen, _ := s.In.Observed(name)
	s.Op.BootID = seen.BootID
	// Force only skips Talos's own drain, which powers the machine off even if it fails.
	return move{Step: stepShutdown, act: &core.Action{Kind: core.ActShutdown, Machine: name, UUID: seen.UUID, Boot: seen.BootID, Attempt: 1, Force: true,
		Facts: map[string]string{"boot": seen.BootID, "force": "yes"}, Why: diag.Newf("shutting down %s for operation %s", name, s.Op.Name)}}
}

// resting waits, without any lock, until a machine that was shut down is back.
func (s Situation) resting(name string) move {
	memory, seen := s.Next.Machines[name], core.Seen{}
	if memory == nil || memory.Removed {
		return move{Step: stepShutdown, Done: diag.New(name + " was shut down and then removed from the cluster")}
	}
	x := s.disruption(refuseShutdown)
	x.IgnoreNode = true
	step := steps.Disrupt(s.Decision, x, steps.StageReturn)
	returned, missing := step.Stage > steps.StageReturn, step.Wait
	if returned && s.Op.Pause > 0 && s.Op.SilentSince.IsZero() {
		// It paused because nothing showed that the call had arrived, and whatever booted it since, nobody saw it off.
		return s.fail(name, diag.Newf("%s rebooted and was never observed to be off, so the shutdown is unconfirmed", name).
			With(remedy.Cancel.Then(remedy.Run("ichor node shutdown %s", name).As("sign a new one"))))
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
		return move{Step: stepShutdown, Done: diag.Newf("%s was shut down and %s (boot %s)%s", name, said, core.Short(seen.BootID), steps.DrainNote(s.Op.Evacuation))}
	}
	seen, ok := s.In.Observed(name)
	if ok && seen.BootID == s.Op.BootID && s.Op.Phase != clusterstate.OperationShutDown {
		if s.timedOut(s.In.Timing.Return) {
			return s.fail(name, diag.Newf("%s did not shut down", name).
				With(remedy.Cancel.Then(remedy.Run("ichor node shutdown %s", name).As("sign a new one"))))
		}
		return move{Step: stepShutdown, Wait: missing}
	}
	booted := bootedSince(s.Op, memory)
	rest := nodeOffMessage(s.Op)
	if ok {
		rest = diag.Newf("%s is starting again: %s", name, missing)
	} else if booted {
		rest = diag.Newf("%s started again and then stopped responding; the operation completes when it is back", name)
	}
	if !booted { // After its next boot, the machine has the status and the remedies of any other.
		s.report(name, "ShutDown", rest)
	}
	return move{Step: stepShutdown, rest: rest}
}

// PoweredOff returns the status of a silent machine that a node shutdown has stopped, or the zero Verdict.
// It serves the decisions that advance no operations, such as those of a paused cluster.
func PoweredOff(s *clusterstate.State, name string) core.Verdict {
	op := core.FindOperation(s, func(op *clusterstate.OperationState) bool {
		return op.Phase == clusterstate.OperationShutDown && op.Action == schema.ActionShutdown && op.Target == name
	})
	if op == nil || bootedSince(op, s.Machines[name]) {
		return core.Verdict{}
	}
	return core.Verdict{Reason: "ShutDown", Message: nodeOffMessage(op)}
}

func bootedSince(op *clusterstate.OperationState, m *clusterstate.MachineState) bool {
	return op.BootID != "" && m.BootID != op.BootID
}

func nodeOffMessage(op *clusterstate.OperationState) diag.Message {
	return diag.Newf("%s was shut down and does not respond; the operation completes when it is back%s", op.Target, steps.DrainNote(op.Evacuation))
}

// resolveShutdown waits until the machine is off. Silence alone may be a network failure.
func resolveShutdown(s Situation, intent clusterstate.Intent) steps.Outcome {
	name := intent.Machine
	seen, ok := s.In.Observed(name)
	late := s.In.AwaitCall(intent, s.In.Timing.Return).Expired()
	configured := ok && seen.Mode == talos.ModeConfigured
	rebooted := configured && seen.BootID != "" && seen.BootID != intent.BootID
	acknowledged := intent.Outcome == clusterstate.OutcomeOK
	switch {
	case rebooted && !acknowledged:
		s.Op.SilentSince = time.Time{} // Any reboot is silent for a while.
		return steps.Outcome{Result: steps.ResolveTimedOut, Message: diag.New("it rebooted and was never observed to be off"),
			Failure: diag.Newf("%s rebooted and was never observed to be off, and the shutdown request may not have reached it (%s)",
				name, cmp.Or(intent.Message, diag.New("Ichor stopped before it recorded a response"))).
				With(remedy.Cancel.Then(remedy.Run("ichor node shutdown %s", name).As("sign a new one")))}
	case rebooted:
		return steps.Done(diag.New("it has a new boot ID"))
	case ok && late:
		return steps.Outcome{Result: steps.ResolveTimedOut, Message: diag.New("it is still running"),
			Failure: diag.Newf("%s did not shut down within %s (%s%s); the request is not repeated",
				name, s.In.Timing.Return, steps.DescribeBoot(s.In, intent), steps.ResponseNote(s.In, intent)).
				With(remedy.Do("check its console").Then(remedy.Cancel).Then(remedy.Run("ichor node shutdown %s", name).As("sign a new one")))}
	case ok:
		s.Op.SilentSince, s.Op.Heartbeat = time.Time{}, time.Time{}
		return steps.Waiting(diag.Newf("waiting for the shutdown of %s, requested at %s: %s", name, intent.At.Format("15:04:05Z"), steps.DescribeBoot(s.In, intent)))
	}
	off, say := GoneSilent(s.In, s.Op, name, s.In.Timing.Silent)
	switch {
	case off:
		return steps.Done(say)
	case late && s.In.WatchedFor(s.In.Timing.Silent):
		return steps.Outcome{Result: steps.ResolveTimedOut, Message: say,
			Failure: diag.Newf("cannot confirm that %s is off after the shutdown request: %s", name, say).
				With(remedy.Do("check the machine, and wait until it is off or running again").Then(remedy.Resume))}
	}
	return steps.Waiting(diag.Newf("waiting for %s to shut down: %s", name, say))
}

// GoneSilent reports whether a silent machine is off: Kubernetes has had no heartbeat from it
// for as long or, for a sole control plane, is down too.
func GoneSilent(in *core.Input, op *clusterstate.OperationState, name string, long time.Duration) (off bool, say diag.Message) {
	if in.Seen[name].Unwitnessed {
		op.SilentSince = time.Time{}
		return false, unwitnessedSilence
	}
	if op.SilentSince.IsZero() {
		op.SilentSince = in.Timestamp()
	}
	if in.Kubernetes == nil {
		in.RequestKubernetes()
		return false, diag.New("it is unreachable")
	}
	node, known := core.NodeOf(in, name)
	if known && !node.Heartbeat.Equal(op.Heartbeat) {
		lives := !op.Heartbeat.IsZero() // else this is the first heartbeat that is looked at
		op.SilentSince, op.Heartbeat = in.Timestamp(), node.Heartbeat
		if lives {
			return false, diag.New("it is unreachable from the agent, but still sends heartbeats to Kubernetes")
		}
	}
	since := fmt.Sprintf("it has been unreachable since %s", op.SilentSince.Format("15:04:05Z"))
	alone := onlyControlPlane(in, name)
	switch problem := in.Kubernetes.Problem; {
	case in.ElapsedAtLeast(op.SilentSince) < long:
		return false, diag.New(since)
	case problem != "" && alone:
		return true, diag.New(since + ", as has the Kubernetes API that ran on it")
	case problem != "":
		return false, diag.New(since + ", and its heartbeat cannot be read from Kubernetes: " + problem)
	case !known:
		return true, diag.New(since + ", and it has no Node in Kubernetes")
	}
	return true, diag.New(since + ", and it has sent no heartbeat to Kubernetes since then")
}

// onlyControlPlane reports whether a machine is the cluster's sole control plane.
func onlyControlPlane(in *core.Input, name string) bool {
	m := in.Cluster.Machine(name)
	return m != nil && core.IsControlPlane(m) && len(steps.WantedControlPlanes(in, nil)) == 1
}

// unwitnessedSilence explains why a machine with [talos.Observation.Unwitnessed] does not count as off.
var unwitnessedSilence = diag.New("nothing responds through the node proxy, so its silence proves nothing").With(
	remedy.Do("repair the proxy"),
	remedy.Do("add ?witness=HOST:PORT to the agent's --node-proxy").When("if every machine is off"),
)
