package main

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	talosclient "github.com/siderolabs/talos/pkg/machinery/client"
	"k8s.io/utils/clock"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/backup/revision"
	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/internal/secret/scrub"
	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/recovery"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/objectstore"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/render"
	"ichor.maesh.dev/talos/secretbundle"
	"ichor.maesh.dev/test/talossim"
)

// pace keeps the machines at real speed, because the timeouts of etcd and gRPC do not scale.
const pace = 1

// turns is how often each restore is measured. A join can miss one of Talos's 15-second promotion rounds by chance.
const turns = 3

// each is how long either restore may take on a very busy machine.
const each = 20 * time.Minute

// restoreFarm is three simulated control planes with a real etcd each, and a snapshot of it.
type restoreFarm struct {
	*testing.B
	name     string
	farm     *talossim.Farm
	bundle   *secretbundle.Bundle
	client   *talos.Client
	snapshot string
	// began is the start of the current restore.
	began time.Time
}

func newRestoreFarm(b *testing.B, name, first string) *restoreFarm {
	b.Helper()
	f := &restoreFarm{B: b, name: name, began: time.Now()}
	var err error
	if f.bundle, err = secretbundle.Generate("v1.13"); err != nil {
		b.Fatal(err)
	}
	if f.farm, err = talossim.Start(b.Context(), talossim.Options{Dir: b.TempDir(), First: first, ControlPlanes: 3, TimeScale: pace}); err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { _ = f.farm.Close() })
	f.client = talos.NewClient(f.bundle, talos.ClientOptions{})
	b.Cleanup(func() { _ = f.client.Close() })
	cluster := &schema.TalosCluster{Metadata: schema.ObjectMeta{Name: "prod"}, Spec: schema.ClusterSpec{
		Endpoint: "https://" + first + ":6443", TalosVersion: "v1.13.6", KubernetesVersion: "v1.36.2", Contract: "v1.13",
		ControlPlane: schema.ControlPlaneSpec{Count: 3}, Install: schema.InstallSpec{Disk: "/dev/sda"},
	}}
	for _, node := range f.farm.Nodes() {
		machine := &schema.TalosMachine{Metadata: schema.ObjectMeta{Name: node.Name()}, Spec: schema.MachineSpec{
			ClusterRef: schema.ClusterRef{Name: "prod"}, Role: schema.RoleControlPlane, Endpoint: node.Address(), UUID: node.UUID(), Hostname: node.Name(), Approved: true}}
		rendered, err := render.Render(cluster, machine, f.bundle, render.Options{})
		if err != nil {
			b.Fatal(err)
		}
		target := talos.Target{Name: node.Name(), Endpoint: node.Address()}
		f.until(node.Name()+" takes its config", func(ctx context.Context) error {
			seen := f.client.Observe(ctx, target)
			session, err := f.client.DialMaintenance(ctx, target, seen.Fingerprint)
			if err != nil {
				return err
			}
			defer func() { _ = session.Close() }()
			return session.ApplyConfig(ctx, talos.ApplyRequest{Config: rendered.Bytes, Mode: talos.ApplyNoReboot})
		})
	}
	f.until("the bootstrap", func(ctx context.Context) error {
		return f.session(ctx, func(s *talos.Session) error { return s.Bootstrap(ctx) })
	})
	f.until("every control plane has joined", f.joined)
	f.until("the snapshot", func(ctx context.Context) error {
		return f.session(ctx, func(s *talos.Session) error {
			stream, err := s.EtcdSnapshot(ctx)
			if err != nil {
				return err
			}
			content, err := io.ReadAll(stream)
			f.snapshot = filepath.Join(b.TempDir(), "snapshot")
			return errors.Join(err, stream.Close(), os.WriteFile(f.snapshot, content, 0o600))
		})
	})
	return f
}

func (f *restoreFarm) session(ctx context.Context, do func(*talos.Session) error) error {
	session, err := f.client.Dial(ctx, talos.Target{Name: "cp-1", Endpoint: f.farm.Node("cp-1").Address(), ControlPlane: true}, secretbundle.RoleAdmin)
	if err != nil {
		return err
	}
	defer func() { _ = session.Close() }()
	return do(session)
}

// joined wants three voters.
func (f *restoreFarm) joined(ctx context.Context) error {
	return f.session(ctx, func(s *talos.Session) error {
		members, err := s.Members(ctx)
		voters := 0
		for _, m := range members {
			if !m.Learner && m.Name != "" {
				voters++
			}
		}
		if err == nil && voters != 3 {
			err = fmt.Errorf("%d voters", voters)
		}
		return err
	})
}

// until asks again and again, as often as the restores look.
func (f *restoreFarm) until(what string, condition func(ctx context.Context) error) {
	f.Helper()
	ctx, cancel := context.WithTimeout(f.Context(), each)
	defer cancel()
	look := time.NewTicker(recovery.DefaultTiming().Scaled(pace).Look)
	defer look.Stop()
	for {
		call, stop := context.WithTimeout(ctx, 10*time.Second)
		err := condition(call)
		stop()
		if err == nil {
			f.note(what)
			return
		}
		select {
		case <-look.C:
		case <-ctx.Done():
			f.Fatalf("%s: %v", what, err)
		}
	}
}

// calls counts what the machines took that changes them.
func (f *restoreFarm) calls() int {
	n := 0
	for _, node := range f.farm.Nodes() {
		for _, method := range []string{"Reset", "Reboot", "EtcdLeaveCluster", "EtcdRecover", "Bootstrap", "ServiceRestart", "ApplyConfiguration", "EtcdRemoveMemberByID"} {
			n += len(node.Accepted(method))
		}
	}
	return n
}

// restoreTimes are measured from the start of a restore.
type restoreTimes struct {
	// joined is when etcd listed three voters, and healthy when Talos also reported every member as healthy.
	joined, healthy time.Duration
}

func (t restoreTimes) min(other restoreTimes) restoreTimes {
	return restoreTimes{min(t.joined, other.joined), min(t.healthy, other.healthy)}
}

// note logs a line of the timeline, with -v.
func (f *restoreFarm) note(line string) {
	if testing.Verbose() {
		f.Logf("%s: %5.1f s  %s", f.name, time.Since(f.began).Seconds(), line)
	}
}

// byHand scripts Talos's documented procedure with its client: wipe all, wait, upload, recover and wait.
func (f *restoreFarm) byHand() (took restoreTimes) {
	f.Helper()
	f.began = time.Now()
	machines := map[string]*talosclient.Client{}
	boots := map[string]string{}
	for _, node := range f.farm.Nodes() {
		certificate, err := f.bundle.Mint(secretbundle.RoleAdmin, time.Hour, time.Now())
		if err != nil {
			f.Fatal(err)
		}
		client, err := talosclient.New(f.Context(), talosclient.WithEndpoints(node.Address()),
			talosclient.WithTLSConfig(&tls.Config{MinVersion: tls.VersionTLS13, Certificates: []tls.Certificate{certificate}, InsecureSkipVerify: true})) //nolint:gosec // simulated machines
		if err != nil {
			f.Fatal(err)
		}
		f.Cleanup(func() { _ = client.Close() })
		machines[node.Name()], boots[node.Name()] = client, node.BootID()
	}
	for name, client := range machines {
		f.until("the reset of "+name, func(ctx context.Context) error {
			_, err := client.MachineService().Reset(ctx, &machineapi.ResetRequest{Reboot: true, Mode: machineapi.ResetRequest_SYSTEM_DISK,
				SystemPartitionsToWipe: []*machineapi.ResetPartitionSpec{{Label: "EPHEMERAL", Wipe: true}}})
			return err
		})
	}
	for name, client := range machines {
		f.until(name+" waits", func(ctx context.Context) error {
			if f.farm.Node(name).BootID() == boots[name] {
				return errors.New("it has not rebooted")
			}
			services, err := client.ServiceInfo(ctx, "etcd")
			if err == nil && (len(services) != 1 || services[0].Service.GetState() != "Preparing") {
				err = errors.New("its etcd is not waiting")
			}
			return err
		})
	}
	content, err := os.ReadFile(f.snapshot)
	if err != nil {
		f.Fatal(err)
	}
	target := machines["cp-1"]
	f.until("the upload", func(ctx context.Context) error {
		_, err := target.EtcdRecover(ctx, bytes.NewReader(content))
		return err
	})
	f.until("the recovery", func(ctx context.Context) error {
		return target.Bootstrap(ctx, &machineapi.BootstrapRequest{RecoverEtcd: true})
	})
	f.until("all have joined", f.joined)
	took.joined = time.Since(f.began)
	for name, client := range machines {
		f.until(name+" is healthy", func(ctx context.Context) error {
			services, err := client.ServiceInfo(ctx, "etcd")
			if err == nil && (len(services) != 1 || !services[0].Service.GetHealth().GetHealthy()) {
				err = errors.New("its etcd is not healthy")
			}
			return err
		})
	}
	took.healthy = time.Since(f.began)
	return took
}

// byIchor runs the same restore with Ichor. The script's own check tells when all have joined.
func (f *restoreFarm) byIchor() (took restoreTimes) {
	f.Helper()
	f.began = time.Now()
	ctx, cancel := context.WithTimeout(f.Context(), each)
	defer cancel()
	must := func(err error) {
		f.Helper()
		if err != nil {
			f.Fatal(err)
		}
	}
	spool, err := backup.OpenSpool(filepath.Join(f.TempDir(), "spool"))
	must(err)
	file, err := os.Open(f.snapshot)
	must(err)
	defer func() { _ = file.Close() }()
	ready, err := revision.Prepare(ctx, file, 1<<20, spool, func(own int64) (int64, error) { return revision.Target(revision.Known{Snapshot: own}) })
	must(err)
	defer func() { _ = ready.Close() }()
	store, err := objectstore.OpenFolder(f.TempDir(), objectstore.FolderOptions{})
	must(err)
	defer func() { _ = store.Close() }()
	material := f.bundle.SealingMaterial()
	sealer, err := statefile.NewSealer(material.ClusterID, material.EncryptionSecret, "")
	must(err)
	m := &recovery.Marker{ID: recovery.NewID(), Cluster: recovery.Cluster{Name: "prod", ID: material.ClusterID}, Target: "cp-1",
		Snapshot: recovery.Snapshot{Name: "file", Revision: ready.Before.Revision, Keys: ready.Before.Keys}}
	m.Snapshot.Raise(ready.After.Revision, 0)
	var servers []string
	for _, node := range f.farm.Nodes() {
		m.Machines = append(m.Machines, recovery.Machine{Name: node.Name(), Endpoint: node.Address(), UUID: node.UUID()})
		m.Wipe, servers = append(m.Wipe, node.Name()), append(servers, node.Address())
	}
	api, err := reconcile.OpenKubernetes(time.Now)(f.bundle, servers)
	must(err)
	marker := watchedMarker{backup.NewMarker(store, sealer), func(phase recovery.Phase) {
		if phase == recovery.PhaseReconciling && took.healthy == 0 {
			took.healthy = time.Since(f.began)
			cancel() // The script has no counterpart to the remaining steps.
		}
	}}
	run := &recovery.Run{Nodes: recovery.TalosNodes(f.client), Marker: marker, Fence: recovery.NoFence{}, Kubernetes: api, Prepared: ready,
		Count: recovery.CountIn(spool), Say: f.note, Clock: clock.RealClock{}, Clocks: statefile.SystemClocks(), Timing: recovery.DefaultTiming().Scaled(pace), Scrubber: scrub.New()}
	_, err = run.Marker.Read(ctx)
	must(err)
	must(run.Begin(ctx, m))
	recoveries := len(f.farm.Node("cp-1").Accepted("Bootstrap"))
	done := make(chan error, 1)
	go func() {
		_, err := run.Go(ctx)
		done <- err
	}()
	f.until("all have joined", func(ctx context.Context) error {
		if len(done) == 0 && len(f.farm.Node("cp-1").Accepted("Bootstrap")) == recoveries {
			return errors.New("the recovery has not started")
		}
		return f.joined(ctx)
	})
	took.joined = time.Since(f.began)
	if err := <-done; took.healthy == 0 {
		f.Fatalf("the restore ended early: %v", err)
	}
	return took
}

// watchedMarker reports the phase of every marker that is written.
type watchedMarker struct {
	recovery.MarkerFile
	written func(recovery.Phase)
}

func (w watchedMarker) Swap(ctx context.Context, content json.RawMessage) error {
	marker, err := recovery.DecodeMarker(content)
	if err != nil {
		return err
	}
	defer w.written(marker.Phase)
	return w.MarkerFile.Swap(ctx, content)
}

// BenchmarkRestoreByHand restores one cluster with a script and another with Ichor, and reports the fastest
// run of each. They run at the same time, because both mostly wait. It fails if Ichor makes more calls.
func BenchmarkRestoreByHand(b *testing.B) {
	peers := []*struct {
		name, address string
		restore       func(*restoreFarm) restoreTimes
		best          restoreTimes
		calls         int
	}{
		{name: "by hand", address: "127.0.100.1", restore: (*restoreFarm).byHand},
		{name: "ichor", address: "127.0.101.1", restore: (*restoreFarm).byIchor},
	}
	var group sync.WaitGroup
	for _, peer := range peers {
		group.Go(func() {
			f := newRestoreFarm(b, peer.name, peer.address)
			peer.best = restoreTimes{each, each}
			for range turns {
				f.settle()
				before := f.calls()
				peer.best = peer.best.min(peer.restore(f))
				peer.calls = f.calls() - before
			}
		})
	}
	if group.Wait(); b.Failed() {
		return
	}
	for _, peer := range peers {
		b.Run(peer.name, func(b *testing.B) {
			for b.Loop() {
			}
			b.ReportMetric(float64(peer.best.joined), wall)
			b.ReportMetric(peer.best.healthy.Seconds(), "s-until-healthy")
			b.ReportMetric(float64(peer.calls), "calls")
		})
	}
	if hand, ichor := peers[0].calls, peers[1].calls; ichor > hand {
		b.Fatalf("Ichor made %d calls, and the script %d", ichor, hand)
	}
}

// settle waits until the machines are ready for the next restore.
func (f *restoreFarm) settle() {
	for _, node := range f.farm.Nodes() {
		f.until(node.Name()+" is ready", func(ctx context.Context) error {
			seen := f.client.Observe(ctx, talos.Target{Name: node.Name(), Endpoint: node.Address(), ControlPlane: true})
			if seen.Etcd.ServiceHealthy != fact.Yes || seen.NodeReady != fact.Yes {
				return errors.New(seen.Problem)
			}
			return nil
		})
	}
}
