package converge

import (
	"cmp"
	"slices"

	"ichor.maesh.dev/kube"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/activity"
	"ichor.maesh.dev/reconcile/engine/admit"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos/render"
)

// Talos never deletes kube-proxy, and before 1.13 any control plane that enables it creates it
// again. So all control planes get the config first, and then Ichor deletes the DaemonSet.

// conditionKubeProxyRules marks a machine that has not rebooted since kube-proxy was deleted.
const conditionKubeProxyRules = "KubeProxyRules"

// mostKubeProxyDeletions bounds the calls for one DaemonSet. Each names its UID, so only one can
// have an effect.
const mostKubeProxyDeletions = 3

// TrackKubeProxy starts a removal when Git disables a kube-proxy that a control plane enables, and
// ends it if Git enables it again. It must run before the boot IDs are recorded.
func TrackKubeProxy(d *steps.Decision) {
	disabled := d.In.Cluster.Object.Spec.Network.DisablesKubeProxy()
	if !disabled {
		d.Next.KubeProxy = nil
	} else if d.Next.KubeProxy == nil && anyEnablesKubeProxy(d.In) {
		d.Next.KubeProxy = &clusterstate.KubeProxyRemoval{}
	}
	for name, memory := range d.Next.Machines {
		if !disabled || bootedSince(d.In, name, memory.BootID) {
			memory.Conditions.Drop(conditionKubeProxyRules)
		}
	}
}

// bootedSince reports whether a machine shows a boot other than the given one.
func bootedSince(in *core.Input, name, boot string) bool {
	seen, _ := in.Observed(name)
	return seen.BootID != "" && seen.BootID != boot
}

// enablesKubeProxy reports whether a control plane does so now, or will after a reboot. The config
// in Git is known to disable it.
func enablesKubeProxy(in *core.Input, name string) bool {
	seen, _ := in.Observed(name)
	c := seen.Config
	if c.Active != c.Wanted && seen.Active != nil && render.KubeProxyEnabled(seen.Active) {
		return true
	}
	storedDiffers := c.Persistent != "" && c.Persistent != c.Wanted
	return storedDiffers && seen.Persistent != nil && render.KubeProxyEnabled(seen.Persistent)
}

func anyEnablesKubeProxy(in *core.Input) bool {
	return slices.ContainsFunc(core.ControlPlaneNames(in), func(name string) bool {
		return in.Record(name).Managed && !in.Record(name).Removed && enablesKubeProxy(in, name)
	})
}

// observedKubeProxy returns the DaemonSet's state, or why it is not known.
func observedKubeProxy(in *core.Input) (proxy kube.KubeProxy, unknown string) {
	in.RequestKubernetes()
	switch view := in.Kubernetes; {
	case view != nil && view.Problem != "":
		return proxy, view.Problem
	case view == nil || view.KubeProxy == nil:
		return proxy, "it has not been checked yet"
	default:
		return view.KubeProxy.KubeProxy, view.KubeProxy.Problem
	}
}

// kubeProxyNeeded returns a verdict unless kube-proxy is known to be replaced or absent.
func kubeProxyNeeded(in *core.Input) core.Verdict {
	switch proxy, unknown := observedKubeProxy(in); {
	case unknown != "":
		return core.Verdictf("RemovingKubeProxy", "waiting to learn whether kube-proxy is still needed: %s", unknown)
	case proxy.Needed != "":
		return core.Verdictf("KubeProxyNeeded", "kube-proxy is still needed: %s", diag.Load(proxy.Needed, proxy.Diagnosis)).
			With(remedy.Edit("remove spec.network.kubeProxy").When("to keep it"))
	}
	return core.Verdict{}
}

// heldForKubeProxy returns why a control plane must not get the config that disables kube-proxy. The
// config alone stops nothing, so it is not withheld from a machine that it may repair.
func heldForKubeProxy(d *steps.Decision, name string) core.Verdict {
	if d.Next.KubeProxy == nil || d.Next.Bootstrap == nil || core.RollingBack(d.Next) {
		return core.Verdict{}
	}
	if !core.IsControlPlane(d.In.Cluster.Machine(name)) || !enablesKubeProxy(d.In, name) || core.NeedsRepair(d.In, d.Next, name) {
		return core.Verdict{}
	}
	return kubeProxyNeeded(d.In)
}

// proxyPhase is the phase of the DaemonSet's deletion.
type proxyPhase int

const (
	proxyDue proxyPhase = iota
	proxyGone
	// proxyRecreated is not the DaemonSet that Ichor deleted.
	proxyRecreated
	// proxyRemains has outlasted every attempt.
	proxyRemains
)

func proxyPhaseOf(removal *clusterstate.KubeProxyRemoval, proxy kube.KubeProxy) proxyPhase {
	switch {
	case proxy.UID == "":
		return proxyGone
	case removal.UID != "" && removal.UID != proxy.UID:
		return proxyRecreated
	case removal.Attempts >= mostKubeProxyDeletions:
		return proxyRemains
	}
	return proxyDue
}

// removeKubeProxy deletes the DaemonSet once no control plane would create it again.
func removeKubeProxy(d *steps.Decision) steps.Result {
	removal := d.Next.KubeProxy
	if removal == nil || d.Next.Bootstrap == nil || len(d.Wanted) == 0 {
		return steps.Result{}
	}
	if v := kubeProxyNeeded(d.In); !v.None() {
		return steps.Result{Verdict: v}
	}
	if why := kubeProxyWait(d); why != diag.None {
		return steps.Resultf("RemovingKubeProxy", "waiting to delete the kube-proxy DaemonSet: %s", why)
	}
	proxy, _ := observedKubeProxy(d.In)
	switch proxyPhaseOf(removal, proxy) {
	case proxyGone:
		endKubeProxyRemoval(d)
		return steps.Result{}
	case proxyRecreated:
		return steps.Resultf("KubeProxyNotRemoved", "the kube-proxy DaemonSet was created again, and Ichor deletes it only once").
			With(deleteKubeProxyByHand)
	case proxyRemains:
		return steps.Resultf("KubeProxyNotRemoved", "the kube-proxy DaemonSet remains after %d attempts to delete it", removal.Attempts).
			With(deleteKubeProxyByHand)
	default:
		seen, _ := d.In.Observed(d.Wanted[0])
		return steps.Result{Verdict: core.Verdictf("RemovingKubeProxy", "deleting the kube-proxy DaemonSet"), Action: &core.Action{
			Kind: core.ActDeleteKubeProxy, Owner: clusterstate.OwnerKubeProxy, Machine: d.Wanted[0], UUID: seen.UUID, Boot: seen.BootID, Attempt: removal.Attempts + 1,
			Facts: map[string]string{core.FactDaemonSet: proxy.UID},
			Why:   diag.New("Cilium replaces kube-proxy on every Node, and no control plane enables it"),
		}}
	}
}

var deleteKubeProxyByHand = remedy.Run("kubectl -n kube-system delete daemonset kube-proxy")

// kubeProxyWait returns why the DaemonSet must not be deleted yet, or diag.None.
func kubeProxyWait(d *steps.Decision) diag.Message {
	for _, name := range d.Wanted {
		if seen, _ := d.In.Observed(name); seen.Config.Active == "" || seen.BootID == "" {
			return diag.New("cannot read the config of " + name)
		} else if enablesKubeProxy(d.In, name) {
			return diag.New("the config of " + name + " still enables it")
		}
	}
	switch s := d.Next; {
	case anyEnablesKubeProxy(d.In):
		return diag.New("a control plane that is being replaced still enables it")
	case s.Revision.Problem != diag.None:
		return diag.New("Git cannot be read, so a revert would go unnoticed")
	case s.Revision.Refused != nil:
		return diag.New("the newest commit is refused, and it may be a revert")
	case d.In.QueuedOperation() != "":
		return diag.Newf("operation %s runs first", d.In.QueuedOperation())
	}
	if v := admit.AskToStart(d, admit.Request{Step: admit.Manifests}); !v.Admitted() {
		return v.Message
	}
	return d.Queued(activity.KubeProxy)
}

func endKubeProxyRemoval(d *steps.Decision) {
	deleted := d.Next.KubeProxy.UID != ""
	d.Next.KubeProxy = nil
	d.Plan.Busy = true
	for _, memory := range d.Next.Machines {
		if deleted && memory.Managed && !memory.Removed {
			core.RaiseCondition(d.In, memory, conditionKubeProxyRules, diag.New("kube-proxy was removed, and its packet rules remain until the next reboot"))
		}
	}
}

func recordKubeProxy(s *clusterstate.State, a core.Action, _ clusterstate.Intent) {
	s.KubeProxy = &clusterstate.KubeProxyRemoval{UID: a.Facts[core.FactDaemonSet], Attempts: a.Attempt}
}

// resolveKubeProxy waits until the DaemonSet is gone, or the call can no longer arrive.
func resolveKubeProxy(d *steps.Decision, intent clusterstate.Intent) steps.Outcome {
	proxy, unknown := observedKubeProxy(d.In)
	switch {
	case unknown == "" && proxy.UID != intent.Facts.ObjectUID:
		return steps.Done(diag.New("the kube-proxy DaemonSet is deleted"))
	case d.In.Kubernetes == nil || !steps.Elapsed(d.In, d.Next, intent, d.In.Timing.WriterQuiet+d.In.Timing.Call):
		return steps.Waiting(diag.New("waiting for the kube-proxy DaemonSet to be deleted"))
	}
	return steps.TimedOut("the kube-proxy DaemonSet may still exist: %s", cmp.Or(diag.New(unknown), intent.Message, diag.New("no response")))
}
