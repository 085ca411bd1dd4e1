package schema

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"net"
	"net/netip"
	"strconv"
	"strings"
	"time"
)

// Default values. Accessor methods apply them; Load does not, so objects are displayed as written.
const (
	// DefaultContract is the version contract of a cluster that sets none. It is fixed for this API
	// version, because following talosVersion would change every machine's config on upgrade.
	DefaultContract = "v1.13"
	// DefaultBackupSchedule is hourly, on the hour, in UTC.
	DefaultBackupSchedule = "0 * * * *"
	// DefaultDrillSchedule is daily, between two hourly snapshots.
	DefaultDrillSchedule = "30 4 * * *"
	// DefaultKeepLast, DefaultKeepDaily and DefaultKeepWeekly apply to each field of retention that is not given.
	DefaultKeepLast   = 24
	DefaultKeepDaily  = 7
	DefaultKeepWeekly = 4
	// DefaultDrainTimeout bounds a drain when rollout.drain.timeout is not given.
	DefaultDrainTimeout = 10 * time.Minute
	// TalosPort is the default port of a machine endpoint.
	TalosPort = 50000
)

// ClusterID returns the spec.id for a secrets bundle: the first 16 hex digits of
// SHA-256("ichor.maesh.dev/cluster/v1" + bundleClusterID).
func ClusterID(bundleClusterID string) string {
	sum := sha256.Sum256([]byte("ichor.maesh.dev/cluster/v1" + bundleClusterID))
	return hex.EncodeToString(sum[:8])
}

// ControlPlanesSchedulable reports whether workloads may run on control planes. The default is
// true.
func (c ClusterSpec) ControlPlanesSchedulable() bool {
	return c.ControlPlane.Schedulable == nil || *c.ControlPlane.Schedulable
}

// ContractVersion returns the Talos version used for config generation: Contract or
// [DefaultContract].
func (c ClusterSpec) ContractVersion() string {
	return cmp.Or(c.Contract, DefaultContract)
}

// DisablesKubeProxy reports whether kubeProxy is false. It does not consider patches.
func (n NetworkSpec) DisablesKubeProxy() bool { return n.KubeProxy != nil && !*n.KubeProxy }

// RebootPolicy returns Reboots. The default is [RebootsWindow] if there are windows, and otherwise [RebootsAutomatic].
func (r RolloutSpec) RebootPolicy() RebootPolicy {
	if len(r.Windows) > 0 {
		return cmp.Or(r.Reboots, RebootsWindow)
	}
	return cmp.Or(r.Reboots, RebootsAutomatic)
}

// Limit returns the drain timeout, or [DefaultDrainTimeout] if it is unset.
func (d DrainSpec) Limit() time.Duration {
	if d.Timeout <= 0 {
		return DefaultDrainTimeout
	}
	return time.Duration(d.Timeout)
}

// Address returns the host:port of the machine's Talos API, for net.Dial.
func (m MachineSpec) Address() string {
	host, port := splitEndpoint(m.Endpoint)
	if port == "" {
		port = strconv.Itoa(TalosPort)
	}
	return net.JoinHostPort(host, port)
}

// Host returns the endpoint's IP address or DNS name, without port or brackets.
func (m MachineSpec) Host() string {
	host, _ := splitEndpoint(m.Endpoint)
	return host
}

// splitEndpoint takes "host", "host:port", "1.2.3.4", "fd00::1", "[fd00::1]" or "[fd00::1]:port" apart.
func splitEndpoint(endpoint string) (host, port string) {
	if _, err := netip.ParseAddr(endpoint); err == nil {
		return endpoint, ""
	}
	if host, port, err := net.SplitHostPort(endpoint); err == nil {
		return host, port
	}
	return strings.TrimSuffix(strings.TrimPrefix(endpoint, "["), "]"), ""
}

// Cron returns Schedule, or [DefaultBackupSchedule] if it is unset.
func (b BackupSpec) Cron() string {
	return cmp.Or(b.Schedule, DefaultBackupSchedule)
}

// DrillCron returns the schedule of drills, or [DefaultDrillSchedule] if it is unset.
func (b BackupSpec) DrillCron() string {
	if b.Drill == nil {
		return DefaultDrillSchedule
	}
	return b.Drill.Schedule
}

// Kept returns the number of most recent, daily and weekly snapshots to keep.
func (b BackupSpec) Kept() (last, daily, weekly int) {
	r := cmp.Or(b.Retention, &Retention{})
	last = *cmp.Or(r.KeepLast, new(DefaultKeepLast))
	daily = *cmp.Or(r.KeepDaily, new(DefaultKeepDaily))
	weekly = *cmp.Or(r.KeepWeekly, new(DefaultKeepWeekly))
	return last, daily, weekly
}

// AddressingStyle returns the bucket addressing style: auto (the default), path or host.
func (s S3Destination) AddressingStyle() string {
	return cmp.Or(s.Addressing, "auto")
}

// ThenAction returns what a machine does after its removal: powerOff (the default) or reboot.
func (n NodeOperation) ThenAction() string {
	return cmp.Or(n.Then, "powerOff")
}

// BumpsRevision reports whether the snapshot's revision is raised before the upload. The default is
// true.
func (r RestoreOperation) BumpsRevision() bool { return r.RevisionBump == nil || *r.RevisionBump }

// SeverityOrError returns the rule's severity, which defaults to "error".
func (r Rule) SeverityOrError() string {
	return cmp.Or(r.Severity, "error")
}
