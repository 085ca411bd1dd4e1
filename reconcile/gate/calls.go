package gate

import (
	"context"
	"time"

	"ichor.maesh.dev/reconcile/engine/core"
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
	LeavesEtcdAlone quorumPolicy = iota + 1
	pausesMember
	stopsMember
	erasesMember
	erasesFormerMember
	removesMember
)

// callSpec declares a mutating call. The gate refuses a call whose declaration is incomplete.
type callSpec struct {
	lock   lockPolicy
	Quorum quorumPolicy
	class  contractClass
	// facts must be part of the decision, and are read again on the call's connection.
	facts   []string
	timeout func(core.Timing) time.Duration
	send    func(context.Context, delivery) error

	// Mode is set for a call that sends a config, and Partitions for a reset.
	Mode       talos.ApplyMode
	Partitions []Wipe
	// onNode is set for an idempotent call that needs a Talos session.
	onNode bool
	// inObserveMode is set for a call that only reads, or that undoes Ichor's own cordon or Longhorn
	// eviction from before observe mode. All others are refused in that mode.
	inObserveMode bool
}

// delivery is a call that has passed the gate.
type delivery struct {
	Call
	spec callSpec
	gate *Gate
	// session is set for a call to a machine, and api if the agent has a Kubernetes client.
	session TalosSession
	api     KubernetesAPI
	// devices are those of an ActWipeDisks, as named on the session.
	devices []talos.DeviceWipe
}

// noFacts declares that the machine's UUID and boot are all that a call depends on.
var noFacts = []string{}

var configFacts = []string{"active", "persistent"}

func callTimeout(t core.Timing) time.Duration { return t.Call }

// kubernetesTimeout allows for a round of a drain, which evicts each pod separately.
func kubernetesTimeout(core.Timing) time.Duration { return time.Minute }

// CallSpecs lists every call that the agent makes outside of a restore.
var CallSpecs = map[core.ActionKind]callSpec{
	core.ActFirstConfig: {
		lock: lockShared, Quorum: LeavesEtcdAlone, class: installsTalos, facts: []string{"mode"}, timeout: callTimeout,
		Mode: talos.ApplyNoReboot, send: sendConfig,
	},
	core.ActTry: {
		lock: lockOptional, Quorum: LeavesEtcdAlone, class: changes, facts: configFacts, timeout: callTimeout,
		Mode: talos.ApplyTry, send: sendConfig,
	},
	core.ActConfirm: {
		lock: lockOptional, Quorum: LeavesEtcdAlone, class: unlimited, facts: configFacts, timeout: callTimeout,
		Mode: talos.ApplyNoReboot, send: sendConfig,
	},
	core.ActStage: {
		lock: lockOptional, Quorum: LeavesEtcdAlone, class: stagesConfig, facts: configFacts, timeout: callTimeout,
		Mode: talos.ApplyStaged, send: sendConfig,
	},
	core.ActBootstrap: { // There is no quorum yet; refuseBootstrap guards it.
		lock: lockRequired, Quorum: LeavesEtcdAlone, class: unlimited, facts: []string{"data"}, timeout: callTimeout,
		send: func(ctx context.Context, d delivery) error { return d.session.Bootstrap(ctx) },
	},
	core.ActRemoveMember: {
		lock: lockRequired, Quorum: removesMember, class: unlimited, facts: []string{"member"}, timeout: callTimeout,
		send: func(ctx context.Context, d delivery) error { return d.session.RemoveMember(ctx, d.Action.Member) },
	},
	core.ActReset: {
		lock: lockRequired, Quorum: erasesMember, class: wipes, facts: []string{"data"}, timeout: callTimeout,
		Partitions: []Wipe{{Label: "EPHEMERAL", Wipe: true}}, send: sendReset,
	},
	core.ActResetMachine: {
		lock: lockRequired, Quorum: erasesFormerMember, class: wipes, facts: noFacts, timeout: callTimeout,
		// Talos stops at the first wipe that fails. With STATE last, maintenance mode proves both.
		Partitions: []Wipe{{Label: "EPHEMERAL", Wipe: true}, {Label: "STATE", Wipe: true}},
		send:       sendReset,
	},
	core.ActWipeDisks: { // etcd's data is on a volume, and Talos refuses to wipe those.
		lock: lockRequired, Quorum: LeavesEtcdAlone, class: wipes, facts: []string{"mode", "devices"}, timeout: wipeTimeout,
		send: sendWipeDisks,
	},
	core.ActReboot: {
		lock: lockRequired, Quorum: stopsMember, class: reboots, facts: noFacts, timeout: callTimeout,
		send: func(ctx context.Context, d delivery) error { return d.session.Reboot(ctx, rebootMode(d)) },
	},
	core.ActShutdown: {
		lock: lockRequired, Quorum: stopsMember, class: shutsDown, facts: noFacts, timeout: callTimeout,
		send: func(ctx context.Context, d delivery) error { return d.session.Shutdown(ctx, d.Action.Force) },
	},
	core.ActRestartService: { // Talos does not restart etcd through this call.
		lock: lockOptional, Quorum: LeavesEtcdAlone, class: changes, facts: []string{"started"}, timeout: callTimeout,
		send: func(ctx context.Context, d delivery) error { return d.session.RestartService(ctx, d.Action.Service) },
	},
	core.ActDefragment: {
		lock: lockRequired, Quorum: pausesMember, class: unlimited, facts: []string{"leads"},
		timeout: func(t core.Timing) time.Duration { return t.Defragment },
		send:    func(ctx context.Context, d delivery) error { return d.session.Defragment(ctx) },
	},
	core.ActForfeit: {
		lock: lockRequired, Quorum: pausesMember, class: unlimited, facts: []string{"leads"}, timeout: callTimeout,
		send: func(ctx context.Context, d delivery) error { return d.session.ForfeitLeadership(ctx) },
	},
	core.ActDisarm: {
		lock: lockRequired, Quorum: LeavesEtcdAlone, class: unlimited, facts: []string{"alarms"}, timeout: callTimeout,
		send: func(ctx context.Context, d delivery) error { return d.session.DisarmAlarms(ctx) },
	},
	core.ActInstall: { // The member stops only at the reboot, but that must be possible.
		lock: lockRequired, Quorum: stopsMember, class: installsTalos, facts: configFacts, timeout: core.InstallTimeout,
		send: sendInstall,
	},
	core.ActLegacyUpgrade: {
		lock: lockRequired, Quorum: stopsMember, class: installsAndReboots, facts: configFacts, timeout: core.LegacyUpgradeTimeout,
		send: sendLegacyUpgrade,
	},
	core.ActSetImage: {
		lock: lockRequired, Quorum: LeavesEtcdAlone, class: setsImage, facts: configFacts, timeout: callTimeout,
		Mode: talos.ApplyNoReboot, send: sendConfig,
	},
	core.ActPull: {
		lock: lockShared, Quorum: LeavesEtcdAlone, class: unlimited, facts: noFacts, timeout: core.PullTimeout,
		onNode: true, send: sendPull,
	},
	core.ActRefreshImage: {
		lock: lockShared, Quorum: LeavesEtcdAlone, class: unlimited, facts: noFacts, timeout: core.PullTimeout,
		onNode: true, send: sendPull,
	},
	core.ActAwaitFirstInstall: {
		lock: lockShared, Quorum: LeavesEtcdAlone, class: unlimited, facts: noFacts, timeout: core.PullTimeout, inObserveMode: true,
		onNode: true, send: sendAwaitFirstInstall,
	},
	core.ActAwaitInstaller: {
		lock: lockShared, Quorum: LeavesEtcdAlone, class: unlimited, facts: noFacts, timeout: callTimeout, inObserveMode: true,
		onNode: true, send: sendAwaitInstaller,
	},
	core.ActSettleInstall: {
		lock: lockShared, Quorum: LeavesEtcdAlone, class: unlimited, facts: noFacts, timeout: core.PullTimeout, inObserveMode: true,
		onNode: true, send: sendSettleInstall,
	},
	core.ActCheckKubernetes: {
		lock: lockShared, Quorum: LeavesEtcdAlone, class: unlimited, facts: noFacts, timeout: core.InstallTimeout,
		send: sendCheckKubernetes,
	},
	core.ActSyncManifests: {
		lock: lockOptional, Quorum: LeavesEtcdAlone, class: unlimited, facts: noFacts, timeout: core.InstallTimeout,
		send: sendSyncManifests,
	},
	core.ActCreateManifests: {
		lock: lockShared, Quorum: LeavesEtcdAlone, class: unlimited, facts: noFacts, timeout: core.InstallTimeout,
		send: sendCreateManifests,
	},
	core.ActDeleteKubeProxy: {
		lock: lockOptional, Quorum: LeavesEtcdAlone, class: unlimited, facts: []string{core.FactDaemonSet}, timeout: callTimeout,
		send: sendDeleteKubeProxy,
	},
	core.ActTryCAs: {
		lock: lockRequired, Quorum: LeavesEtcdAlone, class: unlimited, facts: configFacts, timeout: callTimeout,
		Mode: talos.ApplyTry, send: sendConfig,
	},
	core.ActSetCAs: {
		lock: lockRequired, Quorum: LeavesEtcdAlone, class: unlimited, facts: configFacts, timeout: callTimeout,
		Mode: talos.ApplyNoReboot, send: sendConfig,
	},
	core.ActProbeCAs: {
		lock: lockShared, Quorum: LeavesEtcdAlone, class: unlimited, facts: noFacts, timeout: callTimeout, inObserveMode: true,
		send: sendProbeCAs,
	},
	core.ActRestartPods: {
		lock: lockShared, Quorum: LeavesEtcdAlone, class: unlimited, facts: noFacts, timeout: core.InstallTimeout,
		send: sendRestartPods,
	},
	core.ActPruneClientCAs: {
		lock: lockShared, Quorum: LeavesEtcdAlone, class: unlimited, facts: noFacts, timeout: kubernetesTimeout,
		send: sendPruneClientCAs,
	},
	core.ActDeleteNode: {
		lock: lockRequired, Quorum: LeavesEtcdAlone, class: unlimited, facts: []string{"node"}, timeout: callTimeout,
		send: sendDeleteNode,
	},
	core.ActCordon: {
		lock: lockOptional, Quorum: LeavesEtcdAlone, class: cordons, facts: noFacts, timeout: kubernetesTimeout,
		send: sendCordon,
	},
	core.ActEvict: {
		lock: lockOptional, Quorum: LeavesEtcdAlone, class: unlimited, facts: noFacts, timeout: kubernetesTimeout,
		send: sendEvict,
	},
	core.ActPreviewDrain: {
		lock: lockShared, Quorum: LeavesEtcdAlone, class: unlimited, facts: noFacts, timeout: kubernetesTimeout,
		send: sendPreviewDrain,
	},
	core.ActProbePod: {
		lock: lockShared, Quorum: LeavesEtcdAlone, class: unlimited, facts: noFacts, timeout: kubernetesTimeout,
		send: sendProbePod,
	},
	core.ActUncordon: {
		lock: lockShared, Quorum: LeavesEtcdAlone, class: unlimited, facts: noFacts, timeout: kubernetesTimeout, inObserveMode: true,
		send: sendUncordon,
	},
	core.ActPatchStorage: {
		lock: lockOptional, Quorum: LeavesEtcdAlone, class: unlimited, facts: noFacts, timeout: kubernetesTimeout, inObserveMode: true,
		send: sendPatchStorage,
	},
	core.ActReleaseLease: {
		lock: lockOptional, Quorum: LeavesEtcdAlone, class: changes, facts: noFacts, timeout: kubernetesTimeout,
		send: sendReleaseLease,
	},
	core.ActUpdateNode: {
		lock: lockOptional, Quorum: LeavesEtcdAlone, class: unlimited, facts: noFacts, timeout: kubernetesTimeout,
		send: sendUpdateNode,
	},
}

// missing names the part that the declaration lacks, or returns "".
func (s callSpec) missing() string {
	switch {
	case s.lock == 0:
		return "lock policy"
	case s.Quorum == 0:
		return "quorum policy"
	case s.class == 0:
		return "contract class"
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
	return d.session.ApplyConfig(ctx, talos.ApplyRequest{Config: d.Config, Mode: d.spec.Mode, TryFor: core.TryTimeout(d.gate.Timing, !d.Worker)})
}

func sendReset(ctx context.Context, d delivery) error {
	return d.session.Reset(ctx, talos.ResetRequest{
		Partitions: PartitionLabels(d.spec.Partitions), ForEtcd: d.Action.Kind == core.ActReset,
		WholeDisk: d.Action.WholeDisk, Reboot: !d.Action.PowerOff,
	})
}
