package schema

import "time"

// TalosOperation is a signed action that runs once.
type TalosOperation struct {
	APIVersion string        `json:"apiVersion"`
	Kind       string        `json:"kind"`
	Metadata   ObjectMeta    `json:"metadata"`
	Spec       OperationSpec `json:"spec"`
	Source     Source        `json:"-"`
	// Raw is the file as it was read: what is signed, and what never changes.
	Raw []byte `json:"-"`
}

// OperationKind is what an operation does.
type OperationKind string

// The kinds of operation.
const (
	OperationNode        OperationKind = "node"
	OperationEtcdBackup  OperationKind = "etcd-backup"
	OperationEtcdRestore OperationKind = "etcd-restore"
	OperationAdopt       OperationKind = "adopt"
	OperationBootstrap   OperationKind = "bootstrap"
	OperationResume      OperationKind = "resume"
	OperationCancel      OperationKind = "cancel"

	OperationAdoptCluster OperationKind = "adopt-cluster"
	OperationShutdown     OperationKind = "shutdown"
	OperationPause        OperationKind = "pause"
	OperationCARotation   OperationKind = "ca-rotation"
)

// IsAdoption reports whether the kind lets Ichor manage machines that it did not configure.
func (k OperationKind) IsAdoption() bool { return k == OperationAdopt || k == OperationAdoptCluster }

// OperationSpec describes the requested action. Only the body that matches kind may be set.
type OperationSpec struct {
	// ClusterRef names the cluster, with its ID.
	ClusterRef ClusterRef `json:"clusterRef"`
	// StateID names the only state that may run the operation. Without it, the state that manages the machines runs it.
	StateID string `json:"stateID,omitempty" is:"stateID"`
	// Kind selects the operation and its body.
	Kind OperationKind `json:"kind" is:"operationKind"`
	// CreatedAt is when the operation was written.
	CreatedAt time.Time `json:"createdAt"`
	// ExpiresAt is at most 7 days after createdAt, 24 h for kinds that need the override namespace.
	ExpiresAt time.Time `json:"expiresAt"`
	// Reason is shown beside the operation.
	Reason string `json:"reason,omitempty" is:"line"`
	// Node is an action on one machine, for kind: node.
	Node *NodeOperation `json:"node,omitempty"`
	// EtcdBackup requests a snapshot, for kind: etcd-backup.
	EtcdBackup *EtcdBackupOperation `json:"etcdBackup,omitempty"`
	// EtcdRestore restores a snapshot into a running cluster, for kind: etcd-restore.
	EtcdRestore *RestoreOperation `json:"etcdRestore,omitempty"`
	// Adopt lets Ichor change a machine that it did not configure, for kind: adopt.
	Adopt *MachineOperation `json:"adopt,omitempty"`
	// Bootstrap permits the bootstrap of a cluster that may have run before, for kind: bootstrap.
	Bootstrap *BootstrapOperation `json:"bootstrap,omitempty"`
	// Resume continues a paused operation, for kind: resume.
	Resume *ResumeOperation `json:"resume,omitempty"`
	// Cancel ends a pending or paused operation, for kind: cancel.
	Cancel *CancelOperation `json:"cancel,omitempty"`
	// AdoptCluster adopts all approved machines, for kind: adopt-cluster.
	AdoptCluster *AdoptClusterOperation `json:"adoptCluster,omitempty"`
	// Shutdown powers off the whole cluster, for kind: shutdown.
	Shutdown *ShutdownOperation `json:"shutdown,omitempty"`
	// Pause stops a running operation at its next safe step, for kind: pause.
	Pause *PauseOperation `json:"pause,omitempty"`
	// CARotation replaces the Talos, Kubernetes or etcd CA, for kind: ca-rotation.
	CARotation *CARotationOperation `json:"caRotation,omitempty"`
}

// MachineRef names exactly one machine.
type MachineRef struct {
	// Name is the machine's metadata.name.
	Name string `json:"name" is:"label"`
	// UUID is the machine's spec.uuid.
	UUID string `json:"uuid" is:"uuid"`
}

// The actions of an operation of kind node.
const (
	ActionReboot         = "reboot"
	ActionShutdown       = "shutdown"
	ActionRestartService = "restart-service"
	ActionEtcdDefrag     = "etcd-defrag"
	ActionEtcdForfeit    = "etcd-forfeit-leadership"
	ActionEtcdDisarm     = "etcd-disarm"
	ActionEtcdRejoin     = "etcd-rejoin"
	ActionRemove         = "remove"
	ActionUpgrade        = "upgrade"
	ActionRetry          = "retry"
)

// NodeOperation is an action on one machine.
type NodeOperation struct {
	// MachineRef names the machine.
	MachineRef MachineRef `json:"machineRef"`
	// Action is the action to perform on the machine.
	Action string `json:"action" is:"nodeAction"`
	// Service is kubelet, containerd or cri, for restart-service.
	Service string `json:"service,omitempty" is:"service"`
	// AllowLeader permits etcd-defrag on the leader of a multi-member cluster.
	AllowLeader bool `json:"allowLeader,omitempty"`
	// AllowCorrupt permits etcd-disarm to clear a CORRUPT alarm. It needs the override namespace.
	AllowCorrupt bool `json:"allowCorrupt,omitempty"`
	// SkipDrain leaves the pods on the machine, for reboot, shutdown, upgrade and etcd-rejoin. PodDisruptionBudgets are not consulted.
	SkipDrain bool `json:"skipDrain,omitempty"`
	// Confirm is the machine's name, for reclaim and remove and etcd-rejoin.
	Confirm string `json:"confirm,omitempty" is:"label"`
	// Gone states, for remove, that the machine is permanently off: only its etcd member and its Node are removed.
	Gone bool `json:"gone,omitempty"`
	// Then is what the machine does at the end of a remove: powerOff (the default) or reboot.
	Then string `json:"then,omitempty" is:"then"`
	// EraseSystemDisk makes a remove erase the whole system disk, including Talos and the user volumes on it.
	EraseSystemDisk bool `json:"eraseSystemDisk,omitempty"`
	// Image is the installer with its tag, for upgrade. It must equal what Git declares for the machine.
	Image string `json:"image,omitempty" is:"taggedImage"`
	// AllowDowngrade permits an upgrade to an older version. It needs the override namespace.
	AllowDowngrade bool `json:"allowDowngrade,omitempty"`
	// SkipGates skips health gates, storage checks and, in an upgrade, rollout.after, but not the quorum check. It needs the override namespace.
	SkipGates bool `json:"skipGates,omitempty"`
	// BootEntryChecked states, for upgrade, that the running system is the default boot entry. It does not apply after a resume.
	BootEntryChecked bool `json:"bootEntryChecked,omitempty"`
	// Reclaim pins the disks and the data to erase, for reclaim.
	Reclaim *Reclaim `json:"reclaim,omitempty"`
}

// EtcdBackupOperation requests one snapshot now.
type EtcdBackupOperation struct {
	// BackupRef names the TalosEtcdBackup.
	BackupRef NameRef `json:"backupRef"`
}

// NameRef names an object of the same cluster.
type NameRef struct {
	// Name is the object's metadata.name.
	Name string `json:"name" is:"label"`
}

// RestoreOperation restores a snapshot into a running cluster.
type RestoreOperation struct {
	// BackupRef names the TalosEtcdBackup whose destination holds the snapshot.
	BackupRef NameRef `json:"backupRef"`
	// Snapshot identifies the snapshot by name and digest.
	Snapshot SnapshotRef `json:"snapshot"`
	// Confirm is the cluster's name.
	Confirm string `json:"confirm" is:"label"`
	// ControlPlanes maps the names of the control planes to restore to their UUIDs.
	ControlPlanes map[string]string `json:"controlPlanes" keys:"label" is:"uuid"`
	// Without maps the names of control planes that are permanently off to their UUIDs.
	Without map[string]string `json:"without,omitempty" keys:"label" is:"uuid"`
	// LocalDataLoss is "accepted" to allow erasing local volumes on the control planes.
	LocalDataLoss string `json:"localDataLoss,omitempty" is:"accepted"`
	// RevisionBump raises the snapshot's revision before upload, so that clients never see it decrease. Default true.
	RevisionBump *bool `json:"revisionBump,omitempty"`
	// AcceptUnlisted permits a snapshot that is not listed in the index.
	AcceptUnlisted bool `json:"acceptUnlisted,omitempty"`
	// AcceptOlder permits a snapshot from before a CA rotation, or over one Kubernetes minor version old.
	AcceptOlder bool `json:"acceptOlder,omitempty"`
	// KubernetesVersion is the version in Git, to which the restore returns the machines that run a newer minor version.
	KubernetesVersion string `json:"kubernetesVersion,omitempty" is:"version"`
	// RequireCopy pauses the restore if etcd does not answer and every member's database is damaged.
	RequireCopy bool `json:"requireCopy,omitempty"`
	// AcceptNoCopy lets the restore continue if etcd does not answer and a member's database cannot be copied.
	AcceptNoCopy bool `json:"acceptNoCopy,omitempty"`
	// Target names the control plane that recovers etcd. By default the agent chooses one.
	Target string `json:"target,omitempty" is:"label"`
}

// SnapshotRef names a stored snapshot and the SHA-256 of its ciphertext.
type SnapshotRef struct {
	// Name is the snapshot's name ("etcd-20261129T100000Z.snapshot.age").
	Name string `json:"name" is:"snapshot"`
	// SHA256 is the digest of the stored, encrypted object.
	SHA256 string `json:"sha256" is:"sha256"`
}

// MachineOperation names the machine that is adopted.
type MachineOperation struct {
	// MachineRef names the machine.
	MachineRef MachineRef `json:"machineRef"`
}

// BootstrapOperation permits the bootstrap of a cluster that may have run before.
type BootstrapOperation struct {
	// MachineRef names the control plane whose etcd is started.
	MachineRef MachineRef `json:"machineRef"`
	// Confirm is the cluster's name.
	Confirm string `json:"confirm" is:"label"`
}

// ResumeOperation continues a paused operation.
type ResumeOperation struct {
	// Operation is the paused operation's name.
	Operation string `json:"operation" is:"label"`
	// Digest is the SHA-256 of the paused operation's file.
	Digest string `json:"digest" is:"sha256"`
	// Pause is the number of the pause to end, starting at 1.
	Pause int `json:"pause" is:"positive"`
}

// CancelOperation ends a pending or paused operation.
type CancelOperation struct {
	// Operation is the operation's name.
	Operation string `json:"operation" is:"label"`
	// Digest is the SHA-256 of the operation's file.
	Digest string `json:"digest" is:"sha256"`
}

// ShutdownOperation powers off every machine of a cluster.
type ShutdownOperation struct {
	// Confirm is the cluster's name.
	Confirm string `json:"confirm" is:"label"`
	// Machines are the UUIDs, by name, of the approved machines and of any others that Ichor still manages.
	Machines map[string]string `json:"machines,omitempty" keys:"label" is:"uuid"`
	// Digest replaces machines in a large cluster. It is the SHA-256 of their sorted lines "NAME UUID\n".
	Digest string `json:"digest,omitempty" is:"sha256"`
}

// PauseOperation stops a running operation at its next safe step.
type PauseOperation struct {
	// Operation is the running operation's name.
	Operation string `json:"operation" is:"label"`
	// Digest is the SHA-256 of the running operation's file.
	Digest string `json:"digest" is:"sha256"`
}

// AdoptClusterOperation identifies the approved machines that the signer saw. It holds a digest
// because the list of a large cluster would not fit into an operation.
type AdoptClusterOperation struct {
	// Machines is the number of approved machines.
	Machines int `json:"machines"`
	// Digest is the SHA-256 of their sorted lines "NAME UUID\n".
	Digest string `json:"digest" is:"sha256"`
}

// CARotationOperation replaces one CA with that of the cluster's next secrets bundle.
type CARotationOperation struct {
	// Authority is talos, kubernetes or etcd.
	Authority string `json:"authority" is:"authority"`
	// From is the SHA-256 fingerprint of the current CA certificate.
	From string `json:"from" is:"sha256"`
	// To is the SHA-256 fingerprint of the new CA certificate.
	To string `json:"to" is:"sha256"`
	// Confirm is the cluster's name.
	Confirm string `json:"confirm" is:"label"`
	// SkipGates starts the rotation without waiting for the health gates.
	SkipGates bool `json:"skipGates,omitempty"`
}
