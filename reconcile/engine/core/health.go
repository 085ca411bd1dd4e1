package core

import (
	"fmt"
	"time"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/health"
)

// RunsReady reports whether every component is ready in this observation. Use it to decide what is
// available now. To report success, use Unhealthy, which also requires the quiet period.
func RunsReady(seen Seen) bool { return len(Problems(seen)) == 0 }

// Unhealthy returns why a machine is not healthy, or "" if it is.
func Unhealthy(in *Input, s *clusterstate.State, name string) string {
	seen, _ := in.Observed(name)
	if problems := Problems(seen); len(problems) > 0 {
		return problems.String()
	}
	memory := s.Machines[name]
	if memory == nil || memory.Unhealthy == nil {
		return ""
	}
	if AwaitsLease(in, s, name) {
		return "its kubelet has not renewed its Node's lease since the machine became ready"
	}
	return fmt.Sprintf("its components are ready and must stay ready for %s", in.Timing.Quiet)
}

// AwaitsLease reports whether a machine lacks only a renewal of its Node's lease to be healthy.
func AwaitsLease(in *Input, s *clusterstate.State, name string) bool {
	memory := s.Machines[name]
	if memory == nil || memory.Unhealthy == nil || memory.Unhealthy.QuietSince.IsZero() {
		return false
	}
	seen, _ := in.Observed(name)
	quiet := in.Elapsed(memory.Unhealthy.QuietSince)
	return quiet >= in.Timing.Quiet && !leaseRenewed(in, seen, quiet) && len(Problems(seen)) == 0
}

// TrackHealth advances a machine's quiet period. It must run before the boot ID is recorded.
func TrackHealth(in *Input, name string, memory *clusterstate.MachineState) {
	if m := in.Cluster.Machine(name); m == nil || !m.Spec.Approved || memory.Removed {
		memory.Unhealthy = nil
		return
	}
	seen, _ := in.Observed(name)
	if seen.Mode != talos.ModeConfigured {
		memory.Unhealthy = &clusterstate.Unhealthy{}
		return
	}
	ready := RunsReady(seen)
	rebooted := memory.BootID != "" && seen.BootID != "" && memory.BootID != seen.BootID
	var record clusterstate.Unhealthy
	switch {
	case rebooted:
	case memory.Unhealthy != nil:
		record = *memory.Unhealthy
	case ready && !justRestarted(in, seen):
		return
	}
	if record.Since.IsZero() {
		record.Since = in.Timestamp()
	}
	if instance := health.Instance(seen.Observation); !ready {
		record.QuietSince = time.Time{}
		record.Instance = ""
	} else if record.Instance != instance {
		record.QuietSince = in.Timestamp()
		record.Instance = instance
	}
	memory.Unhealthy = &record
	if quiet := in.Elapsed(record.QuietSince); ready && quiet >= in.Timing.Quiet && leaseRenewed(in, seen, quiet) {
		memory.Unhealthy = nil
	}
}

// RestartQuietPeriod makes a machine prove its health again, even if no component restarts.
func RestartQuietPeriod(in *Input, name string, memory *clusterstate.MachineState) {
	if memory.Unhealthy == nil {
		memory.Unhealthy = &clusterstate.Unhealthy{}
	}
	TrackHealth(in, name, memory)
}

// justRestarted detects a restart between two observations of a healthy machine. It compares two
// machines' clocks, so it may only start a quiet period, never end one.
func justRestarted(in *Input, seen Seen) bool {
	age := in.Now.Sub(health.LastStart(seen.Observation))
	return age >= 0 && age < in.Timing.Quiet
}

// FailingFor reports whether a machine responds, fails now, and has not been healthy in this boot
// for at least limit.
func FailingFor(in *Input, s *clusterstate.State, name string, limit time.Duration) bool {
	memory := s.Machines[name]
	if memory == nil || memory.Unhealthy == nil || memory.Unhealthy.Since.IsZero() {
		return false
	}
	seen, _ := in.Observed(name)
	return StaysUp(seen.Stage) && seen.Refused == "" && !RunsReady(seen) && in.Elapsed(memory.Unhealthy.Since) >= limit
}

// Booting reports whether a machine is in the normal course of a boot. That of a control plane lasts
// until its etcd has a quorum, so the time is limited.
func Booting(in *Input, s *clusterstate.State, name string) bool {
	seen, _ := in.Observed(name)
	limit := 2 * in.Timing.Patience
	if seen.Stage == "running" && talos.ManagesEtcdMembership(seen.TalosVersion) {
		// That stage says nothing about etcd.
		awaitsEtcd := seen.Etcd.Service != "" && seen.Etcd.ServiceHealthy != fact.Yes
		return awaitsEtcd && !seen.BootedAt.IsZero() && in.Now.Sub(seen.BootedAt) < limit
	}
	return seen.Stage == "booting" && !FailingFor(in, s, name, limit)
}

// NeedsRepair reports whether a machine has failed for too long to be merely starting. A change
// may be what fixes it, so the change must not wait for it to be healthy.
func NeedsRepair(in *Input, s *clusterstate.State, name string) bool {
	return FailingFor(in, s, name, in.Timing.Patience)
}

// RecentlyUnhealthy reports whether a machine responds and is not healthy, but may merely be starting.
func RecentlyUnhealthy(in *Input, s *clusterstate.State, name string) bool {
	record := s.Machines[name].Unhealthy
	return record != nil && !record.Since.IsZero() && in.Elapsed(record.Since) < in.Timing.Patience
}

// OtherAPIServerDown returns why the API server on name must not be interrupted, or diag.None.
func OtherAPIServerDown(in *Input, s *clusterstate.State, controlPlanes []string, name string) diag.Message {
	if seen, _ := in.Observed(name); Problems(seen).Has(health.APIServer) {
		return diag.None
	}
	for _, other := range controlPlanes {
		seen, _ := in.Observed(other)
		problems := Problems(seen)
		switch why := Unhealthy(in, s, other); {
		case other == name || why == "":
		case problems.Has(health.APIServer), problems.Has(health.Unknown):
			return diag.Newf("the API server on %s must be ready first (%s)", other, why).With(Inspect(in, other))
		case len(problems) == 0:
			return diag.Newf("%s must be healthy first (%s)", other, why)
		}
	}
	return diag.None
}
