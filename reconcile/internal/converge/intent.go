package converge

import (
	"cmp"
	"maps"

	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/reconcile/internal/steps"
	"ichor.maesh.dev/reconcile/internal/upgrade"
	"ichor.maesh.dev/statefile"
)

// countOperationCall counts an operation's call, in the same write as its intent.
func countOperationCall(s *statefile.State, a core.Action) {
	op := core.AcceptedOperation(s, a.Operation)
	if op == nil {
		return
	}
	if op.Sent == nil {
		op.Sent = map[string]int{}
	}
	op.Sent[string(a.Kind)]++
}

// RecordIntent records an intent and all that must be stored atomically with it: the cluster lock,
// the approval used, the bootstrap target, and the repair or rollout step.
func RecordIntent(s *statefile.State, a core.Action, intent statefile.Intent) {
	s.Intent = &intent
	steps.CountVIPMove(s, intent)
	steps.RecordKubeletRestart(s, intent)
	if a.Lock != "" && s.Lock == nil {
		s.Lock = &statefile.Lock{Holder: a.Lock, Reason: a.Why, Since: intent.At}
	}
	if upgrade.Owns(intent) {
		countOperationCall(s, a)
		upgrade.RecordIntent(s, intent)
		return
	}
	if a.Operation != "" {
		countOperationCall(s, a)
		if a.Kind != core.ActBootstrap {
			return
		}
	}
	switch a.Kind {
	case core.ActFirstConfig:
		m := s.Machines[a.Machine]
		if m.ConfigDigest != a.Digest { // A refusal stays in the status while the same config is retried.
			core.DropCondition(m, conditionRefused)
		}
		m.ConfigSentFor, m.ConfigSentTo, m.ConfigDigest, m.PersistentDigest = a.Approval, a.Boot, a.Digest, a.Digest
		m.TalosVersion, m.DefaultEntry = "", nil // They describe the system that is replaced.
		core.DropCondition(m, conditionInstallFailed)
	case core.ActBootstrap:
		intent.Facts = map[string]string{factEtcdService: a.Service}
		maps.Copy(intent.Facts, a.Facts)
		if s.Bootstrap == nil {
			s.Bootstrap = &statefile.BootstrapRecord{Machine: a.Machine, UUID: a.UUID, At: intent.At}
		}
	case core.ActTry, core.ActStage:
		phase := core.PhaseTry
		if a.Kind == core.ActStage {
			phase = core.PhaseStage
			// The machine may not respond again until this rollout is forgotten.
			m := s.Machines[a.Machine]
			m.ConfigDigest, m.PersistentDigest, m.StagedDigest = a.Facts["active"], a.Facts["persistent"], a.Digest
		}
		s.Rollout = newRollout(s, a, phase, intent)
	case core.ActConfirm:
		if s.Rollout == nil {
			s.Rollout = newRollout(s, a, core.PhaseConfirm, intent)
		}
		s.Rollout.Phase, s.Rollout.Since = core.PhaseConfirm, intent.At
	case core.ActDeleteKubeProxy:
		s.KubeProxy = &statefile.KubeProxyRemoval{UID: a.Facts[core.FactDaemonSet], Attempts: a.Attempt}
	case core.ActDefragment, core.ActForfeit:
		recordDefragmentation(s, a)
	case core.ActRemoveMember, core.ActReset, core.ActReboot:
		if a.Kind == core.ActReboot && a.Lock == core.LockRollout {
			s.Rollout.Phase, s.Rollout.Since, s.Rollout.BootID = core.PhaseReboot, intent.At, a.Boot
			return
		}
		recordRepair(s, a, intent)
	}
}

// newRollout starts a rollout on a machine, keeping earlier failures of the same config.
func newRollout(s *statefile.State, a core.Action, phase string, intent statefile.Intent) *statefile.RolloutState {
	r := &statefile.RolloutState{Machine: a.Machine, Digest: a.Digest, Phase: phase, Since: intent.At, BootID: a.Boot,
		From: cmp.Or(a.Facts["persistent"], a.Facts["active"]), WasReady: a.Facts["ready"] == "yes", Failing: a.Facts["failing"],
		Passed: a.Facts["passed"], Epoch: s.Writer.Epoch}
	if had := s.Rollout; had != nil && had.Machine == a.Machine && had.Digest == a.Digest {
		r.Failures, r.WasReady, r.Failing = had.Failures, had.WasReady, had.Failing
	}
	return r
}

func recordRepair(s *statefile.State, a core.Action, intent statefile.Intent) {
	key := core.HexID(a.Member)
	if a.Kind == core.ActReboot {
		key = core.MachineKey(a.Machine)
	}
	if s.Joins == nil {
		s.Joins = map[string]*statefile.JoinState{}
	}
	join := s.Joins[key]
	if join == nil {
		join = &statefile.JoinState{Machine: a.Machine, FirstSeen: intent.At}
		s.Joins[key] = join
	}
	join.Acts++
	join.ActAt = intent.At
	switch a.Kind {
	case core.ActRemoveMember:
		join.Step = stepRemove
	case core.ActReset:
		join.Step, join.BootID = StepReset, a.Boot
	case core.ActReboot:
		join.Step, join.BootID = stepReboot, a.Boot
	}
}
