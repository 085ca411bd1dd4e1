package clusterstate

import "time"

// Details are facts about a cluster that are only displayed. They are published with its
// [Progress], so that an election does not rewrite the state.
// They are not authenticated, and no decision may depend on them.
type Details struct {
	// Etcd is nil if no control plane returned a member list.
	Etcd *EtcdSummary `json:"etcd,omitempty"`
	// Backups holds the settings of each TalosEtcdBackup in the applied revision, by name.
	Backups map[string]BackupSettings `json:"backups,omitempty"`
	// NextCA names the CA that a next secrets bundle in Git would replace.
	NextCA string `json:"nextCA,omitempty"`
	// Revision is set while the cluster is on a newer commit than its state names.
	Revision *RevisionDetails `json:"revision,omitempty"`
	// Volumes holds the declared volumes of each machine that responded, by machine.
	Volumes map[string][]VolumeSummary `json:"volumes,omitempty"`
	// Snapshots describes the snapshots of each backup, oldest first.
	Snapshots map[string][]SnapshotLabel `json:"snapshots,omitempty"`
	// Reasons holds the reasons that signers gave for operations, by digest.
	Reasons map[string]string `json:"reasons,omitempty"`
	// Deadlines are those of the steps under way.
	Deadlines []Deadline `json:"deadlines,omitempty"`
	// Workloads are the first few that are worse than before a change.
	Workloads []FailingWorkload `json:"workloads,omitempty"`
	// Versions holds those in Git for each machine that differs, by machine.
	Versions map[string]Versions `json:"versions,omitempty"`
	// LacksBackup is set if the applied revision has no TalosEtcdBackup for the cluster.
	LacksBackup bool `json:"lacksBackup,omitempty"`
	// Standstill is nil unless work is due that cannot continue now.
	Standstill *Standstill `json:"standstill,omitempty"`
}

// Versions are a machine's releases of Talos and Kubernetes.
type Versions struct {
	Talos      string `json:"talos,omitempty"`
	Kubernetes string `json:"kubernetes,omitempty"`
}

// Standstill says for how long the work on a cluster cannot continue.
type Standstill struct {
	// Commit is the applied one, and Reason that of the cluster. If the state has others, the record is outdated.
	Commit string `json:"commit"`
	Reason string `json:"reason"`
	// Until is the earliest end of a freeze, a closed window or a soak. It is zero if only a person can continue the work.
	Until time.Time `json:"until,omitzero"`
}

// FailingWorkload is something that worked before a change, and does not now.
type FailingWorkload struct {
	// Kind and Name are those of its [Finding].
	Kind string `json:"kind"`
	Name string `json:"name"`
	// Ready and Desired count its pods. Both are zero if they are not known, or if it has none.
	Ready   int `json:"ready"`
	Desired int `json:"desired"`
	// Machines are those on which it fails. A pod without a Node adds none.
	Machines []string `json:"machines,omitempty"`
	// Pods are the first few of those that fail.
	Pods []FailingPod `json:"pods,omitempty"`
}

// FailingPod is a pod of a FailingWorkload.
type FailingPod struct {
	Name string `json:"name"`
	// Machine is empty if the pod has no Node. It is the Node's name if that is not in Git.
	Machine string `json:"machine,omitempty"`
	Cause   string `json:"cause,omitempty"`
}

// Deadline is when a step ends or times out, by the agent's clock.
type Deadline struct {
	// Subject is a machine or the digest of an operation. It is empty for the cluster.
	Subject string    `json:"subject,omitempty"`
	Step    string    `json:"step"`
	At      time.Time `json:"at"`
}

// SnapshotLabel gives the versions of the snapshot named From and of the later ones, up to the next
// label. PreUpgrade applies to From alone.
type SnapshotLabel struct {
	From              string `json:"from,omitempty"`
	TalosVersion      string `json:"talosVersion,omitempty"`
	KubernetesVersion string `json:"kubernetesVersion,omitempty"`
	PreUpgrade        bool   `json:"preUpgrade,omitempty"`
}

// LabelOf returns the label that applies to a snapshot, or the zero value.
func LabelOf(labels []SnapshotLabel, snapshot string) (found SnapshotLabel) {
	for _, label := range labels {
		if label.From <= snapshot {
			found = label
		}
	}
	found.PreUpgrade = found.PreUpgrade && found.From == snapshot
	return found
}

// VolumeSummary is a user, raw, swap, existing or external volume, as Talos reports it.
type VolumeSummary struct {
	// ID is Talos's, such as u-data.
	ID    string `json:"id"`
	Ready bool   `json:"ready"`
	// Phase is empty if Talos has no status for the volume. Message is why it failed.
	Phase   string `json:"phase,omitempty"`
	Message string `json:"message,omitempty"`
	// Disk and Size, in bytes, are empty until the volume is located, and for a directory.
	Disk string `json:"disk,omitempty"`
	Size int64  `json:"size,omitempty"`
}

// RevisionDetails names the commit of a cluster whose files are unchanged since the stored commit.
type RevisionDetails struct {
	// Stored is [RevisionState.Applied]. If the state names another commit, the details are outdated.
	Stored  string `json:"stored"`
	Applied string `json:"applied"`
}

// EtcdSummary is etcd's membership as the agent last observed it.
type EtcdSummary struct {
	Members []EtcdMemberSummary `json:"members"`
	// Alarms are the kinds of the active alarms: CORRUPT or NOSPACE.
	Alarms []string `json:"alarms,omitempty"`
}

// EtcdMemberSummary is one member in an EtcdSummary.
type EtcdMemberSummary struct {
	// ID is in hex. Machine is empty if the member belongs to no known machine.
	ID      string `json:"id"`
	Machine string `json:"machine"`
	Leader  bool   `json:"leader"`
	Learner bool   `json:"learner"`
	Healthy bool   `json:"healthy"`
	// DBSize is the size of the database file in bytes, DBSizeInUse the part that defragmentation
	// does not free, and Quota the limit on DBSize. They are zero if unknown, and may be minutes old.
	DBSize      int64 `json:"dbSize,omitempty"`
	DBSizeInUse int64 `json:"dbSizeInUse,omitempty"`
	Quota       int64 `json:"quota,omitempty"`
}

// BackupSettings are the settings of a TalosEtcdBackup, with defaults applied.
type BackupSettings struct {
	// Schedule and DrillSchedule are cron expressions in UTC.
	Schedule      string          `json:"schedule"`
	DrillSchedule string          `json:"drillSchedule,omitempty"`
	Retention     BackupRetention `json:"retention"`
	Suspended     bool            `json:"suspended"`
}

// BackupRetention is how many snapshots are kept.
type BackupRetention struct {
	KeepLast   int `json:"keepLast"`
	KeepDaily  int `json:"keepDaily"`
	KeepWeekly int `json:"keepWeekly"`
}
