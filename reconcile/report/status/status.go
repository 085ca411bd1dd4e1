package status

import (
	"cmp"
	"maps"
	"slices"
	"sort"
	"time"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/problem/reason"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/ops"
	"ichor.maesh.dev/reconcile/engine/trial"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/readout"
)

// Status is what `ichor status -o json` prints. Its form is stable.
type Status struct {
	Clusters []ClusterStatus `json:"clusters"`
}

// ClusterStatus is one cluster in a Status. It derives from the state alone and needs no agent.
type ClusterStatus struct {
	Name    string `json:"name"`
	ID      string `json:"id"`
	Ready   bool   `json:"ready"`
	Reason  string `json:"reason"`
	Message string `json:"message"`
	// Verdict sums up the other fields.
	Verdict Verdict `json:"verdict"`
	// Observing is set in observe mode, in which Ready means only that the cluster is healthy.
	Observing bool `json:"observing,omitempty"`
	// Freeze is nil unless one of spec.rollout.freezes applies.
	Freeze *Freeze `json:"freeze,omitempty"`
	// Health and Sync separate what Ready combines.
	Health Health `json:"health"`
	Sync   Sync   `json:"sync"`
	// Unknown is empty unless the state cannot be read. It then names the JSON fields that say nothing.
	Unknown []string `json:"unknown,omitempty"`
	// Checkout is nil unless the reader's checkout has a commit that has not reached the cluster.
	Checkout *CheckoutStatus `json:"checkout,omitempty"`
	// Problems lists what is wrong, worst first.
	Problems []Problem `json:"problems"`
	// WaitsOn is what a pending commit waits for, if a person can end that wait. It need not be among the problems.
	WaitsOn *Problem `json:"waitsOn,omitempty"`
	// Runner is what applies the commits, which decides the commands in remedies. Call Assess after changing it.
	Runner remedy.Runner `json:"-"`
	// ProtectedBranch is set if the reader knows that the branch refuses pushes. Call Assess after changing it.
	ProtectedBranch bool `json:"-"`
	// Suspects are the commits that a failure can come from. It may be nil.
	Suspects *statefile.Suspects `json:"-"`
	// HeldChanges has the commits that the remedy of a hold or of a refusal reverts. It may be nil.
	HeldChanges *statefile.HeldChanges `json:"-"`
	// Pulls are the merges whose revert must keep the second parent. It may be nil.
	Pulls *[]string `json:"-"`
	// ForgeProblem is why the forge refuses the agent's commit statuses, or "".
	ForgeProblem string `json:"-"`
	// Reverts lists the manual changes that the agent has undone, oldest first. It is nil unless the
	// history was requested.
	Reverts []clusterstate.HistoryEntry `json:"reverts,omitempty"`
	// History lists the commits that affected the cluster and its upgrades, oldest first. It is nil
	// unless it was requested.
	History []clusterstate.HistoryEntry `json:"history,omitempty"`
	// Branch is nil unless an agent has published it.
	Branch *clusterstate.Branch `json:"-"`
	// Freshness is nil in the result of StatusOf, which has no clock.
	Freshness *Freshness `json:"freshness,omitempty"`
	// Seal is "checked", or why the state's integrity could not be checked.
	Seal     string         `json:"seal"`
	Revision RevisionStatus `json:"revision"`
	Lease    LeaseStatus    `json:"lease"`
	// Lock is the cluster lock, which disruptive calls require, or nil if it is free.
	Lock *Lock `json:"lock"`
	// Waiting is the first call whose outcome is not yet known, or nil.
	Waiting  *IntentStatus   `json:"waiting"`
	Machines []MachineStatus `json:"machines"`
	Backups  []BackupStatus  `json:"backups"`
	// Operations are in the order first seen. OperationsRefusedMore counts unlisted refusals.
	Operations            []OperationStatus `json:"operations"`
	OperationsRefusedMore int               `json:"operationsRefusedMore,omitempty"`
	// Etcd is nil unless a running agent has read the member list.
	Etcd *clusterstate.EtcdSummary `json:"etcd,omitempty"`
	// Rollout, Upgrade and Rotation are nil unless one is in progress.
	Rollout  *RolloutStatus  `json:"rollout,omitempty"`
	Upgrade  *UpgradeStatus  `json:"upgrade,omitempty"`
	Rotation *RotationStatus `json:"rotation,omitempty"`
	// InFlight lists the workers of the current wave, including those at which it has stopped.
	InFlight []string `json:"inFlight,omitempty"`
	// NextCA is "talos" or "kubernetes" if Git has a next secrets bundle that is not in use yet.
	NextCA string `json:"nextCA,omitempty"`
	// CAs are the cluster's certificate authorities, the first to expire first.
	CAs []CAStatus `json:"cas,omitempty"`

	// diagnosis is Message as data.
	diagnosis diag.Message
	// since is when the cluster got its reason.
	since time.Time
	// held are the commits that the workloads hold.
	held []string
	// upgradeWaits is the result of UpgradeWaits.
	upgradeWaits bool
	// findings are those that the status shows, and suspects the commits that any finding holds.
	findings []clusterstate.Finding
	suspects []string
	// workloads and changed are published by the agent.
	workloads []clusterstate.FailingWorkload
	changed   *statefile.ChangedSettings
	// starts are published by the agent, and may be nil.
	starts *clusterstate.Starts
	// deadlines are published too. skew is how far the reader's clock is ahead of the agent's.
	deadlines []clusterstate.Deadline
	skew      time.Duration
	// standstill is published too, and may be nil. lacksBackup is set if the applied commit declares none.
	standstill  *clusterstate.Standstill
	lacksBackup bool
	// blockedAt is the commit at which the agent cannot manage the cluster, or "".
	blockedAt string
	// unobserved is set if that keeps it from observing the machines.
	unobserved bool
	// uncordonPending is set while Ichor has yet to undo one of its cordons.
	uncordonPending bool
}

// CAStatus is a certificate authority in a ClusterStatus.
type CAStatus struct {
	// Name is os (Talos), kubernetes, etcd or aggregator.
	Name      string `json:"name"`
	SHA256    string `json:"sha256"`
	ExpiresAt string `json:"expiresAt"`
}

// RevisionStatus holds the observed and applied commits, and any refusal of the newest.
type RevisionStatus struct {
	Observed string           `json:"observed"`
	Applied  string           `json:"applied"`
	Refused  *RefusedRevision `json:"refused"`
	Problem  string           `json:"problem,omitempty"`
	NotYet   []string         `json:"notYet,omitempty"`
}

// RefusedRevision is a commit that the agent will not apply.
type RefusedRevision struct {
	Commit   string   `json:"commit"`
	Findings []string `json:"findings"`

	origins []string
	// message has the findings with their remedies.
	message diag.Message
}

// LeaseStatus identifies the agent that manages the cluster.
type LeaseStatus struct {
	Holder string `json:"holder"`
	Token  uint64 `json:"token"`
}

// IntentStatus is a pending call.
type IntentStatus struct {
	Action  string `json:"action"`
	Machine string `json:"machine"`
	Outcome string `json:"outcome"`
	Since   string `json:"since"`
}

// MachineStatus is one machine in a ClusterStatus.
type MachineStatus struct {
	Name              string          `json:"name"`
	Role              string          `json:"role"`
	Address           string          `json:"address"`
	Ready             bool            `json:"ready"`
	Reason            string          `json:"reason"`
	Message           string          `json:"message"`
	Conditions        []readout.Shown `json:"conditions"`
	TalosVersion      string          `json:"talosVersion"`
	BootID            string          `json:"bootID"`
	UUID              string          `json:"uuid,omitempty"`
	Hostname          string          `json:"hostname,omitempty"`
	KubernetesVersion string          `json:"kubernetesVersion,omitempty"`
	// PendingTalosVersion and PendingKubernetesVersion are those in Git. They are empty if the machine runs them, or does not respond.
	PendingTalosVersion      string `json:"pendingTalosVersion,omitempty"`
	PendingKubernetesVersion string `json:"pendingKubernetesVersion,omitempty"`
	// Healthy reports whether its components are ready, whether or not it matches Git.
	Healthy bool `json:"healthy"`
	// HealthUnknown means that Healthy is false only because nothing observes the machine.
	HealthUnknown bool `json:"healthUnknown,omitempty"`
	// EtcdMember is the hex ID of the machine's etcd member, as last recorded.
	EtcdMember string `json:"etcdMember,omitempty"`
	// Managed is set once Ichor has configured or adopted the machine, and Removed by a removal.
	Managed bool `json:"managed"`
	Removed bool `json:"removed,omitempty"`
	// Volumes are those that the machine's config declares. It is nil unless a running agent has read them.
	Volumes []clusterstate.VolumeSummary `json:"volumes,omitempty"`

	// Cordoned is set if the Node takes no new pods, and Work is the change that advances on the machine.
	Cordoned bool `json:"-"`
	Work     Work `json:"-"`

	// starting is set during the machine's first install, and excused whenever it may be down on purpose.
	starting, excused bool
	// rolledBack is set if the machine no longer runs the config that its rollout has sent, or is about to lose it.
	rolledBack bool
}

// BackupStatus is a TalosEtcdBackup in a ClusterStatus.
type BackupStatus struct {
	Name   string `json:"name"`
	Ready  bool   `json:"ready"`
	Reason string `json:"reason"`
	// Message describes the backup's status and what it is waiting for.
	Message     string `json:"message"`
	LastAttempt string `json:"lastAttempt"`
	LastSuccess string `json:"lastSuccess"`
	LastError   string `json:"lastError"`
	Failures    int    `json:"failures"`
	// Drill is the newest drill; null when there was none.
	Drill     *Drill           `json:"drill"`
	Snapshots []SnapshotStatus `json:"snapshots"`
	// Destination is the bucket, prefix and server. It never includes credentials.
	Destination string `json:"destination"`
	// Schedule, DrillSchedule and Retention are empty until an agent has published them.
	Schedule      string                        `json:"schedule"`
	DrillSchedule string                        `json:"drillSchedule,omitempty"`
	Retention     *clusterstate.BackupRetention `json:"retention"`
	Suspended     bool                          `json:"suspended"`
	// LastRequest is the newest manual request that has ended, and PendingRequest the next to end.
	LastRequest    *BackupRequestStatus `json:"lastRequest"`
	PendingRequest *BackupRequestStatus `json:"pendingRequest"`

	// since is when the backup got its reason.
	since time.Time
}

// Available counts the snapshots that the destination holds.
func (b BackupStatus) Available() int {
	return xslices.Count(b.Snapshots, func(s SnapshotStatus) bool { return !s.Unavailable })
}

// SnapshotStatus is a stored snapshot in a BackupStatus.
type SnapshotStatus struct {
	Name     string `json:"name"`
	Time     string `json:"time"`
	Size     int64  `json:"size"`
	Revision int64  `json:"revision"`
	Drill    string `json:"drill"`
	// PreRestore marks the safety snapshot of a restore.
	PreRestore bool `json:"preRestore,omitempty"`
	// Requested marks a snapshot that a person asked for.
	Requested bool `json:"requested,omitempty"`
	// PreUpgrade, TalosVersion and KubernetesVersion are empty unless a running agent has read them.
	PreUpgrade        bool   `json:"preUpgrade,omitempty"`
	TalosVersion      string `json:"talosVersion,omitempty"`
	KubernetesVersion string `json:"kubernetesVersion,omitempty"`
	// Unavailable means that the snapshot is missing from the destination or the index, or being pruned.
	Unavailable bool `json:"unavailable,omitempty"`
}

// OperationStatus is an operation in a ClusterStatus.
type OperationStatus struct {
	Name    string `json:"name"`
	Digest  string `json:"digest"`
	Kind    string `json:"kind"`
	Action  string `json:"action"`
	Target  string `json:"target"`
	Phase   string `json:"phase"`
	Pause   int    `json:"pause"`
	Step    string `json:"step"`
	Signer  string `json:"signer"`
	Message string `json:"message"`
	// Reason is the one that the signer gave, if it is known.
	Reason string `json:"reason,omitempty"`
	// FailureReason is why the operation paused, or the reason code of its refusal.
	FailureReason string `json:"failureReason"`
	StartedAt     string `json:"startedAt"`
	FinishedAt    string `json:"finishedAt"`
	FirstSeen     string `json:"firstSeen"`
	ExpiresAt     string `json:"expiresAt"`
	// WayOut is the command that manually finishes a restore whose marker is written, or "".
	WayOut string `json:"wayOut,omitempty"`
	// Source is "git" or "inbox", and File the path or key there.
	Source string `json:"source"`
	File   string `json:"file"`
	// Steps are the steps started so far, in order.
	Steps []OperationStepStatus `json:"steps"`
	// Snapshot is what a restore restores, and SnapshotTime is when it was taken.
	Snapshot     string `json:"snapshot,omitempty"`
	SnapshotTime string `json:"snapshotTime,omitempty"`
	// Pausable and Cancellable report whether a pause or a cancel would be accepted now.
	Pausable    bool `json:"pausable,omitempty"`
	Cancellable bool `json:"cancellable,omitempty"`

	// diagnosis is Message as data.
	diagnosis diag.Message

	// Reported is set by 'ichor status' if the command that signed the operation has shown its refusal.
	Reported bool `json:"reported,omitempty"`
}

// OperationStepStatus is a step of an operation and its start time.
type OperationStepStatus struct {
	Name string `json:"name"`
	At   string `json:"at"`
}

// StatusOf returns a cluster's status from its state and its shard's lease, which may be nil.
func StatusOf(s *clusterstate.State, lease *statefile.LeaseStatus) ClusterStatus {
	ready := readout.Show(readout.Of(s.Ready), s.Cluster.Name)
	status := ClusterStatus{
		Name: s.Cluster.Name, ID: s.Cluster.ID, Ready: ready.Status, Reason: ready.Reason, Message: ready.Message, Observing: s.Observing,
		Revision: RevisionStatus{Observed: s.Revision.Observed, Applied: s.Revision.Applied, Problem: display.Text(s.Revision.Problem), NotYet: s.Revision.NotYet},
		Lock:     lockOf(s.Lock), Machines: []MachineStatus{}, Backups: []BackupStatus{}, Operations: []OperationStatus{},
		Rollout: rolloutStatus(s), Upgrade: upgradeStatus(s), InFlight: xslices.Map(s.Wave(), clusterstate.Flight.Machine), Rotation: rotationStatus(s.Rotation), since: ready.Since,
	}
	if s.Revision.Refused != nil {
		status.Revision.Refused = &RefusedRevision{Commit: s.Revision.Refused.Commit, Findings: xslices.Map(s.Revision.Refused.Findings, display.Text)}
		status.Revision.Refused.message = diag.Join(s.Revision.Refused.Findings...)
		status.Revision.Refused.origins = s.Revision.Refused.Origins
	}
	if lease != nil {
		status.Lease = LeaseStatus{Holder: lease.Holder, Token: lease.Token}
	}
	if intents := s.Intents(); len(intents) > 0 {
		i := intents[0]
		status.Waiting = &IntentStatus{Action: i.Action, Machine: i.Machine, Outcome: string(i.Outcome), Since: i.At.Format("2006-01-02T15:04:05Z07:00")}
	}
	planned := core.PlannedDowntime(s, time.Time{}, ready.Reason == "Paused") // The agent applies the time limits.
	for name := range s.Machines {
		status.Machines = append(status.Machines, machineStatus(s, name, planned))
	}
	for _, name := range slices.Sorted(maps.Keys(s.Backups)) {
		one := backupStatus(name, s.Backups[name])
		one.LastRequest, one.PendingRequest = backupRequests(s.Operations, name)
		status.Backups = append(status.Backups, one)
	}
	for _, op := range s.Operations {
		one := operationStatus(op)
		one.Pausable, one.Cancellable = ops.Controls(s, op)
		status.Operations = append(status.Operations, one)
	}
	status.OperationsRefusedMore = s.RefusedMore
	for name, ca := range s.Authorities {
		status.CAs = append(status.CAs, CAStatus{Name: name, SHA256: ca.SHA256, ExpiresAt: OptionalTime(ca.NotAfter)})
	}
	slices.SortFunc(status.CAs, func(a, b CAStatus) int {
		return cmp.Or(cmp.Compare(a.ExpiresAt, b.ExpiresAt), cmp.Compare(a.Name, b.Name))
	})
	sortMachines(status.Machines)
	status.Freeze = freezeOf(s.Freeze)
	status.uncordonPending = len(s.Cordons) > 0
	status.diagnosis = ready.Diagnosis
	status.held = trial.HeldCommits(s)
	status.upgradeWaits = UpgradeWaits(s)
	status.findings = trial.ShownFindings(s)
	status.suspects = trial.SuspectCommits(s.Trial)
	status.renderMessages()
	status.Assess()
	return status
}

// sortMachines puts the control planes first.
func sortMachines(machines []MachineStatus) {
	sort.Slice(machines, func(i, j int) bool {
		a, b := machines[i], machines[j]
		if (a.Role == string(schema.RoleControlPlane)) != (b.Role == string(schema.RoleControlPlane)) {
			return a.Role == string(schema.RoleControlPlane)
		}
		return a.Name < b.Name
	})
}

func machineStatus(s *clusterstate.State, name string, planned core.Downtime) MachineStatus {
	m := s.Machines[name]
	ready := readout.Show(readout.Of(m.Ready), s.Cluster.Name)
	conditions := []readout.Shown{ready}
	for _, c := range readout.All(m.Conditions) {
		conditions = append(conditions, readout.Show(c, s.Cluster.Name))
	}
	status := MachineStatus{Name: name, Role: m.Role, Address: m.Address, Ready: ready.Status, Reason: ready.Reason, Message: ready.Message,
		Conditions: conditions, TalosVersion: m.TalosVersion, BootID: m.BootID, UUID: m.UUID, Hostname: m.Hostname,
		KubernetesVersion: m.Kubernetes, EtcdMember: m.MemberID, Managed: m.Managed, Removed: m.Removed, starting: Starting(s, name, time.Time{})}
	status.Cordoned, status.Work = cordoned(s, name), workOf(s.FlightOf(name))
	flight := s.FlightOf(name)
	status.rolledBack = flight.Rollback != nil || flight.Rollout != nil && flight.Rollout.Digest != m.ConfigDigest
	status.excused = status.starting || planned.Explains(name)
	status.Healthy = isHealthy(s, name)
	status.HealthUnknown = ready.Reason == "Unmanaged"
	return status
}

func isHealthy(s *clusterstate.State, name string) bool {
	m := s.Machines[name]
	if m.Removed || readout.Of(m.Ready).Reason == "Unmanaged" { // Nothing tracks its health.
		return false
	}
	observed := m.Managed || m.BootID != "" && isMember(m.Removed, readout.Of(m.Ready).Reason)
	down := core.RecordedDown(s, name) || readout.Find(m, core.ConditionDown) != nil
	return observed && !down && !reason.Status.Of(readout.Of(m.Ready).Reason).Is(reason.Degrades|reason.Down)
}

func backupStatus(name string, b *clusterstate.BackupState) BackupStatus {
	ready := readout.Of(b.Ready)
	status := BackupStatus{Name: name, Ready: ready.Status, Reason: ready.Reason, Message: display.Text(ready.Message), LastAttempt: OptionalTime(b.LastAttempt),
		LastSuccess: OptionalTime(b.LastSuccess), LastError: display.Text(b.LastError), Failures: b.Failures, Drill: drillOf(b.Drill), Snapshots: []SnapshotStatus{},
		Destination: backup.DisplayLocation(b.Destination), Suspended: ready.Reason == "Suspended", since: ready.Since}
	for _, one := range b.Snapshots {
		status.Snapshots = append(status.Snapshots, SnapshotStatus{Name: one.Name, Time: OptionalTime(one.Time), Size: one.Size, Revision: one.Revision, Drill: string(one.Drill),
			PreRestore: one.PreRestore, Requested: one.Requested, Unavailable: one.Missing || one.Lost || one.Deleting})
	}
	return status
}

func operationStatus(op *clusterstate.OperationState) OperationStatus {
	status := OperationStatus{Name: op.Name, Digest: op.Digest, Kind: op.Kind, Action: op.Action, Target: op.Target, Phase: string(op.Phase),
		Pause: op.Pause, Step: op.Step, Signer: op.Signer, Message: display.Text(op.Message), FailureReason: display.Text(cmp.Or(op.Failure, diag.New(op.Refusal))),
		StartedAt: OptionalTime(op.StartedAt), FinishedAt: OptionalTime(op.FinishedAt), FirstSeen: OptionalTime(op.FirstSeen), ExpiresAt: OptionalTime(op.ExpiresAt),
		Source: op.Source, File: op.File, Steps: []OperationStepStatus{},
		Snapshot: op.Snapshot, SnapshotTime: snapshotTime(op.Snapshot)}
	_, status.diagnosis = display.Split(op.Message)
	if !op.Phase.Over() {
		status.WayOut = op.WayOut
	}
	for _, step := range op.Steps {
		status.Steps = append(status.Steps, OperationStepStatus{Name: step.Name, At: OptionalTime(step.At)})
	}
	return status
}

// OptionalTime formats t as RFC 3339, or returns "" if it is zero.
func OptionalTime(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	return t.UTC().Format(time.RFC3339)
}
