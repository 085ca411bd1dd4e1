package schema

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"ichor.maesh.dev/internal/text/printable"
)

// Summary describes everything that the signer approves: "reboots w-1 (4c4c...) of prod".
func (s OperationSpec) Summary() string {
	s.ClusterRef.Name = printable.Text(s.ClusterRef.Name)
	switch t := s.Type(); {
	case t.summary != nil:
		return t.summary(s)
	case s.Node != nil:
		return fmt.Sprintf("applies the unknown action %q to %s", printable.Text(s.Node.Action), s.subject())
	}
	return fmt.Sprintf("has the unknown kind %q", printable.Text(string(s.Kind)))
}

// subject names the machine of a node operation and the safeguards that are skipped.
func (s OperationSpec) subject() string {
	text := machineLabel(s.Node.MachineRef) + " of " + s.ClusterRef.Name
	if s.Node.SkipDrain {
		text += " without draining it"
	}
	if s.Node.SkipGates {
		text += " (skipping health gates and storage checks)"
	}
	return text
}

// summaryOf returns the summary of a node action that has no fields of its own.
func summaryOf(format string) func(OperationSpec) string {
	return func(s OperationSpec) string { return fmt.Sprintf(format, s.subject()) }
}

func summarizeRestart(s OperationSpec) string {
	return fmt.Sprintf("restarts the service %s on %s", s.Node.Service, s.subject())
}

func summarizeDefrag(s OperationSpec) string {
	if s.Node.AllowLeader {
		return "defragments the etcd database of " + s.subject() + ", even if it is the leader"
	}
	return "defragments the etcd database of " + s.subject() + ", unless it is the leader"
}

func summarizeDisarm(s OperationSpec) string {
	if s.Node.AllowCorrupt {
		return "disarms all etcd alarms, including CORRUPT, through " + s.subject()
	}
	return "disarms the NOSPACE alarm of etcd through " + s.subject()
}

func summarizeRemove(s OperationSpec) string {
	wipes := "wipes it"
	if s.Node.EraseSystemDisk {
		wipes = "erases its whole system disk"
	}
	switch {
	case s.Node.Gone:
		return "removes " + s.subject() + " from the cluster without touching it, because it is permanently off"
	case s.Node.Then == "reboot":
		return "removes " + s.subject() + " from the cluster, " + wipes + ", and reboots it"
	}
	return "removes " + s.subject() + " from the cluster, " + wipes + ", and powers it off"
}

func summarizeUpgrade(s OperationSpec) string {
	text := "upgrades " + s.subject() + " to " + s.Node.Image
	if s.Node.AllowDowngrade {
		text += ", even if that is a downgrade"
	}
	if s.Node.BootEntryChecked {
		text += ", and confirms that its running system is the default boot entry"
	}
	return text
}

func summarizeBackup(s OperationSpec) string {
	return fmt.Sprintf("takes an etcd snapshot of %s for the backup %s", s.ClusterRef.Name, s.EtcdBackup.BackupRef.Name)
}

func summarizeAdopt(s OperationSpec) string {
	return fmt.Sprintf("lets Ichor change %s of %s, which it did not configure", machineLabel(s.Adopt.MachineRef), s.ClusterRef.Name)
}

func summarizeBootstrap(s OperationSpec) string {
	return fmt.Sprintf("allows a new, empty etcd for %s to be bootstrapped on %s, even if the cluster has run before", s.ClusterRef.Name, machineLabel(s.Bootstrap.MachineRef))
}

func summarizeResume(s OperationSpec) string {
	return fmt.Sprintf("resumes the operation %s (digest %s) of %s from pause %d", s.Resume.Operation, s.Resume.Digest, s.ClusterRef.Name, s.Resume.Pause)
}

func summarizePause(s OperationSpec) string {
	return fmt.Sprintf("pauses the operation %s (digest %s) of %s at its next safe step", s.Pause.Operation, s.Pause.Digest, s.ClusterRef.Name)
}

func summarizeCancel(s OperationSpec) string {
	return fmt.Sprintf("cancels the operation %s (digest %s) of %s", s.Cancel.Operation, s.Cancel.Digest, s.ClusterRef.Name)
}

func summarizeRestore(s OperationSpec) string {
	restore := s.EtcdRestore
	text := fmt.Sprintf("restores the snapshot %s (sha256 %s) of the backup %s into %s, discarding everything "+
		"written since; the control planes are %s",
		restore.Snapshot.Name, restore.Snapshot.SHA256, restore.BackupRef.Name, s.ClusterRef.Name, machineLabels(restore.ControlPlanes))
	if len(restore.Without) > 0 {
		text += "; permanently off: " + machineLabels(restore.Without)
	}
	if restore.Target != "" {
		text += "; etcd is recovered on " + restore.Target
	}
	if restore.KubernetesVersion != "" {
		text += "; Kubernetes is downgraded to " + restore.KubernetesVersion
	}
	if restore.LocalDataLoss != "" {
		text += "; local volumes on the control planes may be erased"
	}
	if restore.RevisionBump != nil && !*restore.RevisionBump {
		text += "; revisions are not bumped, so clients may see them go back"
	}
	if restore.AcceptNoCopy {
		text += "; etcd's data may be wiped without a copy"
	}
	if restore.AcceptUnlisted {
		text += "; the snapshot need not be listed in the index"
	}
	if restore.AcceptOlder {
		text += "; the snapshot may be more than one Kubernetes minor version old, or from before a CA rotation"
	}
	return text
}

func machineLabel(ref MachineRef) string { return fmt.Sprintf("%s (%s)", ref.Name, ref.UUID) }

func machineLabels(uuids map[string]string) string {
	var each []string
	for _, name := range slices.Sorted(maps.Keys(uuids)) {
		each = append(each, machineLabel(MachineRef{Name: name, UUID: uuids[name]}))
	}
	return strings.Join(each, ", ")
}
