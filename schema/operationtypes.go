package schema

import (
	"slices"

	"ichor.maesh.dev/internal/helper/xslices"
)

// TargetType is a type of object that an operation names.
type TargetType string

// The target types.
const (
	TargetCluster   TargetType = "cluster"
	TargetMachine   TargetType = "machine"   // The body has a MachineRef.
	TargetBackup    TargetType = "backup"    // The body has a BackupRef.
	TargetOperation TargetType = "operation" // The body has an Operation and a Digest.
)

// OperationType defines an operation kind, or one action of the kind node. Decoding, the JSON
// Schema, drafts, summaries and the run-op commands are derived from it.
type OperationType struct {
	Kind   OperationKind
	Action string
	// Body is the field of spec that holds the parameters.
	Body   string
	Target TargetType
	// ControlPlane restricts the target to control planes.
	ControlPlane bool
	// Confirm is the object whose name the body's confirm field must repeat, if any.
	Confirm TargetType
	// Override requires a signature in the override namespace.
	Override bool
	Options  []OperationOption
	// Short and Long are the help texts.
	Short, Long string

	summary func(OperationSpec) string
}

// OperationOption is a field of a body that the signer chooses.
type OperationOption struct {
	// Field is the name in YAML.
	Field    string
	Required bool
	// Override requires the override namespace if the field is set.
	Override bool
	// Help and Default describe the command-line flag.
	Help, Default string
}

var (
	optionSkipDrain = OperationOption{Field: "skipDrain", Help: "do not drain the machine first (ignores PodDisruptionBudgets)"}
	optionSkipGates = OperationOption{Field: "skipGates", Override: true, Help: "skip health gates, soaks, and storage, workload and network checks (needs the override namespace)"}
	optionDigest    = OperationOption{Field: "digest", Help: "SHA-256 of the operation's file (default: from the state or Git)"}
)

var operationTypes = []OperationType{{
	Kind: OperationNode, Action: ActionReboot, Body: "node", Target: TargetMachine,
	Options: []OperationOption{optionSkipDrain, optionSkipGates},
	Short:   "Drain a machine, reboot it once, and wait until it is back",
	summary: summaryOf("reboots %s"),
}, {
	Kind: OperationNode, Action: ActionShutdown, Body: "node", Target: TargetMachine,
	Options: []OperationOption{optionSkipDrain, optionSkipGates},
	Short:   "Drain and shut down a machine; completes when the machine is back",
	summary: summaryOf("shuts down %s"),
}, {
	Kind: OperationNode, Action: ActionRestartService, Body: "node", Target: TargetMachine,
	Options: []OperationOption{{Field: "service", Required: true, Help: "kubelet, containerd or cri", Default: "kubelet"}},
	Short:   "Restart the kubelet of a machine",
	Long: `Restarts a Talos service: kubelet, containerd or cri. Talos 1.13 accepts only kubelet; for the
others the operation pauses with the error from Talos.`,
	summary: summarizeRestart,
}, {
	Kind: OperationNode, Action: ActionEtcdDefrag, Body: "node", Target: TargetMachine, ControlPlane: true,
	Options: []OperationOption{{Field: "allowLeader", Help: "allow defragmenting the leader (pauses writes)"}},
	Short:   "Defragment the etcd database of a control plane",
	summary: summarizeDefrag,
}, {
	Kind: OperationNode, Action: ActionEtcdForfeit, Body: "node", Target: TargetMachine, ControlPlane: true,
	Short:   "Transfer etcd leadership to another control plane",
	summary: summaryOf("transfers etcd leadership away from %s"),
}, {
	Kind: OperationNode, Action: ActionEtcdDisarm, Body: "node", Target: TargetMachine, ControlPlane: true,
	Options: []OperationOption{{Field: "allowCorrupt", Override: true, Help: "also disarm a CORRUPT alarm (needs the override namespace)"}},
	Short:   "Disarm the alarms of etcd, so that it accepts writes again",
	Long: `Clears the alarms of all etcd members through one control plane. First defragment etcd or raise its
quota, as 'ichor status' describes: the operation does not run while a member is over its quota.`,
	summary: summarizeDisarm,
}, {
	Kind: OperationNode, Action: ActionEtcdRejoin, Body: "node", Target: TargetMachine, ControlPlane: true, Confirm: TargetMachine, Override: true,
	Options: []OperationOption{optionSkipDrain, optionSkipGates},
	Short:   "Wipe the old etcd data of a control plane, so that it joins again",
	Long: `Repairs a control plane whose etcd member was removed, crashes, hangs, or is the only corrupt one. It
drains the machine and wipes EPHEMERAL, including local volumes, or only ETCD if etcd has its own
partition. You must type the machine's name.`,
	summary: summaryOf("wipes the partition with etcd's data on %s, so that it joins etcd as a new member"),
}, {
	Kind: OperationNode, Action: ActionRemove, Body: "node", Target: TargetMachine, Confirm: TargetMachine, Override: true,
	Options: []OperationOption{
		{Field: "gone", Help: "the machine is permanently off: remove only its etcd member and its Node"},
		{Field: "then", Help: "what the machine does at the end: powerOff (the default) or reboot"},
		{Field: "eraseSystemDisk", Help: "erase the whole system disk, including Talos and the user volumes on it"},
		optionSkipGates,
	},
	Short: "Remove a machine from the cluster and wipe it",
	Long: `Drains a machine, removes it from etcd, wipes it, powers it off and deletes its Node. You must type
the machine's name. With --gone the machine itself is not touched.

To remove a machine that is no longer in Git, pass --state or --uuid.`,
	summary: summarizeRemove,
}, {
	Kind: OperationNode, Action: ActionUpgrade, Body: "node", Target: TargetMachine,
	Options: []OperationOption{
		{Field: "image", Required: true, Help: "the installer that you expect Git to declare (default: from Git)"},
		{Field: "allowDowngrade", Override: true, Help: "allow an older Talos version, by at most one minor (needs the override namespace)"},
		{Field: "bootEntryChecked", Help: "confirm that the running system is the default boot entry; otherwise the install overwrites it"},
		optionSkipDrain, optionSkipGates,
	},
	Short: "Upgrade Talos on a machine to the version in Git",
	Long: `Installs the Talos version and schematic that Git declares for a machine, and reboots it. Use it with
'reboots: manual', to retry an upgrade that stopped, or to downgrade.`,
	summary: summarizeUpgrade,
}, {
	Kind: OperationNode, Action: ActionReclaim, Body: "node", Target: TargetMachine, Confirm: TargetMachine, Override: true,
	Short: "Wipe an old installation, a removed machine or unused data disks",
	Long: `Reads the machine's disks, lists what would be erased, and pins it in the operation. You must type the
machine's name. A disk that is in use is refused.

  In maintenance mode    erases an earlier installation's data, and the disks named with --disk
  Back after a removal   resets the machine into maintenance mode
  Running                erases the data disks named with --disk`,
	summary: summarizeReclaim,
}, {
	Kind: OperationNode, Action: ActionRetry, Body: "node", Target: TargetMachine,
	Short: "Retry a failed drain, or a config that was rolled back",
	Long: `Gives the rollout or upgrade that has stopped at a machine one more attempt, after you have fixed a
cause outside Git. The attempt skips nothing: the drain, windows and checks apply as usual.`,
	summary: summaryOf("retries the failed drain or config change of %s"),
}, {
	Kind: OperationEtcdBackup, Body: "etcdBackup", Target: TargetBackup,
	Short: "Take one snapshot of etcd now",
	Long: `Requests one snapshot with a signed operation. BACKUP names the TalosEtcdBackup, and is optional if
the cluster has only one.`,
	summary: summarizeBackup,
}, {
	Kind: OperationEtcdRestore, Body: "etcdRestore", Target: TargetBackup, Confirm: TargetCluster, Override: true,
	Short: "Restore a snapshot into a running cluster",
	Long: `Asks the agent to restore a snapshot into a running cluster. Everything written to the Kubernetes API
since the snapshot is lost. BACKUP names the TalosEtcdBackup, and is optional if the cluster has
only one. You must type the cluster's name.

The plan shows the restore method, what is lost, how long it takes and how to finish it manually.
'ichor restore --live' does the same and follows the restore to its end. To recover a lost cluster,
use 'ichor restore --recover-cluster'.`,
	summary: summarizeRestore,
}, {
	Kind: OperationAdopt, Body: "adopt", Target: TargetMachine,
	Short:   "Let Ichor change a machine that it did not configure",
	Long:    "Allows Ichor to apply the config in Git to a running machine. 'ichor plan --live' shows what would change.",
	summary: summarizeAdopt,
}, {
	Kind: OperationAdoptCluster, Body: "adoptCluster", Target: TargetCluster,
	Short:   "Adopt all approved machines of a cluster",
	Long:    "Allows Ichor to apply the configs in Git to a running cluster. 'ichor plan --live' shows what would change.",
	summary: summarizeAdoptCluster,
}, {
	Kind: OperationBootstrap, Body: "bootstrap", Target: TargetMachine, ControlPlane: true, Confirm: TargetCluster, Override: true,
	Short: "Bootstrap an empty etcd for a cluster that may have run before",
	Long: `Allows the bootstrap of a cluster that was wiped, whose state was lost, or that has snapshots. No
control plane may have etcd data. To keep the data of an earlier etcd, restore a snapshot instead.
You must type the cluster's name.`,
	summary: summarizeBootstrap,
}, {
	Kind: OperationCARotation, Body: "caRotation", Target: TargetCluster, Confirm: TargetCluster, Override: true,
	Options: []OperationOption{{Field: "skipGates", Help: "start without waiting for the health gates"}},
	Short:   "Replace the Talos, Kubernetes or etcd CA",
	Long: `Moves the machines to the CA in the next secrets bundle, which revokes all existing talosconfigs,
kubeconfigs or etcd certificates. First run 'ichor secrets rotate' and merge the result. The command
needs --age-identity to read the two CAs, and you must type the cluster's name.`,
	summary: summarizeRotation,
}, {
	Kind: OperationShutdown, Body: "shutdown", Target: TargetCluster, Confirm: TargetCluster, Override: true,
	Short: "Power off a whole cluster; completes when the machines are back",
	Long: `Tries a snapshot, then shuts down the workers, the control planes, and the agent's own machine last.
Nothing is drained. The operation rests in ShutDown until you power the machines on, in any order.
You must type the cluster's name. To shut down one machine, use 'ichor node shutdown'.`,
	summary: summarizeShutdown,
}, {
	Kind: OperationPause, Body: "pause", Target: TargetOperation,
	Options: []OperationOption{optionDigest},
	Short:   "Pause a running operation at its next safe step",
	Long: `Stops a running operation before its next change, until you resume or cancel it. A change in progress,
such as a reboot, finishes first. A restore cannot be paused once it has written its marker.`,
	summary: summarizePause,
}, {
	Kind: OperationResume, Body: "resume", Target: TargetOperation,
	Options: []OperationOption{optionDigest, {Field: "pause", Help: "the number of the pause to end (default: from the state)"}},
	Short:   "Resume a paused operation",
	Long: `Ends the current pause of an operation, and no later one. The pause number and the digest of the
operation's file come from the state (--state); 'ichor operation get' also prints them.`,
	summary: summarizeResume,
}, {
	Kind: OperationCancel, Body: "cancel", Target: TargetOperation,
	Options: []OperationOption{optionDigest},
	Short:   "Cancel a pending or paused operation",
	Long: `Cancels a pending or paused operation. Completed steps are not rolled back. Deleting the file also
cancels an operation that has not started. The digest comes from the state (--state), Git or --digest.`,
	summary: summarizeCancel,
}}

// OperationTypes returns all operation types.
func OperationTypes() []OperationType { return slices.Clone(operationTypes) }

// Type returns the definition of the kind. Only the kind node uses the action. If the action is
// unknown, the result has only Kind, Body and Target; if the kind is unknown, it is zero.
func (k OperationKind) Type(action string) OperationType {
	var partial OperationType
	for _, t := range operationTypes {
		if t.Kind != k {
			continue
		}
		if t.Action == "" || t.Action == action {
			return t
		}
		partial = OperationType{Kind: k, Body: t.Body, Target: t.Target}
	}
	return partial
}

// Body returns the name of the spec field for the kind, or "" if the kind is unknown.
func (k OperationKind) Body() string { return k.Type("").Body }

// Confirmation returns the name that the signer must type, or "".
func (t OperationType) Confirmation(cluster, target string) string {
	switch t.Confirm {
	case "":
		return ""
	case TargetCluster:
		return cluster
	}
	return target
}

// accepts reports whether the body may have an optional field.
func (t OperationType) accepts(field string) bool {
	return field == "confirm" && t.Confirm != "" || field == "reclaim" && t.Action == ActionReclaim ||
		slices.ContainsFunc(t.Options, func(o OperationOption) bool { return o.Field == field })
}

func operationKinds() (kinds []string) {
	for _, t := range operationTypes {
		kinds = xslices.AppendNew(kinds, string(t.Kind))
	}
	return kinds
}

// nodeActions returns the actions that accept a field, or all actions if it is empty.
func nodeActions(field string) (actions []string) {
	for _, t := range operationTypes {
		if t.Kind == OperationNode && (field == "" || t.accepts(field)) {
			actions = append(actions, t.Action)
		}
	}
	return actions
}
