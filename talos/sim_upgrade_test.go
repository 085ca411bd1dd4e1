//go:build !unit

package talos_test

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/machineconfig/installation/imagename"
	"ichor.maesh.dev/talos/render"
	"ichor.maesh.dev/talos/secretbundle"
	"ichor.maesh.dev/test/talossim"
	"ichor.maesh.dev/test/talossim/safety"
	"ichor.maesh.dev/test/talossim/world"
)

const installer = "example.com/installer"

// runningRig returns a cluster of one control plane that is ready.
func runningRig(t *testing.T, address, version, contract string) (*rig, *talossim.Node) {
	r := startRig(t, talossim.Options{First: address, ControlPlanes: 1, TimeScale: 100, TalosVersion: version})
	spec, n := &r.cluster.Spec, r.farm.Nodes()[0]
	spec.TalosVersion, spec.Contract, spec.KubernetesVersion, spec.Install.Image = version, contract, "v1.34.1", installer
	r.configure(n, r.render(n))
	r.awaitEmptyEtcd(n, "")
	require.NoError(t, r.session(n).Bootstrap(r.soon()))
	r.readyAfter(n, "")
	return r, n
}

func (r *rig) awaitEmptyEtcd(n *talossim.Node, oldBoot string) {
	r.seen(n, "waits for a bootstrap", func(o talos.Observation) bool { return o.BootID != oldBoot && o.Etcd.Service == "Preparing" })
}

func (r *rig) readyAfter(n *talossim.Node, oldBoot string) talos.Observation {
	r.t.Helper()
	return r.seen(n, "is ready", func(o talos.Observation) bool {
		return o.BootID != oldBoot && o.Problem == "" && o.Stage == "running" && o.Ready && o.APIServer.Ready == fact.Yes
	})
}

func (r *rig) pull(n *talossim.Node, version string) string {
	r.t.Helper()
	name, err := r.session(n).RefreshImage(r.soon(), talos.InstallerImages, installer+":"+version)
	require.NoError(r.t, err)
	return name
}

func (r *rig) install(n *talossim.Node, version string) talos.InstallResult {
	r.t.Helper()
	before := len(n.Accepted("Upgrade"))
	result, err := r.session(n).Install(r.soon(), r.pull(n, version))
	require.NoError(r.t, err)
	r.awaitInstalls(n, before+1)
	return result
}

// awaitInstalls waits for the journal, which gets a call only after its last message was sent.
func (r *rig) awaitInstalls(n *talossim.Node, count int) {
	r.t.Helper()
	require.Eventually(r.t, func() bool { return len(n.Accepted("Upgrade")) == count }, 10*time.Second, 5*time.Millisecond)
}

func (r *rig) reboot(n *talossim.Node) (oldBoot string) {
	oldBoot = n.BootID()
	require.NoError(r.t, r.session(n).Reboot(r.soon(), talos.RebootPowercycle))
	return oldBoot
}

func requireImageNotFound(t *testing.T, err error) {
	t.Helper()
	require.ErrorIs(t, err, talos.ErrImageNotFound)
	require.Equal(t, talos.OutcomeRefused, talos.Classify(err))
}

func TestUpgrade_FromTalos112To114(t *testing.T) {
	r, n := runningRig(t, "127.0.40.101", "v1.12.11", "v1.12")
	o := r.readyAfter(n, "")
	require.True(t, o.NeedsLegacyUpgrade())
	_, err := r.session(n).Install(r.soon(), r.pull(n, "v1.13.6"))
	require.Equal(t, talos.OutcomeRefused, talos.Classify(err))
	_, err = r.session(n).PullImage(r.soon(), talos.InstallerImages, installer+":v1.99.0")
	requireImageNotFound(t, err)
	requireImageNotFound(t, r.session(n).LegacyUpgrade(r.soon(), installer+":v1.99.0", talos.RebootDefault))

	require.NoError(t, r.legacyUpgrade(n, installer+":v1.13.6"))
	o = r.readyAfter(n, o.BootID)
	require.Equal(t, []string{"v1.13.6", "v3.6.12", "v3.6.0"}, []string{o.TalosVersion, o.Etcd.Version, o.Etcd.StorageVersion})
	require.False(t, o.NeedsLegacyUpgrade())
	o.Active = r.render(n, map[string]any{"machine": map[string]any{"install": map[string]any{
		"extraKernelArgs": []string{"quiet"}, "grubUseUKICmdline": false,
	}}}).Config
	require.False(t, o.NeedsLegacyUpgrade(), "systemd-boot ignores the arguments")
	o.Installation.SDBoot = fact.No
	require.True(t, o.NeedsLegacyUpgrade())

	schematic := strings.Repeat("a", 64)
	r.farm.SetImage(":v1.14.1", world.Image{Schematic: schematic, Extensions: []string{"zfs", "iscsi-tools"}})
	require.Zero(t, r.install(n, "v1.14.1").ExitCode)
	o = r.readyAfter(n, r.reboot(n))
	require.Equal(t, []string{"v1.14.1", "v3.7.1", "v3.7.0"}, []string{o.TalosVersion, o.Etcd.Version, o.Etcd.StorageVersion})
	require.Equal(t, render.Installation{
		Known: true, Schematic: schematic, Extensions: "iscsi-tools, zfs", Platform: "metal",
		SecureBoot: fact.No, SDBoot: fact.Yes, StateEncrypted: fact.No, EphemeralEncrypted: fact.No, Cmdline: "talos.platform=metal",
	}, o.Installation)
	require.Equal(t, "powercycle", n.Accepted("Reboot")[0].Request["mode"])

	stream, err := r.session(n).EtcdSnapshot(r.soon())
	require.NoError(t, err)
	defer stream.Close()
	snapshot, err := io.ReadAll(stream)
	require.NoError(t, err)
	crashes := func(o talos.Observation) bool { return strings.Contains(o.Etcd.ServiceMessage, "exit code 1") }
	r.install(n, "v1.13.6")
	r.reboot(n)
	o = r.seen(n, "cannot start etcd 3.6", crashes)
	err = r.session(n).LegacyUpgrade(r.soon(), installer+":v1.14.1", talos.RebootDefault)
	require.ErrorContains(t, err, "error validating etcd")
	require.Equal(t, talos.OutcomeRefused, talos.Classify(err))

	require.NoError(t, r.session(n).Reset(r.soon(), talos.ResetRequest{Partitions: []string{"EPHEMERAL"}, Reboot: true}))
	r.awaitEmptyEtcd(n, o.BootID)
	require.NoError(t, r.session(n).UploadSnapshot(r.soon(), bytes.NewReader(snapshot)))
	require.NoError(t, r.session(n).RecoverEtcd(r.soon()))
	r.seen(n, "cannot start from a 3.7 snapshot", crashes)
}

func TestInstall_FaultyImages(t *testing.T) {
	r, n := runningRig(t, "127.0.40.102", "v1.13.6", "v1.13")
	set := func(fault world.ImageFault) { r.farm.SetImage(":v1.13.9", world.Image{Fault: fault}) }
	set(world.Missing)
	_, err := r.session(n).PullImage(r.soon(), talos.InstallerImages, installer+":v1.13.9")
	requireImageNotFound(t, err)

	set(world.Expired)
	_, err = r.session(n).Install(r.soon(), r.pull(n, "v1.13.9"))
	requireImageNotFound(t, err)
	require.Empty(t, n.Accepted("Upgrade"))

	set(world.FailsInstall)
	require.Equal(t, talos.InstallResult{ExitCode: 1, Output: "Error: failed to detect bootloader: input/output error"}, r.install(n, "v1.13.9"))
	require.NotContains(t, fmt.Sprint(safety.Check(safety.Of(r.farm))), "a second install")

	set(world.FallsBack)
	require.Zero(t, r.install(n, "v1.13.9").ExitCode)
	require.Contains(t, fmt.Sprint(safety.Check(safety.Of(r.farm))), "a second install")
	require.Equal(t, "v1.13.6", r.readyAfter(n, r.reboot(n)).TalosVersion)

	r.install(n, "v1.13.7")
	r.install(n, "v1.13.9")
	require.Equal(t, "v1.13.7", r.readyAfter(n, r.reboot(n)).TalosVersion, "the second install overwrote v1.13.6")

	set(world.NeverReady)
	r.install(n, "v1.13.9")
	r.reboot(n)
	r.seen(n, "is not ready", func(o talos.Observation) bool {
		return o.TalosVersion == "v1.13.9" && o.APIServer.Ready == fact.Yes && o.NodeReady == fact.No
	})
	require.False(t, n.KubeletUp())

	r.farm.SetImage(":v1.13.8", world.Image{PullTime: 1000 * time.Hour})
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	_, err = r.session(n).PullImage(ctx, talos.InstallerImages, installer+":v1.13.8")
	require.Equal(t, talos.OutcomeUnknown, talos.Classify(err))

	r.farm.SetImage(":v1.13.8", world.Image{Fault: world.Hangs})
	r.install(n, "v1.13.8")
	r.reboot(n)
	r.seen(n, "boots the image", func(talos.Observation) bool { return n.TalosVersion() == "v1.13.8" })
	require.Never(t, func() bool { return r.client.Observe(t.Context(), r.target(n)).Mode != talos.ModeUnknown }, time.Second, 100*time.Millisecond)
}

func TestInstall_OutlivesItsStream(t *testing.T) {
	r, n := runningRig(t, "127.0.40.103", "v1.13.6", "v1.13")
	reached, session := make(chan struct{}, 1), r.session(n)
	resume := n.Inject(talossim.Fault{Method: talossim.DuringInstall, Kind: talossim.Hang, Reached: reached})
	go func() {
		<-reached
		session.Close()
	}()
	_, err := session.Install(r.soon(), r.pull(n, "v1.13.7"))
	require.Equal(t, talos.OutcomeUnknown, talos.Classify(err))
	probe := r.session(n)
	running, err := probe.InstallerRunning(r.soon())
	require.NoError(t, err)
	require.True(t, running)
	resume()
	r.seen(n, "ends its installer", func(talos.Observation) bool {
		running, err := probe.InstallerRunning(r.soon())
		return err == nil && !running
	})
	require.Equal(t, "v1.13.7", r.readyAfter(n, r.reboot(n)).TalosVersion)
	r.awaitInstalls(n, 1)
}

func TestInstall_Log(t *testing.T) {
	for address, version := range map[string][3]string{"127.0.40.121": {"v1.13.6", "v1.13", "v1.13.7"}, "127.0.40.122": {"v1.14.1", "v1.14", "v1.14.2"}} {
		t.Run(version[1], func(t *testing.T) {
			r, n := runningRig(t, address, version[0], version[1])
			session := r.session(n)
			read := func(mark string) talos.InstallLog {
				log, err := session.InstallLog(r.soon(), mark)
				require.NoError(t, err)
				return log
			}
			require.Equal(t, talos.InstallLog{}, read("first"))
			require.NoError(t, session.MarkLog(r.soon(), "first"))
			_, err := session.Install(r.soon(), "example.com/missing:v1")
			require.Error(t, err)
			require.Equal(t, talos.InstallLog{Marked: true}, read("first"))

			image := r.pull(n, version[2])
			_, err = session.Install(r.soon(), image)
			require.NoError(t, err)
			require.Equal(t, talos.InstallLog{Marked: true, Installs: 1, Image: image, Exited: true}, read("first"))

			require.NoError(t, session.MarkLog(r.soon(), "second"))
			require.Equal(t, talos.InstallLog{Marked: true}, read("second"))
			n.Inject(talossim.Fault{Method: talossim.DuringInstall, Kind: talossim.Fail})
			_, err = session.Install(r.soon(), image)
			require.NoError(t, err)
			require.Equal(t, talos.InstallLog{Marked: true, Installs: 1, Image: image, Exited: true, ExitCode: 1}, read("second"))
		})
	}
}

func TestUpgrade_KubernetesComponents(t *testing.T) {
	r, n := runningRig(t, "127.0.40.104", "v1.14.1", "v1.14")
	certificate, err := r.bundle.MintKubernetes("test", []string{secretbundle.GroupMasters}, time.Hour, time.Now())
	require.NoError(t, err)
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(r.bundle.KubernetesCA())
	api := kubernetes.NewForConfigOrDie(&rest.Config{Host: r.cluster.Spec.Endpoint, QPS: -1, Transport: &http.Transport{
		TLSClientConfig: &tls.Config{RootCAs: roots, Certificates: []tls.Certificate{certificate}},
	}})
	daemonSets := api.AppsV1().DaemonSets("kube-system")
	deployedProxy := func() string {
		set, err := daemonSets.Get(t.Context(), "kube-proxy", metav1.GetOptions{})
		if err != nil {
			return ""
		}
		return imagename.ReleaseOf(set.Spec.Template.Spec.Containers[0].Image)
	}
	o := r.seen(n, "deploys kube-proxy", func(o talos.Observation) bool {
		return deployedProxy() == "v1.34.1" && o.APIServer.Version == "v1.34.1"
	})
	raise := func(c render.Component, done func(o talos.Observation, image string) bool) {
		image := imagename.WithRelease(render.ImagesOf(o.Active).Of(c), "v1.35.0")
		edited, err := render.SetImage(o.Active, c, image)
		require.NoError(t, err)
		require.NoError(t, r.session(n).ApplyConfig(r.soon(), talos.ApplyRequest{Config: edited.Bytes, Mode: talos.ApplyNoReboot}))
		o = r.seen(n, "runs "+image, func(o talos.Observation) bool { return o.ActiveDigest == edited.Digest && done(o, image) })
	}
	before := o.Manifests
	require.NotEmpty(t, before.Builtin)
	raise(render.Proxy, func(o talos.Observation, image string) bool {
		return o.ProxyImage == image && o.Manifests.Builtin != before.Builtin && o.Manifests.User == before.User
	})
	require.NotContains(t, fmt.Sprint(safety.Check(safety.Of(r.farm))), "a kubelet ahead")
	raise(render.Kubelet, func(o talos.Observation, image string) bool {
		node, err := api.CoreV1().Nodes().Get(t.Context(), n.Name(), metav1.GetOptions{})
		return err == nil && node.Status.NodeInfo.KubeletVersion == "v1.35.0" && o.KubeletImage == image
	})
	require.Contains(t, fmt.Sprint(safety.Check(safety.Of(r.farm))), "a kubelet ahead")
	raise(render.APIServer, func(o talos.Observation, image string) bool {
		return o.StaticPods[0].Image == image && !o.StaticPods[0].Outdated && o.APIServer.Version == "v1.35.0"
	})

	require.Equal(t, "v1.34.1", deployedProxy(), "Talos only creates objects")
	manifests, err := r.session(n).Manifests(r.soon())
	require.NoError(t, err)
	require.Equal(t, "10-kube-proxy", manifests[1].ID)
	require.Regexp(t, "^kube-proxy-config-[0-9a-f]{16}$", manifests[1].Objects[1].GetName())
	body, err := manifests[1].Objects[0].MarshalJSON()
	require.NoError(t, err)
	_, err = daemonSets.Patch(t.Context(), "kube-proxy", types.ApplyPatchType, body, metav1.PatchOptions{FieldManager: "talos"})
	require.NoError(t, err)
	require.Equal(t, "v1.35.0", deployedProxy())

	r.cluster.Spec.KubernetesVersion = "v1.35.0"
	reserved := r.render(n, map[string]any{"apiVersion": "v1alpha1", "kind": "KubeAPIServerConfig", "extraArgs": map[string]any{"etcd-servers": "none"}})
	require.NoError(t, r.session(n).ApplyConfig(r.soon(), talos.ApplyRequest{Config: reserved.Bytes, Mode: talos.ApplyNoReboot}))
	r.seen(n, "rejects a reserved flag", func(o talos.Observation) bool { return o.Problem == "" && o.StaticPods[0].Outdated })
}

func TestMaintenance_OlderReleases(t *testing.T) {
	r := startRig(t, talossim.Options{First: "127.0.40.105", TimeScale: 100, Nodes: []talossim.NodeSpec{
		{Name: "iso", TalosVersion: "v1.11.6"}, {Name: "disk-image", TalosVersion: "v1.12.11", Installed: true},
	}})
	for _, n := range r.farm.Nodes() {
		o := r.seen(n, "is in maintenance", func(o talos.Observation) bool { return o.Mode == talos.ModeMaintenance && o.Problem == "" })
		require.Equal(t, n.Spec().TalosVersion, o.TalosVersion)
		require.Equal(t, n.Spec().Installed, o.Preinstalled == fact.Yes)
		session, err := r.client.DialMaintenance(r.soon(), r.target(n), o.Fingerprint)
		require.NoError(t, err)
		defer session.Close()
		for contract, want := range map[string]talos.Outcome{"v1.11": talos.OutcomeOK, "v1.14": talos.OutcomeRefused} {
			r.cluster.Spec.Contract, r.cluster.Spec.KubernetesVersion = contract, "v1.34.1"
			err := session.DryRun(r.soon(), talos.ApplyRequest{Config: r.render(n).Bytes, Mode: talos.ApplyNoReboot})
			require.Equal(t, want, talos.Classify(err), err)
		}
		require.Empty(t, n.Accepted("ApplyConfiguration"))
	}
}
