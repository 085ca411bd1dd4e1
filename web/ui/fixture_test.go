package ui

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/net/html"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/internal/secret/scrub"
	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/readout"
)

var noon = time.Date(2026, 11, 30, 12, 20, 0, 0, time.UTC)

func ago(d time.Duration) string { return noon.Add(-d).Format(time.RFC3339) }

var (
	upgradeCommit = clusterstate.Commit{Hash: "0a1b2c3d4e5f6071", Subject: "Upgrade Talos", Author: "Alice"}
	appliedCommit = clusterstate.Commit{Hash: "7d1e5ca0c0ffee11", Subject: "Add two workers", Author: "Alice"}
	refusedCommit = clusterstate.Commit{Hash: "b4dc0de5a1b2c3d4", Subject: "Add a control plane", Author: "Bob"}
	succeeded     = clusterstate.CommitOutcome{Result: clusterstate.ResultSuccess}
)

// fixture is a site whose data a test can change.
type fixture struct {
	*Site
	mux *http.ServeMux

	mu      sync.Mutex
	data    Data
	history []clusterstate.HistoryEntry
}

func newFixture(clusters ...status.ClusterStatus) *fixture {
	f := &fixture{mux: http.NewServeMux(), data: Data{Clusters: clusters}}
	f.Site = &Site{Now: func() time.Time { return noon }, Scrubber: scrub.New(), Version: "v1.0.0", CommitURL: "https://git.example.com/o/fleet/commit/", Read: func(context.Context, string) Data {
		f.mu.Lock()
		defer f.mu.Unlock()
		return f.data
	}}
	f.History = func(context.Context, string) ([]clusterstate.HistoryEntry, error) { return f.history, nil }
	f.history = []clusterstate.HistoryEntry{
		{Commit: upgradeCommit, Upgrade: "Talos v1.13.6", CommitOutcome: succeeded, StartedAt: noon.Add(-26 * time.Hour), FinishedAt: noon.Add(-26*time.Hour + 21*time.Minute)},
		{Commit: appliedCommit, CommitOutcome: succeeded, StartedAt: noon.Add(-3 * time.Hour), FinishedAt: noon.Add(-3*time.Hour + 4*time.Minute)},
		{Commit: refusedCommit, StartedAt: noon.Add(-time.Hour), CommitOutcome: clusterstate.CommitOutcome{Result: clusterstate.ResultFailure, Reason: "RevisionRefused", Message: "controlPlane.count must be odd"}},
	}
	f.Register(f.mux)
	return f
}

func (f *fixture) set(clusters ...status.ClusterStatus) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.data.Clusters = clusters
}

func (f *fixture) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	SetHeaders(w.Header())
	f.mux.ServeHTTP(w, r)
}

// document is a parsed response.
type document struct {
	code int
	html string
	root *html.Node
}

func (f *fixture) get(t *testing.T, url string) document {
	t.Helper()
	response := httptest.NewRecorder()
	f.ServeHTTP(response, httptest.NewRequest(http.MethodGet, url, nil))
	root, err := html.Parse(strings.NewReader(response.Body.String()))
	require.NoError(t, err)
	return document{response.Code, response.Body.String(), root}
}

// values returns the values of an attribute, in document order.
func (d document) values(attribute string) (values []string) {
	for node := range d.root.Descendants() {
		for _, a := range node.Attr {
			if a.Key == attribute {
				values = append(values, a.Val)
			}
		}
	}
	return values
}

// text returns the text of the page, with a space between elements.
func (d document) text() string {
	var words []string
	for node := range d.root.Descendants() {
		if node.Type == html.TextNode {
			words = append(words, strings.Fields(node.Data)...)
		}
	}
	return strings.Join(words, " ")
}

func machine(name string, n int) status.MachineStatus {
	m := status.MachineStatus{
		Name: name, Role: "worker", Address: fmt.Sprintf("10.0.%d.%d", n/240, 11+n%240), Hostname: name, Managed: true,
		UUID: fmt.Sprintf("4c4c4544-0039-3510-8052-b4c04f4e%04d", n), BootID: "9b1deb4d-3b7d-4bad-9bdd-2b0d7b3dcb6d",
		TalosVersion: "v1.13.6", KubernetesVersion: "v1.36.2",
	}
	if strings.HasPrefix(name, "cp-") {
		m.Role, m.EtcdMember = "controlplane", fmt.Sprintf("8e9e05c52164694%x", n)
	}
	setStatus(&m, "Ready", name+" is in sync with Git")
	return m
}

// drifted has a machine that differs from Git, and a long commit subject.
func drifted(name string) status.ClusterStatus {
	c := healthy(name, 1)
	m := &c.Machines[len(c.Machines)-1]
	m.Conditions = append(m.Conditions, readout.Shown{Type: "DiffersFromGit", Status: true, Message: "machine.sysctls differs", Since: noon.Add(-time.Hour)})
	c.Sync.Attempted.Subject = "Merge pull request 'Raise vm.max_map_count for the search cluster' (#128) from sysctl-search into main"
	return c
}

func setStatus(m *status.MachineStatus, reason, message string) {
	m.Ready, m.Healthy, m.Reason, m.Message = reason == "Ready", reason == "Ready", reason, message
	m.Conditions = []readout.Shown{{Type: "Ready", Status: m.Ready, Reason: reason, Message: message, Since: noon.Add(-3 * time.Hour)}}
}

// finished returns a completed operation.
func finished(name, kind, action, target string, age time.Duration, steps ...string) status.OperationStatus {
	op := status.OperationStatus{
		Name: name, Digest: strings.Repeat(fmt.Sprintf("%x", name), 32)[:64], Kind: kind, Action: action, Target: target, Phase: "Completed",
		Signer:  "ops@example.com (SHA256:uNiVztksCsDhcc0u9e8BujQXVUpKZIDTMczCvj3tD2s, line 1 of the allowed signers)",
		Message: target + " is Ready", Source: "git", File: "operations/" + name + ".yaml", FirstSeen: ago(age), StartedAt: ago(age),
	}
	for n, step := range steps {
		age -= time.Duration(n) * 37 * time.Second
		op.Steps = append(op.Steps, status.OperationStepStatus{Name: step, At: ago(age)})
	}
	op.FinishedAt = ago(age - 9*time.Second)
	return op
}

// healthy returns a Ready cluster of three control planes, led by cp-2.
func healthy(name string, workers int) status.ClusterStatus {
	c := status.ClusterStatus{
		Name: name, ID: "1f3a9c0d2b4e6f78", Ready: true, Reason: "Ready", Message: "all machines are in sync with Git", Seal: "checked",
		Freshness: &status.Freshness{ConfirmedAt: ago(2 * time.Second), AgeSeconds: 2}, Lease: status.LeaseStatus{Holder: "9b1deb4d3b7d4bad"},
		Revision: status.RevisionStatus{Observed: "7d1e5ca0c0ffee11", Applied: "7d1e5ca0c0ffee11"}, Etcd: &clusterstate.EtcdSummary{},
		Branch: &clusterstate.Branch{Commits: []clusterstate.Commit{refusedCommit, appliedCommit}},
		CAs:    []status.CAStatus{{Name: "os", ExpiresAt: "2036-03-02T09:00:00Z"}},
	}
	for n := range 3 {
		m := machine(fmt.Sprintf("cp-%d", n+1), n)
		c.Machines = append(c.Machines, m)
		c.Etcd.Members = append(c.Etcd.Members, clusterstate.EtcdMemberSummary{ID: m.EtcdMember, Machine: m.Name, Healthy: true, Leader: n == 1,
			DBSize: 96 << 20, DBSizeInUse: 52 << 20, Quota: 2 << 30})
	}
	for n := range workers {
		c.Machines = append(c.Machines, machine(fmt.Sprintf("w-%d", n+1), n+10))
	}
	restore := finished("restore-1", "etcd-restore", "", "hourly", 72*time.Hour, "preparing", "leaving", "configuring", "recovering", "joining", "reconciling", "snapshot")
	restore.Snapshot, restore.SnapshotTime = backup.ObjectName(noon.Add(-74*time.Hour)), ago(74*time.Hour)
	restore.Message = "restored etcd from " + restore.Snapshot
	request := finished("backup-1", "etcd-backup", "", "hourly", 5*time.Hour, "snapshot")
	c.Operations = []status.OperationStatus{restore, request, finished("reboot-1", "node", "reboot", "cp-3", 3*time.Hour, "evacuate", "reboot", "lift the cordon")}
	c.Operations[2].Reason = "Replace a fan"
	b := status.BackupStatus{
		Name: "hourly", Ready: true, Reason: "Succeeded", LastSuccess: ago(20 * time.Minute), Destination: "s3://talos-backups/" + name + " (on s3.example.com)",
		Schedule: "0 * * * *", Retention: &clusterstate.BackupRetention{KeepLast: 24, KeepDaily: 7}, Drill: &status.Drill{At: noon.Add(-2 * time.Hour), Passed: true, Keys: 4182},
		LastRequest: &status.BackupRequestStatus{Operation: request.Name, Digest: request.Digest, Phase: request.Phase, Signer: request.Signer, RequestedAt: request.FirstSeen},
	}
	for n := range 24 {
		at := noon.Add(-20*time.Minute - time.Duration(n)*time.Hour)
		b.Snapshots = append(b.Snapshots, status.SnapshotStatus{
			Name: backup.ObjectName(at), Time: at.Format(time.RFC3339), Size: int64(52<<20 - n*600<<10 - n*n%7*400<<10), Revision: int64(9021044 - n*18211),
			TalosVersion: "v1.13.6", KubernetesVersion: "v1.36.2", PreUpgrade: n == 1,
		})
	}
	b.Snapshots[2].Drill, b.Snapshots[2].Requested = "passed", true
	c.Backups = []status.BackupStatus{b}
	c.Assess()
	return c
}

// failing returns a cluster with most things that can go wrong.
func failing(name string) status.ClusterStatus {
	c := healthy(name, 3)
	c.Ready, c.Reason, c.Message = false, "Transitioning", "4 control planes are approved and count is 3; remove one to finish the replacement"
	c.Revision.Observed = "b4dc0de5a1b2c3d4"
	c.Revision.Refused = &status.RefusedRevision{Commit: c.Revision.Observed, Findings: []string{
		"clusters/" + name + "/cluster.yaml:9: controlPlane.count must be odd (count-odd)",
	}}
	setStatus(&c.Machines[2], "Unreachable", "cp-3 is unreachable at 10.0.0.13:50000: connection refused")
	c.Etcd.Members[2].Healthy = false
	c.Machines[3].Conditions = append(c.Machines[3].Conditions, readout.Shown{Type: "UpgradePending", Status: true, Message: "Talos v1.13.7 is desired"})
	c.Machines[3].Volumes = []clusterstate.VolumeSummary{
		{ID: "u-data", Ready: true, Phase: "ready", Disk: "/dev/nvme0n1", Size: 500 << 30},
		{ID: "u-fast", Phase: "failed", Message: "no disks matched selector for volume"},
	}
	held, pending := machine("cp-5", 4), machine("w-9", 19)
	setStatus(&held, "ControlPlaneOverCap", "cp-5 is held: count is 3, so at most 4 control planes may be approved")
	setStatus(&pending, "NotApproved", "w-9 is not approved")
	for _, m := range []status.MachineStatus{held, pending} {
		m.Managed, m.EtcdMember, m.TalosVersion, m.KubernetesVersion = false, "", "", ""
		c.Machines = append(c.Machines, m)
	}
	c.Rollout = &status.RolloutStatus{Machine: "w-2", Phase: "draining", Stopped: "w-2 did not become Ready within 10m"}
	drain := finished("reboot-2", "node", "reboot", "w-1", 14*time.Minute, "gates", "evacuate")
	drain.Phase, drain.FinishedAt, drain.Cancellable = "Paused", "", true
	drain.FailureReason = "cannot drain w-1: the PodDisruptionBudget db/postgres allows no evictions"
	refused := finished("remove-1", "node", "remove", "w-2", 9*time.Minute)
	refused.Phase, refused.StartedAt, refused.Signer, refused.FailureReason, refused.Message = "Refused", "", "", "KeyUnknown", "the key is not in the allowed signers"
	c.Operations = append(c.Operations, drain, refused)
	b := &c.Backups[0]
	b.Ready, b.Reason, b.Message, b.LastError = false, "StoreFailed", "cannot write to the bucket: access denied", "access denied"
	b.Failures, b.LastAttempt = 3, ago(4*time.Minute)
	b.PendingRequest = &status.BackupRequestStatus{Operation: "backup-2", Phase: "Running", RequestedAt: ago(time.Minute)}
	b.Snapshots[0].PreRestore, b.Snapshots[3].Drill, b.Snapshots[4].Unavailable = true, "failed", true
	c.Assess()
	return c
}

// upgrading returns a cluster in the middle of a Talos upgrade.
func upgrading(name string) status.ClusterStatus {
	c := healthy(name, 4)
	c.Ready, c.Reason, c.Message = false, "Upgrading", "upgrading Talos to v1.13.7: 4 of 7 machines are done"
	c.Upgrade = &status.UpgradeStatus{Stage: "Talos", Done: 4, Left: 3, Reason: "Upgrading", Machine: "w-2", Target: "v1.13.7"}
	for n := range 4 {
		c.Machines[n].TalosVersion = "v1.13.7"
	}
	setStatus(&c.Machines[4], "Upgrading", "draining w-2: 3 pods remain")
	for n := 5; n < len(c.Machines); n++ {
		m := &c.Machines[n]
		m.Conditions = append(m.Conditions, readout.Shown{Type: "UpgradePending", Status: true, Message: "Talos v1.13.7 is desired"})
	}
	running := finished("backup-2", "etcd-backup", "", "hourly", 12*time.Second, "snapshot")
	running.Phase, running.FinishedAt, running.Message, running.Pausable = "Running", "", "taking a snapshot", true
	c.Operations = append(c.Operations, running)
	for n := range c.Machines {
		c.Machines[n].Healthy = true // One that is being drained still works.
	}
	c.Assess()
	return c
}

// rotating returns a cluster whose CA rotation was cancelled or lost halfway.
func rotating(name string) status.ClusterStatus {
	c := healthy(name, 1)
	c.Ready, c.Reason, c.NextCA = false, "RotationUnfinished", "talos"
	c.Rotation = &status.RotationStatus{Authority: "talos", Phase: "issue", Done: 1, Machine: "cp-2"}
	c.Assess()
	return c
}

// restoring returns a cluster in the middle of a live restore.
func restoring(name string) status.ClusterStatus {
	c := healthy(name, 1)
	c.Ready, c.Reason, c.Message, c.Etcd = false, "Restoring", "restore-2 is restoring etcd; all other changes are suspended", nil
	for n := range 3 {
		setStatus(&c.Machines[n], "NotReady", "etcd is not running")
	}
	op := finished("restore-2", "etcd-restore", "", "hourly", 4*time.Minute, "preparing", "looking", "leaving", "configuring", "recovering")
	op.Phase, op.FinishedAt, op.Step, op.Message = "Running", "", "recovering", "uploading the snapshot to cp-1"
	c.Operations = append(c.Operations, op)
	c.Assess()
	return c
}

// stale returns a cluster whose agent has stopped.
func stale(name string) status.ClusterStatus {
	c := healthy(name, 1)
	c.Freshness = &status.Freshness{ConfirmedAt: ago(time.Hour), AgeSeconds: 3600, Problem: "no agent is running"}
	return c.Expire(0)
}
