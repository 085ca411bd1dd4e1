package status

import (
	"cmp"
	"slices"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/internal/text/printable"
	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/reconcile/engine/converge"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/readout"
	"ichor.maesh.dev/talos/machineconfig/installation/imagename"
)

// RolloutStatus is the config change that is being applied to one machine.
type RolloutStatus struct {
	Machine string `json:"machine"`
	// Phase is a description for people, such as "draining".
	Phase string `json:"phase"`
	Since string `json:"since"`
	// Stopped is why the rollout has halted, or "".
	Stopped string `json:"stopped"`
}

// UpgradeStatus is the progress of a Talos or Kubernetes upgrade.
type UpgradeStatus struct {
	// Stage is "Talos" or "Kubernetes". Done and Left count its machines or components.
	Stage string `json:"stage"`
	Done  int    `json:"done"`
	Left  int    `json:"left"`
	// Reason is "Upgrading", why the upgrade has stopped, or "" while it is postponed.
	Reason string `json:"reason"`
	Since  string `json:"since"`
	// Machine is being upgraded to Target, a Talos version or a component's image. Both are empty
	// between steps.
	Machine string `json:"machine"`
	Target  string `json:"target"`
	// Stopped is why that step failed, or "".
	Stopped string `json:"stopped"`
}

// RotationStatus is the progress of a CA rotation.
type RotationStatus struct {
	// Authority is "talos" or "kubernetes".
	Authority string `json:"authority"`
	Phase     string `json:"phase"`
	// Done counts the machines that have completed the phase. Machine is being changed.
	Done    int    `json:"done"`
	Machine string `json:"machine"`
}

// BackupRequestStatus is an etcd-backup operation in a BackupStatus.
type BackupRequestStatus struct {
	Operation   string `json:"operation"`
	Digest      string `json:"digest"`
	Phase       string `json:"phase"`
	Signer      string `json:"signer"`
	Message     string `json:"message"`
	RequestedAt string `json:"requestedAt"`
}

// DetailsOf returns what an agent publishes about a cluster in addition to its state.
func DetailsOf(in *core.Input, waits core.Waits) *clusterstate.Details {
	details := &clusterstate.Details{Backups: map[string]clusterstate.BackupSettings{}, Volumes: volumesOf(in), Deadlines: deadlinesOf(in.State, waits)}
	details.Versions = declaredVersions(in)
	details.LacksBackup = len(in.Cluster.Backups) == 0
	for _, b := range in.Cluster.Backups {
		settings := clusterstate.BackupSettings{Schedule: b.Spec.Cron(), DrillSchedule: b.Spec.DrillCron(), Suspended: b.Spec.Suspend}
		settings.Retention.KeepLast, settings.Retention.KeepDaily, settings.Retention.KeepWeekly = b.Spec.Kept()
		details.Backups[b.Metadata.Name] = settings
	}
	if next := in.NextBundle.Rotation; next.To != "" && (in.State.Rotation != nil || in.State.Cluster.CAs[next.Authority.Key()] != next.To) {
		details.NextCA = string(next.Authority)
	}
	etcd := core.ViewEtcd(in)
	if !etcd.Known {
		return details
	}
	details.Etcd = &clusterstate.EtcdSummary{Members: []clusterstate.EtcdMemberSummary{}}
	leader := in.Seen[etcd.Source].Etcd.Leader
	for _, m := range etcd.Members {
		name := etcd.Machine[m.ID]
		member := clusterstate.EtcdMemberSummary{
			ID: core.HexID(m.ID), Machine: name, Leader: m.ID == leader, Learner: m.Learner,
			Healthy: etcd.Joined[name] && etcd.Member[name].ID == m.ID,
		}
		if seen, _ := in.Observed(name); seen.Etcd.MemberID == m.ID && seen.Etcd.DBSize > 0 {
			member.DBSize, member.DBSizeInUse, member.Quota = seen.Etcd.DBSize, seen.Etcd.DBSizeInUse, core.EtcdQuota(seen)
		}
		details.Etcd.Members = append(details.Etcd.Members, member)
	}
	for _, alarm := range etcd.Alarms {
		details.Etcd.Alarms = append(details.Etcd.Alarms, alarm.Kind)
	}
	slices.Sort(details.Etcd.Alarms)
	details.Etcd.Alarms = slices.Compact(details.Etcd.Alarms)
	slices.SortStableFunc(details.Etcd.Members, func(a, b clusterstate.EtcdMemberSummary) int { return cmp.Compare(a.Machine, b.Machine) })
	return details
}

// declaredVersions returns the versions in Git of the machines that run others.
func declaredVersions(in *core.Input) map[string]clusterstate.Versions {
	var versions map[string]clusterstate.Versions
	for name := range in.Seen {
		seen, _ := in.Observed(name)
		if !core.ImagesCompared(seen) || seen.Config.Upgrade == "" {
			continue
		}
		if versions == nil {
			versions = map[string]clusterstate.Versions{}
		}
		targets := seen.Config.Targets
		versions[name] = clusterstate.Versions{Talos: seen.Config.Installer.Version, Kubernetes: imagename.ReleaseOf(cmp.Or(targets.APIServer, targets.Kubelet))}
	}
	return versions
}

// addPending keeps only the versions that differ, because the state can be newer than the details.
func (m *MachineStatus) addPending(declared clusterstate.Versions) {
	if declared.Talos != m.TalosVersion {
		m.PendingTalosVersion = declared.Talos
	}
	if declared.Kubernetes != imagename.ReleaseOf("image:"+m.KubernetesVersion) {
		m.PendingKubernetesVersion = declared.Kubernetes
	}
}

func volumesOf(in *core.Input) map[string][]clusterstate.VolumeSummary {
	var volumes map[string][]clusterstate.VolumeSummary
	for name := range in.Seen {
		seen, _ := in.Observed(name)
		for _, v := range seen.Volumes {
			if volumes == nil {
				volumes = map[string][]clusterstate.VolumeSummary{}
			}
			volumes[name] = append(volumes[name], clusterstate.VolumeSummary{
				ID: v.ID, Ready: v.Ready, Phase: v.Phase, Message: printable.Truncate(v.Message, 300), Disk: v.Disk, Size: int64(v.Size),
			})
		}
	}
	return volumes
}

// AddHeartbeat adds what an agent has published to a status that StatusOf returned.
func AddHeartbeat(c *ClusterStatus, h statefile.Heartbeat) {
	addDetails(c, h.Details)
	c.Branch, c.Sync.LastSuccessful, c.ForgeProblem = h.Branch, h.LastSuccess, h.ForgeProblem
	c.starts = h.Starts
	c.skew = h.Skew
	c.Runner = RunnerOf(h.Runner, h.Branch)
	c.Suspects = h.Suspects
	c.HeldChanges = h.HeldChanges
	c.Pulls = h.Pulls
	c.changed = h.Changed
	c.renderMessages()
	c.Assess()
}

func addDetails(c *ClusterStatus, details *clusterstate.Details) {
	if details == nil {
		return
	}
	c.Etcd, c.NextCA = details.Etcd, details.NextCA
	c.deadlines = details.Deadlines
	AddProblemDetails(c, details)
	c.addStandstill(details.Standstill)
	if r := details.Revision; r != nil && r.Stored == c.Revision.Applied && c.Revision.Refused == nil {
		c.Revision.Applied, c.Revision.Observed = r.Applied, r.Applied
		c.addStandstill(details.Standstill)
	}
	for n := range c.Machines {
		c.Machines[n].Volumes = details.Volumes[c.Machines[n].Name]
		c.Machines[n].addPending(details.Versions[c.Machines[n].Name])
	}
	for n := range c.Operations {
		c.Operations[n].Reason = details.Reasons[c.Operations[n].Digest]
	}
	for n := range c.Backups {
		b := &c.Backups[n]
		for k := range b.Snapshots {
			if s := &b.Snapshots[k]; !s.Unavailable {
				label := clusterstate.LabelOf(details.Snapshots[b.Name], s.Name)
				s.PreUpgrade, s.TalosVersion, s.KubernetesVersion = label.PreUpgrade, label.TalosVersion, label.KubernetesVersion
			}
		}
		if s, known := details.Backups[b.Name]; known {
			b.Schedule, b.DrillSchedule, b.Retention, b.Suspended = s.Schedule, s.DrillSchedule, &s.Retention, s.Suspended
		}
	}
}

// AddProblemDetails adds only the details that problems need. details may be nil. Call Assess afterwards.
func AddProblemDetails(c *ClusterStatus, details *clusterstate.Details) {
	if details != nil {
		c.workloads = details.Workloads
		c.lacksBackup = details.LacksBackup
	}
}

// leading returns the flight that stands for its work in a status: a stopped one, or else the first.
func leading(s *clusterstate.State, part func(clusterstate.Flight) clusterstate.Flight) (lead clusterstate.Flight) {
	for _, f := range s.Flights {
		if f = part(f); lead.Machine() == "" || core.Stopped(lead).None() && !core.Stopped(f).None() {
			lead = f
		}
	}
	return lead
}

func rolloutStatus(s *clusterstate.State) *RolloutStatus {
	r := leading(s, func(f clusterstate.Flight) clusterstate.Flight { return clusterstate.Flight{Rollout: f.Rollout} }).Rollout
	if r == nil {
		return nil
	}
	return &RolloutStatus{Machine: r.Machine, Phase: converge.DescribePhase(r.Phase), Since: OptionalTime(r.Since), Stopped: display.Text(r.Stopped)}
}

func upgradeStatus(s *clusterstate.State) *UpgradeStatus {
	u := s.Upgrade
	if u == nil {
		return nil
	}
	status := &UpgradeStatus{Stage: string(u.Stage), Done: u.Done, Left: u.Left, Reason: readout.Of(u.Ready).Reason, Since: OptionalTime(u.Since)}
	f := leading(s, func(f clusterstate.Flight) clusterstate.Flight {
		return clusterstate.Flight{Node: f.Node, Component: f.Component}
	})
	if n := f.Node; n != nil {
		status.Machine, status.Target, status.Stopped = n.Machine, n.Version, display.Text(n.Stopped)
	} else if c := f.Component; c != nil {
		status.Machine, status.Target, status.Stopped = c.Machine, c.Lead().To, display.Text(c.Stopped)
	}
	return status
}

func rotationStatus(r *clusterstate.CARotation) *RotationStatus {
	if r == nil {
		return nil
	}
	return &RotationStatus{Authority: r.Authority, Phase: string(r.Phase), Done: len(r.Proved), Machine: r.Machine}
}

// backupRequests returns the newest finished and the oldest unfinished request for a backup.
func backupRequests(operations []*clusterstate.OperationState, name string) (last, pending *BackupRequestStatus) {
	for _, op := range operations {
		if op.Kind != string(schema.OperationEtcdBackup) || op.Target != name || op.AcceptedAt.IsZero() {
			continue
		}
		request := &BackupRequestStatus{Operation: op.Name, Digest: op.Digest, Phase: string(op.Phase), Signer: op.Signer,
			Message: display.Text(cmp.Or(op.Failure, op.Message)), RequestedAt: OptionalTime(op.FirstSeen)}
		if op.Phase.Over() {
			last = request
		} else if pending == nil {
			pending = request
		}
	}
	return last, pending
}

// snapshotTime returns the time in a snapshot's name, or "".
func snapshotTime(name string) string {
	at, _ := backup.ParseName(name)
	return OptionalTime(at)
}
