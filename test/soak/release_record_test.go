package soak

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
	"testing/synctest"
	"time"

	"github.com/klauspost/compress/zstd"
	"github.com/stretchr/testify/require"
	"golang.org/x/crypto/ssh"

	"ichor.maesh.dev/internal/secret/sealed"
	"ichor.maesh.dev/operation"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/objectstore"
	"ichor.maesh.dev/test/support/fleettest"
	"ichor.maesh.dev/test/support/storetest"
)

var recordFixture = flag.String("soak.record", "", "write a release fixture to this file")

func TestRecordReleaseFixture(t *testing.T) {
	if *recordFixture == "" {
		t.Skip("runs once per release, with -soak.record")
	}
	keys := *sharedKeys(t)
	var f releaseFixture
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(epoch))
		f.generateKeys(t, &keys) // In the bubble, so that certificates are valid at the fake time.
		f.record(t, &keys)
	})
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(epoch))
		f.recordRollouts(t, &keys)
	})
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(epoch))
		f.recordWorkloads(t, &keys)
	})
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(epoch))
		f.recordDrains(t, &keys)
	})
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(epoch))
		f.recordRollbacks(t, &keys)
	})
	data, err := json.Marshal(f)
	require.NoError(t, err)
	// Checkpoints repeat each other at distances beyond gzip's window.
	encoder, err := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedBestCompression), zstd.WithWindowSize(32<<20))
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(*recordFixture, encoder.EncodeAll(data, nil), 0o644))
}

func (f *releaseFixture) generateKeys(t *testing.T, keys *Keys) {
	identity := fleettest.NewKey()
	cluster := newClusterKeys(identity, fleettest.Bundle())
	bundle, err := cluster.Bundle.Marshal()
	require.NoError(t, err)
	f.AgeIdentity, f.Bundle = identity.String(), string(bundle)
	f.AllowedSigners = `operator namespaces="ichor-operation@*,ichor-override@*" ` +
		string(ssh.MarshalAuthorizedKey(keys.alice.PublicKey()))
	f.useKeys(t, keys, cluster)
}

func (f *releaseFixture) useKeys(t *testing.T, keys *Keys, cluster *ClusterKeys) {
	var err error
	keys.Clusters = []*ClusterKeys{cluster}
	keys.Identities, err = sealed.ParseIdentities("identity", []byte(f.AgeIdentity))
	require.NoError(t, err)
	// A test may sign further operations, and does not have the key that the recorder had.
	signers := f.AllowedSigners + `tester namespaces="ichor-operation@*,ichor-override@*" ` + string(ssh.MarshalAuthorizedKey(keys.alice.PublicKey()))
	keys.Signers, err = operation.ParseAllowedSigners("allowed_signers", []byte(signers))
	require.NoError(t, err)
}

// record creates a cluster and runs each long procedure on it.
func (f *releaseFixture) record(t *testing.T, keys *Keys) {
	r, c := newFixtureRun(t, keys, "released")
	want := &wantedCluster{c: c, endpoint: "10.0.1.10", count: 3, reboots: "automatic", backups: true,
		reboot: 1, machines: map[string]*wantedMachine{}}
	for _, name := range []string{"cp-1", "cp-2", "cp-3"} {
		r.want(want, name, schema.RoleControlPlane, true)
	}
	r.want(want, "w-1", schema.RoleWorker, true)
	r.fleet.clusters = []*wantedCluster{want}
	r.push("create the cluster")

	var kind, op string                    // The procedure in progress.
	installs := map[string]*savedInstall{} // by boot ID
	save := func(step string) {
		name := kind + "/" + step
		if kind != "" && !slices.ContainsFunc(f.Checkpoints, func(p *checkpoint) bool { return p.Name == name }) {
			f.Checkpoints = append(f.Checkpoints, saveCheckpoint(t, r.w, name, op, installs))
		}
	}
	// Save after the node has accepted a call and before the agent can record the outcome.
	r.w.hand = func(ctx context.Context, s *session, call taken, send func(context.Context) error) error {
		var text string
		r.locked(func() { text = describeCall(s.Machine, call) })
		err := send(ctx)
		r.locked(func() {
			for _, p := range f.Checkpoints {
				if strings.HasPrefix(p.Name, kind+"/") {
					p.Remaining = append(p.Remaining, text)
				}
			}
			if call.Action == "install" {
				installs[s.Machine.BootID()] = &savedInstall{call.Note, time.Now()}
			}
			if step := checkpointAfter(kind, text, r.w.stateOf(c.Name)); step != "" {
				save(step)
			}
		})
		return err
	}
	defer startFixtureRun(t, r)()
	require.True(t, r.until(time.Hour, func() bool {
		_, snapshots := r.listed(c)
		return r.ready() && len(snapshots) > 0
	}))

	begin := func(procedure string, signed bool) {
		r.locked(func() {
			if kind, op = procedure, ""; signed {
				op = fmt.Sprint("op-", r.operationsMade+1)
			}
		})
	}
	finish := func() {
		time.Sleep(2 * time.Minute) // Until the agent has the commit.
		awaitCompleted(t, r, op, func() { save("off") })
	}
	// cp-2 is a follower, so an upgrade starts with it.
	m := c.Machine("cp-2")
	saveDraining := func() {
		r.locked(func() { m.Node.Pods, m.Node.Held = 2, "disruption budget" })
		require.True(t, r.until(time.Hour, func() (cordoned bool) {
			r.locked(func() { cordoned = m.Node.Unschedulable })
			return cordoned
		}))
		time.Sleep(time.Minute)
		r.locked(func() { save("draining"); m.Node.Held = "" })
	}

	begin("reboot", true)
	r.push(r.sign(c, nodeBody(m, schema.ActionReboot, ""), false, time.Hour))
	saveDraining()
	finish()

	begin("talos-upgrade", false)
	want.versions = versions{"v1.14.1", "v1.36.2"}
	r.push("upgrade Talos")
	saveDraining()
	finish()

	begin("kubernetes-upgrade", false)
	want.versions.kubernetes = "v1.37.0"
	r.push("upgrade Kubernetes")
	finish()

	begin("restore", true)
	require.True(t, r.restore(want, 0, ""))
	finish()

	for _, authority := range authorities {
		begin(string(authority)+"-ca", true)
		r.signRotation(want, authority)
		finish()
		r.finishRotation(want, r.stateOf(c))
	}

	begin("shutdown", true)
	r.signClusterShutdown(want)
	finish()
	r.locked(func() { require.Empty(t, r.w.monitor.broken) })
	for _, p := range f.Checkpoints {
		t.Log(p.Name, p.Remaining)
	}
}

// checkpointAfter names the checkpoint after a call, or returns "". Only the first of a name is kept.
func checkpointAfter(procedure, call string, state *clusterstate.State) string {
	words := strings.Fields(call)
	switch action, machine := words[0], words[1]; {
	case procedure == "talos-ca" && machine == "cp-2":
		if phase := state.Rotation.Phase; (action == "config-confirm") == (phase == clusterstate.RotationIssue) {
			return fmt.Sprintf("%s-after-%s", phase, action)
		}
	case procedure == "kubernetes-ca" && machine == "cp-2":
		return fmt.Sprintf("%s-after-%s", state.Rotation.Phase, action)
	case procedure == "kubernetes-upgrade" && len(words) > 2:
		return "after-" + words[2]
	case procedure == "shutdown":
		return "after-" + state.Machines[machine].Role
	case procedure == "reboot", procedure == "restore", procedure == "talos-upgrade":
		return "after-" + action
	}
	return ""
}

// saveCheckpoint copies the world. The caller holds its lock.
func saveCheckpoint(t *testing.T, w *World, name, op string, installs map[string]*savedInstall) *checkpoint {
	c := w.clusters[0]
	p := &checkpoint{
		Name: name, Operation: op, At: time.Now(), LastGood: w.hosts[0].good, NextMemberID: c.NextID,
		State: saveObjects(t, w.store), Backups: saveObjects(t, w.bucket), Labels: map[string]map[string]string{},
		Signed: maps.Clone(w.monitor.signed), SnapshotKeys: maps.Clone(w.monitor.restores),
	}
	for key, metadata := range c.metadata.Range {
		p.Labels[c.Name+"/"+key.(string)] = metadata.(map[string]string)
	}
	for _, commit := range slices.Backward(w.git.Log(w.git.Tip())) {
		p.Commits = append(p.Commits, savedCommit{commit.Subject, commit.Committed, commit.Tree.(fstest.MapFS)})
	}
	for _, e := range c.Etcds {
		p.Etcds = append(p.Etcds, savedEtcd{slices.Clone(e.Members), e.Leader, e.Started, e.Data, e.Revision})
	}
	for _, m := range c.Machines {
		require.False(t, m.Learner, "a checkpoint cannot hold a learner")
		p.Machines = append(p.Machines, savedMachine{
			Name: m.Name, Role: string(m.Role), Stage: m.Stage, Since: m.Since, DownFor: m.DownBy, Boot: m.Boot,
			Config: m.Persistent.Bytes, Upload: m.Upload, Etcd: slices.Index(c.Etcds, m.Etcd), Member: m.Member,
			Service: m.Service, ServiceMessage: m.ServiceMessage, ServiceChanged: m.ServiceChanged,
			ServesUntil: m.ServesUntil, KubeletStarted: m.KubeletStarted, Node: m.Node.Node, Pods: m.Node.Pods,
			Version: m.Version, Image: m.Image, Schematic: m.Schematic, Off: !m.Powered, PersistentShown: m.PersistentShown,
			Install: installs[m.BootID()], StopsBootWith: m.StopsBootWith,
		})
		if m.BeforeTry != nil {
			p.Machines[len(p.Machines)-1].Tried = m.Active.Bytes
		} else if m.Active.Digest != m.Persistent.Digest {
			p.Machines[len(p.Machines)-1].Active = m.Active.Bytes
		}
	}
	return p
}

func saveObjects(t *testing.T, store *storetest.Memory) (objects []*objectstore.Object) {
	for _, key := range slices.Sorted(maps.Keys(store.Snapshot())) {
		object, err := store.Get(t.Context(), key, "")
		require.NoError(t, err)
		objects = append(objects, object)
	}
	return objects
}
