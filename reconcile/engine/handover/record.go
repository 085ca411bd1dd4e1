package handover

import (
	"slices"

	"golang.org/x/mod/semver"

	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos/machineconfig/installation/imagename"
)

// recordOf returns the handover of a machine, or nil.
func recordOf(d *steps.Decision, name string) *clusterstate.Handover {
	if h := d.Next.Handover; h != nil && h.Machine == name {
		return h
	}
	return nil
}

// begin returns the handover of a machine, and starts its deadline if a new wait begins.
func begin(d *steps.Decision, name string, l lease) *clusterstate.Handover {
	h := recordOf(d, name)
	if h == nil {
		h = &clusterstate.Handover{Machine: name, Commit: d.In.Cluster.Commit, Phase: clusterstate.HandoverQueued}
		d.Next.Handover = h
	}
	proofLapsed := h.Phase == clusterstate.HandoverProved && !l.permitsChange()
	if h.Phase == clusterstate.HandoverQueued || proofLapsed {
		h.Phase = clusterstate.HandoverWaiting
		h.Since = d.In.Timestamp()
	}
	return h
}

// Track gives a new commit new attempts, and drops a record that is no longer needed. It precedes
// Await in every decision.
func Track(d *steps.Decision) {
	h := d.Next.Handover
	if h == nil {
		return
	}
	switch {
	case obsolete(d, h):
		d.Next.Handover = nil
	case h.Commit != d.In.Cluster.Commit:
		*h = clusterstate.Handover{Machine: h.Machine, Commit: d.In.Cluster.Commit, Phase: clusterstate.HandoverQueued, Failed: true}
	case h.Phase != clusterstate.HandoverQueued:
		d.In.RequestKubernetes() // Await may be reached only after this pass has read the Nodes.
	}
}

func obsolete(d *steps.Decision, h *clusterstate.Handover) bool {
	if !slices.Contains(d.Wanted, h.Machine) {
		return true
	}
	if h.Phase == clusterstate.HandoverProved && h.Commit != d.In.Cluster.Commit {
		return true
	}
	operated := slices.ContainsFunc(d.Next.Operations, func(op *clusterstate.OperationState) bool {
		return op.Target == h.Machine && !op.Phase.Over()
	})
	if operated {
		return false
	}
	// A revert downgrades nothing, so the unproved controller managers may still run.
	if h.Failed && slices.ContainsFunc(d.Wanted, func(name string) bool { return mayBeAhead(d, name) }) {
		return false
	}
	return core.WasReady(d.In.State) && d.In.State.Upgrade == nil
}

// mayBeAhead reports whether a machine may run a newer Talos or controller manager than Git declares.
func mayBeAhead(d *steps.Decision, name string) bool {
	seen, responds := d.In.Observed(name)
	if !responds {
		return true
	}
	newer := func(running, declared string) bool { return declared != "" && semver.Compare(running, declared) > 0 }
	return newer(seen.TalosVersion, seen.Config.Installer.Version) ||
		newer(imagename.ReleaseOf(seen.Config.Images.ControllerManager), imagename.ReleaseOf(seen.Config.Targets.ControllerManager))
}

// Restarted reports whether a machine's quiet period began when a release restarted its controller manager.
func Restarted(d *steps.Decision, name string) bool {
	h := recordOf(d, name)
	if h == nil || h.Releases == 0 {
		return false
	}
	unhealthy := d.Next.Machines[name].Unhealthy
	return unhealthy != nil && unhealthy.Since.Sub(h.ReleasedAt).Abs() < d.In.Timing.Quiet
}

// Stopped reports whether the handover has stopped the change of a machine's controller manager.
func Stopped(d *steps.Decision, name string) bool {
	h := recordOf(d, name)
	if h == nil || !enabled(d) {
		return false
	}
	return h.Phase == clusterstate.HandoverTimedOut || h.Phase == clusterstate.HandoverFailed
}
