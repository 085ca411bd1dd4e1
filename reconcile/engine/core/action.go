package core

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"ichor.maesh.dev/kube"
	"ichor.maesh.dev/kube/workload"
	"ichor.maesh.dev/operation"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/render"
	"ichor.maesh.dev/talos/secretbundle"
)

// ActionKind identifies a mutating call. It is stored in an intent's Action field.
type ActionKind string

// The kinds of action.
const (
	// ActFirstConfig gives a machine in maintenance mode its first config.
	ActFirstConfig ActionKind = "first-config"
	// ActTry applies a config live; the node reverts it by itself unless it is confirmed.
	ActTry ActionKind = "config-try"
	// ActConfirm makes a tried config permanent.
	ActConfirm ActionKind = "config-confirm"
	// ActStage stores a config for the next boot.
	ActStage ActionKind = "config-stage"
	// ActBootstrap starts the cluster's etcd. It happens once per cluster.
	ActBootstrap ActionKind = "bootstrap"
	// ActRemoveMember takes a member out of etcd by its ID.
	ActRemoveMember ActionKind = "remove-member"
	// ActReset wipes the partition with a machine's etcd data and reboots it.
	ActReset ActionKind = "reset-ephemeral"
	// ActReboot reboots a machine.
	ActReboot ActionKind = "reboot"
	// ActShutdown powers a machine off.
	ActShutdown ActionKind = "shutdown"
	// ActResetMachine wipes STATE and EPHEMERAL, leaving the machine unconfigured.
	ActResetMachine ActionKind = "reset-machine"
	// ActWipeDisks erases unused disks or partitions.
	ActWipeDisks ActionKind = "wipe-disks"
	// ActRestartService restarts one of Talos's own services.
	ActRestartService ActionKind = "restart-service"
	// ActDefragment rewrites the database of one etcd member.
	ActDefragment ActionKind = "defragment"
	// ActForfeit makes the etcd leader transfer its leadership.
	ActForfeit ActionKind = "forfeit-leadership"
	// ActDisarm clears all alarms of etcd.
	ActDisarm ActionKind = "disarm-alarms"
	// ActDeleteNode deletes the Kubernetes Node of a machine that no longer runs.
	ActDeleteNode ActionKind = "delete-node"
	// ActCordon, ActEvict (one round of a drain) and ActUncordon go to the Kubernetes API, which
	// makes late or repeated calls harmless.
	ActCordon   ActionKind = "cordon"
	ActEvict    ActionKind = "evict"
	ActUncordon ActionKind = "uncordon"
	// ActUpdateNode sets the labels and taints that a worker may not set itself. It is idempotent.
	ActUpdateNode ActionKind = "update-node"
	// ActReleaseLease makes the controller manager's lease expire if Holder holds it. It is idempotent.
	ActReleaseLease ActionKind = "release-lease"
	// ActPatchStorage requests or undoes the eviction of a Longhorn Node. It is idempotent.
	ActPatchStorage ActionKind = "patch-storage"
	// ActInstall writes a Talos installation for the next boot. ActLegacyUpgrade also reboots.
	ActInstall       ActionKind = "install"
	ActLegacyUpgrade ActionKind = "legacy-upgrade"
	// ActSetImage changes an image in the active and the stored config.
	ActSetImage ActionKind = "set-image"
	// ActPull is a job that pulls an image.
	ActPull ActionKind = "pull"
	// ActRefreshImage is a job that pulls an image even if the machine has one of that name.
	ActRefreshImage ActionKind = "refresh-image"
	// ActAwaitFirstInstall is a job whose output is the error of a first install, if any.
	ActAwaitFirstInstall ActionKind = "await-first-install"
	// ActAwaitInstaller is a job that succeeds once no installer runs.
	ActAwaitInstaller ActionKind = "await-installer"
	// ActSettleInstall is a job that reads from the node's log what became of the install with Nonce.
	ActSettleInstall ActionKind = "settle-install"
	// ActCheckKubernetes is a job that succeeds if the next Kubernetes version removes no API in use.
	ActCheckKubernetes ActionKind = "check-kubernetes"
	// ActPreviewDrain is a polled job that succeeds if a dry run evicts each pod of a machine. Its
	// output has one line of advice for each obstacle.
	ActPreviewDrain ActionKind = "preview-drain"
	// ActProbePod is a job that succeeds if a new pod starts on Node. If there is no room for one, it succeeds
	// too, and its output says why.
	ActProbePod ActionKind = "probe-pod"
	// ActSyncManifests is a job that applies the bootstrap manifests.
	ActSyncManifests ActionKind = "sync-manifests"
	// ActCreateManifests is a job that creates the missing objects of the initial manifests.
	ActCreateManifests ActionKind = "create-manifests"
	// ActDeleteKubeProxy deletes the kube-proxy DaemonSet whose UID is in FactDaemonSet.
	ActDeleteKubeProxy ActionKind = "delete-kube-proxy"
	// ActTryCAs changes the CAs in the active config until Talos reverts it. ActSetCAs also stores them.
	ActTryCAs ActionKind = "try-cas"
	ActSetCAs ActionKind = "set-cas"
	// ActProbeCAs is a job that succeeds once new connections show a stage of a CA rotation.
	ActProbeCAs ActionKind = "probe-cas"
	// ActRestartPods is a job that restarts the system pods with a new Kubernetes CA.
	ActRestartPods ActionKind = "restart-pods"
	// ActPruneClientCAs is a job that makes the controller manager and the scheduler refuse old CAs.
	ActPruneClientCAs ActionKind = "prune-client-cas"
)

// FactDaemonSet is the fact that holds the UID of a DaemonSet.
const FactDaemonSet = "daemonset"

// Idempotent reports whether a call needs no intent, because sending it late or twice does no harm.
func Idempotent(k ActionKind) bool {
	switch k {
	case ActCordon, ActEvict, ActUncordon, ActUpdateNode, ActPatchStorage,
		ActPull, ActAwaitInstaller, ActSettleInstall, ActRefreshImage, ActAwaitFirstInstall,
		ActCreateManifests, ActCheckKubernetes, ActSyncManifests, ActPreviewDrain, ActProbePod,
		ActProbeCAs, ActRestartPods, ActPruneClientCAs, ActReleaseLease:
		return true
	}
	return false
}

// EndsBoot lists the calls that take a machine down.
var EndsBoot = []ActionKind{ActReboot, ActShutdown, ActReset, ActResetMachine, ActLegacyUpgrade}

// Installs reports whether a call runs the Talos installer.
func Installs(k ActionKind) bool { return k == ActInstall || k == ActLegacyUpgrade }

// Action is a call decided from one observation of the machines. It records the facts it depends
// on, and the gate sends it only if they still hold.
type Action struct {
	Kind ActionKind
	// Owner finds the outcome of a call that has an intent.
	Owner   clusterstate.Owner
	Machine string
	// Via is the recipient if that is not Machine, as when a member is removed through a peer.
	Via string
	// UUID and Boot identify the recipient. In maintenance mode, Boot is the fingerprint of its
	// certificate.
	UUID, Boot string
	// Digest identifies the config to send.
	Digest string
	// Change identifies that config's change to its pool, if the state needs proof of it. Repair is set
	// if the machine is failing, so that the config need not wait for such proof.
	Change string
	Repair bool
	// Exceptions are those under which the machine was admitted.
	Exceptions []Exception
	// Member is the etcd member that the action is about.
	Member uint64
	// Lock is the holder of the cluster lock during the call, or "".
	Lock string
	// InWave is set for a call to a worker of a wave. It may overlap the calls to the others.
	InWave bool
	// Facts are shown in the audit. The gate reads those again that it can, on the call's connection.
	Facts map[string]string
	// Why is the message for the log, status and audit log.
	Why diag.Message
	// Attempt counts the intents for the same purpose from 1.
	Attempt int
	// Approval is the approval that a first config is sent for.
	Approval string
	// EmptyDisk is set if a first config goes to a machine that has no Talos on a disk, so that an installer runs.
	EmptyDisk bool
	// Operation is the digest of the requesting operation, or "" for automatic actions.
	Operation string

	// Service is the service to restart, or identifies the one that a bootstrap replaces. Force makes
	// a shutdown skip the drain, an eviction include pods without a controller, and ActDisarm clear
	// a CORRUPT alarm. PowerOff leaves the machine off after a reset.
	Service         string
	Force, PowerOff bool
	// VirtualIP is the address that a restart moves, and StopsAgent is set if a shutdown goes to the agent's machine.
	VirtualIP  string
	StopsAgent bool
	// Devices are the disks and partitions that an ActWipeDisks is expected to erase.
	Devices []string
	// WholeDisk extends ActResetMachine to the whole system disk.
	WholeDisk bool
	// Node and NodeUID identify the Node of a Kubernetes call. Holder owns its cordon, and Drain
	// identifies the drain that an eviction round belongs to.
	Node, NodeUID, Holder, Drain string
	// LastRound is the result of that drain's previous round, or nil.
	LastRound *kube.Drain
	// Set and Remove are labels and taints, as in kube.Node.Metadata.
	Set, Remove []string
	// Reclaim pins what an ActWipeDisks erases.
	Reclaim *schema.Reclaim
	// Patch is the change of an ActPatchStorage.
	Patch *kube.SpecPatch
	// Component and Image are what an upgrade changes.
	Component render.Component
	Image     string
	// With are the other images that an ActSetImage changes. Scheduler repeats the scheduler's.
	With      render.Images
	Scheduler string
	// Pulled is the image's name in the node's store.
	Pulled string
	// Nonce identifies the intent that an ActSettleInstall is about.
	Nonce string
	// Reads are the machines whose resources a job reads.
	Reads []talos.Target
	// Stage is the stage of a CA rotation to set or verify, and Port that of the API server.
	Stage secretbundle.CAStage
	Port  int
}

// Exception is a circumstance in which some rules of admission do not apply. Package admit lists them.
type Exception string

// Recipient returns the machine that receives the call.
func Recipient(a Action) string {
	return cmp.Or(a.Via, a.Machine)
}

// Intent returns the record of the call. The caller adds the nonce, the writer and the time.
func (a Action) Intent() clusterstate.Intent {
	intent := clusterstate.Intent{
		Action: string(a.Kind), Owner: a.Owner, InWave: a.InWave, Operation: a.Operation, Attempt: a.Attempt,
		Machine: a.Machine, Carrier: a.Via, UUID: a.UUID, BootID: a.Boot, Digest: a.Digest,
		Facts: clusterstate.Facts{
			Service: a.Service, Started: a.Facts["started"], VirtualIP: a.VirtualIP, Image: a.Image,
			ObjectUID: cmp.Or(a.Facts["node"], a.Facts[FactDaemonSet]), Devices: a.Devices, PowersOff: a.PowerOff, StopsAgent: a.StopsAgent,
		},
	}
	if a.Member != 0 {
		intent.Member = HexID(a.Member)
	}
	if a.Kind == ActSetImage {
		intent.Facts.Component = string(a.Component)
	}
	if a.Kind == ActTryCAs || a.Kind == ActSetCAs {
		intent.Facts.CAStage = a.Stage.String()
	}
	return intent
}

// String formats the action on one line.
func (a Action) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s %s", a.Kind, a.Machine)
	if a.Via != "" {
		fmt.Fprintf(&b, " via %s", a.Via)
	}
	if a.Member != 0 {
		fmt.Fprintf(&b, " member %s", HexID(a.Member))
	}
	if a.Attempt > 1 {
		fmt.Fprintf(&b, " attempt %d", a.Attempt)
	}
	for i, k := range slices.Sorted(maps.Keys(a.Facts)) {
		if i == 0 {
			b.WriteString(" where")
		}
		fmt.Fprintf(&b, " %s=%s", k, a.Facts[k])
	}
	return b.String()
}

// Plan is the result of a decision: the state to store, then the actions to run in order. The first
// action is always safe; a later one only if all before it are first configs, Node updates,
// calls of a cluster shutdown or calls of one wave.
type Plan struct {
	Next    *clusterstate.State
	Actions []Action
	// NeedBackups, NeedKubernetes and NeedGates request another decision with that part of Input set.
	NeedBackups, NeedKubernetes, NeedGates bool
	// NeedStorage requests a new search for storage systems, and another decision if its result differs.
	NeedStorage bool
	// NeedWorkloads, unless it is empty, requests another decision with those workloads read.
	NeedWorkloads workload.Query
	// Busy requests an early next pass. Held is set if a machine exceeds the control plane limit.
	Busy, Held bool
	// Resolved is the intent whose outcome this decision determined.
	Resolved *ResolvedIntent
	// ResolvedInWave is the same for the workers of a wave.
	ResolvedInWave []*ResolvedIntent
	// Begin lists operations to claim once Next is stored, before any work on them. The state
	// backend grants or denies each claim, and the next pass acts on the result.
	Begin []Beginning
	// Judged are the digests of operations whose signatures were verified for this plan.
	Judged []string
	// Refused holds refusals, by FileKey, that last until the file or signers change.
	Refused map[string]*operation.Refusal
	// Backups are snapshots that operations ask for; they are stored with Next.
	Backups []BackupOrder
	// Restore is the next step of a restore, once Next is stored.
	Restore *RestoreOrder
	// Jobs are idempotent calls to run in the background once Next is stored.
	Jobs []Action
	// Waits has the steps that wait, and who can let them continue.
	Waits Waits
}

// Beginning is an operation whose audit/once object must be created.
type Beginning struct {
	Name, Digest, Nonce string
	// Pause is the number of times the operation has paused.
	Pause int
}

// ResolvedIntent is an intent whose outcome has been observed.
type ResolvedIntent struct {
	Intent  clusterstate.Intent
	Outcome diag.Message
}
