package upgrade

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"golang.org/x/mod/semver"

	"ichor.maesh.dev/internal/text/duration"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos/machineconfig/installation/imagename"
)

// trackPromotion finds the versions that spec.rollout.after holds back. One held machine holds the stage.
func trackPromotion(d *steps.Decision) {
	p := d.In.Promotion()
	if p.Upstream == nil || d.Next.Upgrade == nil {
		return
	}
	if version := kubernetesTarget(d); d.Next.Upgrade.Kubernetes {
		p.KubernetesWait = soakWait(d, clusterstate.StageKubernetes, version, "MACHINE")
	}
	for _, m := range talosQueue(d) {
		seen, _ := d.In.Observed(m.Metadata.Name)
		if p.KubernetesWait != diag.None && core.ImagesCompared(seen) && unsupportedKubernetes(seen.Config.Installer.Version, seen.Config.Images) != "" {
			p.TalosWait = p.KubernetesWait
			p.KubernetesFirst = true
		}
		if p.TalosWait == diag.None {
			p.TalosWait = talosSoakWait(d, m.Metadata.Name)
		}
	}
}

// kubernetesTarget returns the highest release that a control plane is to run. A patch can set it too.
func kubernetesTarget(d *steps.Decision) string {
	versions := []string{d.In.Cluster.Object.Spec.KubernetesVersion}
	for _, name := range d.Wanted {
		seen, _ := d.In.Observed(name)
		versions = append(versions, imagename.ReleaseOf(seen.Config.Targets.APIServer))
	}
	return slices.MaxFunc(versions, semver.Compare)
}

// talosSoakWait is soakWait for one machine. Only a newer version waits, not a schematic or a downgrade.
func talosSoakWait(d *steps.Decision, name string) diag.Message {
	if seen, _ := d.In.Observed(name); core.ImagesCompared(seen) && semver.Compare(seen.Config.Installer.Version, seen.TalosVersion) > 0 {
		return soakWait(d, clusterstate.StageTalos, seen.Config.Installer.Version, name)
	}
	return diag.None
}

// soakWait returns why a version must wait, and the override for a machine, or diag.None. A version that
// all control planes run never waits, so the other machines can always catch up.
func soakWait(d *steps.Decision, stage clusterstate.UpgradeStage, version, machine string) diag.Message {
	upstream, after := d.In.Promotion().Upstream, d.In.Cluster.Object.Spec.Rollout.After
	older := func(name string) bool {
		runs := d.Next.Machines[name].TalosVersion
		if stage == clusterstate.StageKubernetes {
			runs = kubernetesOf(d.Next.Machines[name])
		}
		return runs != "" && semver.Compare(runs, version) < 0
	}
	if upstream == nil || !slices.ContainsFunc(d.Wanted, older) || skipped(d.Next.Upgrade, stage, version) {
		return diag.None
	}
	why := cmp.Or(declaresLower(upstream.Object, d.In.Cluster.Object, stage), upstream.Problem, unproven(d.In, upstream.Soaks, stage, version))
	if why == "" {
		return diag.None
	}
	return diag.Newf("%s %s waits until %s has run it for %s (%s)",
		stage, version, after.Cluster, duration.Format(time.Duration(after.Soak)), why).
		With(remedy.Run("ichor node upgrade %s --skip-gates", machine).When("to skip the wait"))
}

// soakPrecision keeps the end of a soak that has not started from changing in every pass.
const soakPrecision = 10 * time.Minute

// EarliestSoakEnd returns a time before which no soak lets an upgrade start, or zero.
func EarliestSoakEnd(d *steps.Decision) time.Time {
	p, spec := d.In.Promotion(), d.In.Cluster.Object.Spec
	if p.Upstream == nil || p.Upstream.Soaks == nil {
		return time.Time{}
	}
	var soaked []int64
	if p.TalosWait != diag.None {
		soaked = append(soaked, p.Upstream.Soaks.Talos.Millis[spec.TalosVersion])
	}
	if p.KubernetesWait != diag.None {
		soaked = append(soaked, p.Upstream.Soaks.Kubernetes.Millis[kubernetesTarget(d)])
	}
	if len(soaked) == 0 {
		return time.Time{}
	}
	left := time.Duration(spec.Rollout.After.Soak) - time.Duration(slices.Max(soaked))*time.Millisecond
	end := p.Upstream.Soaks.ObservedAt.Add(left).Truncate(soakPrecision)
	if !end.After(d.In.Now) {
		return time.Time{}
	}
	return end
}

// declared returns the version of a stage in a cluster's document.
func declared(cluster *schema.TalosCluster, stage clusterstate.UpgradeStage) string {
	if stage == clusterstate.StageKubernetes {
		return cluster.Spec.KubernetesVersion
	}
	return cluster.Spec.TalosVersion
}

// declaresLower returns why Git does not permit the follower's version, or "". upstream may be nil.
// A revert downgrades nothing, so the versions that upstream runs cannot show it.
func declaresLower(upstream, follower *schema.TalosCluster, stage clusterstate.UpgradeStage) string {
	if upstream == nil || semver.Compare(declared(upstream, stage), declared(follower, stage)) >= 0 {
		return ""
	}
	return fmt.Sprintf("it declares only %s", declared(upstream, stage))
}

// UndeclaredVersions describes the follower's versions that wait because upstream declares lower ones.
func UndeclaredVersions(upstream, follower *schema.TalosCluster) (waits []string) {
	for _, stage := range []clusterstate.UpgradeStage{clusterstate.StageTalos, clusterstate.StageKubernetes} {
		if declaresLower(upstream, follower, stage) != "" {
			waits = append(waits, fmt.Sprintf("an upgrade to %s %s waits while %s declares only %s",
				stage, declared(follower, stage), upstream.Metadata.Name, declared(upstream, stage)))
		}
	}
	return waits
}

// unproven returns why another cluster's record does not permit a version, or "".
func unproven(in *core.Input, soaks *clusterstate.Soaks, stage clusterstate.UpgradeStage, version string) string {
	if soaks == nil {
		return "its agent has recorded no versions yet"
	}
	soak := soaks.Talos
	if stage == clusterstate.StageKubernetes {
		soak = soaks.Kubernetes
	}
	left := time.Duration(in.Cluster.Object.Spec.Rollout.After.Soak) - time.Duration(soak.Millis[version])*time.Millisecond
	switch order := semver.Compare(soak.Version, version); {
	case order > 0 && left <= 0:
		return ""
	case order > 0:
		return fmt.Sprintf("it moved on to %s before that, so the wait will not end", soak.Version)
	case in.Now.Sub(soaks.ObservedAt).Abs() > 3*soakInterval(in.Timing):
		return "no agent has observed it since " + soaks.ObservedAt.UTC().Format(core.MinuteFormat)
	case order < 0 || soak.Mixed && left > 0:
		return "not all of its machines run that version"
	case !soaks.Healthy:
		return "it is not healthy"
	case left > 0:
		return "until about " + soaks.ObservedAt.Add(left+time.Minute).UTC().Format(core.MinuteFormat)
	}
	return ""
}

func skipped(u *clusterstate.Upgrade, stage clusterstate.UpgradeStage, version string) bool {
	return u != nil && slices.Contains(u.SkippedSoaks, clusterstate.SkippedSoak{Stage: stage, Version: version})
}

// skipSoak ends the wait of a version for the whole cluster.
func skipSoak(u *clusterstate.Upgrade, stage clusterstate.UpgradeStage, version string) {
	if !skipped(u, stage, version) {
		u.SkippedSoaks = append(u.SkippedSoaks, clusterstate.SkippedSoak{Stage: stage, Version: version})
	}
}

// OnlySkipsSoak reports whether a signed upgrade is the override for Kubernetes, which has no
// operation of its own. It reads only the state, so that the signer sees the same result. It ignores
// whether Kubernetes still waits, or an override that arrives late would reinstall the machine.
func OnlySkipsSoak(cluster core.Cluster, s *clusterstate.State, spec *schema.NodeOperation) bool {
	if cluster.Object.Spec.Rollout.After == nil || !spec.SkipGates || s == nil {
		return false
	}
	memory := s.Machines[spec.MachineRef.Name]
	return memory != nil && memory.Upgrade == nil && memory.TalosVersion == imagename.TagOf(spec.Image) && s.FlightOf(spec.MachineRef.Name).Node == nil
}

// SkipsKubernetesSoak is OnlySkipsSoak with the agent's observations.
func SkipsKubernetesSoak(d *steps.Decision, spec *schema.NodeOperation) bool {
	return OnlySkipsSoak(d.In.Cluster, d.Next, spec) || spec.SkipGates && d.In.Promotion().KubernetesFirst
}

// SkipKubernetesSoak ends the wait of the Kubernetes version in Git, and returns that version.
func SkipKubernetesSoak(d *steps.Decision) string {
	skipSoak(current(d), clusterstate.StageKubernetes, kubernetesTarget(d))
	return kubernetesTarget(d)
}

// AwaitsSoak reports whether a signed upgrade of a machine needs --skip-gates to go ahead of staging.
func AwaitsSoak(d *steps.Decision, name string) bool { return talosSoakWait(d, name) != diag.None }
