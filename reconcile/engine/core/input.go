package core

import (
	"cmp"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/machineconfig/installdisk"
	"ichor.maesh.dev/talos/render"
)

// Cluster is the desired state of a cluster at one revision. Machines are sorted by name.
type Cluster struct {
	Object   *schema.TalosCluster
	Machines []*schema.TalosMachine
	Backups  []*schema.TalosEtcdBackup
	Commit   string
	// Operations are the documents in Git, whose signatures have not been verified.
	Operations []*schema.TalosOperation
	// RenderedEndpoint is the cluster endpoint in the rendered configs, or empty if they were not rendered.
	RenderedEndpoint string
}

func (c Cluster) Name() string { return c.Object.Metadata.Name }

// Machine returns the named machine, or nil.
func (c Cluster) Machine(name string) *schema.TalosMachine {
	at, found := slices.BinarySearchFunc(c.Machines, name, func(m *schema.TalosMachine, name string) int {
		return strings.Compare(m.Metadata.Name, name)
	})
	if !found {
		return nil
	}
	return c.Machines[at]
}

// Seen is a machine's observation in one pass and its comparison with the desired config.
type Seen struct {
	talos.Observation
	Config ConfigView
	// Previous compares the machine with the config that it is being rolled back to.
	Previous *ConfigView
	// Reverted is set for an unreachable machine if Git has the config that it ran before its failed change.
	Reverted bool
	outside  outsideView
}

// Leads reports whether the machine says that it is the etcd leader.
func (s Seen) Leads() bool { return s.Etcd.MemberID != 0 && s.Etcd.MemberID == s.Etcd.Leader }

// ConfigView compares a machine's configs with the desired one. Digests are the hex SHA-256 of the
// canonical form.
type ConfigView struct {
	// Problem is why the desired config cannot be rendered, or "".
	Problem string
	// Wanted, Active and Persistent are digests; empty when not known.
	Wanted, Active, Persistent string
	// Diff is the redacted diff from active to desired. BareSame is set if they match apart from
	// the ownership mark.
	Diff     string
	BareSame bool
	// Replaced is a keyed digest of the running values that Diff hides and Git lacks, or "".
	Replaced string
	// Edits has NAME:VALUE for each changed setting, separated by spaces. Both are keyed digests, and VALUE covers the name too.
	Edits string
	// Stranded describes a running service that would have no address under the desired config, or is "".
	Stranded string
	// BareFields names what differs apart from Ichor's additions, separated by commas.
	BareFields string
	// Fields names what differs, separated by commas. It is set only if Ichor did not record the
	// active config.
	Fields string
	// NeedsReboot reports whether the change takes effect only at a boot, and Why names the fields.
	NeedsReboot bool
	Why         string
	// Deferred lists the changed fields that take effect at an upgrade or never, separated by spaces.
	Deferred string
	// Synced lists those of them that a manifest sync brings into effect.
	Synced string
	// RestartsAPIServer is set if the change can restart the machine's API server.
	RestartsAPIServer bool
	// RestartsEtcd is set if applying the change without a reboot restarts the machine's etcd.
	RestartsEtcd bool
	// EtcdChanges is set if the desired config has another etcd version.
	EtcdChanges bool
	// ChangesEtcdProcess is set if it has other arguments or another image for etcd.
	ChangesEtcdProcess bool
	// Unsafe is why the desired config must not be applied to this machine.
	Unsafe string
	// Misfit is set if that is because it does not fit the machine's addresses or links, or shuts out another machine.
	Misfit bool
	Keys   KeyView
	// HarmsCluster is set if the change must not begin with this control plane. Unsafe says whether it would.
	HarmsCluster bool
	// JoinRefusal says why a first config would bring a change that the control planes are refused, or is "".
	JoinRefusal string
	// Networks has a refusal that AcceptNetworkChanges may take out of Unsafe.
	Networks NetworkChange
	// Owner is the ownership mark in the active config, or "".
	Owner string
	// Upgrade describes a pending version change: "Kubernetes v1.36.1 to v1.36.2".
	Upgrade string
	// DiskOutcome, Disk and DiskProblem are the installdisk.Prediction for a machine in maintenance mode.
	DiskOutcome       installdisk.Outcome
	Disk, DiskProblem string
	// Earlier is set if the view is of the config that a machine has lost, because Git has changed since.
	Earlier bool
	// DiskText names the install disk in a plan, also if the machine's disks were not read.
	DiskText string
	// Diagnosis is DiskProblem or Unsafe as data, if that has remedies.
	Diagnosis diag.Message
	// LinkProblem names the links that the desired config needs and the machine lacks, if its links were
	// read. LinkHarm is set if a first config must be withheld for that.
	LinkProblem string
	LinkHarm    bool
	// DeclaresKernel is set if the desired config has sysctls, sysfs values or modules.
	DeclaresKernel bool
	// ActiveSettings and WantedSettings are digests of the two configs without their versions, so that an
	// upgrade changes neither. They are empty if the config is not known.
	ActiveSettings, WantedSettings string
	// Registries lists the hosts whose mirrors, credentials or TLS settings change, separated by
	// spaces. A * stands for every host.
	Registries string
	// NodeGains and NodeLoses list the labels and taints that the desired config adds and removes, as
	// in kube.Node.Metadata, separated by spaces.
	NodeGains, NodeLoses string
	// ChangesAddresses is set if the change can give the machine other addresses or links.
	ChangesAddresses bool
	// ChangesTime is set if it changes the time servers, or how their names resolve.
	ChangesTime bool
	// ChangesPulls is set if it changes how a registry is reached or trusted.
	ChangesPulls bool
	Firewall     FirewallView
	// OldEndpoint is the host of the cluster endpoint in the active config, if the desired config has another.
	OldEndpoint string
	// ChangesManager is set if the change reconfigures the controller manager.
	ChangesManager bool
	// ManagerStaged is set if the next boot reconfigures it as well.
	ManagerStaged bool
	// ChangesKubernetes is set if it changes settings that only some Kubernetes versions may accept.
	ChangesKubernetes bool
	// InstallReboots is set if a first config has an unattended install that ends with a reboot.
	InstallReboots bool
	// Installer is the installation that Git declares.
	Installer render.Installer
	// Images are those in the active config, and Targets those that Git declares.
	Images, Targets render.Images
	// VersionIsConfig is set if the desired config has the Kubernetes images in Targets, because the cluster is new.
	VersionIsConfig bool
	// OnlyInstaller is set if the active and the desired config differ in the installer alone.
	OnlyInstaller bool
	// OnlyInstallOptions is set if they differ in the installer's options, and at most in its image besides.
	OnlyInstallOptions bool
	// OtherDisk is the disk that holds Talos, if that is not the declared install disk.
	OtherDisk string
	// NeedsTalos is the oldest release that has every document kind of the desired config.
	NeedsTalos string
	// Forecast is set once a forecast has applied a config. The observed config is then outdated.
	Forecast bool
}

// FirewallView is what the active firewalls mean for a machine.
type FirewallView struct {
	// Closed describes the needed ports that its own firewall closes to other machines. ClosesEtcd is set if one is etcd's.
	Closed     string
	ClosesEtcd bool
	// OpensEtcd is set if the desired config ends ClosesEtcd.
	OpensEtcd bool
	// ShutOut describes a needed port that another machine's firewall closes to all of its addresses, and
	// SourceShutOut one that is closed to the address that it uses.
	ShutOut, SourceShutOut string
	// InCluster is set if any machine of the cluster has a firewall.
	InCluster bool
}

// FieldHostname is in ConfigView.Why if the change renames the Kubernetes Node.
const FieldHostname = "the hostname"

// Listing is the content of a cluster's backup destinations.
type Listing struct {
	// Snapshots and Markers are names, by backup.
	Snapshots, Markers map[string][]string
	// Problem holds listing errors by backup. Such a destination may contain anything.
	Problem map[string]string
}

// Input is everything that a decision depends on.
type Input struct {
	Cluster Cluster
	// State is the stored state. Decide never modifies it.
	State *clusterstate.State
	// Seen holds the machines probed in this pass, by name.
	Seen map[string]Seen
	// Backups is nil when the destinations were not listed in this pass.
	Backups *Listing
	// Kubernetes is nil if the Kubernetes API was not queried in this pass.
	Kubernetes     *KubernetesView
	wantKubernetes bool
	outside        *Outside
	planNodes      *KubernetesView
	Gates          Gates
	Workloads      Workloads
	NextBundle     NextBundle
	// Operations is nil if the decision should ignore signed operations.
	Operations *Operations
	// Foreground is set in a run that ends by itself, such as 'ichor apply'.
	Foreground bool
	// OnlyOperations keeps other changes from starting, in a run that is for an operation.
	OnlyOperations bool
	// Unlisted is what the contract of this run has refused.
	Unlisted Unlisted
	// turn names the operation that comes before any other change.
	turn string
	Now  time.Time
	// WriterAge is the monotonic time since the takeover. If nil, State.Writer.Since is used.
	WriterAge *time.Duration
	// ages holds the monotonic age of each moment in the state. If nil, Now is used.
	ages   *Ages
	Timing Timing
	// TrustedNetworks are the networks in which a first config requires no fingerprint.
	TrustedNetworks []netip.Prefix
	// Mark is the ownership mark on managed machines: a hash of the state's location.
	Mark string
	// Deferred holds recent first config, uncordon and Node update errors by machine. Others go first.
	Deferred map[string]string
	// Sending has the nonces of the calls that this process is still making in the background.
	Sending map[string]bool
	// Restore is the result of the last restore step, or nil if this process ran none.
	Restore *RestoreView
	// NodeName and LocalAddresses identify the agent's own machine. RecoverFlags are the agent's
	// flags that 'ichor restore --recover-cluster' also needs.
	NodeName       string
	LocalAddresses []string
	RecoverFlags   string
	StateEndpoint  string // the host of the state backend, if it has one
	aside          AsideWorkers
	previous       *Previous
	promotion      Promotion
	jobResult      func(Action) JobResult
	jobs           []Action
	waits          *Waits
}

// Previous is a cluster as of the commit before the one that is being applied.
type Previous struct {
	Cluster Cluster
	// Compared reports whether a machine's stored conditions are known to reflect that commit.
	Compared func(machine string) bool
}

// SetPrevious marks the first decision on a new commit.
func (in *Input) SetPrevious(p *Previous) { in.previous = p }

// Previous returns nil unless this is the first decision on a new commit.
func (in *Input) Previous() *Previous { return in.previous }

// RequestKubernetes asks for the decision to be repeated with Input.Kubernetes set.
func (in *Input) RequestKubernetes() { in.wantKubernetes = true }

// KubernetesRequested reports whether RequestKubernetes was called.
func (in *Input) KubernetesRequested() bool { return in.wantKubernetes }

// QueueOperation records that an operation waits for the cluster lock. It precedes any rollout.
func (in *Input) QueueOperation(name string) { in.turn = cmp.Or(in.turn, name) }

// QueuedOperation returns the first operation that waits for the cluster lock, or "".
func (in *Input) QueuedOperation() string { return in.turn }

// SetAges makes timeouts use the monotonic clock instead of Input.Now.
func (in *Input) SetAges(ages *Ages) { in.ages = ages }

// Aside returns the totals of the workers that a forecast has left out.
func (in *Input) Aside() *AsideWorkers { return &in.aside }

func (in *Input) Timestamp() time.Time { return Stamp(in.Now) }

// TimeAsWriter returns the time since the current writer took over.
func (in *Input) TimeAsWriter(s *clusterstate.State) time.Duration {
	if in.WriterAge != nil {
		return *in.WriterAge
	}
	return in.Now.Sub(s.Writer.Since)
}

// Stamp normalizes a time to the form stored in the state.
func Stamp(t time.Time) time.Time { return t.UTC().Round(0).Truncate(time.Millisecond) }

func (in *Input) Record(name string) *clusterstate.MachineState {
	if m := in.State.Machines[name]; m != nil {
		return m
	}
	return &clusterstate.MachineState{}
}

func IsControlPlane(m *schema.TalosMachine) bool { return m.Spec.Role == schema.RoleControlPlane }

// Host returns an endpoint without its port.
func Host(endpoint string) string {
	if h, _, err := net.SplitHostPort(endpoint); err == nil {
		return h
	}
	return strings.Trim(endpoint, "[]")
}

// MemberHosts returns the hosts in a member's peer URLs.
func MemberHosts(m talos.EtcdMember) []string {
	var hosts []string
	for _, u := range m.PeerURLs {
		_, rest, found := strings.Cut(u, "://")
		if !found {
			rest = u
		}
		hosts = append(hosts, Host(strings.TrimSuffix(rest, "/")))
	}
	return hosts
}

func HexID(id uint64) string { return strconv.FormatUint(id, 16) }

// Observes reports whether the cluster is in observe mode.
func (in *Input) Observes() bool { return in.Cluster.Object.Spec.Observes() }

// Paused returns the pause reason of a cluster or machine, and whether it is paused.
func Paused(meta schema.ObjectMeta) (string, bool) {
	reason, is := meta.Annotations[schema.AnnotationPaused]
	return reason, is
}

func ContainsAny(list, wanted []string) bool {
	return slices.ContainsFunc(list, func(s string) bool { return slices.Contains(wanted, s) })
}

// MemberKey parses a State.Joins key as a hex member ID. It returns false for machine keys.
func MemberKey(key string) (uint64, bool) {
	id, err := strconv.ParseUint(key, 16, 64)
	return id, err == nil
}

// SortMachines sorts machines by name.
func SortMachines(machines []*schema.TalosMachine) {
	slices.SortFunc(machines, func(a, b *schema.TalosMachine) int { return strings.Compare(a.Metadata.Name, b.Metadata.Name) })
}

// names returns the sorted names of the machines in Git or the state.
func (in *Input) names() []string {
	names := xslices.Map(in.Cluster.Machines, func(m *schema.TalosMachine) string { return m.Metadata.Name })
	for name := range in.State.Machines {
		if in.Cluster.Machine(name) == nil {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// UUID returns a machine's UUID from Git, falling back to the state.
func (in *Input) UUID(name string) string {
	if m := in.Cluster.Machine(name); m != nil {
		return m.Spec.UUID
	}
	return in.Record(name).UUID
}

func (in *Input) Endpoint(name string) string {
	if m := in.Cluster.Machine(name); m != nil {
		return m.Spec.Endpoint
	}
	return in.Record(name).Address
}

// nodeIs reports whether the agent's Node has one of the names.
func (in *Input) nodeIs(names ...string) bool {
	return in.NodeName != "" && slices.ContainsFunc(names, func(name string) bool { return strings.EqualFold(name, in.NodeName) })
}

// OwnMachine returns the machine that the agent runs on, or "". Git takes precedence over what
// machines report, and control planes over workers, so that a compromised worker cannot trick the
// agent into wiping its own machine.
func OwnMachine(in *Input) string {
	for _, m := range in.Cluster.Machines {
		if in.nodeIs(m.Metadata.Name, m.Spec.Hostname, Host(m.Spec.Endpoint)) || slices.Contains(in.LocalAddresses, Host(m.Spec.Endpoint)) {
			return m.Metadata.Name
		}
	}
	worker := ""
	for _, m := range in.Cluster.Machines {
		name := m.Metadata.Name
		seen, _ := in.Observed(name)
		if !in.nodeIs(seen.Hostname, in.Record(name).Hostname) && !ContainsAny(in.LocalAddresses, seen.Addresses) {
			continue
		}
		if IsControlPlane(m) {
			return name
		}
		worker = cmp.Or(worker, name)
	}
	return worker
}
