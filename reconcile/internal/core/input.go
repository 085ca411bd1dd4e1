package core

import (
	"cmp"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/talos"
)

// Cluster is what one revision wants of one cluster. Machines are sorted by name.
type Cluster struct {
	Object   *schema.TalosCluster
	Machines []*schema.TalosMachine
	Backups  []*schema.TalosEtcdBackup
	Commit   string
}

// Name is the cluster's name.
func (c Cluster) Name() string { return c.Object.Metadata.Name }

// Machine gives the machine with that name, or nil.
func (c Cluster) Machine(name string) *schema.TalosMachine {
	at, found := slices.BinarySearchFunc(c.Machines, name, func(m *schema.TalosMachine, name string) int {
		return strings.Compare(m.Metadata.Name, name)
	})
	if !found {
		return nil
	}
	return c.Machines[at]
}

// Seen is what one pass knows of one machine: what it showed, and how that compares with what it should run.
type Seen struct {
	talos.Observation
	Config ConfigView
	// Previous compares the machine with the config that it is being rolled back to.
	Previous *ConfigView
}

// ConfigView compares a machine's configs with the one it should run. Digests are SHA-256 (hex) of the canonical form.
type ConfigView struct {
	// Problem is why the wanted config can't be rendered. Empty when it can.
	Problem string
	// Wanted, Active and Persistent are digests; empty when not known.
	Wanted, Active, Persistent string
	// Diff is the redacted difference from active to wanted; empty when there is none. BareSame is that there is none but Ichor's own mark.
	Diff     string
	BareSame bool
	// NeedsReboot reports whether the change takes effect only at a boot, and Why names the fields.
	NeedsReboot bool
	Why         string
	// Deferred lists the changed fields that take effect at an upgrade or never, separated by spaces.
	Deferred string
	// Unsafe is why the desired config must not be applied to this machine.
	Unsafe string
	// Owner is the state's mark that the active config bears; empty when none.
	Owner string
	// Upgrade names a version that Git wants and the machine doesn't run: "Kubernetes v1.36.1 to v1.36.2".
	Upgrade string
	// DiskProblem is why the first install would be refused: the disk isn't there, or holds something. Disk is the one chosen.
	Disk, DiskProblem string
}

// Listing is what the destinations of a cluster's backups hold.
type Listing struct {
	// Snapshots and Markers are names, by backup.
	Snapshots, Markers map[string][]string
	// Problem is why a destination could not be listed, by backup. Such a destination may hold anything.
	Problem map[string]string
}

// Input is everything that a decision is made of.
type Input struct {
	Cluster Cluster
	// State is what is remembered. Decide never changes it.
	State *statefile.State
	// Seen holds one entry for each machine that was looked at, by name. A machine without one was not.
	Seen map[string]Seen
	// Backups is nil when the destinations were not listed in this pass.
	Backups *Listing
	// Kubernetes is nil when the Kubernetes API was not looked at in this pass.
	Kubernetes *KubernetesView
	// wantKubernetes is set by what would need a look at the Kubernetes API.
	wantKubernetes bool
	// Operations is nil where signed operations are none of the decision's business.
	Operations *Operations
	// turn names the operation that comes before any other change.
	turn string
	Now  time.Time
	// WriterAge is how long this process has been the writer, by a clock that nobody sets; nil: as State.Writer.Since says.
	WriterAge *time.Duration
	// ages are how long this process has known of each moment of the state; nil: as Now says.
	ages   map[timeMark]momentAge
	Timing Timing
	// TrustedNetworks are those in which a machine in maintenance mode gets its first config without a fingerprint.
	TrustedNetworks []netip.Prefix
	// Mark is the hash of the state's location that managed machines bear.
	Mark string
	// Deferred are machines whose first config or Node update failed a moment ago, and why: the others come first.
	Deferred map[string]string
	// Restore is what the last step of a restore left; nil where this process made none.
	Restore *RestoreView
	// NodeName and LocalAddresses tell the machine that the agent runs on, RecoverFlags is what 'ichor restore --recover-cluster' needs
	// besides, as this agent was given it.
	NodeName       string
	LocalAddresses []string
	RecoverFlags   string
	// aside are workers that a forecast looks at later.
	aside AsideWorkers
}

// RequestKubernetes asks for the decision to be repeated with Input.Kubernetes set.
func (in *Input) RequestKubernetes() { in.wantKubernetes = true }

// KubernetesRequested reports whether RequestKubernetes was called.
func (in *Input) KubernetesRequested() bool { return in.wantKubernetes }

// QueueOperation records that an operation waits for the cluster lock. It precedes any rollout.
func (in *Input) QueueOperation(name string) { in.turn = cmp.Or(in.turn, name) }

// QueuedOperation returns the first operation that waits for the cluster lock, or "".
func (in *Input) QueuedOperation() string { return in.turn }

// SetAges makes timeouts use the monotonic clock instead of Input.Now.
func (in *Input) SetAges(ages map[timeMark]momentAge) { in.ages = ages }

// Aside returns the totals of the workers that a forecast has left out.
func (in *Input) Aside() *AsideWorkers { return &in.aside }

func (in *Input) Timestamp() time.Time { return Stamp(in.Now) }

// TimeAsWriter is how long the present writer has been that.
func (in *Input) TimeAsWriter(s *statefile.State) time.Duration {
	if in.WriterAge != nil {
		return *in.WriterAge
	}
	return in.Now.Sub(s.Writer.Since)
}

// Stamp is a time in the form in which the state keeps it.
func Stamp(t time.Time) time.Time { return t.UTC().Round(0).Truncate(time.Millisecond) }

func (in *Input) Record(name string) *statefile.MachineState {
	if m := in.State.Machines[name]; m != nil {
		return m
	}
	return &statefile.MachineState{}
}

func IsControlPlane(m *schema.TalosMachine) bool { return m.Spec.Role == schema.RoleControlPlane }

// Host is the address part of an endpoint.
func Host(endpoint string) string {
	if h, _, err := net.SplitHostPort(endpoint); err == nil {
		return h
	}
	return strings.Trim(endpoint, "[]")
}

// MemberHosts are the addresses in a member's peer URLs.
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

// Paused gives the reason why a cluster or machine is left alone, and whether it is.
func Paused(meta schema.ObjectMeta) (string, bool) {
	reason, is := meta.Annotations[schema.AnnotationPaused]
	return reason, is
}

func ContainsAny(list, wanted []string) bool {
	return slices.ContainsFunc(list, func(s string) bool { return slices.Contains(wanted, s) })
}

// MemberKey reads a key of State.Joins: a member's hex ID. Keys that name a machine give false.
func MemberKey(key string) (uint64, bool) {
	id, err := strconv.ParseUint(key, 16, 64)
	return id, err == nil
}

// SortMachines sorts machines by name.
func SortMachines(machines []*schema.TalosMachine) {
	slices.SortFunc(machines, func(a, b *schema.TalosMachine) int { return strings.Compare(a.Metadata.Name, b.Metadata.Name) })
}

// names are the machines in Git and those that only the state knows, sorted.
func (in *Input) names() []string {
	var names []string
	for _, m := range in.Cluster.Machines {
		names = append(names, m.Metadata.Name)
	}
	for name := range in.State.Machines {
		if in.Cluster.Machine(name) == nil {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// UUID is the UUID of a machine by Git, else by the state.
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

// nodeIs says whether the Node that the agent runs on bears one of these names.
func (in *Input) nodeIs(names ...string) bool {
	return in.NodeName != "" && slices.ContainsFunc(names, func(name string) bool { return strings.EqualFold(name, in.NodeName) })
}

// OwnMachine is the machine that the agent runs on; empty where it is none of the cluster's. Git's word goes before what machines say of
// themselves, and a control plane's before a worker's: a worker that was broken into must not hide from the agent that it would wipe itself.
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
		if worker == "" {
			worker = name
		}
	}
	return worker
}

// Targets are the machines that a look at a cluster is for: those in Git, and those that only the state knows.
func Targets(c Cluster, s *statefile.State) []talos.Target {
	var targets []talos.Target
	for _, m := range c.Machines {
		targets = append(targets, talos.Target{Name: m.Metadata.Name, Endpoint: m.Spec.Endpoint, ControlPlane: IsControlPlane(m)})
	}
	for name, m := range s.Machines {
		if c.Machine(name) == nil && m.Address != "" && !m.Removed {
			targets = append(targets, talos.Target{Name: name, Endpoint: m.Address, ControlPlane: m.Role == string(schema.RoleControlPlane)})
		}
	}
	return targets
}
