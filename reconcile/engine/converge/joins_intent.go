package converge

import (
	"cmp"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos"
)

func recordRepair(s *clusterstate.State, a core.Action, intent clusterstate.Intent) {
	key := core.HexID(a.Member)
	if a.Kind == core.ActReboot {
		key = core.MachineKey(a.Machine)
	}
	if s.Joins == nil {
		s.Joins = map[string]*clusterstate.JoinState{}
	}
	join := s.Joins[key]
	if join == nil {
		join = &clusterstate.JoinState{Machine: a.Machine, FirstSeen: intent.At}
		s.Joins[key] = join
	}
	join.Acts++
	join.ActAt = intent.At
	switch a.Kind {
	case core.ActRemoveMember:
		join.Step = clusterstate.JoinRemove
	case core.ActReset:
		join.Step = clusterstate.JoinReset
		join.BootID = a.Boot
	case core.ActReboot:
		join.Step = clusterstate.JoinReboot
		join.BootID = a.Boot
	}
}

func resolveJoin(d *steps.Decision, intent clusterstate.Intent) steps.Outcome {
	if intent.Action != string(core.ActRemoveMember) {
		return ResolveRepair(d, intent)
	}
	id, _ := core.MemberKey(intent.Member)
	join := d.Next.Joins[intent.Member]
	switch {
	case d.Etcd.Known && !d.Etcd.Has(id):
		if join != nil {
			join.Step = clusterstate.JoinRemoved
		}
		return steps.Done(diag.Newf("member %s is no longer in etcd", intent.Member))
	case d.Etcd.Known && steps.NoEffect(d.In, d.Next, intent, d.In.Timing.WriterQuiet):
		if join != nil {
			join.Step = ""
		}
		return steps.Ineffective("member %s is still in etcd: %s", intent.Member, cmp.Or(intent.Message, diag.New("no response")))
	}
	return steps.Waiting(diag.New("etcd has not returned a member list since the request").With(steps.LostEtcdRemedies(d.In, intent)...))
}

// ResolveRepair waits for a new boot and, after a reset, for the old etcd data to be gone.
func ResolveRepair(d *steps.Decision, intent clusterstate.Intent) steps.Outcome {
	key := intent.Member
	if core.ActionKind(intent.Action) == core.ActReboot {
		key = core.MachineKey(intent.Machine)
	}
	join := d.Next.Joins[key]
	seen, ok := d.In.Observed(intent.Machine)
	rebooted := ok && seen.Mode == talos.ModeConfigured && seen.BootID != "" && seen.BootID != intent.BootID
	hasNewMember := seen.Etcd.MemberID != 0 && core.HexID(seen.Etcd.MemberID) != intent.Member && d.Etcd.Has(seen.Etcd.MemberID)
	wiped := seen.Etcd.Data == fact.No || hasNewMember
	resultLost := intent.Outcome == "" && intent.Writer.Epoch != d.Next.Writer.Epoch
	staysUp := ok && seen.BootID == intent.BootID && !steps.GoingDown(seen.Stage)
	switch {
	case rebooted && core.ActionKind(intent.Action) == core.ActReboot:
		return steps.Done(diag.New("it has a new boot ID"))
	case rebooted && wiped:
		return steps.Done(diag.New("it rebooted, and its old data is gone"))
	case rebooted && seen.Etcd.Data == fact.Yes && seen.Etcd.MemberID == 0 && !steps.Elapsed(d.In, d.Next, intent, d.In.Timing.MendCap):
		return steps.Waiting(diag.New("it rebooted and has etcd data that may be new"))
	case rebooted && seen.Etcd.Data == fact.Yes:
		return steps.Ineffective("it rebooted and still has its old data")
	case ok && intent.Outcome == clusterstate.OutcomeRefused:
		if join != nil {
			join.BootID = ""
		}
		return steps.Ineffective("the machine refused it: %s", intent.Message)
	case resultLost && staysUp && steps.NoEffect(d.In, d.Next, intent, d.In.Timing.MendCap):
		return steps.Ineffective("the call had no effect")
	case d.In.AwaitCall(intent, d.In.Timing.MendCap).Expired():
		return steps.TimedOut("no effect was observed within %s; the call is not repeated before the next boot", d.In.Timing.MendCap)
	}
	return steps.Waiting(diag.New("waiting for the machine to reboot"))
}
