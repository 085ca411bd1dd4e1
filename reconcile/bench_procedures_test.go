//go:build !unit

package reconcile

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/netip"
	"net/url"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"filippo.io/age"
	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/client"
	clientconfig "github.com/siderolabs/talos/pkg/machinery/client/config"
	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"k8s.io/utils/clock"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/kube"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/gate"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/health"
	"ichor.maesh.dev/talos/machineconfig/installation/imagename"
	"ichor.maesh.dev/talos/render"
	"ichor.maesh.dev/talos/secretbundle"
	"ichor.maesh.dev/test/support/cputime"
	"ichor.maesh.dev/test/support/fleettest"
	"ichor.maesh.dev/test/support/s3gateway"
	"ichor.maesh.dev/test/support/tier"
	"ichor.maesh.dev/test/talossim"
	"ichor.maesh.dev/test/talossim/member"
	simworld "ichor.maesh.dev/test/talossim/world"
)

// snapshotBytes is the size of the data in etcd.
const snapshotBytes = 512 << 20

// BenchmarkWholeBackup backs up a simulated machine's etcd to a real bucket. The peer "stream" only writes
// the snapshot to a file, as `talosctl etcd snapshot` does; "script" then encrypts and uploads that file.
// They alternate, and the fastest run of each counts. CPU times include the simulator but no other process.
func BenchmarkWholeBackup(b *testing.B) {
	const rounds = 3
	l := newSimulatedLab(b, 1, 0)
	l.run(l.config("agent-1"), allReady)
	l.withBackups(b, "")
	fill(b, l.farm[0].Address(), snapshotBytes)
	target := talos.Target{Name: "cp-1", Endpoint: l.farm[0].Address(), ControlPlane: true}
	file, stream, finish := filepath.Join(b.TempDir(), "snapshot"), streamToFile(b, l, target), encryptAndUpload(b)
	backUp := backUpToBucket(b, l, target)
	took, used := map[string][]time.Duration{}, map[string][]time.Duration{}
	start := func() (record func(name string)) {
		began, before := time.Now(), cputime.Used(b)
		return func(name string) {
			took[name], used[name] = append(took[name], time.Since(began)), append(used[name], cputime.Used(b)-before)
		}
	}
	for range rounds {
		record := start()
		stream(file)
		record("stream")
		finish(file)
		record("script")
		require.NoError(b, errors.Join(os.Remove(file), os.Remove(file+".age")))
		backUp(start())
	}
	for _, name := range slices.Sorted(maps.Keys(took)) {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
			}
			b.ReportMetric(float64(slices.Min(took[name])), "ns/op")
			b.ReportMetric(float64(slices.Min(used[name]).Milliseconds()), cputime.Unit)
		})
	}
}

// BenchmarkBackupWithoutSHA is BenchmarkWholeBackup for older CPUs. The setting also reaches age and the S3 server.
func BenchmarkBackupWithoutSHA(b *testing.B) {
	if !strings.Contains(os.Getenv("GODEBUG"), "cpu.sha=off") {
		b.Skip("set GODEBUG=cpu.sha=off")
	}
	BenchmarkWholeBackup(b)
}

// encryptAndUpload runs the age command, and uploads the result with the defaults of MinIO's client.
func encryptAndUpload(b *testing.B) func(file string) {
	tier.Need(b, "age")
	identity, err := age.GenerateX25519Identity()
	require.NoError(b, err)
	endpoint, err := url.Parse(new(vault).startServer(b))
	require.NoError(b, err)
	s3, err := minio.New(endpoint.Host, &minio.Options{Creds: credentials.NewStaticV4(backupAccess, backupSecret, ""), Region: s3gateway.Region})
	require.NoError(b, err)
	return func(file string) {
		out, err := exec.CommandContext(b.Context(), "age", "-r", identity.Recipient().String(), "-o", file+".age", file).CombinedOutput()
		require.NoError(b, err, "%s", out)
		_, err = s3.FPutObject(b.Context(), "backups", rand.Text(), file+".age", minio.PutObjectOptions{})
		require.NoError(b, err)
	}
}

func backUpToBucket(b *testing.B, l *lab, target talos.Target) func(record func(name string)) {
	node := gate.NewNodes(talos.NewClient(l.fleet.bundle, talos.ClientOptions{Scrubber: l.scrubber})).Member(target)
	owner := fleettest.Owner(l.fleet.bundle)
	spool, err := backup.OpenSpool(b.TempDir())
	require.NoError(b, err)
	d, at := l.destination(), time.Now()
	return func(record func(name string)) {
		taken, err := backup.Take(b.Context(), []backup.Node{node}, spool, owner.Passphrase, clock.RealClock{})
		require.NoError(b, err)
		record("ichor before the upload")
		s := d.Describe(taken, "v1.13.6", "v1.36.2")
		at = at.Add(time.Second) // Names have a resolution of one second.
		s.Name = backup.ObjectName(at)
		require.NoError(b, d.Store(b.Context(), s, taken))
		require.NoError(b, taken.Close())
		record("ichor")
	}
}

func streamToFile(b *testing.B, l *lab, target talos.Target) func(name string) {
	text, err := l.fleet.bundle.Talosconfig(secretbundle.TalosconfigOptions{Cluster: "prod", Endpoints: []string{target.Endpoint}, Role: secretbundle.RoleAdmin,
		Life: time.Hour, Now: time.Now()})
	require.NoError(b, err)
	config, err := clientconfig.FromBytes(text)
	require.NoError(b, err)
	c, err := client.New(b.Context(), client.WithConfig(config))
	require.NoError(b, err)
	b.Cleanup(func() { _ = c.Close() })
	return func(name string) {
		stream, err := c.EtcdSnapshot(b.Context(), &machineapi.EtcdSnapshotRequest{})
		require.NoError(b, err)
		file, err := os.Create(name)
		require.NoError(b, err)
		size, err := io.Copy(file, stream)
		require.NoError(b, err)
		require.Greater(b, size, int64(snapshotBytes))
		require.NoError(b, file.Close())
	}
}

// fill puts values that nothing can make shorter into an etcd.
func fill(b testing.TB, address string, size int) {
	b.Helper()
	c, err := clientv3.New(clientv3.Config{Endpoints: []string{member.ClientURL(netip.MustParseAddr(address))}, Logger: zap.NewNop()})
	require.NoError(b, err)
	defer func() { _ = c.Close() }()
	value := make([]byte, 256<<10)
	for n := range size / len(value) {
		_, _ = rand.Read(value)
		_, err := c.Put(b.Context(), fmt.Sprintf("/registry/configmaps/default/filler-%d", n), string(value))
		require.NoError(b, err)
	}
}

// upgradeScale is low enough for the machines' waits to outweigh the host's speed.
const upgradeScale = 10

// BenchmarkUpgrade raises Talos and Kubernetes by a patch version on three control planes and two
// workers. Ichor and a script alternate on the same machines, with the same polling interval.
func BenchmarkUpgrade(b *testing.B) {
	l := newSimulatedLabWith(b, talossim.Options{ControlPlanes: 3, Workers: 2, TimeScale: upgradeScale})
	config := l.config("agent")
	config.Timing = core.DefaultTiming().Scaled(upgradeScale)
	l.poll, l.limit = config.Timing.Busy, time.Hour
	l.run(config, allReady)
	patch := 10
	for _, pull := range []time.Duration{time.Second, 2 * time.Minute} {
		restarts := map[string]map[string]int{}
		for _, who := range []string{"script", "ichor"} {
			b.Run(fmt.Sprintf("%s, pull %s", who, pull), func(b *testing.B) {
				for b.Loop() {
					patch++
					talosVersion, kubernetesVersion := fmt.Sprint("v1.13.", patch), fmt.Sprint("v1.36.", patch)
					l.simulator.SetImage(":"+talosVersion, simworld.Image{PullTime: pull})
					l.simulator.SetImage(":"+kubernetesVersion, simworld.Image{PullTime: time.Second})
					began := time.Now()
					if who == "ichor" {
						l.run(config, l.bump(talosVersion, kubernetesVersion))
					} else {
						upgradeByScript(l, config.Timing.Quiet, talosVersion, kubernetesVersion)
					}
					l.requireVersions(talosVersion, kubernetesVersion)
					restarts[who] = restartingCalls(b, l, began)
				}
			})
		}
		if len(restarts) == 2 {
			require.Equal(b, restarts["ichor"], restarts["script"], "the script must make the agent's calls")
		}
	}
}

// restartingCalls counts the config changes and reboots since began, by machine. With -v, it also
// prints the timeline of all calls that changed a machine.
func restartingCalls(b *testing.B, l *lab, began time.Time) map[string]int {
	counts := map[string]int{}
	var timeline []string
	for _, node := range l.farm {
		for _, entry := range node.Journal() {
			if !entry.Accepted || entry.Time.Before(began) {
				continue
			}
			method := path.Base(entry.Method)
			timeline = append(timeline, fmt.Sprintf("%6.1f s  %s %s", entry.Time.Sub(began).Seconds(), node.Name(), method))
			if method == "ApplyConfiguration" || method == "Reboot" {
				counts[node.Name()+" "+method]++
			}
		}
	}
	if testing.Verbose() {
		slices.Sort(timeline)
		b.Log("\n" + strings.Join(timeline, "\n"))
	}
	return counts
}

// upgradeScript makes the agent's calls and health waits in sequence. It keeps no state, and
// neither checks quorum nor syncs manifests.
type upgradeScript struct {
	*lab
	client *talos.Client
	api    gate.Kubernetes
	quiet  time.Duration
}

func upgradeByScript(l *lab, quiet time.Duration, talosVersion, kubernetesVersion string) {
	var servers []string
	for _, name := range l.controlPlanes() {
		servers = append(servers, l.farm.Node(name).Address()+":6443")
	}
	api, err := l.openKubernetes(l.fleet.bundle, servers)
	require.NoError(l.t, err)
	s := upgradeScript{l, talos.NewClient(l.fleet.bundle, talos.ClientOptions{Scrubber: l.scrubber}), api, quiet}
	defer s.client.Close()
	for _, node := range l.farm {
		s.upgradeTalos(node.Name(), schema.LegacyInstaller+":"+talosVersion)
	}
	// A patch release has no version skew to respect, so each machine gets all of its components at once.
	for _, node := range l.farm {
		components := []render.Component{render.Kubelet}
		if l.targetOf(node.Name()).ControlPlane {
			components = core.KubernetesComponents
		}
		s.setImages(node.Name(), kubernetesVersion, components...)
		s.awaitHealthy(node.Name(), "")
	}
}

func (s upgradeScript) observe(name string) talos.Observation {
	return s.client.Observe(s.t.Context(), s.targetOf(name))
}

func (s upgradeScript) session(name string, use func(context.Context, *talos.Session)) {
	ctx, cancel := context.WithTimeout(s.t.Context(), ample)
	defer cancel()
	session, err := gate.NewNodes(s.client).Dial(ctx, s.targetOf(name))
	require.NoError(s.t, err)
	defer session.Close()
	use(ctx, session.(*talos.Session))
}

func (s upgradeScript) upgradeTalos(name, image string) {
	s.session(name, func(ctx context.Context, session *talos.Session) {
		pulled, err := session.PullImage(ctx, talos.InstallerImages, image)
		require.NoError(s.t, err)
		nodes, err := s.api.Nodes(ctx)
		require.NoError(s.t, err)
		node := nodes[slices.IndexFunc(nodes, func(n kube.Node) bool { return n.Name == name })]
		require.NoError(s.t, s.api.Cordon(ctx, node, "script"))
		s.await(func() bool {
			drain, err := s.api.Evict(ctx, node, kube.EvictOptions{})
			return err == nil && drain.Done()
		})
		before := s.observe(name)
		if before.Etcd.MemberID != 0 && before.Etcd.MemberID == before.Etcd.Leader {
			require.NoError(s.t, session.ForfeitLeadership(ctx))
		}
		_, err = session.Install(ctx, pulled)
		require.NoError(s.t, err)
		require.NoError(s.t, session.Reboot(ctx, talos.RebootDefault))
		s.awaitHealthy(name, before.BootID)
		_, err = s.api.Uncordon(ctx, node, "script")
		require.NoError(s.t, err)
	})
	s.setImages(name, imagename.ReleaseOf(image), render.Talos)
}

func (s upgradeScript) setImages(name, release string, components ...render.Component) {
	var text []byte
	config := s.observe(name).Active
	for _, c := range components {
		edited, err := render.SetImage(config, c, imagename.WithRelease(render.ImagesOf(config).Of(c), release))
		require.NoError(s.t, err)
		config, text = edited.Config, edited.Bytes
	}
	s.session(name, func(ctx context.Context, session *talos.Session) {
		require.NoError(s.t, session.ApplyConfig(ctx, talos.ApplyRequest{Config: text, Mode: talos.ApplyNoReboot}))
	})
}

func (s upgradeScript) awaitHealthy(name, previousBoot string) {
	var instance string
	var since time.Time
	s.await(func() bool {
		o := s.observe(name)
		if o.BootID == previousBoot || len(health.Check(o)) > 0 {
			instance = ""
		} else if now := health.Instance(o); now != instance {
			instance, since = now, time.Now()
		}
		return instance != "" && time.Since(since) >= s.quiet
	})
}
