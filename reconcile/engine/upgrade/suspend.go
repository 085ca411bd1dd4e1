package upgrade

import (
	"golang.org/x/mod/semver"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/statefile/clusterstate"
)

// Suspend is the upgrade's turn in observe mode. It keeps the requests that are not fulfilled, and
// the record of each change that was sent and has not worked, which holds the way back.
func Suspend(d *steps.Decision) {
	u := d.Next.Upgrade
	if u == nil {
		return
	}
	for _, f := range core.Upgrades(d.Next) {
		switch n := (node{Decision: d, NodeUpgrade: f.Node}); {
		case f.Node == nil && (leavesMachine(d, f.Component) || componentSettled(d, f.Component)):
			setComponent(d.Next, f.Machine(), nil)
		case f.Node == nil:
		case d.Leaves(n.Machine, n.imageIsSuspect()):
			n.setAside()
		case n.settled():
			n.end()
		default:
			n.releaseCordon()
		}
	}
	if u.Kubernetes {
		_, u.Kubernetes = kubernetesQueue(d)
	}
	if len(core.Upgrades(d.Next)) == 0 {
		enterStage(u, "", 0)
	}
	core.ReleaseLock(d.Next, core.LockUpgrade)
	dropIfFinished(d)
}

// settled reports whether nothing was installed, or the machine is healthy and needs no more of it.
func (n node) settled() bool {
	if n.Phase == clusterstate.UpgradeDrain || n.Phase == clusterstate.UpgradeInstall {
		return n.Stopped == diag.None || n.retargeted()
	}
	if !n.healthy() {
		return false
	}
	if n.phase().stopped() && n.retargeted() {
		return true
	}
	overtaken := semver.Compare(n.seen().TalosVersion, n.Version) > 0
	return n.booted() && (n.arrived() || overtaken)
}

// componentSettled reports whether a step has worked or was not sent. If the machine has neither of
// the step's images, as before a revert is sent, the step stays until the machine is healthy.
func componentSettled(d *steps.Decision, c *clusterstate.ComponentUpgrade) bool {
	seen, _ := d.In.Observed(c.Machine)
	if seen.Config.Wanted == "" {
		return false
	}
	step := core.ImageChanges(c)[0]
	switch seen.Config.Images.Of(step.Component) {
	case step.To:
		return awaitComponent(d, c, seen) == ""
	case step.From:
		return c.Stopped == diag.None || seen.Config.Targets.Of(step.Component) != step.To
	}
	return core.Unhealthy(d.In, d.Next, c.Machine) == ""
}
