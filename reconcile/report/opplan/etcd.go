package opplan

import (
	"fmt"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/readout"
)

func describeBackup(d *description) {
	name := d.spec.EtcdBackup.BackupRef.Name
	where := ""
	for _, b := range d.cluster.Backups {
		if b.Metadata.Name != name {
			continue
		}
		if s3 := b.Spec.Destination.S3; s3 != nil {
			where = fmt.Sprintf(" to s3://%s/%s", s3.Bucket, s3.Prefix)
		} else if directory := b.Spec.Destination.Directory; directory != "" {
			where = " to the directory " + directory
		}
		if b.Spec.Suspend {
			d.refuse(diag.Newf("backup %s is suspended", name).With(remedy.Edit("set spec.suspend: false in %s", b.Source.File)))
		}
	}
	d.step("a snapshot is taken from a healthy control plane, preferably a follower, and its digest is verified")
	d.step("if etcd has no quorum, the newest surviving member's database is copied and drilled instead")
	d.step("the snapshot is encrypted and uploaded%s, then the retention policy of %s is applied", where, name)
	d.warn("the next scheduled snapshot is counted from this one")
}

func describeDefragment(d *description, _ *schema.TalosMachine, node schema.NodeOperation) {
	name, allowLeader := node.MachineRef.Name, node.AllowLeader
	only := len(d.controlPlanes()) == 1
	d.step("it starts when all etcd members are healthy")
	d.step("etcd on %s is defragmented, which can take 10 minutes; the member does not respond during that time", name)
	d.step("it completes when the member responds again; it disarms no alarm")
	switch {
	case only:
		d.warn("%s is the only etcd member, so the Kubernetes API of %s is unavailable during the defragmentation", name, d.cluster.Name())
	case d.state != nil && readout.Of(d.state.Ready).Reason == core.ReasonEtcdNoSpace:
	case allowLeader:
		d.warn("if %s is the etcd leader, writes pause during the defragmentation", name)
	default:
		d.warn("if %s is the etcd leader, the operation pauses without defragmenting; use --allow-leader, or move the leadership first", name)
	}
}

func describeDisarm(d *description, _ *schema.TalosMachine, node schema.NodeOperation) {
	d.step("it starts when the database of every member is below its quota")
	d.step("all etcd alarms are disarmed through %s; the operation completes when it reports none", node.MachineRef.Name)
	if node.AllowCorrupt {
		d.warn("a CORRUPT alarm is disarmed too; if a member still has different data, Kubernetes reads and writes it")
	}
	if d.state == nil {
		return
	}
	if readout.Of(d.state.Ready).Reason == core.ReasonEtcdCorrupt && !node.AllowCorrupt {
		d.block("Talos would also disarm the CORRUPT alarm, which needs --allow-corrupt; the status is: %s", readout.Of(d.state.Ready).Message)
	}
	for _, name := range d.controlPlanes() {
		if memory := d.state.Machines[name]; memory != nil && readout.Of(memory.Ready).Reason != "Unreachable" && readout.Find(memory, core.ConditionEtcdOverQuota) != nil {
			d.block("the alarm would return at once, because %s is over its quota; the status is: %s", name, readout.Of(d.state.Ready).Message)
			return
		}
	}
}

// undrainedUnderAlarm predicts whether steps.Drain skips the machine because of an alarm.
func (d *description) undrainedUnderAlarm(name string) bool {
	m := d.cluster.Machine(name)
	return d.state != nil && m != nil && core.IsControlPlane(m) && d.spec.Node.Action != schema.ActionUpgrade &&
		(readout.Of(d.state.Ready).Reason == core.ReasonEtcdNoSpace || readout.Of(d.state.Ready).Reason == core.ReasonEtcdCorrupt)
}

func describeForfeit(d *description, _ *schema.TalosMachine, node schema.NodeOperation) {
	name := node.MachineRef.Name
	d.step("it starts when %s is the etcd leader and all members are healthy", name)
	d.step("%s forfeits leadership; the operation completes when it reports another leader", name)
	d.warn("writes pause briefly during the election")
	if members := d.controlPlanes(); len(members) == 1 {
		d.block("%s is the only control plane, so no other member can become the leader", members[0])
	}
}

func describeRejoin(d *description, _ *schema.TalosMachine, node schema.NodeOperation) {
	name := node.MachineRef.Name
	d.step("it starts when all other etcd members are healthy, and %s has been removed from etcd or excluded from a restore, is its only corrupt member, keeps crashing, or hangs for 10 minutes", name)
	if d.state != nil && core.WasSplit(d.state) {
		d.step("%s is not drained while etcd is split", name)
		d.warn("everything that was written to the stale etcd is lost")
	} else {
		d.evacuates(name)
	}
	switch {
	case d.state == nil || d.state.Machines[name] == nil || d.state.Machines[name].MemberID == "":
	case readout.Of(d.state.Ready).Reason == core.ReasonEtcdCorrupt:
		d.step("the member is removed from etcd")
		d.warn("%s will copy the data of the leader; take a snapshot first", name)
	case core.RecordedDown(d.state, name):
		d.step("the member is removed from etcd, but only if its etcd crashes or hangs")
	default:
		d.block("%s is an etcd member (%s), so its data is not wiped", name, d.state.Machines[name].MemberID)
	}
	d.step("EPHEMERAL on %s is wiped once, or only ETCD if etcd has its own partition, and the machine reboots with its config", name)
	d.step("it has 20 minutes to join etcd as a new member; Ichor then removes any cordon that it set")
	d.warn("unless etcd has its own partition, everything on EPHEMERAL of %s is lost: its etcd data, images, logs and local volumes under /var", name)
}
