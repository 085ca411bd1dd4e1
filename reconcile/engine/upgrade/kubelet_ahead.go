package upgrade

import (
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/talos/machineconfig/installation/imagename"
	"ichor.maesh.dev/talos/render"
)

// Kubernetes does not support a kubelet that is a minor version ahead of an API server. A worker gets
// there if it misses the restore that undoes an upgrade. A kubelet stores nothing in etcd's format, so
// a Kubernetes upgrade may move it down to the version in Git.

// mustLowerKubelet reports whether a kubelet is too new, and the version in Git is not.
func mustLowerKubelet(d *steps.Decision, seen core.Seen) bool {
	if compareComponent(seen, render.Kubelet) != ahead {
		return false
	}
	return olderAPIServer(d, seen.Config.Images.Kubelet, "") != "" && olderAPIServer(d, seen.Config.Targets.Kubelet, "") == ""
}

// isDue reports whether a Kubernetes upgrade changes a component.
func isDue(d *steps.Decision, seen core.Seen, c render.Component) bool {
	return compareComponent(seen, c) == behind || c == render.Kubelet && mustLowerKubelet(d, seen)
}

// RequestKubeletDowngrade permits the downgrade of a kubelet that is too new.
func RequestKubeletDowngrade(d *steps.Decision, name string) {
	if seen, _ := d.In.Observed(name); mustLowerKubelet(d, seen) {
		current(d).Kubernetes = true
	}
}

// KubeletTooNew returns the message of that condition, or diag.None.
func KubeletTooNew(d *steps.Decision, name string, seen core.Seen) diag.Message {
	server := olderAPIServer(d, seen.Config.Images.Kubelet, "")
	if server == "" || seen.Config.VersionIsConfig || core.Restoring(d.Next) != nil {
		return diag.None
	}
	why := diag.Newf("its kubelet %s is newer than the API server on %s (%s), which Kubernetes does not support",
		imagename.ReleaseOf(seen.Config.Images.Kubelet), server, releaseOn(d, server, render.APIServer))
	onServer, _ := d.In.Observed(server)
	lowers := mustLowerKubelet(d, seen)
	switch {
	case !lowers && compareComponent(onServer, render.APIServer) != behind:
		return why.With(remedy.Edit("give both the same minor version, in kubernetesVersion and in any patch that sets their images"))
	case lowers && d.IsPaused(name):
		return why.With(core.Unpause)
	case d.Next.Upgrade != nil && d.Next.Upgrade.Kubernetes:
		return why.With(remedy.Do("let the Kubernetes upgrade finish"))
	case lowers:
		return why.With(remedy.Run("ichor node adopt MACHINE").As("downgrade it to the version in Git"))
	}
	return why.With(remedy.Run("ichor node adopt %s", server).As("upgrade the control planes"))
}
