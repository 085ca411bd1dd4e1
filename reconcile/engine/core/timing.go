package core

import (
	"cmp"
	"time"

	"ichor.maesh.dev/talos/health"
)

// Timing holds the durations that decisions and the gate use. Most derive from Talos, which retries
// learner promotion for 10 minutes and joining for 30. See docs/dev/decisions.md.
type Timing struct {
	// LearnerGrace is how long a learner may wait for promotion.
	LearnerGrace time.Duration
	// NamelessGrace is how long a member may stay without a name, which it gets when it starts.
	NamelessGrace time.Duration
	// MendCap is how long a repair may show no effect before it is reported as failed.
	MendCap time.Duration
	// WriterQuiet is how long a new writer waits until an inherited intent can no longer be sent.
	WriterQuiet time.Duration
	// BootstrapQuiet is the least time before a bootstrap that failed or did not arrive is retried.
	BootstrapQuiet time.Duration
	// TryTimeout is how long a tried config lives before the node reverts it.
	TryTimeout time.Duration
	// ControlPlaneTry replaces TryTimeout on control planes, where it is longer: an API server can
	// take two minutes to restart.
	ControlPlaneTry time.Duration
	// Quiet is how long all components of a machine must stay ready before it is healthy.
	Quiet time.Duration
	// ComeBack is how long a machine may take to be Ready again after a change.
	ComeBack time.Duration
	// Return is how long a machine may take to come back during a signed operation.
	Return time.Duration
	// Silent is how long a machine must be unreachable after a shutdown to count as off.
	Silent time.Duration
	// Wiped is the same for a reset that powers off, whose wipe cannot be observed.
	Wiped time.Duration
	// Patience is how long an operation waits for a precondition before it pauses.
	Patience time.Duration
	// ServiceQuiet is the minimum wait after a service restart, because Node readiness lags.
	ServiceQuiet time.Duration
	// Retry is the pause after a call that was refused.
	Retry time.Duration
	// Busy and Steady are the intervals between passes with and without work in progress. Held is
	// the maximum interval for a cluster with held machines.
	Busy, Steady, Held time.Duration
	// Inbox is the polling interval of the inbox notification, which all clusters share. InboxList
	// is how often the inbox is listed without a notification.
	Inbox, InboxList time.Duration
	// Reread is the maximum age of the cached state for an idle pass. Actions always use the
	// current stored state.
	Reread time.Duration
	// Timeouts for observing one machine, for a mutating call and for a defragmentation.
	Observe, Call, Defragment time.Duration
	// Install bounds an install. An image pull may take three times as long. Zero means the default.
	Install time.Duration
}

// DefaultTiming returns the durations that agents use.
func DefaultTiming() Timing {
	return Timing{
		LearnerGrace:    12 * time.Minute,
		NamelessGrace:   5 * time.Minute,
		MendCap:         20 * time.Minute,
		WriterQuiet:     15 * time.Second,
		BootstrapQuiet:  60 * time.Second,
		TryTimeout:      2 * time.Minute,
		ControlPlaneTry: 5 * time.Minute,
		Quiet:           health.QuietPeriod,
		ComeBack:        10 * time.Minute,
		Return:          20 * time.Minute,
		Silent:          2 * time.Minute,
		Wiped:           15 * time.Minute,
		Patience:        2 * time.Minute,
		ServiceQuiet:    15 * time.Second,
		Retry:           5 * time.Second,
		Busy:            2 * time.Second,
		Steady:          15 * time.Second,
		Held:            15 * time.Second,
		Inbox:           time.Minute,
		InboxList:       time.Hour,
		Reread:          time.Minute,
		Observe:         25 * time.Second,
		Call:            20 * time.Second,
		Install:         10 * time.Minute,
		Defragment:      10 * time.Minute,
	}
}

// TryTimeout returns how long a machine has to become healthy with a tried config.
func TryTimeout(t Timing, controlPlane bool) time.Duration {
	if !controlPlane {
		return t.TryTimeout
	}
	return max(t.TryTimeout, cmp.Or(t.ControlPlaneTry, DefaultTiming().ControlPlaneTry))
}

// Scaled divides the Talos-derived durations by n, for nodes whose time runs n times faster. Call
// timeouts and guards against other agents are unchanged, since neither the network nor agents
// speed up. Waits for real work, such as starting etcd, keep a minimum for busy hosts.
func (t Timing) Scaled(n float64) Timing {
	if n <= 1 {
		return t
	}
	for _, s := range []struct {
		duration *time.Duration
		least    time.Duration
	}{
		{&t.LearnerGrace, 4 * time.Minute}, {&t.NamelessGrace, time.Minute}, {&t.MendCap, 4 * time.Minute}, {&t.ComeBack, 2 * time.Minute},
		{&t.Return, 4 * time.Minute}, {&t.Silent, 5 * time.Second}, {&t.Wiped, 10 * time.Second}, {&t.Patience, 30 * time.Second}, {&t.ServiceQuiet, time.Second},
		{&t.TryTimeout, 30 * time.Second}, {&t.ControlPlaneTry, 45 * time.Second}, {&t.Quiet, time.Second}, {&t.BootstrapQuiet, 5 * time.Second},
		{&t.Install, time.Minute}, {&t.Retry, 0}, {&t.Inbox, 0}, {&t.InboxList, 0}, {&t.Reread, 0},
		// A pass takes real time too. Without a pause between passes, a waiting agent fills a core.
		{&t.Busy, 250 * time.Millisecond}, {&t.Steady, 750 * time.Millisecond}, {&t.Held, 750 * time.Millisecond},
	} {
		*s.duration = max(time.Duration(float64(*s.duration)/n), min(*s.duration, s.least))
	}
	return t
}

// InstallTimeout returns t.Install or its default.
func InstallTimeout(t Timing) time.Duration { return cmp.Or(t.Install, DefaultTiming().Install) }

// PullTimeout bounds an image pull, which is the slowest background call.
func PullTimeout(t Timing) time.Duration { return 3 * InstallTimeout(t) }

// LegacyUpgradeTimeout covers the one-call upgrade's own pull and drain, and the install.
func LegacyUpgradeTimeout(t Timing) time.Duration { return 2 * InstallTimeout(t) }
