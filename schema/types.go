package schema

import (
	"time"

	"ichor.maesh.dev/schema/schematic"
)

// APIVersion is the only version of the kinds that this program reads.
const APIVersion = "ichor.maesh.dev/v1alpha1"

// The kinds of a fleet repository.
const (
	KindCluster   = "TalosCluster"
	KindMachine   = "TalosMachine"
	KindBackup    = "TalosEtcdBackup"
	KindOperation = "TalosOperation"
	KindPolicy    = "Policy"
	// KindPolicyTest holds the cases of a policy. Nothing but `ichor policy test` acts on it.
	KindPolicyTest = "PolicyTest"
)

// Annotations that Ichor reads on objects in Git.
const (
	// AnnotationPaused stops all acting on a cluster or machine; its value is the reason.
	AnnotationPaused = "ichor.maesh.dev/paused"
	// AnnotationAcknowledged, on a cluster, clears the conditions about changes that Talos accepted
	// but did not act on whenever its value changes.
	AnnotationAcknowledged = "ichor.maesh.dev/acknowledged"
	// AnnotationAllowDelete, with the object's own name as its value, permits the removal of that object.
	AnnotationAllowDelete = "ichor.maesh.dev/allow-delete"
	// AnnotationNetworksOverlap, on a cluster, makes overlapping pod and service networks a warning.
	// Its value is the reason.
	AnnotationNetworksOverlap = "ichor.maesh.dev/networks-overlap"
	// AnnotationAllowChange, on a cluster, lists the dangerous config changes that may be applied.
	AnnotationAllowChange = "ichor.maesh.dev/allow-change"
	// AnnotationAllowUntested, on a cluster, allows the Talos minor version after the newest supported
	// one. Its value is that minor version.
	AnnotationAllowUntested = "ichor.maesh.dev/allow-untested"
	// AnnotationUngatedStorage, on a cluster, ends the wait for storage that Ichor has only detected. Its
	// value is the reason.
	AnnotationUngatedStorage = "ichor.maesh.dev/ungated-storage"
	// AnnotationDomain is where only the annotations named here are known: a misspelt one is refused, since a pause that
	// doesn't pause is worse than none.
	AnnotationDomain = "ichor.maesh.dev/"
)

// AnnotationKinds lists the kinds on which Ichor reads each annotation.
var AnnotationKinds = map[string][]string{
	AnnotationPaused:          {KindCluster, KindMachine},
	AnnotationAllowDelete:     {KindCluster, KindMachine},
	AnnotationAcknowledged:    {KindCluster},
	AnnotationNetworksOverlap: {KindCluster},
	AnnotationAllowChange:     {KindCluster},
	AnnotationAllowUntested:   {KindCluster},
	AnnotationUngatedStorage:  {KindCluster},
}

// Role is what a machine is for. It never changes.
type Role string

// The roles of a machine.
const (
	RoleControlPlane Role = "controlplane"
	RoleWorker       Role = "worker"
)

// ObjectMeta identifies an object.
type ObjectMeta struct {
	// Name is an RFC 1123 label, unique per kind and cluster.
	Name string `json:"name" is:"label"`
	// Labels are user-defined. Policies can read them.
	Labels map[string]string `json:"labels,omitempty" keys:"labelKey" is:"labelValue"`
	// Annotations are user-defined, except those under ichor.maesh.dev/, which Ichor reads.
	Annotations map[string]string `json:"annotations,omitempty" keys:"labelKey"`
}

// Position is a place in a file of the repository. Line and Column count from 1; 0 means "the file as a whole".
type Position struct {
	File   string `json:"file,omitempty"`
	Line   int    `json:"line,omitempty"`
	Column int    `json:"column,omitempty"`
}

// Source says where an object was read: its position, and the position of each of its fields by path
// ("spec.controlPlane.count", "spec.patches.all[0].file"). A scalar's position is that of its value; a mapping's or a
// list's is that of its key. What stands inside an inline patch or a disk selector has none of its own.
type Source struct {
	Position
	Fields map[string]Position
	// Texts say where each character of an expression stands, by the same paths.
	Texts map[string]Text
	// Literals are the values whose spelling decoding changed.
	Literals []Literal
	// Mistakes are what decoding drops, such as the ! of an unquoted condition. The object is kept
	// without them, so that no config changes, and validation reports them.
	Mistakes []Problem
}

// At gives the position of a field by its path, or of the nearest field around it, or of the object.
func (s Source) At(path string) Position {
	for path != "" {
		if at, ok := s.Fields[path]; ok {
			return at
		}
		path = parentPath(path)
	}
	return s.Position
}

// TalosCluster defines a cluster and the settings that its machines share.
type TalosCluster struct {
	APIVersion string      `json:"apiVersion"`
	Kind       string      `json:"kind"`
	Metadata   ObjectMeta  `json:"metadata"`
	Spec       ClusterSpec `json:"spec"`
	Source     Source      `json:"-"`
}

// ClusterSpec is the desired state of a cluster.
type ClusterSpec struct {
	// ID is the first 16 hex digits of SHA-256("ichor.maesh.dev/cluster/v1" + bundle.cluster.id). `ichor init` writes it, the
	// agent checks it against the secrets bundle, and operations refer to it.
	ID string `json:"id" is:"clusterID"`
	// Mode is manage or observe. In observe mode, the agent reports and takes backups, but changes no machine. Default manage.
	Mode string `json:"mode,omitempty" is:"mode"`
	// Endpoint is the URL of the Kubernetes API: a virtual IP, load balancer or DNS name.
	Endpoint string `json:"endpoint" is:"clusterEndpoint"`
	// TalosVersion is the version of Talos that the machines run, and the tag of the install image.
	TalosVersion string `json:"talosVersion" is:"version"`
	// KubernetesVersion is the version of Kubernetes that the machines run.
	KubernetesVersion string `json:"kubernetesVersion" is:"version"`
	// Contract is the Talos version that configs are generated for. Upgrades do not change it. Default v1.13.
	Contract string `json:"contract,omitempty" is:"contract"`
	// ControlPlane sets the number of control planes and whether they run workloads.
	ControlPlane ControlPlaneSpec `json:"controlPlane"`
	// Secrets references the Talos secrets bundle, encrypted with age.
	Secrets FileRef `json:"secrets"`
	// Install selects the installer image and the disk.
	Install InstallSpec `json:"install,omitempty"`
	// Network configures the pod and service networks.
	Network NetworkSpec `json:"network,omitempty"`
	// Values are read by the expressions of patches. They are not secret.
	Values map[string]any `json:"values,omitempty"`
	// Patches are Talos config patches for all machines and for each role.
	Patches PatchesSpec `json:"patches,omitempty"`
	// InitialManifests are files of Kubernetes objects that are created once, after Ichor has bootstrapped the cluster.
	InitialManifests []ManifestRef `json:"initialManifests,omitempty"`
	// Rollout controls how changes are rolled out to the machines.
	Rollout RolloutSpec `json:"rollout,omitempty"`
	// Etcd configures the upkeep of etcd.
	Etcd *EtcdSpec `json:"etcd,omitempty"`
}

// The values of a cluster's mode.
const (
	ModeManage  = "manage"
	ModeObserve = "observe"
)

// Observes reports whether the cluster is in observe mode.
func (s ClusterSpec) Observes() bool { return s.Mode == ModeObserve }

// ControlPlaneSpec sets the number of control planes and whether they run workloads.
type ControlPlaneSpec struct {
	// Count is the number of control planes: 1, 3 or 5.
	Count int `json:"count" is:"controlPlanes"`
	// Schedulable allows workloads on control planes. Default true.
	Schedulable *bool `json:"schedulable,omitempty"`
}

// FileRef references a file inside the repository.
type FileRef struct {
	// File is the path, relative to this file, with forward slashes.
	File string `json:"file" is:"path"`
}

// InstallSpec selects the installer image and the disk.
type InstallSpec struct {
	// Image is the Talos installer without a tag; the tag is talosVersion.
	Image string `json:"image,omitempty" is:"image"`
	// Schematic names an Image Factory schematic. Its ID is appended to image.
	Schematic *SchematicRef `json:"schematic,omitempty"`
	// Disk is the device that Talos is installed on ("/dev/sda").
	Disk string `json:"disk,omitempty" is:"device"`
}

// SchematicRef names a file that holds an Image Factory schematic.
type SchematicRef struct {
	// File is the path, relative to this file, with forward slashes.
	File string `json:"file" is:"path"`
	// ID is the schematic's ID. Load sets it; Decode reads no other files and leaves it empty.
	ID string `json:"-"`
	// Boot is set together with ID.
	Boot schematic.Boot `json:"-"`
}

// NetworkSpec configures the pod and service networks.
type NetworkSpec struct {
	// PodSubnets are the pod networks, in CIDR notation.
	PodSubnets []string `json:"podSubnets,omitempty" is:"cidr"`
	// ServiceSubnets are the service networks, in CIDR notation.
	ServiceSubnets []string `json:"serviceSubnets,omitempty" is:"cidr"`
	// DNSDomain is the domain of the cluster's services. Talos's default is cluster.local.
	DNSDomain string `json:"dnsDomain,omitempty" is:"dnsName"`
	// CNI is flannel (Talos's default) or none.
	CNI string `json:"cni,omitempty" is:"cni"`
	// KubeProxy is false to run without kube-proxy, which requires cni: none. Default true.
	KubeProxy *bool `json:"kubeProxy,omitempty"`
}

// ManifestRef references a YAML file of Kubernetes objects.
type ManifestRef struct {
	// File is the path, relative to this file. A file with Secrets must be encrypted with age.
	File string `json:"file" is:"path"`
}

// Patch is a Talos strategic-merge patch: a file of one or several documents, or one inline document.
type Patch struct {
	// File is the path of the patch, relative to this file. The patch may be encrypted with age.
	File string `json:"file,omitempty" is:"path"`
	// Inline is the patch itself.
	Inline map[string]any `json:"inline,omitempty"`
	// When is a CEL expression. The patch applies only to the machines for which it is true.
	When string `json:"when,omitempty" is:"expression"`
	// Expand replaces each ${{ expression }} in the patch with its result.
	Expand bool `json:"expand,omitempty"`
}

// PatchesSpec lists patches; they are applied in the order all, role, machine.
type PatchesSpec struct {
	// All lists the patches for every machine.
	All []Patch `json:"all,omitempty"`
	// ControlPlane lists the patches for control planes.
	ControlPlane []Patch `json:"controlPlane,omitempty"`
	// Worker lists the patches for workers.
	Worker []Patch `json:"worker,omitempty"`
}

// RebootPolicy says when a reboot that a config change needs may happen.
type RebootPolicy string

// The reboot policies. RebootsAutomatic is the default.
const (
	RebootsAutomatic RebootPolicy = "automatic"
	RebootsWindow    RebootPolicy = "window"
	RebootsManual    RebootPolicy = "manual"
)

// RolloutSpec controls how changes are rolled out to the machines.
type RolloutSpec struct {
	// MaxUnavailableWorkers is a number ("2") or a percentage ("25%", rounded down, at least 1). Default 1. Control planes are
	// updated one at a time.
	MaxUnavailableWorkers IntOrPercent `json:"maxUnavailableWorkers,omitempty"`
	// ParallelWorkers is how many workers are changed at once, as a number or a percentage, within
	// maxUnavailableWorkers. Default 1. The first worker goes alone, and the number then doubles.
	ParallelWorkers IntOrPercent `json:"parallelWorkers,omitempty"`
	// Reboots is automatic, window or manual. The default is window if there are windows, and otherwise automatic.
	Reboots RebootPolicy `json:"reboots,omitempty" is:"reboots"`
	// Windows are the times in which reboots may start, unless reboots is automatic or manual.
	Windows []Window `json:"windows,omitempty"`
	// Freezes are the times in which no change starts, with or without a reboot.
	Freezes []Freeze `json:"freezes,omitempty"`
	// After names a cluster that goes first, with each new Talos or Kubernetes version and each change to a file that both use.
	After *AfterSpec `json:"after,omitempty" null:"refuse"`
	// Drain configures the drain before a reboot.
	Drain DrainSpec `json:"drain,omitempty"`
	// RebootMode is powercycle, which boots through the firmware, or kexec (also called default), which may skip it.
	// If it is not set, upgrades use powercycle and other reboots use kexec.
	RebootMode string `json:"rebootMode,omitempty" is:"rebootMode"`
	// Manifests selects the bootstrap manifests that are synced: builtin (the default), all or none.
	Manifests string `json:"manifests,omitempty" is:"manifests"`
	// Gates must pass before each machine is disrupted.
	Gates []HealthGate `json:"gates,omitempty"`
	// Storage configures the wait for Longhorn and Rook-Ceph, which Ichor also detects by itself.
	Storage *StorageSpec `json:"storage,omitempty"`
	// Workloads configures the comparison of workloads before and after each change, which is on by default.
	Workloads *WorkloadsSpec `json:"workloads,omitempty"`
}

// WorkloadsSpec configures the check that a change leaves the workloads no worse.
type WorkloadsSpec struct {
	// Enabled is true by default.
	Enabled *bool `json:"enabled,omitempty"`
	// Timeout is how long the workloads may take to recover after a machine has changed. Default 10m.
	Timeout Duration `json:"timeout,omitempty"`
	// Settle is how long the workloads are watched after the last machine has changed, before the commit succeeds. Default 90s.
	Settle Duration `json:"settle,omitempty"`
	// Ignore lists what is not compared: workloads as NAMESPACE/NAME, devices such as nvidia.com/gpu, CSI drivers, kernel settings, runtimes, schedulers, and the checks new-pods, cluster-dns and pod-limit. A * matches any text without a slash.
	Ignore []string `json:"ignore,omitempty"`
	// Accept is the hash of a held commit. Its hold ends, and the check starts again from the workloads as they are.
	Accept string `json:"accept,omitempty" is:"commit"`
}

// Window is a period in which reboots may start. A reboot in progress continues after it closes.
type Window struct {
	// Schedule is when the window opens, as a five-field cron expression.
	Schedule string `json:"schedule" is:"cron"`
	// Duration is how long the window stays open ("4h").
	Duration Duration `json:"duration"`
	// Timezone is the IANA time zone of the schedule ("Europe/Berlin"). Default UTC.
	Timezone string `json:"timezone,omitempty" is:"timezone"`
}

// DrainSpec configures a drain.
type DrainSpec struct {
	// Timeout is how long a drain may take. Default 10m.
	Timeout Duration `json:"timeout,omitempty"`
	// Force also evicts pods that no controller would recreate.
	Force bool `json:"force,omitempty"`
	// SkipLoneWorker lets a worker reboot without a drain if no other machine in Git can take its pods. By default, it waits for a signed operation with skipDrain.
	SkipLoneWorker bool `json:"skipLoneWorker,omitempty"`
}

// EtcdSpec configures the upkeep of etcd.
type EtcdSpec struct {
	// Defragment schedules the defragmentation of the members. It is off by default.
	Defragment *DefragmentSpec `json:"defragment,omitempty"`
	// ReadUnencrypted lets the API server also read Secrets that etcd holds unencrypted. Contracts before v1.14 always do.
	ReadUnencrypted bool `json:"readUnencrypted,omitempty"`
}

// DefragmentSpec schedules the defragmentation of etcd.
type DefragmentSpec struct {
	// Schedule is a five-field cron expression in UTC.
	Schedule string `json:"schedule" is:"cron"`
	// MinUnused is the least unused space for which a member is defragmented, in KiB, MiB or GiB. Default 100MiB.
	MinUnused string `json:"minUnused,omitempty" is:"size"`
}

// TalosMachine defines one machine. An unapproved machine is observed but never changed.
type TalosMachine struct {
	APIVersion string      `json:"apiVersion"`
	Kind       string      `json:"kind"`
	Metadata   ObjectMeta  `json:"metadata"`
	Spec       MachineSpec `json:"spec"`
	Source     Source      `json:"-"`
}

// MachineSpec is the desired state of a machine.
type MachineSpec struct {
	// ClusterRef names the cluster that the machine belongs to. It is immutable.
	ClusterRef ClusterRef `json:"clusterRef"`
	// Role is controlplane or worker. It is immutable.
	Role Role `json:"role" is:"role"`
	// Endpoint is the address of the Talos API. The default port is 50000. The host is added to the certificate's SANs.
	Endpoint string `json:"endpoint" is:"machineEndpoint"`
	// MaintenanceEndpoint is the machine's address before its first config, usually from DHCP, if
	// that differs from endpoint.
	MaintenanceEndpoint string `json:"maintenanceEndpoint,omitempty" is:"machineEndpoint"`
	// UUID is the SMBIOS UUID, in either case. A machine with another UUID at the endpoint is refused.
	// Required if approved.
	UUID string `json:"uuid" is:"uuid"`
	// Fingerprint identifies the maintenance certificate, as shown on the console (base64 of the SHA-256 of the
	// leaf's SubjectPublicKeyInfo). It is valid for at most 12 hours. Optional.
	Fingerprint string `json:"fingerprint,omitempty" is:"fingerprint"`
	// Hostname is the machine's hostname. The default is the one that Talos reports.
	Hostname string `json:"hostname,omitempty" is:"dnsName"`
	// Approved allows Ichor to change the machine.
	Approved bool `json:"approved,omitempty"`
	// ApprovalDecision records who approved the machine, and when. A later time allows a new first config.
	ApprovalDecision *ApprovalDecision `json:"approvalDecision,omitempty"`
	// TalosVersion overrides the cluster's version, by at most one minor, for a canary or a hold.
	TalosVersion string `json:"talosVersion,omitempty" is:"version"`
	// Install overrides the cluster's install settings.
	Install *MachineInstall `json:"install,omitempty"`
	// Labels are set on the Kubernetes node.
	Labels map[string]string `json:"labels,omitempty" keys:"labelKey" is:"labelValue"`
	// Taints are set on the Kubernetes node, each as key=value:Effect.
	Taints []string `json:"taints,omitempty" is:"taint"`
	// Values are read by the expressions of patches. A key replaces the same key of the cluster.
	Values map[string]any `json:"values,omitempty"`
	// Patches are applied after those of the cluster and the role.
	Patches []Patch `json:"patches,omitempty"`
}

// ClusterRef names the cluster that an object belongs to.
type ClusterRef struct {
	// Name is the cluster's metadata.name.
	Name string `json:"name" is:"label"`
	// ID is the cluster's spec.id. It is required in operations and not allowed elsewhere.
	ID string `json:"id,omitempty" is:"clusterID"`
}

// ApprovalDecision records who approved a machine, and when.
type ApprovalDecision struct {
	// At is when the machine was approved, such as 2026-11-29T10:00:00Z.
	At time.Time `json:"at"`
	// By is who approved it.
	By string `json:"by,omitempty" is:"line"`
}

// MachineInstall overrides the cluster's install settings for one machine.
type MachineInstall struct {
	// Disk is the device that Talos is installed on ("/dev/nvme0n1").
	Disk string `json:"disk,omitempty" is:"device"`
	// DiskSelector is a Talos install disk selector, used instead of disk.
	DiskSelector map[string]any `json:"diskSelector,omitempty"`
	// Wipe permits an install on a disk that holds partitions or a filesystem.
	Wipe bool `json:"wipe,omitempty"`
	// Image overrides the cluster's installer. It has no tag.
	Image string `json:"image,omitempty" is:"image"`
	// Schematic overrides the cluster's schematic.
	Schematic *SchematicRef `json:"schematic,omitempty"`
}

// TalosEtcdBackup schedules snapshots of a cluster's etcd.
type TalosEtcdBackup struct {
	APIVersion string     `json:"apiVersion"`
	Kind       string     `json:"kind"`
	Metadata   ObjectMeta `json:"metadata"`
	Spec       BackupSpec `json:"spec"`
	Source     Source     `json:"-"`
}

// BackupSpec sets the schedule, destination and retention of snapshots.
type BackupSpec struct {
	// ClusterRef names the cluster to back up.
	ClusterRef ClusterRef `json:"clusterRef"`
	// Schedule is a five-field cron expression in UTC. Default "0 * * * *", hourly.
	Schedule string `json:"schedule,omitempty" is:"cron"`
	// Suspend stops snapshots and pruning.
	Suspend bool `json:"suspend,omitempty"`
	// Destination is where snapshots are stored.
	Destination BackupDestination `json:"destination"`
	// Retention sets how many snapshots are kept.
	Retention *Retention `json:"retention,omitempty"`
	// Drill is the schedule of restore drills. The default is daily.
	Drill *Drill `json:"drill,omitempty"`
	// IncludeFiles is ignored. Every backup keeps a copy of the cluster's files.
	IncludeFiles bool `json:"includeFiles,omitempty"`
}

// BackupDestination is where snapshots are stored. Set either s3 or directory.
type BackupDestination struct {
	// S3 stores snapshots in an S3 bucket.
	S3 *S3Destination `json:"s3,omitempty"`
	// Directory stores snapshots on the agent's host, at this path below its --backup-root.
	Directory string `json:"directory,omitempty" is:"directory"`
	// MustExist is ignored. A missing or empty directory always counts as a volume that is not mounted.
	MustExist bool `json:"mustExist,omitempty"`
}

// S3Destination is a bucket and a prefix in it.
type S3Destination struct {
	// Endpoint is the URL of the S3 server, without a path.
	Endpoint string `json:"endpoint" is:"s3Endpoint"`
	// Region is the bucket's region.
	Region string `json:"region,omitempty" is:"region"`
	// Bucket is the bucket's name.
	Bucket string `json:"bucket" is:"bucket"`
	// Prefix is prepended to each key, followed by a slash. Backups cannot share a prefix.
	Prefix string `json:"prefix,omitempty" is:"prefix"`
	// Credentials references a file encrypted with age. The default is the agent's own credentials.
	Credentials *FileRef `json:"credentials,omitempty"`
	// CA references a PEM file of CA certificates that verify the server.
	CA *FileRef `json:"ca,omitempty"`
	// Addressing is auto (the default), path or host.
	Addressing string `json:"addressing,omitempty" is:"addressing"`
}

// Retention sets how many snapshots are kept.
type Retention struct {
	// KeepLast is the number of most recent snapshots to keep. Default 24.
	KeepLast *int `json:"keepLast,omitempty" is:"kept"`
	// KeepDaily is the number of days for which one snapshot per day is kept. Default 7.
	KeepDaily *int `json:"keepDaily,omitempty" is:"kept"`
	// KeepWeekly is the number of weeks for which one snapshot per week is kept. Default 4.
	KeepWeekly *int `json:"keepWeekly,omitempty" is:"kept"`
}

// Drill is the schedule of restore drills.
type Drill struct {
	// Schedule is a five-field cron expression in UTC.
	Schedule string `json:"schedule" is:"cron"`
}
