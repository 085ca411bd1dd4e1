package core

import (
	"strconv"
	"strings"

	etcdconfig "github.com/siderolabs/talos/pkg/machinery/config/types/etcd"

	"ichor.maesh.dev/problem/reason"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/health"
)

// These remedies are shared by several kinds of work.
var (
	// SeeStatus stands for a remedy that changes while its message is kept.
	SeeStatus = remedy.Run("ichor status CLUSTER").As("find the next step")
	// AwaitTry replaces RemoveGone while a tried config may have cut a machine off.
	AwaitTry = remedy.Do("wait for Talos to roll back the config that it is trying")
	// WrongMachineRemedy is for a machine that reports another UUID.
	WrongMachineRemedy = remedy.Edit(reason.WrongMachineRemedy)
	// RepairMachine follows the revert of a change at which a machine has failed.
	RepairMachine = remedy.Do("repair the machine").When("if the change is not the cause")
	// Unpause ends the pause of a machine or a cluster.
	Unpause = remedy.Edit("remove the annotation %s", schema.AnnotationPaused)
	// RaiseCount keeps a surplus control plane.
	RaiseCount = remedy.Edit("raise spec.controlPlane.count")
)

// NodeAction signs one of the node actions of package schema.
func NodeAction(action, machine string) remedy.Remedy {
	if verb, onEtcd := strings.CutPrefix(action, "etcd-"); onEtcd {
		return remedy.Run("ichor etcd %s %s", verb, machine)
	}
	return remedy.Run("ichor node %s %s", action, machine)
}

// SignAgain signs the same action with the same overrides, without which it would stop at an earlier step.
func SignAgain(signed schema.NodeOperation) remedy.Remedy {
	again := NodeAction(signed.Action, signed.MachineRef.Name)
	if signed.SkipGates {
		again = again.Flag("--skip-gates")
	}
	if signed.AllowDowngrade {
		again = again.Flag("--allow-downgrade")
	}
	return again
}

// Reboot signs a reboot.
func Reboot(machine string) remedy.Remedy { return remedy.Run("ichor node reboot %s", machine) }

// Upgrade signs an upgrade.
func Upgrade(machine string) remedy.Remedy { return remedy.Run("ichor node upgrade %s", machine) }

// Retry requests one more attempt of a failed drain, or of a config that was rolled back.
func Retry(machine string) remedy.Remedy { return remedy.Run("ichor node retry %s", machine) }

// RemoveGone is for a machine that may never respond again.
func RemoveGone(machine string) remedy.Remedy {
	return remedy.Run("ichor node remove %s --gone", machine).When("if it is permanently down")
}

// RemoveIfDown is RemoveGone, or no remedy if the machine's Node shows that it runs.
func RemoveIfDown(in *Input, machine string) remedy.Remedy {
	if NodeIsReady(in, machine) {
		return remedy.Remedy{}
	}
	return RemoveGone(machine)
}

// RemoveDisplaced removes a machine for which [Input.Displaced] holds.
func RemoveDisplaced(machine string) remedy.Remedy {
	return remedy.Run("ichor node remove %s --gone", machine)
}

// Resume continues an operation from its current pause.
func Resume(op *clusterstate.OperationState) remedy.Remedy {
	return remedy.Run("ichor operation resume %s --pause %s", op.Name, strconv.Itoa(op.Pause))
}

// Cancel ends an operation.
func Cancel(op *clusterstate.OperationState) remedy.Remedy {
	return remedy.Run("ichor operation cancel %s", op.Name)
}

// Logs prints one of a machine's logs.
func Logs(machine, log string) remedy.Remedy {
	return remedy.Run("ichor node logs %s %s", machine, log)
}

// Inspect shows why a machine is not healthy.
func Inspect(in *Input, name string) remedy.Remedy {
	seen, _ := in.Observed(name)
	inspect := remedy.Run("ichor node describe %s", name)
	if problems := Problems(seen); len(problems) > 0 {
		// The kernel log is only a fallback, and a Node's conditions say more than its kubelet's log.
		if log := health.LogOf(seen.Observation, problems[0]); log.Name != talos.KernelLog && problems[0].Component != health.Node {
			inspect = Logs(name, log.Name)
		}
	}
	return inspect.When("if this persists")
}

// RegisterAgain returns the repair of a machine whose Node was deleted, or no remedy. A kubelet
// registers its Node only when it starts.
func RegisterAgain(in *Input, name string) remedy.Remedy {
	seen, _ := in.Observed(name)
	hadNode := !in.Record(name).LastReconciled.IsZero()
	if !seen.outside.missing || !hadNode || in.Observes() {
		return remedy.Remedy{}
	}
	if problems := Problems(seen); len(problems) == 0 || problems[0].Component != health.Node {
		return remedy.Remedy{} // Another failure comes first.
	}
	return remedy.Run("ichor node restart-service %s kubelet", name).As("register its Node again")
}

// EraseEtcdData is for data that Ichor cannot prove to be dispensable.
func EraseEtcdData(host string, seen Seen) remedy.Remedy {
	return remedy.Run("talosctl -n %s reset --graceful=false --reboot --system-labels-to-wipe %s", host, seen.Installation.EtcdPartition())
}

// RaiseQuota about doubles etcd's quota, to a whole number of GiB.
func RaiseQuota(member Seen, quota int64) remedy.Remedy {
	const gib = 1 << 30
	setting := "cluster.etcd.extraArgs.quota-backend-bytes"
	if member.Active != nil && member.Active.Has(etcdconfig.EtcdMemberConfig) {
		setting = "extraArgs.quota-backend-bytes of EtcdMemberConfig"
	}
	return remedy.Edit(`raise the quota by setting %s to "%d" in a patch under spec.patches.controlPlane`,
		setting, max(1, (2*quota+gib/2)/gib)*gib)
}
