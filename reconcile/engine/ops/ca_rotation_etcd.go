package ops

import (
	"cmp"
	"time"

	etcdconfig "github.com/siderolabs/talos/pkg/machinery/config/types/etcd"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/admit"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos/health"
	"ichor.maesh.dev/talos/machineconfig/talosrelease"
	"ichor.maesh.dev/talos/secretbundle"
)

// etcd and the API server read the trusted etcd CAs only when they start, so Talos restarts both in
// the phases accept and drop. They load a new certificate without a restart.

// checkEtcdRotation requires control planes that can trust two etcd CAs, and an etcd that survives their restarts.
func (s Situation) checkEtcdRotation() diag.Message {
	if SignedRotation(s.Spec).Authority != secretbundle.AuthorityEtcd || s.Next.Rotation != nil {
		return diag.None
	}
	members := rotationOrder(s.Decision, &clusterstate.CARotation{Authority: string(secretbundle.AuthorityEtcd)})
	for _, name := range members {
		if seen, _ := s.In.Observed(name); !talosrelease.AtLeast(seen.TalosVersion, talosrelease.LiveEtcd) {
			return diag.Newf("%s runs Talos %s, and only %s or later can rotate the etcd CA", name, seen.TalosVersion, talosrelease.LiveEtcd).
				With(remedy.Cancel.Then(upgradeForEtcdCA))
		}
	}
	for _, name := range members {
		if seen, _ := s.In.Observed(name); !seen.Active.Has(etcdconfig.EtcdCAConfig) {
			return diag.Newf("the config of %s has cluster.etcd, which cannot trust two CAs", name).
				With(remedy.Cancel.Then(migrateForEtcdCA(s.In.Cluster.Name())))
		}
	}
	if intact, why := s.Etcd.Intact(s.Wanted, s.LateJoiners()...); !intact {
		return diag.Newf("each etcd member must restart, but %s", why).With(remedy.Do("repair or remove it").Then(remedy.Resume))
	}
	for _, name := range members {
		if refuse, _ := s.CheckControlPlane(name); refuse != diag.None {
			return diag.Newf("each etcd member must restart, but %s", refuse)
		}
		if v := admit.Check(s.Decision, admit.Request{Step: admit.EtcdRestart, Machine: name}); !v.Admitted() {
			return v.Message
		}
	}
	return diag.None
}

// CheckEtcdRotationInGit returns why the declared versions do not allow a rotation of the etcd CA, or diag.None.
func CheckEtcdRotationInGit(cluster core.Cluster) diag.Message {
	spec := cluster.Object.Spec
	if !talosrelease.AtLeast(spec.TalosVersion, talosrelease.LiveEtcd) {
		return diag.Newf("%s declares Talos %s, and only %s or later can rotate the etcd CA", cluster.Name(), spec.TalosVersion, talosrelease.LiveEtcd).
			With(upgradeForEtcdCA)
	}
	if !talosrelease.AtLeast(spec.ContractVersion(), talosrelease.LiveEtcd) {
		return diag.Newf("%s has contract %s, whose configs cannot trust two etcd CAs", cluster.Name(), spec.ContractVersion()).
			With(migrateForEtcdCA(cluster.Name()))
	}
	return diag.None
}

var upgradeForEtcdCA = remedy.Edit("upgrade Talos first")

func migrateForEtcdCA(cluster string) remedy.Remedy {
	return remedy.Run("ichor migrate %s --contract %s", cluster, talosrelease.LiveEtcd).Then(remedy.Do("merge the result, and sign the rotation once that has rolled out"))
}

// etcdMemberNeeded returns why a member must not get other CAs now, or diag.None. The guards are those of a reboot.
func (s Situation) etcdMemberNeeded(name string) diag.Message {
	if core.NeedsRepair(s.In, s.Next, name) { // It may fail because it is a phase behind.
		return cmp.Or(s.CheckFailing(s.In.Cluster.Machine(name)))
	}
	return cmp.Or(s.CheckControlPlane(name))
}

// apiServerRunToEnd identifies the API server's container if a change of stage replaces it, or returns "".
func apiServerRunToEnd(seen core.Seen, from, to secretbundle.CAStage) string {
	if from == secretbundle.CAAccept && to == secretbundle.CAIssue {
		return ""
	}
	return apiServerRun(seen)
}

func apiServerRun(seen core.Seen) string {
	for _, pod := range seen.StaticPods {
		if pod.Name == health.APIServer && !pod.Started.IsZero() {
			return pod.Started.UTC().Format(time.RFC3339)
		}
	}
	return ""
}

// etcdCAsUnproved returns diag.None once etcd and the API server work with the CAs in the active config.
// Health includes that Talos has given both of them these CAs.
func (s Situation) etcdCAsUnproved(r *clusterstate.CARotation, name string, seen core.Seen) diag.Message {
	if why := core.Unhealthy(s.In, s.Next, name); why != "" {
		return diag.Newf("waiting for %s: %s", name, why)
	}
	// After a slow start of etcd, Talos defines the pod again, and the old container then passes for a current one.
	if r.Kubelet != "" && r.Kubelet == apiServerRun(seen) {
		return diag.Newf("waiting for the API server on %s to restart", name)
	}
	if !s.Etcd.Joined[name] {
		return diag.Newf("waiting for the etcd member on %s to catch up", name)
	}
	return diag.None
}
