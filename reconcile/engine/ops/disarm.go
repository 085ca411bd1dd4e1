package ops

import (
	"cmp"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/statefile/clusterstate"
)

const stepDisarm = "disarm"

// refuseDisarm requires that the cause of each alarm is gone, or that the signer has accepted it.
// It needs only the target's member, because no member is interrupted.
func refuseDisarm(s Situation) (refuse, wait diag.Message) {
	m, seen, refuse := s.etcdTarget()
	switch {
	case refuse != diag.None:
		return refuse, diag.None
	case seen.Etcd.Members == nil:
		return diag.Newf("etcd on %s does not respond", m.Metadata.Name).
			With(remedy.Cancel.Then(remedy.Run("ichor etcd disarm %s", s.Etcd.Source))), diag.None
	case s.Etcd.Corrupt() && !s.Spec.Node.AllowCorrupt:
		return diag.Newf("%s, which Talos would disarm too, and this operation does not set allowCorrupt", s.Etcd.DescribeAlarms()).
			With(remedy.Cancel.Then(core.SeeStatus)), diag.None
	case s.Etcd.ReadOnly() && len(core.OverQuotaMachines(s.In, s.Etcd)) > 0:
		return diag.Newf("the alarm would return at once: %s", core.AlarmRemedy(s.In, s.Etcd, steps.RestoreRemedy(s.Decision), diag.None)), diag.None
	}
	return diag.None, diag.None
}

func nextDisarm(s Situation) move {
	name := s.Spec.Node.MachineRef.Name
	seen, _ := s.In.Observed(name)
	switch {
	case noAlarms(seen) && s.sent(core.ActDisarm) > 0:
		return move{Step: stepDisarm, Done: diag.New("disarmed the alarms; etcd accepts writes again")}
	case noAlarms(seen):
		return move{Done: diag.New("etcd has no alarms, so nothing was sent")}
	case s.sent(core.ActDisarm) > 0 && len(seen.Etcd.Alarms) > 0:
		return s.fail(name, alarmRemains(s))
	}
	refuse, wait := refuseDisarm(s)
	if refuse == diag.None && len(seen.Etcd.Alarms) == 0 {
		refuse = diag.Newf("cannot read the etcd alarms on %s", name)
	}
	if held, is := s.held(name, refuse, wait); is {
		return held
	}
	alarms := core.AlarmKinds(seen.Etcd.Alarms)
	return move{Step: stepDisarm, act: &core.Action{Kind: core.ActDisarm, Machine: name, UUID: seen.UUID, Boot: seen.BootID, Attempt: 1,
		Force: s.Spec.Node.AllowCorrupt, Facts: map[string]string{"alarms": alarms},
		Why: diag.Newf("disarming the %s alarm through %s for operation %s", alarms, name, s.Op.Name)}}
}

// noAlarms requires a status as evidence. etcd lists every alarm among its errors.
func noAlarms(seen core.Seen) bool { return seen.Etcd.MemberID != 0 && len(seen.Etcd.Errors) == 0 }

func alarmRemains(s Situation) diag.Message {
	return diag.Newf("%s after the request to disarm it", s.Etcd.DescribeAlarms()).
		With(remedy.Resume.When("to retry"), remedy.Cancel.Then(core.SeeStatus))
}

// resolveDisarm waits for a status without alarms. A call is not repeated without a resume, because
// an alarm that came back has a cause.
func resolveDisarm(s Situation, intent clusterstate.Intent) steps.Outcome {
	seen, _ := s.In.Observed(intent.Machine)
	switch {
	case noAlarms(seen):
		return steps.Done(diag.New("etcd has no alarms"))
	case len(seen.Etcd.Alarms) > 0 && steps.NoEffect(s.In, s.Next, intent, s.In.Timing.Call+s.In.Timing.WriterQuiet):
		return steps.Outcome{Result: steps.ResolveTimedOut, Message: diag.New("an alarm is active"), Failure: alarmRemains(s)}
	case s.In.IntentAge(intent) >= s.In.Timing.Patience && s.In.WatchedFor(0):
		return steps.Outcome{Result: steps.ResolveTimedOut, Message: diag.New("etcd does not respond"),
			Failure: diag.Newf("etcd on %s has not responded since the request to disarm its alarms (%s)", intent.Machine, cmp.Or(intent.Message, diag.New("no error"))).
				With(remedy.Resume.When("once it does"))}
	}
	return steps.Waiting(diag.New("disarming the etcd alarms through " + intent.Machine))
}
