package recovery

import (
	"time"

	"ichor.maesh.dev/talos/health"
)

// Timing holds the intervals and timeouts of a recovery, in real time.
type Timing struct {
	// Look is the interval between observations.
	Look time.Duration
	// Call is the timeout of one call to a machine. Uploads get an extra second per MiB.
	Call time.Duration
	// Fresh is the maximum age of an intent when its call is sent. Settle is how long a new driver
	// waits before assuming that a predecessor's call can no longer arrive, and must be well above
	// Fresh.
	Fresh, Settle time.Duration
	// Retry is the delay before retrying a refused or failed call.
	Retry time.Duration
	// Config is how long a machine may take to leave maintenance mode after it took its config.
	Config time.Duration
	// Again is the delay before repeating a reset that has had no visible effect on the same boot.
	Again time.Duration
	// Trace is how long a recover call may show no effect before it is considered lost.
	Trace time.Duration
	// Broken is how long a machine may have etcd data while its etcd is stopped or keeps exiting.
	Broken time.Duration
	// Servers is the longest wait for API servers to exit on machines that left etcd. The kubelet
	// checks every 20 seconds and allows 30 seconds for termination.
	Servers time.Duration
	// Serves is how long to wait for the Kubernetes API before skipping the steps that need it.
	Serves time.Duration
	// Learner and Nameless are the minimum ages at which a learner or unnamed member is removed.
	// Talos retries promotion for ten minutes.
	Learner, Nameless time.Duration
	// Leave bounds the call with which a machine leaves etcd: Talos itself takes up to nine
	// minutes.
	Leave time.Duration
	// Standing is the age after which an unresolved intent in the cluster's state is ignored.
	Standing time.Duration
	// Converge is how long surviving kubelets and pods may make no progress before the restore
	// reports that and ends.
	Converge time.Duration
	// Quiet is how long a machine must stay healthy before the restore ends.
	Quiet time.Duration
	// Recover limits the time until the target has recovered, and All the entire restore. Both
	// count from the start or the last resume, and neither ends it within Recover of a leave, reset,
	// recovery or reboot.
	Recover, All time.Duration
}

// DefaultTiming returns the default intervals and timeouts.
func DefaultTiming() Timing {
	return Timing{
		Look: 2 * time.Second, Call: 30 * time.Second, Fresh: 5 * time.Second, Settle: 15 * time.Second, Retry: 10 * time.Second,
		Config: 10 * time.Minute, Again: 10 * time.Minute, Trace: time.Minute, Broken: 5 * time.Minute, Standing: 10 * time.Minute,
		Servers: 2 * time.Minute, Serves: 10 * time.Minute, Leave: 9 * time.Minute, Converge: 10 * time.Minute,
		Learner: 12 * time.Minute, Nameless: 5 * time.Minute, Quiet: health.QuietPeriod,
		Recover: time.Hour, All: 150 * time.Minute,
	}
}

// How often a thing is done again before a person must look.
const (
	maxConfigs    = 3
	maxResets     = 5
	maxBroken     = 2
	maxRecoveries = 5
	maxReboots    = 3
	maxLeaves     = 8
	maxRemovals   = 5
)

// Scaled adapts t to simulated machines that run n times faster. It shortens the durations that
// depend on machine speed, but not those that cover real work or guard against other processes.
func (t Timing) Scaled(n float64) Timing {
	if n <= 1 {
		return t
	}
	for _, s := range []struct {
		duration *time.Duration
		least    time.Duration
	}{{&t.Look, 50 * time.Millisecond}, {&t.Retry, 200 * time.Millisecond}, {&t.Config, time.Minute}, {&t.Again, time.Minute},
		{&t.Servers, 10 * time.Second}, {&t.Serves, 20 * time.Second}, {&t.Learner, time.Minute}, {&t.Nameless, time.Minute}, {&t.Converge, time.Minute},
		{&t.Quiet, time.Second}} {
		*s.duration = max(time.Duration(float64(*s.duration)/n), min(*s.duration, s.least))
	}
	return t
}
