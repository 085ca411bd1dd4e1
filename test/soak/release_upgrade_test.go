package soak

import (
	"cmp"
	"context"
	"encoding/json"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/klauspost/compress/zstd"
	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/recovery"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/readout"
	"ichor.maesh.dev/talos/machineconfig/installation/imagename"
	"ichor.maesh.dev/talos/secretbundle"
	"ichor.maesh.dev/test/model"
	"ichor.maesh.dev/test/support/fleettest"
	"ichor.maesh.dev/test/support/statetest"
)

// TestLong_UpgradeFromRelease starts the current agent at each checkpoint of each release.
func TestLong_UpgradeFromRelease(t *testing.T) {
	t.Parallel()
	releases, err := filepath.Glob("../compat/testdata/*/fixture.json.zst")
	require.NoError(t, err)
	require.NotEmpty(t, releases)
	for _, file := range releases {
		f, keys := readReleaseFixture(t, file)
		require.NotEmpty(t, f.Checkpoints)
		for _, p := range f.Checkpoints {
			t.Run(filepath.Base(filepath.Dir(file))+"/"+p.Name, func(t *testing.T) {
				t.Parallel()
				test := testUpgrade
				if p.Outcome != nil {
					test = testOutcome
				}
				synctest.Test(t, func(t *testing.T) { test(t, keys, p) })
			})
		}
	}
}

func testUpgrade(t *testing.T, keys *Keys, p *checkpoint) {
	r, c := newFixtureRun(t, keys, "current")
	p.finish(t, r, c)
}

// finish runs the current agent from a checkpoint, and expects the calls that the release had left.
func (p *checkpoint) finish(t *testing.T, r *run, c *cluster) {
	p.loadStorage(r.w)
	p.loadCluster(t, r.w, c)
	audit := verifiedAudit(t, r.w, c)
	snapshots := verifiedSnapshots(t, r, c)

	want := expectedCalls(t, r.w, p)
	var calls []string
	r.w.hand = func(ctx context.Context, s *session, call taken, send func(context.Context) error) error {
		r.locked(func() { calls = append(calls, describeCall(s.Machine, call)) })
		return send(ctx)
	}
	defer startFixtureRun(t, r)()
	awaitCompleted(t, r, p.Operation, func() {})
	time.Sleep(15 * time.Minute) // Long enough for a retry, an unwanted rollout and the next backup.

	r.locked(func() {
		require.ElementsMatch(t, byComponent(want), byComponent(calls), "Talos calls of the release (A) and of this agent (B)")
		require.Empty(t, r.w.monitor.broken)
		for _, m := range c.Machines {
			require.Empty(t, m.NotReady(), m.Name)
			if m.ControlPlane() {
				require.Equal(t, imagename.ReleaseOf(m.Active.Images.APIServer), imagename.ReleaseOf(m.Active.Images.Proxy), m.Name)
			}
			require.False(t, m.Node.Unschedulable, "%s is still cordoned", m.Name)
		}
		if p.Name == "kubernetes-ca/issue-after-config-confirm" {
			require.NotEmpty(t, c.PodsRestartedFor, "the system pods still trust only the old CA")
		}
		if marker := r.w.monitor.marker(c); marker != nil {
			require.Equal(t, recovery.PhaseDone, marker.Phase)
		}
	})
	state := r.stateOf(c)
	require.True(t, readout.Of(state.Ready).Status, statetest.Message(state.Ready))
	require.Nil(t, state.Lock)
	require.Nil(t, state.LoneIntent())
	require.Nil(t, state.Upgrade)
	require.Nil(t, state.Rotation)
	requireAuditExtends(t, r.w, c, audit)
	require.Greater(t, verifiedSnapshots(t, r, c)[0].Name, snapshots[0].Name, "backups did not continue")
}

// expectedCalls returns the calls that the release had left, with the differences that are allowed.
func expectedCalls(t *testing.T, w *World, p *checkpoint) []string {
	want := slices.Clone(p.Remaining)
	if p.Name == "restore/after-upload" {
		// An upload with no recorded outcome may be incomplete, and repeating it is harmless.
		marker := w.monitor.marker(w.clusters[0])
		require.NotNil(t, marker, w.monitor.broken)
		want = append(want, "upload "+marker.Target)
	}
	return want
}

// byComponent lists a call once for each Kubernetes component that it changes, because releases
// combine them differently. kube-proxy's change is unnamed, and may be a call of its own.
func byComponent(calls []string) (split []string) {
	upgradesKubernetes := slices.ContainsFunc(calls, func(call string) bool { return strings.HasSuffix(call, " kubelet") })
	for _, call := range calls {
		words := strings.Fields(call)
		for _, component := range words[2:] {
			split = append(split, words[0]+" "+words[1]+" "+component)
		}
		if len(words) == 2 && (!upgradesKubernetes || words[0] != "config-confirm") {
			split = append(split, call)
		}
	}
	return split
}

func verifiedAudit(t *testing.T, w *World, c *cluster) []statefile.Event {
	report, err := statefile.VerifyAudit(t.Context(), w.store, c.keys.Sealer, c.Name)
	require.NoError(t, err)
	require.Empty(t, report.Problems)
	require.NotEmpty(t, report.Events)
	return report.Events
}

func requireAuditExtends(t *testing.T, w *World, c *cluster, before []statefile.Event) {
	after := verifiedAudit(t, w, c)
	require.Greater(t, len(after), len(before))
	require.Equal(t, before, after[:len(before)])
}

// verifiedSnapshots decrypts the snapshots in the index and returns them, newest first.
func verifiedSnapshots(t *testing.T, r *run, c *cluster) []backup.Snapshot {
	destination, snapshots := r.listed(c)
	require.NotEmpty(t, snapshots)
	for _, s := range snapshots {
		require.NotEmpty(t, s.SHA256, "%s is not in the index", s.Name)
		plain, err := destination.Open(t.Context(), s.Name, s.SHA256)
		require.NoError(t, err)
		_, err = io.Copy(io.Discard, plain)
		require.NoError(t, cmp.Or(err, plain.Close()))
	}
	return snapshots
}

func readReleaseFixture(t *testing.T, path string) (*releaseFixture, *Keys) {
	file, err := os.Open(path)
	require.NoError(t, err)
	defer file.Close()
	decoder, err := zstd.NewReader(file)
	require.NoError(t, err)
	defer decoder.Close()
	var f releaseFixture
	require.NoError(t, json.NewDecoder(decoder).Decode(&f))

	bundle, err := secretbundle.Load([]byte(f.Bundle))
	require.NoError(t, err)
	keys := *sharedKeys(t)
	f.useKeys(t, &keys, newClusterKeys(fleettest.NewKey(), bundle))
	return &f, &keys
}

// loadStorage fills the buckets and Git, and advances the fake clock to the checkpoint.
func (p *checkpoint) loadStorage(w *World) {
	// Write each object at its original time to preserve its modification time.
	for _, o := range p.State {
		time.AfterFunc(time.Until(o.Modified), func() { w.store.Tamper(o.Key, o.Data) })
	}
	for _, o := range p.Backups {
		time.AfterFunc(time.Until(o.Modified), func() { w.bucket.Tamper(o.Key, o.Data) })
	}
	for _, commit := range p.Commits {
		time.Sleep(time.Until(commit.At))
		w.commit(commit.Subject, commit.Files)
	}
	time.Sleep(time.Until(p.At))
	synctest.Wait()
	w.hosts[0].good = p.LastGood
	for key, metadata := range p.Labels {
		w.clusters[0].metadata.Store(strings.TrimPrefix(key, "prod/"), metadata)
	}
}

// loadCluster recreates the machines and tells the monitor what has already happened.
func (p *checkpoint) loadCluster(t *testing.T, w *World, c *cluster) {
	state := w.stateOf(c.Name)
	require.NotNil(t, state, w.monitor.broken)
	require.True(t, p.Outcome != nil && !readout.Of(state.Ready).Status || inProgress(state, p.Operation))
	w.monitor.signed, w.monitor.restores = p.Signed, p.SnapshotKeys
	for _, i := range state.Intents() {
		w.monitor.intents[i.Nonce] = &meant{Intent: *i, cluster: c.Name, accepted: 1}
		w.monitor.byOperation[i.Operation+" "+i.Action] = 1
	}

	c.NextID = p.NextMemberID
	for _, s := range p.Etcds {
		e := &model.Etcd{Members: s.Members, Leader: s.Leader, Started: s.Started, Data: s.Data, Revision: s.Revision}
		c.Etcds = append(c.Etcds, e)
		if e.Data != nil {
			w.monitor.restored(c, e)
		}
	}
	for _, s := range p.Machines {
		config, err := model.ParseConfig(s.Config)
		require.NoError(t, err)
		m := w.addMachine(c, s.Name, schema.Role(s.Role))
		m.Stage, m.Since, m.Boot, m.DownBy = s.Stage, s.Since, s.Boot, s.DownFor
		m.Active, m.Persistent, m.Upload = config, config, s.Upload
		m.Service, m.ServiceMessage, m.ServiceChanged = s.Service, s.ServiceMessage, s.ServiceChanged
		m.ServesUntil, m.KubeletStarted = s.ServesUntil, s.KubeletStarted
		m.Node = &model.Node{Node: s.Node, Pods: s.Pods}
		if s.Etcd >= 0 {
			m.Etcd, m.Member = c.Etcds[s.Etcd], s.Member
		}
		m.Version, m.Image, m.Schematic = cmp.Or(s.Version, m.Version), s.Image, s.Schematic
		m.Powered, m.PersistentShown = !s.Off, s.PersistentShown
		m.StopsBootWith = s.StopsBootWith
		if s.Tried != nil {
			tried, err := model.ParseConfig(s.Tried)
			require.NoError(t, err)
			m.ResumeTry(tried, p.At.Add(core.DefaultTiming().TryTimeout))
		}
		if s.Active != nil {
			m.Active, err = model.ParseConfig(s.Active)
			require.NoError(t, err)
		}
		for _, f := range state.Flights {
			if f.Node != nil && f.Node.Machine == m.Name {
				m.ResumePull(f.Node.Image)
			}
		}
		if s.Install != nil {
			m.ResumeInstall(s.Install.Image, s.Install.At)
		}
		m.StepAPIServer(s.Since)
		if s.DownFor != "" && !s.Off {
			m.GoDown(s.Stage, func() {
				if s.DownFor == "shutdown" {
					m.PowerOff()
					return
				}
				if strings.HasPrefix(s.DownFor, "reset") {
					m.WipeEtcd()
				}
				m.BootUp()
			})
			// Outlast the takeover, so that the agent sees the old boot and could repeat the call.
			m.Until = p.At.Add(time.Minute)
		}
	}
}
