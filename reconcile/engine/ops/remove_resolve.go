package ops

import (
	"cmp"
	"time"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos"
)

// resolveLeave waits for a linearizable list without the member. Retries are safe: IDs are unique.
func resolveLeave(s Situation, intent clusterstate.Intent) steps.Outcome {
	id, _ := core.MemberKey(intent.Member)
	switch {
	case s.Etcd.Known && !s.Etcd.Has(id):
		s.Op.Left = true
		return steps.Done(diag.Newf("member %s is no longer in etcd", intent.Member))
	case s.Etcd.Known && steps.NoEffect(s.In, s.Next, intent, s.In.Timing.WriterQuiet):
		s.Op.Answer = intent.Message
		return steps.TimedOut("member %s is still in etcd: %s", intent.Member, cmp.Or(intent.Message, diag.New("no response")))
	}
	if !s.Etcd.Known {
		return steps.Waiting(diag.Newf("removing %s from etcd (member %s); etcd has not returned a member list since the request", intent.Machine, intent.Member).
			With(steps.LostEtcdRemedies(s.In, intent)...))
	}
	return steps.Waiting(diag.Newf("removing %s from etcd (member %s)", intent.Machine, intent.Member))
}

// resolveWipe waits until the machine is in maintenance mode, or is off.
func resolveWipe(s Situation, intent clusterstate.Intent) steps.Outcome {
	name := intent.Machine
	seen, ok := s.In.Observed(name)
	switch {
	case ok && seen.Mode == talos.ModeMaintenance:
		return steps.Done(diag.New("it is wiped and in maintenance mode"))
	case ok && seen.BootID != "" && seen.BootID != intent.BootID && s.Op.Action == schema.ActionReclaim:
		return steps.TimedOut("it rebooted and is still configured") // afterReclaimReset has the remedy.
	case ok && seen.BootID != "" && seen.BootID != intent.BootID:
		return steps.Outcome{Result: steps.ResolveTimedOut, Message: diag.New("it rebooted and is still configured"), Failure: stillConfigured(s.In, name, seen)}
	case ok:
		s.Op.SilentSince, s.Op.Heartbeat = time.Time{}, time.Time{}
		if !steps.GoingDown(seen.Stage) && steps.NoEffect(s.In, s.Next, intent, s.In.Timing.Return/2) {
			return steps.Ineffective("it has not rebooted")
		}
		return steps.Waiting(diag.Newf("waiting for the wipe of %s, requested at %s: %s", name, intent.At.Format("15:04:05Z"), steps.DescribeBoot(s.In, intent)))
	}
	off, say := GoneSilent(s.In, s.Op, name, s.In.Timing.Wiped)
	if off && intent.Facts.PowersOff {
		return steps.Done(say)
	}
	if s.In.AwaitCall(intent, s.In.Timing.Wiped+s.In.Timing.Return).Expired() && s.In.WatchedFor(s.In.Timing.Wiped) {
		return steps.Outcome{Result: steps.ResolveTimedOut, Message: say,
			Failure: diag.Newf("%s has not come back after the wipe request: %s", name, say).
				With(remedy.Do("check its console, and wait until it is off or in maintenance mode").Then(remedy.Resume))}
	}
	return steps.Waiting(diag.Newf("wiping %s: %s", name, say))
}

// resolveDeleteNode waits until the Node is deleted or replaced.
func resolveDeleteNode(s Situation, intent clusterstate.Intent) steps.Outcome {
	if s.In.Kubernetes == nil {
		s.In.RequestKubernetes()
		return steps.Waiting(diag.New("waiting for the Node of " + intent.Machine + " to be deleted"))
	}
	node, known := core.NodeOf(s.In, intent.Machine)
	switch {
	case s.In.Kubernetes.Problem != "" && s.In.IntentAge(intent) < s.In.Timing.ComeBack:
		return steps.Waiting(diag.Newf("waiting for the Node of %s to be deleted: the Kubernetes API is unavailable: %s", intent.Machine, s.In.Kubernetes.Problem))
	case s.In.Kubernetes.Problem != "":
		return steps.TimedOut("the Kubernetes API is unavailable")
	case !known || node.UID != intent.Facts.ObjectUID:
		return steps.Done(diag.New("the Node is deleted"))
	case steps.NoEffect(s.In, s.Next, intent, s.In.Timing.WriterQuiet):
		s.Op.Answer = intent.Message
		return steps.TimedOut("the Node still exists: %s", cmp.Or(intent.Message, diag.New("no response")))
	}
	return steps.Waiting(diag.New("waiting for the Node of " + intent.Machine + " to be deleted"))
}
