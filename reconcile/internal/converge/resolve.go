package converge

import (
	"cmp"
	"fmt"
	"time"

	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/reconcile/internal/steps"
	"ichor.maesh.dev/reconcile/internal/upgrade"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/talos"
)

// OwnResolvers find the outcome of the calls that the agent makes without an operation.
var OwnResolvers = map[core.ActionKind]func(*core.Input, *statefile.State, statefile.Intent, core.EtcdView) (steps.Resolution, string){
	core.ActFirstConfig:  resolveFirstConfig,
	core.ActTry:          resolveConfig,
	core.ActConfirm:      resolveConfig,
	core.ActStage:        resolveConfig,
	core.ActBootstrap:    resolveBootstrap,
	core.ActRemoveMember: resolveRemoval,
	core.ActReset:        resolveRepair,
	core.ActReboot:       resolveOwnReboot,

	core.ActDefragment:     resolveDefragmentation,
	core.ActForfeit:        resolveDefragmentation,
	core.ActRestartService: resolveOwnRestart,

	core.ActDeleteKubeProxy: resolveKubeProxy,
}

// resolveOwnReboot tells a rolling reboot from one that repairs a join.
func resolveOwnReboot(in *core.Input, next *statefile.State, intent statefile.Intent, etcd core.EtcdView) (steps.Resolution, string) {
	if r := next.Rollout; r != nil && r.Phase == core.PhaseReboot && r.Machine == intent.Machine && intent.Digest != "" {
		return ResolveRolledReboot(in, next, intent)
	}
	return resolveRepair(in, next, intent, etcd)
}

// resolveOwnRestart tells the restart of a hung kubelet from one that moves the virtual IP.
func resolveOwnRestart(in *core.Input, next *statefile.State, intent statefile.Intent, etcd core.EtcdView) (steps.Resolution, string) {
	if intent.Facts[steps.FactHung] != "" {
		return steps.ResolveKubeletRestart(in, next, intent)
	}
	return steps.ResolveVIPMove(in, next, intent, etcd)
}

func resolveFirstConfig(in *core.Input, next *statefile.State, intent statefile.Intent, _ core.EtcdView) (result steps.Resolution, why string) {
	memory := next.Machines[intent.Machine]
	defer func() {
		// An earlier refusal ends once a retry may have been accepted.
		if memory != nil && (result == steps.ResolveDone || result == steps.ResolveTimedOut) {
			core.DropCondition(memory, conditionRefused)
		}
	}()
	seen, ok := in.Observed(intent.Machine)
	switch {
	case memory == nil:
		return steps.ResolveTimedOut, "the machine is no longer in the state"
	case intent.Outcome == statefile.OutcomeOK:
		return steps.ResolveDone, "the machine accepted its config"
	case ok && seen.Mode == talos.ModeConfigured:
		return steps.ResolveDone, "the machine is configured"
	case ok && seen.Mode == talos.ModeMaintenance && seen.Fingerprint != intent.BootID && intent.Outcome != statefile.OutcomeRefused:
		// An unchanged fingerprint proves the same boot. A new one proves nothing.
		return steps.ResolveTimedOut, "the machine is in maintenance mode with a new certificate, so it may have accepted the config and lost it"
	case ok && seen.Mode == talos.ModeMaintenance && steps.NoEffect(in, next, intent, in.Timing.WriterQuiet):
		memory.ConfigSentFor, memory.ConfigSentTo = "", ""
		if intent.Outcome == statefile.OutcomeRefused && !intent.Withdrawn() {
			core.DropCondition(memory, conditionRefused) // Its time starts the wait for the next retry.
			core.SetCondition(memory, statefile.Condition{Type: conditionRefused, Status: true, Reason: conditionRefused, Since: in.Timestamp(),
				Message: fmt.Sprintf("%s refused its config: %s; %s", intent.Machine, intent.Message, upgrade.FirstConfigRemedy(seen))})
			return steps.ResolveNoEffect, "the machine refused it: " + intent.Message
		}
		if intent.Withdrawn() { // Otherwise a slow machine may still boot with it, and must then be adopted.
			memory.ConfigDigest = ""
		}
		return steps.ResolveNoEffect, "the machine is still in maintenance mode and has not rebooted, so the config did not arrive"
	case in.IntentAge(intent) > in.Timing.ComeBack:
		return steps.ResolveTimedOut, fmt.Sprintf("the machine has been unreachable for %s; its config is treated as sent", in.Timing.ComeBack)
	}
	return steps.ResolveWait, "waiting for the machine to confirm its config"
}

func resolveConfig(in *core.Input, next *statefile.State, intent statefile.Intent, _ core.EtcdView) (steps.Resolution, string) {
	memory := next.Machines[intent.Machine]
	if memory == nil || next.Rollout == nil {
		return steps.ResolveTimedOut, "the machine is no longer in the state"
	}
	seen, ok := in.Observed(intent.Machine)
	view := seen.Config
	answered := ok && seen.Mode == talos.ModeConfigured && view.Active != ""
	kind := core.ActionKind(intent.Action)
	switch {
	case answered && kind == core.ActTry && view.Active == intent.Digest:
		next.Rollout.Phase, next.Rollout.Since = core.PhaseTried, in.Timestamp()
		core.RestartQuietPeriod(in, intent.Machine, memory)
		return steps.ResolveDone, "the config is active in try mode"
	case answered && kind == core.ActConfirm && view.Active == intent.Digest && view.Persistent == intent.Digest:
		memory.ConfigDigest, memory.PersistentDigest, memory.StagedDigest = intent.Digest, intent.Digest, ""
		next.Rollout.Phase, next.Rollout.Since = core.PhaseSettle, in.Timestamp()
		return steps.ResolveDone, "the config is confirmed"
	case answered && kind == core.ActStage && view.Persistent == intent.Digest:
		memory.ConfigDigest, memory.PersistentDigest = view.Active, intent.Digest
		return steps.ResolveDone, "the config is staged for the next boot"
	case answered && intent.Outcome == statefile.OutcomeRefused:
		return refusedConfig(in, next, intent)
	case answered && steps.NoEffect(in, next, intent, min(in.Timing.TryTimeout, time.Minute)):
		if r := next.Rollout; kind == core.ActConfirm && intent.Outcome != statefile.OutcomeOK && tries(r, view) && view.Active != memory.ConfigDigest {
			r.Phase = core.PhaseTried // The try is still running, and its timeout bounds the retries.
			return steps.ResolveNoEffect, "the call had no effect"
		}
		if kind == core.ActTry && intent.Outcome == statefile.OutcomeOK {
			// The try reverted before it was observed. The rollout determines why.
			return steps.ResolveNoEffect, "the tried config is no longer active"
		}
		again(in, next, "the call had no effect")
		if r := next.Rollout; kind != core.ActTry && intent.Writer.Epoch != next.Writer.Epoch && r.Stopped == "" {
			r.Failures-- // The agent died, and this non-disruptive call was not the cause.
		}
		return steps.ResolveNoEffect, "the call had no effect"
	case in.IntentAge(intent) > in.Timing.ComeBack:
		next.Rollout.Stopped = fmt.Sprintf("%s has been unreachable for %s since its config changed (%s); %s", intent.Machine, in.Timing.ComeBack,
			intent.Action, stoppedRemedy)
		return steps.ResolveTimedOut, "no response"
	}
	return steps.ResolveWait, "waiting for the machine to report the config"
}

// refusedConfig handles a config that the machine rejected or that Ichor did not send.
func refusedConfig(in *core.Input, next *statefile.State, intent statefile.Intent) (steps.Resolution, string) {
	r := next.Rollout
	switch {
	case !intent.Withdrawn():
		again(in, next, "the machine refused it: "+intent.Message)
		return steps.ResolveNoEffect, "the machine refused it: " + intent.Message
	case intent.Action == string(core.ActConfirm):
		r.Phase = core.PhaseTried // The try reverts unless it is confirmed soon.
	case r.Failures > 0:
		r.Phase, r.Since = core.PhaseAgain, in.Timestamp()
	default:
		next.Rollout = nil
	}
	return steps.ResolveNoEffect, intent.Message
}

func resolveRemoval(in *core.Input, next *statefile.State, intent statefile.Intent, etcd core.EtcdView) (steps.Resolution, string) {
	id, _ := core.MemberKey(intent.Member)
	join := next.Joins[intent.Member]
	switch {
	case etcd.Known && !etcd.Has(id):
		if join != nil {
			join.Step = stepRemoved
		}
		return steps.ResolveDone, fmt.Sprintf("member %s is no longer in etcd", intent.Member)
	case etcd.Known && steps.NoEffect(in, next, intent, in.Timing.WriterQuiet):
		if join != nil {
			join.Step = ""
		}
		return steps.ResolveNoEffect, fmt.Sprintf("member %s is still in etcd: %s", intent.Member, cmp.Or(intent.Message, "no response"))
	}
	return steps.ResolveWait, "etcd has not returned a member list since the request" + steps.LostEtcdRemedy(in, intent)
}

func resolveRepair(in *core.Input, next *statefile.State, intent statefile.Intent, etcd core.EtcdView) (steps.Resolution, string) {
	key := intent.Member
	if core.ActionKind(intent.Action) == core.ActReboot {
		key = core.MachineKey(intent.Machine)
	}
	join := next.Joins[key]
	seen, ok := in.Observed(intent.Machine)
	rebooted := ok && seen.Mode == talos.ModeConfigured && seen.BootID != "" && seen.BootID != intent.BootID
	wiped := seen.Etcd.Data == talos.No || seen.Etcd.MemberID != 0 && core.HexID(seen.Etcd.MemberID) != intent.Member && etcd.Has(seen.Etcd.MemberID)
	switch {
	case rebooted && core.ActionKind(intent.Action) == core.ActReboot:
		return steps.ResolveDone, "it has a new boot ID"
	case rebooted && wiped:
		return steps.ResolveDone, "it rebooted, and its old data is gone"
	case rebooted && seen.Etcd.Data == talos.Yes && seen.Etcd.MemberID == 0 && !steps.Elapsed(in, next, intent, in.Timing.MendCap):
		return steps.ResolveWait, "it rebooted and has etcd data that may be new"
	case rebooted && seen.Etcd.Data == talos.Yes:
		return steps.ResolveNoEffect, "it rebooted and still has its old data"
	case ok && intent.Outcome == statefile.OutcomeRefused:
		if join != nil {
			join.BootID = ""
		}
		return steps.ResolveNoEffect, "the machine refused it: " + intent.Message
	case ok && intent.Outcome == "" && intent.Writer.Epoch != next.Writer.Epoch && seen.BootID == intent.BootID &&
		!steps.GoingDown(seen.Stage) && steps.NoEffect(in, next, intent, in.Timing.MendCap):
		return steps.ResolveNoEffect, "the call had no effect"
	case in.IntentAge(intent) > in.Timing.MendCap:
		return steps.ResolveTimedOut, fmt.Sprintf("no effect was observed within %s; the call is not repeated before the next boot", in.Timing.MendCap)
	}
	return steps.ResolveWait, "waiting for the machine to reboot"
}
