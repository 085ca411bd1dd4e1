package opplan

import (
	"maps"
	"slices"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/reason"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/ops"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/reconcile/healthgate"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/readout"
	"ichor.maesh.dev/talos/bundles"
	"ichor.maesh.dev/talos/secretbundle"
)

func describeRotation(d *description) {
	signed := ops.SignedRotation(d.spec)
	d.rotationBlockers(signed)
	b := steps.ActiveBackup(d.cluster)
	machine := "machine"
	if signed.Authority == secretbundle.AuthorityEtcd {
		machine = "control plane"
		if why := ops.CheckEtcdRotationInGit(d.cluster); why != diag.None {
			d.refuse(why)
		}
	}
	if d.state != nil && d.state.Rotation != nil {
		d.step("continue the unfinished rotation in phase %s; finished phases are not repeated", d.state.Rotation.Phase)
	} else {
		d.step("check that every configured %s responds, and that no upgrade or config change is in progress", machine)
		if gates := healthgate.Names(d.cluster.Object.Spec.Rollout); gates != "" && d.spec.CARotation.SkipGates {
			d.warn("these health gates are skipped: %s", gates)
		} else if gates != "" {
			d.step("wait for the health gates (%s)", gates)
		}
		if b != nil {
			d.step("take a snapshot (backup %s)", b.Metadata.Name)
		}
	}
	ca := signed.Authority.Title()
	d.step("accept: every %s also trusts the new %s CA (%.12s); this is the last phase that can be cancelled", machine, ca, signed.To)
	d.step("issue: the new CA issues all certificates")
	if signed.Authority == secretbundle.AuthorityKubernetes {
		d.step("restart kube-proxy, the CNI, CoreDNS and certificate approvers; from the first API server's switch until then, it cannot be paused")
	}
	d.step("drop: every %s stops trusting the old CA (%.12s)", machine, signed.From)
	if signed.Authority == secretbundle.AuthorityKubernetes {
		d.step("delete the ConfigMap kube-system/extension-apiserver-authentication, and check that its replacement lacks the old CA")
	}
	if b != nil {
		d.step("take another snapshot")
	} else {
		d.warn("the cluster has no active backup, so no snapshot is taken")
	}
	d.step("afterwards, %s", remedy.Renderer{Cluster: d.cluster.Name()}.Text(ops.FinishInGit))
	switch signed.Authority {
	case secretbundle.AuthorityKubernetes:
		d.warn("every kubeconfig with a client certificate stops working; one with a token only needs the new CA")
		d.warn("a kubelet with a CA-signed serving certificate needs a new one approved in drop; with a VIP, the endpoint is then down while its holder's API server restarts")
		d.warn("each kubelet and API server restarts three times, one machine at a time; no machine reboots")
		d.warn("running pods trust only the old CA: those that call the Kubernetes API fail until they restart, and the result lists them")
	case secretbundle.AuthorityTalos:
		d.warn("every existing talosconfig stops working; no machine reboots")
	case secretbundle.AuthorityEtcd:
		d.warn("every etcd client certificate that you have issued stops working, such as one for metrics")
		d.warn("etcd and the API server restart twice on each control plane, one at a time; no machine reboots")
		if d.cluster.Object.Spec.ControlPlane.Count == 1 {
			d.warn("with one control plane, the Kubernetes API is down for about a minute each time")
		}
	}
	d.warn("config changes, upgrades and new machines wait, and restoring an earlier snapshot needs --accept-older")
	d.warn("this revokes only certificates from the old %s CA; the other CAs, the service account key and its tokens, both join tokens and the encryption key stay valid", ca)
	switch signed.Authority {
	case secretbundle.AuthorityKubernetes:
		d.warn("whoever had an admin kubeconfig may keep access through service account tokens or the bootstrap token")
	case secretbundle.AuthorityTalos:
		d.warn("whoever had an admin talosconfig could read the whole secrets bundle, and may keep access through it")
	case secretbundle.AuthorityEtcd:
		d.warn("whoever had an etcd certificate could write any Kubernetes object, and may keep access through one")
	}
}

// rotationBlockers adds what the state shows of the agent's checks.
func (d *description) rotationBlockers(signed secretbundle.Rotation) {
	if d.state == nil {
		return
	}
	switch r, current := d.state.Rotation, d.state.Cluster.CAs[signed.Authority.Key()]; {
	case r != nil && bundles.RotationOf(r) != signed:
		d.refuse(diag.Newf("another rotation is unfinished (the %s CA, to %.12s)", bundles.RotationOf(r).Authority.Title(), r.To).
			With(remedy.Edit("restore its secrets bundles in Git")))
	case r != nil:
	case current == signed.To:
		d.refuse(diag.New("the machines already use the new CA").With(ops.FinishInGit))
	case current != signed.From:
		d.block("the machines use the %s CA %.12s, and the secrets bundle in Git has %.12s", signed.Authority.Title(), current, signed.From)
	}
	for _, name := range slices.Sorted(maps.Keys(d.state.Machines)) {
		m := d.state.Machines[name]
		if !signed.Authority.Concerns(m.Role == string(schema.RoleControlPlane)) {
			continue
		}
		ready := readout.Of(m.Ready)
		if reason.Status.Of(ready.Reason).Is(reason.BlocksRotation) || ready.Reason == "Unmanaged" && m.Managed && !m.Removed {
			d.block("every machine must take part, but %s", ready.Message)
		}
	}
}
