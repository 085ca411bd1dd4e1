package main

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"k8s.io/utils/clock"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/operation"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/objectstore"
	"ichor.maesh.dev/test/support/fleettest"
)

// writeStore writes what an agent would have left of healthy clusters.
func (f *fleet) writeStore(b *testing.B) {
	commits := strings.Fields(f.git(b, nil, "-C", f.origin(), "rev-list", "--reverse", "--max-count=100", fmt.Sprint("main~", f.missed)))
	database := makeSnapshot(b, 64<<10)
	for c := range f.clusters {
		state := f.healthyState(c, commits[len(commits)-1])
		state.Audit = f.writeAudit(b, c, state.Writer)
		state.Backups = map[string]*clusterstate.BackupState{"hourly": f.writeSnapshots(b, c, database)}
		f.putRecord(b, c, "state.json", state.Audit.Sequence, state)
		f.states = append(f.states, state)
		var entries []clusterstate.HistoryEntry
		for n, commit := range commits {
			at := f.moment(n, len(commits))
			entries = append(entries, clusterstate.HistoryEntry{
				Commit:        clusterstate.Commit{Hash: commit, Subject: "Tune a sysctl", Author: "Alice"},
				CommitOutcome: clusterstate.CommitOutcome{Result: clusterstate.ResultSuccess},
				StartedAt:     at, FinishedAt: at.Add(time.Minute),
			})
		}
		f.putRecord(b, c, "history.json", 1, map[string]any{"schemaVersion": 1, "entries": entries})
	}
	for n := range f.inbox {
		at := f.moment(n, f.inbox).Add(-40 * day)
		name, data, signature := f.reboot(b, 0, n%f.machines, at)
		key := path.Join("state", f.name, statefile.InboxKey(clusterName(0), name))
		f.store.put(b, key, data, at)
		f.store.put(b, key+operation.SignatureSuffix, signature, at)
	}
}

// settle pushes another commit and records it as applied, as on the day after an operation.
func (f *fleet) settle(b *testing.B) {
	f.git(b, nil, "-C", f.checkout(), "commit", "-q", "--allow-empty", "-m", "Continue")
	f.git(b, nil, "-C", f.checkout(), "push", "-q")
	head := f.git(b, nil, "-C", f.checkout(), "rev-parse", "HEAD")
	for c, state := range f.states {
		state.Revision = clusterstate.RevisionState{Observed: head, Applied: head}
		f.putRecord(b, c, "state.json", state.Audit.Sequence+1, state)
	}
}

func (f *fleet) healthyState(c int, applied string) *clusterstate.State {
	bundle, born := f.bundles[c], f.now.Add(-fleetAge-2*day)
	ready := clusterstate.Condition{Status: true, Reason: "Ready", Since: born}
	state := &clusterstate.State{
		SchemaVersion: clusterstate.SchemaVersion,
		Cluster:       clusterstate.ClusterIdentity{Name: clusterName(c), ID: fleettest.ID(bundle), BundleFingerprint: bundle.Fingerprint(), CAs: bundle.CAs()},
		Writer:        clusterstate.Writer{ID: objectstore.NewNonce(), Epoch: 1, Since: born},
		Origin:        clusterstate.OriginNew, Latest: f.now, Ready: clusterstate.NewReadiness(ready),
		Revision: clusterstate.RevisionState{Observed: applied, Applied: applied}, OperationsFrom: applied,
		Bootstrap: &clusterstate.BootstrapRecord{Machine: machineName(c, 0), UUID: uuid(c, 0), At: born, Done: born},
		Machines:  map[string]*clusterstate.MachineState{},
	}
	for m := range f.machines {
		name := machineName(c, m)
		state.Machines[name] = &clusterstate.MachineState{
			UUID: uuid(c, m), Role: string(fleettest.Role(name)), Address: address(c, m), Hostname: name, BootID: uuid(c, m),
			TalosVersion: "v1.13.6", Kubernetes: "v1.36.2", Ready: clusterstate.NewReadiness(ready), FirstApproved: born, Managed: true, LastReconciled: f.now,
		}
	}
	return state
}

// seal returns the record that holds a value, and the SHA-256 of its content.
func (f *fleet) seal(b *testing.B, c int, key string, generation uint64, value any) (record []byte, hash string) {
	content, err := json.Marshal(value)
	require.NoError(b, err)
	record, err = statefile.EncodeRecord(fleettest.Sealer(f.bundles[c]), key, generation, objectstore.NewNonce(), content)
	require.NoError(b, err)
	return record, fmt.Sprintf("%x", sha256.Sum256(content))
}

// putRecord writes a record of a cluster's state, and returns the SHA-256 of its content.
func (f *fleet) putRecord(b *testing.B, c int, name string, generation uint64, value any) string {
	key := path.Join(clusterName(c), name)
	record, hash := f.seal(b, c, key, generation, value)
	f.store.put(b, path.Join("state", f.name, key), record, f.now)
	return hash
}

func (f *fleet) writeAudit(b *testing.B, c int, writer clusterstate.Writer) (head clusterstate.AuditHead) {
	count := countOf(f.events, c)
	for n := range count {
		at := f.moment(n, count)
		head.Sequence++
		head.Hash = f.putRecord(b, c, fmt.Sprintf("audit/%010d.json", head.Sequence), head.Sequence, statefile.Event{
			Sequence: head.Sequence, Previous: head.Hash, At: at, Writer: writer, StateGeneration: head.Sequence,
			Action: "BackupStored", Machine: machineName(c, 0), Message: "backup hourly stored " + backup.ObjectName(at),
			Details: map[string]string{"backup": "hourly", "snapshot": backup.ObjectName(at)},
		})
	}
	return head
}

// writeSnapshots stores a copy of one snapshot for each day, and their index.
func (f *fleet) writeSnapshots(b *testing.B, c int, database string) *clusterstate.BackupState {
	spool, err := backup.OpenSpool(filepath.Join(f.dir, "spool"))
	require.NoError(b, err)
	taken, err := backup.Take(b.Context(), []backup.Node{fileMember(database)}, spool, fleettest.Owner(f.bundles[c]).Passphrase, clock.RealClock{})
	require.NoError(b, err)
	defer taken.Close()
	sealed, err := io.ReadAll(taken.Sealed())
	require.NoError(b, err)

	prefix := path.Join(f.name, clusterName(c))
	state := &clusterstate.BackupState{Ready: clusterstate.NewReadiness(clusterstate.Condition{Status: true, Reason: "Ready"}), LastAttempt: f.now, LastSuccess: f.now}
	var index []backup.Snapshot
	for n := range countOf(f.snapshots, c) {
		s := taken.Entry()
		s.Time = f.now.Add(-time.Duration(n) * day)
		s.Name = backup.ObjectName(s.Time)
		s.ETag = f.store.put(b, path.Join("backups", prefix, s.Name), sealed, s.Time)
		index = append(index, s)
		if n < clusterstate.MaxSnapshots {
			state.Snapshots = append(state.Snapshots, clusterstate.BackupSnapshot{Name: s.Name, Time: s.Time, Size: s.Size, Revision: s.Revision})
		}
	}
	slices.Reverse(index)
	key := prefix + "/etcd-index.json"
	record, _ := f.seal(b, c, key, 1, map[string]any{"schemaVersion": 1, "clusterID": fleettest.ID(f.bundles[c]), "snapshots": index})
	f.store.put(b, "backups/"+key, record, f.now)
	return state
}
