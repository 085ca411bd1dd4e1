package keeper

import (
	"net/url"
	"path"
	"slices"
	"strings"
	"time"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
)

// remember puts what a destination was seen to hold into the memory. A snapshot that is remembered, and that the index doesn't list
// although nothing pruned it, is kept as lost until the retention would have let it go.
func remember(m *clusterstate.BackupState, location string, c backup.Contents, retention backup.Retention, guard backup.Guard) {
	if m.Destination != "" && !sameLocation(m.Destination, location) {
		forgetDestination(m)
	}
	before := m.Snapshots
	m.Destination = location
	var now []clusterstate.BackupSnapshot
	all := slices.Clone(c.Snapshots)
	listed := map[string]bool{}
	for _, s := range c.Snapshots {
		listed[s.Name] = true
		now = append(now, entry(s))
		if !s.Missing {
			noteDrill(m, s)
		}
	}
	var lost []clusterstate.BackupSnapshot
	for _, s := range before {
		if !listed[s.Name] && !s.Deleting {
			s.Lost = true
			lost = append(lost, s)
			all = append(all, backup.Snapshot{Name: s.Name, Time: s.Time, Missing: true})
		}
	}
	doomed, _ := backup.Prune(all, retention, guard)
	for _, s := range lost {
		if !slices.Contains(doomed, s.Name) {
			now = append(now, s)
		}
	}
	m.Snapshots = newestFirst(now)
	m.LastSuccess = newestUsable(m)
	if len(m.Available()) == 0 {
		forgetDrills(m)
	}
}

// movedFrom reports whether a destination in Git differs from a recorded location. It needs no access to either.
func movedFrom(d schema.BackupDestination, location string) bool {
	want := d.Directory
	if d.S3 != nil {
		want = path.Join(d.S3.Bucket, d.S3.Prefix)
		if server, err := url.Parse(d.S3.Endpoint); err == nil && strings.HasPrefix(location, "s3://") {
			want = path.Join(strings.ToLower(server.Host), want)
		}
	}
	return location != "" && !strings.HasSuffix(strings.TrimSuffix(location, "/"), path.Join("/", want))
}

// hideSnapshots is for a new destination that cannot be read. The names stay, so that a loss is
// still noticed if the backup returns to the old one.
func hideSnapshots(m *clusterstate.BackupState) {
	for n := range m.Snapshots {
		m.Snapshots[n].Missing = true
	}
	m.LastSuccess = time.Time{}
	forgetDrills(m)
}

// forgetDestination drops what is known of a destination that the backup no longer uses.
func forgetDestination(m *clusterstate.BackupState) {
	m.Destination = ""
	m.Snapshots = nil
	m.LastSuccess = time.Time{}
	forgetDrills(m)
}

// forgetDrills makes a drill due, because earlier ones prove nothing about the next snapshot's destination.
func forgetDrills(m *clusterstate.BackupState) {
	m.Drill = nil
	m.LastDrillAttempt = time.Time{}
	m.DrillProblem = diag.None
}

// newestUsable returns the time of the newest snapshot that exists and has not failed a drill, or zero.
func newestUsable(m *clusterstate.BackupState) time.Time {
	for _, s := range m.Available() {
		if s.Drill != clusterstate.DrillFailed {
			return s.Time
		}
	}
	return time.Time{}
}

func newestFirst(list []clusterstate.BackupSnapshot) []clusterstate.BackupSnapshot {
	slices.SortFunc(list, func(a, b clusterstate.BackupSnapshot) int { return strings.Compare(b.Name, a.Name) })
	return list[:min(len(list), clusterstate.MaxSnapshots)]
}

func entry(s backup.Snapshot) clusterstate.BackupSnapshot {
	e := clusterstate.BackupSnapshot{Name: s.Name, Time: s.Time, Size: s.Size, Revision: s.Revision, Missing: s.Missing && !s.Deleting, Deleting: s.Deleting,
		PreRestore: s.PreRestore, Requested: s.Requested}
	if s.Drill != nil {
		e.Drill = drillResult(s.Drill.Passed)
	}
	return e
}

func drillResult(passed bool) clusterstate.DrillResult {
	if passed {
		return clusterstate.DrillPassed
	}
	return clusterstate.DrillFailed
}

// noteDrill takes a snapshot's drill as the newest one if it is. One that was made by command stands in the index alone.
func noteDrill(m *clusterstate.BackupState, s backup.Snapshot) {
	if s.Drill == nil || m.Drill != nil && !s.Drill.At.After(m.Drill.At) {
		return
	}
	m.Drill = &clusterstate.BackupDrill{Snapshot: s.Name, At: s.Drill.At, Passed: s.Drill.Passed, Problem: diag.New(s.Drill.Problem), Keys: s.Drill.Keys,
		Revision: s.Drill.Revision, Resources: s.Drill.Resources}
}

// stored makes the state's description of a snapshot from the index's, and back.
func stored(s backup.Snapshot) *clusterstate.StoredSnapshot {
	return &clusterstate.StoredSnapshot{Name: s.Name, Time: s.Time, SHA256: s.SHA256, SealedSize: s.SealedSize, Size: s.Size, Revision: s.Revision,
		Member: s.Member, TalosVersion: s.TalosVersion, KubernetesVersion: s.KubernetesVersion, PreRestore: s.PreRestore, PreUpgrade: s.PreUpgrade,
		Requested: s.Requested, Copied: s.Copied, CAs: s.CAs}
}

func described(s *clusterstate.StoredSnapshot) backup.Snapshot {
	return backup.Snapshot{Name: s.Name, Time: s.Time, SHA256: s.SHA256, SealedSize: s.SealedSize, Size: s.Size, Revision: s.Revision,
		Member: s.Member, TalosVersion: s.TalosVersion, KubernetesVersion: s.KubernetesVersion, PreRestore: s.PreRestore, PreUpgrade: s.PreUpgrade,
		Requested: s.Requested, Copied: s.Copied, CAs: s.CAs}
}

// failed notes the end of an attempt that came to nothing.
func failed(m *clusterstate.BackupState, why Verdict, at time.Time) {
	m.LastReason, m.LastError = why.Reason, diag.New(why.Message)
	m.Failures++
	if r := servedRequest(m); r != nil {
		r.Unusable = why.Reason == reasonSurvivorUnusable
	}
	answer(m, "failed: "+why.Message, at)
	m.Attempt = nil
}

// retake drops an attempt that was interrupted, so that it is due again.
func retake(m *clusterstate.BackupState) {
	if r := servedRequest(m); r != nil {
		r.Started = time.Time{}
	}
	m.Attempt = nil
	m.LastAttempt = time.Time{}
	m.AfterRestore = time.Time{}
}

// succeeded notes the end of an attempt whose snapshot is stored and listed.
func succeeded(m *clusterstate.BackupState, snapshot backup.Snapshot, at time.Time) {
	m.LastReason, m.LastError = "", diag.None
	if m.Request != nil {
		m.Request.Unusable = false
	}
	if snapshot.Time.After(m.LastSuccess) {
		m.LastSuccess = snapshot.Time
	}
	if !slices.ContainsFunc(m.Snapshots, func(have clusterstate.BackupSnapshot) bool { return have.Name == snapshot.Name }) {
		m.Snapshots = newestFirst(append(m.Snapshots, entry(snapshot)))
	}
	if r := servedRequest(m); r != nil {
		r.Stored = true
	}
	answer(m, "stored "+snapshot.Name, at)
	m.Attempt = nil
}

// answer ends the request that the attempt was made for.
func answer(m *clusterstate.BackupState, outcome string, at time.Time) {
	if r := servedRequest(m); r != nil {
		r.Done, r.Outcome = at, diag.New(outcome)
	}
}

// servedRequest returns the request that the attempt in progress was made for, or nil.
func servedRequest(m *clusterstate.BackupState) *clusterstate.BackupRequest {
	if m.Request == nil || m.Attempt == nil || m.Attempt.Request != m.Request.Digest {
		return nil
	}
	return m.Request
}
