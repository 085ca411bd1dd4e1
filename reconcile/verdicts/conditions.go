package verdicts

import (
	"slices"
	"strings"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/effect"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/reconcile/engine/upgrade"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/readout"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/machineconfig/installation"
)

// Conditions that a machine can have while it is Ready. Their messages do not name the machine, so
// that status can group them.
const (
	conditionAhead             = core.ConditionAhead
	conditionKeyNotEnrolled    = "KeyNotEnrolled"
	conditionNotInEffect       = "NotInEffect"
	conditionUnsyncedObjects   = "UnsyncedObjects"
	conditionSettingFailed     = "KernelSettingFailed"
	conditionInstallerMismatch = "InstallerMismatch"
	conditionOtherSystemDisk   = "OtherSystemDisk"
	conditionNoAddress         = "NoAddressAtBoot"
	conditionStaleNode         = "StaleNode"
	conditionReadyzUnreachable = "ReadyzUnreachable"
)

// UpdateConditions refreshes them. Without the facts, the last known conditions remain.
func UpdateConditions(d *steps.Decision, m *schema.TalosMachine, memory *clusterstate.MachineState) {
	set := func(condition string, message diag.Message) {
		if message == diag.None {
			memory.Conditions.Drop(condition)
			return
		}
		core.RaiseCondition(d.In, memory, condition, message)
	}
	seen, _ := d.In.Observed(m.Metadata.Name)
	if seen.Mode == talos.ModeMaintenance || memory.Removed {
		seen, memory.Deferred = core.Seen{}, nil
	} else if seen.Config.Active == "" || seen.Config.Wanted == "" {
		return
	}
	applied := upgrade.TrackDeferred(d, memory, seen)
	upgrade.TrackManifests(d, m.Metadata.Name)
	pending, newer := upgrade.Conditions(d, m.Metadata.Name, seen)
	blocked := diag.None
	if pending != diag.None {
		applied = slices.DeleteFunc(applied, func(field string) bool { return field == effect.InstallImage })
	}
	if seen.APIServer.Blocked {
		blocked = diag.New("Ichor cannot connect to the API server's port, so it checks only that the pod stays up").
			With(remedy.Do("allow Ichor through the firewall to check /readyz"))
	}
	pendingArgs, ignoredArgs := upgrade.KernelArgsConditions(seen)
	if pendingArgs != diag.None || seen.Installation.SDBoot == fact.Yes { // Those options configure only GRUB.
		applied = slices.DeleteFunc(applied, func(field string) bool { return field == "machine.install" })
	}
	if seen.SystemDisk != nil && seen.Config.Wanted != "" && seen.Config.OtherDisk == "" { // Talos is where Git wants it.
		applied = slices.DeleteFunc(applied, func(field string) bool { return field == effect.InstallDisk })
	}
	install := upgrade.DeclaredInstall(d.In, m, seen)
	if seen.Installation.Known || seen.UUID == "" {
		set(conditionInstallerMismatch, installerMismatch(install))
		set(conditionOtherSystemDisk, diag.New(otherSystemDisk(seen)))
	}
	set(conditionAhead, newer)
	set(core.ConditionKubeletTooNew, upgrade.KubeletTooNew(d, m.Metadata.Name, seen))
	doubt := core.BootEntryDoubt(d.In, m.Metadata.Name, memory, seen)
	memory.BootEntryInDoubt = doubt != diag.None
	set(core.ConditionBootEntryUnknown, doubt)
	pending = diag.Join(pending, pendingArgs, install.Pending(), acknowledgeable(effect.Explain(effect.AtUpgrade, applied)))
	pending = upgrade.ForVersion(seen, pending)
	memory.BehindGit = pending != diag.None
	set(core.ConditionUpgradePending, pending)
	awaitsSync := upgrade.AwaitsSync(d, m.Metadata.Name)
	for _, r := range memory.Deferred {
		if n := slices.Index(applied, r.Field); n >= 0 && r.Sync && effect.Synced(d.In.Cluster.Object.Spec.Rollout.ManifestPolicy(), seen.Active, r.Field) {
			applied, awaitsSync = slices.Delete(applied, n, n+1), true
		}
	}
	unsynced := diag.None
	if awaitsSync {
		unsynced = upgrade.DescribeSyncWait(d)
	}
	set(conditionNotInEffect, diag.Join(unsynced, ignoredArgs, diag.New(install.Ignored()), acknowledgeable(effect.Explain(effect.Never, applied))))
	if core.IsControlPlane(m) {
		set(conditionUnsyncedObjects, acknowledgeable(upgrade.Unsynced(d)))
	}
	set(conditionReadyzUnreachable, blocked)
	near, over := quotaConditions(seen)
	set(conditionEtcdNearQuota, near)
	set(core.ConditionEtcdOverQuota, diag.New(over))
	set(conditionKubeletCertificate, kubeletCertificateCondition(d.In, m.Metadata.Name, seen))
	if unreachable, known := kubeletPathCondition(d.In, m.Metadata.Name, seen); known {
		set(conditionKubeletUnreachable, unreachable)
	}
	set(conditionNoAddress, core.ExplainStranded(m.Metadata.Name, core.StrandedByBoot(seen)))
	set(core.ConditionPortClosed, portClosed(seen))
	node, endpoint, volumes := outsideConditions(d, m, seen)
	set(conditionNodeUnchecked, diag.New(node))
	set(conditionEndpointUnreachable, endpoint)
	set(conditionVolumeNotReady, diag.New(strings.Join(volumes, "; ")))
	if memory.Kernel == nil && (seen.Kernel != nil || seen.UUID == "") { // During a change, they are among its problems.
		set(conditionSettingFailed, diag.New(strings.Join(core.FailedSettings(d.In, seen), "; ")))
	}
	updateStorageConditions(d, m, set)
	set(conditionKeyNotEnrolled, diag.New(strings.Join(core.KeyFailures(seen), "; ")))
	if _, registered := core.NodeOf(d.In, m.Metadata.Name); registered || seen.UUID == "" {
		set(conditionStaleNode, staleNodes(d.In.Kubernetes, seen.UUID))
	} else if readout.Find(memory, conditionStaleNode) != nil {
		d.In.RequestKubernetes()
	}
}

func portClosed(seen core.Seen) diag.Message {
	if seen.Config.Firewall.Closed == "" {
		return diag.None
	}
	return diag.New("its firewall " + seen.Config.Firewall.Closed).With(core.OpenPort)
}

// installerMismatch warns of a hold before an upgrade is due. Other extensions alone already show as a pending upgrade.
func installerMismatch(install installation.Install) diag.Message {
	losses := install.Losses()
	if !slices.ContainsFunc(losses, func(l installation.Loss) bool { return l.Of != installation.Extensions }) {
		return diag.None
	}
	return losses[0].Diagnose("the machine")
}

func otherSystemDisk(seen core.Seen) string {
	if seen.Config.OtherDisk == "" {
		return ""
	}
	return installation.OtherDisk(seen.Config.OtherDisk)
}

// staleNodes describes the Nodes that a machine had under earlier hostnames. Ichor does not delete
// them, because local volumes and storage systems may still refer to them.
func staleNodes(view *core.KubernetesView, uuid string) (stale diag.Message) {
	if uuid == "" {
		return diag.None
	}
	for _, node := range view.Strangers {
		if talos.SameUUID(uuid, node.SystemUUID) {
			stale = diag.Join(stale, diag.New("the Node of an earlier hostname still exists").
				With(remedy.Run("kubectl delete node %s", node.Name).When("once no volume needs it")))
		}
	}
	return stale
}

func acknowledgeable(message diag.Message) diag.Message {
	if message == diag.None {
		return diag.None
	}
	return message.
		With(remedy.Edit("set the cluster annotation %s to a new value", schema.AnnotationAcknowledged).When("to clear this condition"))
}

// outstanding lists the conditions under which a Ready machine does not run all that Git declares.
func outstanding(memory *clusterstate.MachineState) (kinds []string) {
	for _, kind := range []string{core.ConditionUpgradePending, conditionAhead, conditionNotInEffect} {
		if readout.Find(memory, kind) != nil {
			kinds = append(kinds, kind)
		}
	}
	return kinds
}
