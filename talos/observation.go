package talos

import (
	"strings"
	"time"

	blockpb "github.com/siderolabs/talos/pkg/machinery/api/resource/definitions/block"
	"github.com/siderolabs/talos/pkg/machinery/config"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/talos/links"
	"ichor.maesh.dev/talos/render"
)

// Mode is the mode in which a machine's API runs.
type Mode string

// API modes. ModeUnknown means that there was no response or that it matched neither mode.
const (
	ModeUnknown     Mode = ""
	ModeMaintenance Mode = "maintenance"
	ModeConfigured  Mode = "configured"
)

// cordonAnnotation marks the Nodes that Ichor has cordoned.
const cordonAnnotation = "ichor.maesh.dev/cordoned-by"

// Observation is the observed state of one machine. Parts that could not be read are unknown or
// nil, and Problem explains why.
type Observation struct {
	At   time.Time
	Mode Mode
	// FoundAt is the fallback at which Locate found the machine, or "".
	FoundAt string
	// Problem is the redacted reason why some or all of the state could not be read, or empty.
	Problem string
	// Refused is the part of Problem that the machine has refused to show. What those reads would
	// have filled in is then no fact, and the machine's health is unknown.
	Refused string
	// DialProblem is why no connection was established, without the machine's name and address;
	// scrubbed.
	DialProblem string
	// Unwitnessed reports that the machine is silent behind a proxy that is not known to work. Such
	// silence is no evidence that the machine is off.
	Unwitnessed bool
	// ClientCertificateRequired reports that the machine rejected the connection for lack of a
	// certificate from its own CA.
	ClientCertificateRequired bool
	// Fingerprint identifies the certificate presented in maintenance mode.
	Fingerprint string
	// UUID is empty if it was not read, or if the reply to another read was lost.
	UUID string
	// InContainer is set if a configured machine has no system UUID because it is a container. UUID is then
	// derived from its node identity. Such a machine can only be observed and backed up.
	InContainer bool
	// BootID is empty in maintenance mode, where it can't be read.
	BootID string
	// BootedAt is when that boot began, by the observer's clock. It is zero if it was not read.
	BootedAt  time.Time
	Stage     string // machine status: maintenance, installing, booting, running, rebooting, resetting, ...
	Ready     bool   // meaningful only when booting or running
	Unmet     []string
	Hostname  string
	Addresses []string
	// External are those of Addresses that no link has, such as a cloud's public address behind NAT.
	External []string
	// AddressLinks has the link of each of Addresses. It is read only if there are several.
	AddressLinks map[string]AddressLink
	TalosVersion string
	MachineType  string
	// Active is the running config, and Persistent is the config for the next boot. They are nil if
	// not read. A machine that booted from disk reports no Persistent until a config is applied;
	// until then, its next boot uses the config that it started with.
	Active, Persistent config.Provider
	// ActiveDigest and PersistentDigest are their Digest; empty when not read.
	ActiveDigest, PersistentDigest string
	// BootEntries are read only from a configured machine.
	BootEntries BootEntries
	// Services are the registered Talos services.
	Services []Service
	// EphemeralMounted reports whether the EPHEMERAL volume is mounted at /var.
	EphemeralMounted fact.Fact
	Etcd             EtcdObservation
	Disks            []Disk
	// Discovery is what cluster discovery lists: it lags up to 30 minutes. Nil when not read.
	Discovery []DiscoveredMember
	// Volumes are those that the active config declares.
	Volumes []Volume
	// NodeReady is the readiness of the machine's Kubernetes Node, as the machine reports it. A
	// machine that has lost the API keeps its last value.
	NodeReady fact.Fact
	// Unschedulable is whether that Node is cordoned.
	Unschedulable fact.Fact
	// CordonedBy is the owner in that Node's annotation ichor.maesh.dev/cordoned-by, or "".
	CordonedBy string
	// StaticPods and APIServer describe the Kubernetes components of a configured control plane.
	StaticPods []StaticPod
	APIServer  Readyz
	// KubeletOutdated reports that Talos has not shown a kubelet definition for the active config.
	KubeletOutdated bool
	// EtcdOutdated reports that Talos has not started etcd with the settings and CAs of the active
	// config. It is never set for a release that reads them only at boot.
	EtcdOutdated bool
	// ServingCertificate reports whether a kubelet that requests its serving certificate from the
	// cluster's CA has one. It is unknown for a kubelet that signs its own.
	ServingCertificate fact.Fact
	// Installation describes the boot image while the machine is in maintenance mode.
	Installation render.Installation
	// SystemDisk holds Talos. It is nil if there is none, or if it was not read.
	SystemDisk *Disk
	// KubeletImage is in Talos's definition of the kubelet, and ProxyImage in a control plane's
	// kube-proxy manifest. They are empty if unknown.
	KubeletImage, ProxyImage string
	// Manifests are read on control planes.
	Manifests ManifestDigests
	// Preinstalled is read in maintenance mode. It is Yes if Talos is on a disk already, as with a
	// disk image, so that a first config runs no installer; and No for an ISO or network boot.
	Preinstalled fact.Fact
	// Unattended is the state of a first install on Talos 1.14 and later.
	Unattended UnattendedInstall
	// Keys has the encrypted volumes that are open, by ID. It is nil if there are none or the read failed.
	Keys map[string]OpenedVolume
	// Kernel says whether each declared sysctl, sysfs value and module is in effect. It is nil if that
	// was not read. Before Talos 1.14, a module that is not listed may be built in, and is Unknown.
	Kernel map[string]fact.Fact
	// Links is read in maintenance mode, and if Target.Links is set.
	Links *links.Inventory
	// LinksUnread is set if reading them failed. Problem has the cause.
	LinksUnread bool
}

// Service is a Talos service, such as etcd, kubelet or trustd.
type Service struct {
	ID string
	// State is as Talos names it: Waiting, Preparing, Running, Finished, Failed, ...
	State   string
	Message string
	Healthy fact.Fact
	// Changed is when it came into this state, by the machine's clock.
	Changed time.Time
	// Started is when the service last started, by the machine's clock. It is zero if the service
	// is not running or its start is not among the last 64 events, which is all that Talos keeps.
	Started time.Time
	// Loaded is the time of the oldest event. It changes when Talos replaces the service, as a
	// bootstrap does with etcd, and when Talos drops that event.
	Loaded time.Time
}

// ServiceNamed returns the service with the given ID and reports whether it was found.
func ServiceNamed(services []Service, id string) (Service, bool) {
	for _, service := range services {
		if service.ID == id {
			return service, true
		}
	}
	return Service{}, false
}

// EtcdObservation is the observed state of etcd on a control plane.
type EtcdObservation struct {
	// Data reports whether /var/lib/etcd holds member data. It is No only if the machine is
	// configured, is booting or running, and has EPHEMERAL and ETCD mounted. Otherwise a missing
	// directory yields Unknown.
	Data fact.Fact
	// Service is the service's state as Talos names it (Waiting, Preparing, Running, Finished,
	// Failed, ...), empty when unknown.
	Service        string
	ServiceMessage string
	ServiceHealthy fact.Fact
	// MemberID is the ID of the local member, or zero if unknown.
	MemberID uint64
	Leader   uint64
	Learner  bool
	Errors   []string
	// Alarms is read only if the status has errors. It is nil if not read.
	Alarms []EtcdAlarm
	// DBSize is the size of the database file in bytes, and DBSizeInUse is the part in use.
	// Defragmentation frees the difference.
	DBSize, DBSizeInUse int64
	// Version is that of the binary, such as v3.6.12, and StorageVersion that of the data, such as
	// v3.6.0. They are empty if unknown.
	Version, StorageVersion string
	// RaftIndex and RaftApplied tell whether the member has caught up.
	RaftIndex, RaftApplied uint64
	// Members is the result of a linearizable read. It is nil if etcd returned none within 10
	// seconds; see MembersProblem.
	Members        []EtcdMember
	MembersProblem string
	// JoinAddresses are the addresses at which Talos looks for a member. They are read only while the service is Preparing.
	JoinAddresses []string
}

// EtcdMember is an entry of the member list. A nameless member is one that was added and never
// started.
type EtcdMember struct {
	ID       uint64
	Name     string
	PeerURLs []string
	Learner  bool
}

// EtcdAlarm is an alarm raised by a member. It remains active until it is disarmed.
type EtcdAlarm struct {
	Member uint64
	Kind   string // NOSPACE or CORRUPT
}

// Disk describes a machine's disk and its contents.
type Disk struct {
	Path     string
	Size     uint64
	Model    string
	Serial   string
	WWID     string
	ReadOnly bool
	// Symlinks and the following attributes are used by disk selectors and by-id paths.
	Symlinks                           []string
	Modalias, UUID, BusPath, Transport string
	Rotational, CDROM                  bool
	// Contents lists any partitions and file systems discovered on the disk.
	Contents []string
	// Layout is nil unless Target.Layouts is set and Talos has probed the disk.
	Layout *Layout
}

// PartitionOf returns the partition label in an entry of Disk.Contents, or "", and whether it has data.
func PartitionOf(content string) (label string, holds bool) {
	if words := strings.Fields(content); len(words) > 1 && words[0] == "partition" {
		return words[1], len(words) > 2
	}
	return "", false
}

// DiscoveredMember is a machine that cluster discovery knows.
type DiscoveredMember struct {
	Name        string
	Addresses   []string
	MachineType string
}

// Spec returns the disk as Talos's selectors see it.
func (d Disk) Spec() *blockpb.DiskSpec {
	return &blockpb.DiskSpec{
		DevPath: d.Path, Size: d.Size, Model: d.Model, Serial: d.Serial, Modalias: d.Modalias, Wwid: d.WWID, BusPath: d.BusPath,
		Transport: d.Transport, Rotational: d.Rotational, Readonly: d.ReadOnly, Cdrom: d.CDROM, Uuid: d.UUID, Symlinks: d.Symlinks,
	}
}

// RenamesNode reports whether a config can give a configured machine another Kubernetes Node.
func (o Observation) RenamesNode(desired config.Provider) bool {
	from, to := render.NodeName(o.Active), render.NodeName(desired)
	if from == "" { // The hostname is automatic, and the config may only make it static.
		label, _, _ := strings.Cut(to, ".")
		return to != "" && !strings.EqualFold(label, o.Hostname)
	}
	return from != to
}
