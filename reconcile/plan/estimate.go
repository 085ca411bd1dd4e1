package plan

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/trial"
	"ichor.maesh.dev/reconcile/forecast"
	"ichor.maesh.dev/reconcile/healthgate"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/render"
)

// These are the usual durations of Talos's own work on a virtual machine with a fast registry.
const (
	callTime         = 3 * time.Second
	drainTime        = 10 * time.Second
	installTime      = 25 * time.Second
	bootTime         = 35 * time.Second
	firmwareTime     = 10 * time.Second
	etcdStartTime    = 25 * time.Second
	apiServerTime    = 45 * time.Second
	otherRestartTime = 15 * time.Second
)

// durationOf returns how long a step usually takes. Each step that restarts something ends with the quiet period.
func durationOf(s forecast.Step, in core.Input) time.Duration {
	if s.Event == forecast.EventJoin {
		return etcdStartTime
	}
	if s.Action == nil {
		return callTime
	}
	quiet := in.Timing.Quiet
	reboot := bootTime + quiet
	if m := in.Cluster.Machine(s.Machine); m != nil && core.IsControlPlane(m) {
		reboot += etcdStartTime
	}
	if bootsThroughFirmware(*s.Action, in) {
		reboot += firmwareTime
	}
	switch s.Action.Kind {
	case core.ActTry:
		if in.Seen[s.Machine].Config.RestartsAPIServer {
			return apiServerTime + quiet
		}
		if in.Seen[s.Machine].Config.RestartsEtcd {
			return etcdStartTime + quiet
		}
		return quiet
	case core.ActEvict:
		return drainTime
	case core.ActInstall:
		return installTime
	case core.ActReboot, core.ActReset:
		return reboot
	case core.ActLegacyUpgrade:
		return installTime + reboot
	case core.ActFirstConfig:
		return installTime + bootTime
	case core.ActBootstrap:
		return etcdStartTime + quiet
	case core.ActSetImage:
		return imagesDuration(*s.Action, quiet)
	default:
		return callTime
	}
}

func bootsThroughFirmware(a core.Action, in core.Input) bool {
	reboots := a.Kind == core.ActReboot || a.Kind == core.ActLegacyUpgrade
	return reboots && core.RebootMode(in.Cluster.Object.Spec.Rollout, core.BootsNewImage(in.State, a)) == talos.RebootPowercycle
}

func imagesDuration(a core.Action, quiet time.Duration) time.Duration {
	images := maps.Collect(core.ImagesOf(a))
	switch {
	case images[render.APIServer] != "", images[render.Scheduler] != "":
		return apiServerTime + quiet
	case images[render.ControllerManager] != "", images[render.Kubelet] != "":
		return otherRestartTime + quiet
	}
	return callTime
}

// estimate sets the plan's duration. A forecast skips most steps of operations, so a plan that runs one has none.
func (c *clusterPlan) estimate(in core.Input, f forecast.Forecast) {
	if len(f.Steps) == 0 || len(f.Started) > 0 {
		return
	}
	var total, firstConfigs time.Duration
	workers := map[string]time.Duration{}
	for _, t := range c.out.turns() {
		if t.firstConfig {
			firstConfigs = max(firstConfigs, t.duration()) // They are sent together.
			continue
		}
		total += t.duration()
		if len(t.machines) == 1 && isWorker(in, t.machines[0]) {
			workers[t.machines[0]] += t.duration()
		}
	}
	rollout := in.Cluster.Object.Spec.Rollout
	if counts := c.out.Counts; rollout.Workloads.On() && counts.FirstConfig+counts.Nothing < len(c.out.Machines) {
		total += trial.SettlingTime(rollout.Workloads, in.Timing)
	}
	total += firstConfigs
	c.out.EstimatedSeconds = max(1, int(c.scaled(total).Seconds()))
	if rollout.ParallelWorkers == "" && !healthgate.HasStorage(c.storage.Request(in.Cluster.Object).Spec) { // With storage gates, every reboot goes alone.
		c.suggestWaves(total, workers)
	}
}

func isWorker(in core.Input, name string) bool {
	m := in.Cluster.Machine(name)
	return m != nil && m.Spec.Role == schema.RoleWorker
}

// scaled converts a duration for a run on simulated machines, whose time passes faster.
func (c *clusterPlan) scaled(d time.Duration) time.Duration {
	look := c.options.Look
	if look == nil || look.Foreground == nil || look.Foreground.TimeScale <= 1 {
		return d
	}
	return time.Duration(float64(d) / look.Foreground.TimeScale)
}

// suggestWaves names parallelWorkers if a quarter of the workers at once would save a quarter of the time.
func (c *clusterPlan) suggestWaves(total time.Duration, workers map[string]time.Duration) {
	changed := len(workers)
	limit := min(changed/4, 100)
	if limit < 2 {
		return
	}
	var serial time.Duration
	for _, d := range workers {
		serial += d
	}
	saved := serial - serial*time.Duration(countWaves(changed, limit))/time.Duration(changed)
	if saved >= total/4 {
		c.note("workers change one at a time; with spec.rollout.parallelWorkers and maxUnavailableWorkers of at least %d, this could take %s",
			limit, roughly(c.scaled(total-saved)))
	}
}

// countWaves returns how many waves the workers need. The first has one, and the size doubles up to limit.
func countWaves(workers, limit int) (waves int) {
	for size := 1; workers > 0; size = min(2*size, limit) {
		workers -= size
		waves++
	}
	return waves
}

// duration is that of the slowest machine.
func (t turn) duration() time.Duration {
	return slices.Max(append(slices.Collect(maps.Values(t.durations)), 0))
}

// estimateLine returns "" for a plan without an estimate.
func (c *Cluster) estimateLine() string {
	if c.EstimatedSeconds == 0 {
		return ""
	}
	return fmt.Sprintf("estimate: %s, if nothing has to wait", roughly(time.Duration(c.EstimatedSeconds)*time.Second))
}

// roughly words a duration with no more precision than an estimate has.
func roughly(d time.Duration) string {
	switch {
	case d < 115*time.Second:
		return fmt.Sprintf("about %.0f seconds", max(d.Round(10*time.Second), 10*time.Second).Seconds())
	case d < 2*time.Hour:
		return "about " + plural.Count(int(d.Round(time.Minute).Minutes()), "minute")
	}
	return fmt.Sprintf("about %g hours", d.Round(30*time.Minute).Hours())
}
