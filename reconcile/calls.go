package reconcile

import (
	"context"
	"time"

	"ichor.maesh.dev/talos"
)

// lockPolicy is how a call relates to the cluster lock.
type lockPolicy int

const (
	// lockRequired: the caller must hold the lock.
	lockRequired lockPolicy = iota + 1
	// lockOptional: the lock must be free or the caller's.
	lockOptional
	// lockShared: the call disturbs nothing, so any of this agent's procedures may hold the lock.
	lockShared
)

// quorumPolicy is what a call does to etcd. refuseQuorum has the check for each.
type quorumPolicy int

const (
	leavesEtcdAlone quorumPolicy = iota + 1
	pausesMember
	stopsMember
	erasesMember
	erasesFormerMember
	removesMember
)

// callSpec declares a mutating call. The gate refuses a call whose declaration is incomplete.
type callSpec struct {
	lock   lockPolicy
	quorum quorumPolicy
	// facts must be part of the decision, and are read again on the call's connection.
	facts   []string
	timeout func(Timing) time.Duration
	send    func(context.Context, delivery) error

	// mode is set for a call that sends a config, and partitions for a reset.
	mode       talos.ApplyMode
	partitions []wipe
}

// delivery is a call that has passed the gate.
type delivery struct {
	call
	spec    callSpec
	gate    *Gate
	session Session
}

// noFacts declares that the machine's UUID and boot are all that a call depends on.
var noFacts = []string{}

var configFacts = []string{"active", "persistent"}

func callTimeout(t Timing) time.Duration { return t.Call }

// kubernetesTimeout allows for a round of a drain, which evicts each pod separately.
func kubernetesTimeout(Timing) time.Duration { return time.Minute }

// callSpecs lists every call that the agent makes outside of a restore.
var callSpecs = map[ActionKind]callSpec{
	ActFirstConfig: {
		lock: lockShared, quorum: leavesEtcdAlone, facts: []string{"mode"}, timeout: callTimeout,
		mode: talos.ApplyNoReboot, send: sendConfig,
	},
	ActTry: {
		lock: lockOptional, quorum: leavesEtcdAlone, facts: configFacts, timeout: callTimeout,
		mode: talos.ApplyTry, send: sendConfig,
	},
	ActConfirm: {
		lock: lockOptional, quorum: leavesEtcdAlone, facts: configFacts, timeout: callTimeout,
		mode: talos.ApplyNoReboot, send: sendConfig,
	},
	ActStage: {
		lock: lockOptional, quorum: leavesEtcdAlone, facts: configFacts, timeout: callTimeout,
		mode: talos.ApplyStaged, send: sendConfig,
	},
	ActBootstrap: { // There is no quorum yet; refuseBootstrap guards it.
		lock: lockRequired, quorum: leavesEtcdAlone, facts: []string{"data"}, timeout: callTimeout,
		send: func(ctx context.Context, d delivery) error { return d.session.Bootstrap(ctx) },
	},
	ActRemoveMember: {
		lock: lockRequired, quorum: removesMember, facts: []string{"member"}, timeout: callTimeout,
		send: func(ctx context.Context, d delivery) error { return d.session.RemoveMember(ctx, d.action.Member) },
	},
	ActReset: {
		lock: lockRequired, quorum: erasesMember, facts: []string{"data"}, timeout: callTimeout,
		partitions: []wipe{{Label: "EPHEMERAL", Wipe: true}}, send: sendReset,
	},
	ActResetMachine: {
		lock: lockRequired, quorum: erasesFormerMember, facts: noFacts, timeout: callTimeout,
		// Talos stops at the first wipe that fails. With STATE last, maintenance mode proves both.
		partitions: []wipe{{Label: "EPHEMERAL", Wipe: true}, {Label: "STATE", Wipe: true}},
		send:       sendReset,
	},
	ActReboot: {
		lock: lockRequired, quorum: stopsMember, facts: noFacts, timeout: callTimeout,
		send: func(ctx context.Context, d delivery) error { return d.session.Reboot(ctx, talos.RebootDefault) },
	},
	ActShutdown: {
		lock: lockRequired, quorum: stopsMember, facts: noFacts, timeout: callTimeout,
		send: func(ctx context.Context, d delivery) error { return d.session.Shutdown(ctx, d.action.Force) },
	},
	ActRestartService: { // Talos does not restart etcd through this call.
		lock: lockOptional, quorum: leavesEtcdAlone, facts: []string{"started"}, timeout: callTimeout,
		send: func(ctx context.Context, d delivery) error { return d.session.RestartService(ctx, d.action.Service) },
	},
	ActDefragment: {
		lock: lockRequired, quorum: pausesMember, facts: []string{"leads"},
		timeout: func(t Timing) time.Duration { return t.Defragment },
		send:    func(ctx context.Context, d delivery) error { return d.session.Defragment(ctx) },
	},
	ActForfeit: {
		lock: lockRequired, quorum: pausesMember, facts: []string{"leads"}, timeout: callTimeout,
		send: func(ctx context.Context, d delivery) error { return d.session.ForfeitLeadership(ctx) },
	},
	ActDeleteNode: {
		lock: lockRequired, quorum: leavesEtcdAlone, facts: []string{"node"}, timeout: callTimeout,
		send: sendDeleteNode,
	},
	ActCordon: {
		lock: lockOptional, quorum: leavesEtcdAlone, facts: noFacts, timeout: kubernetesTimeout,
		send: sendCordon,
	},
	ActEvict: {
		lock: lockOptional, quorum: leavesEtcdAlone, facts: noFacts, timeout: kubernetesTimeout,
		send: sendEvict,
	},
	ActUncordon: {
		lock: lockShared, quorum: leavesEtcdAlone, facts: noFacts, timeout: kubernetesTimeout,
		send: sendUncordon,
	},
	ActUpdateNode: {
		lock: lockOptional, quorum: leavesEtcdAlone, facts: noFacts, timeout: kubernetesTimeout,
		send: sendUpdateNode,
	},
}

// missing names the part that the declaration lacks, or returns "".
func (s callSpec) missing() string {
	switch {
	case s.lock == 0:
		return "lock policy"
	case s.quorum == 0:
		return "quorum policy"
	case s.facts == nil:
		return "facts"
	case s.timeout == nil:
		return "timeout"
	case s.send == nil:
		return "send function"
	}
	return ""
}

func sendConfig(ctx context.Context, d delivery) error {
	return d.session.ApplyConfig(ctx, talos.ApplyRequest{Config: d.config, Mode: d.spec.mode, TryFor: d.gate.Timing.tryFor(!d.worker)})
}

func sendReset(ctx context.Context, d delivery) error {
	return d.session.Reset(ctx, talos.ResetRequest{Partitions: partitionLabels(d.spec.partitions), Reboot: !d.action.PowerOff})
}
