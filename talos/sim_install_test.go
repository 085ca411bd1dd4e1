//go:build !unit

package talos_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/test/talossim"
	"ichor.maesh.dev/test/talossim/world"
)

// newMachine returns a control plane with GRUB in maintenance mode.
func newMachine(t *testing.T, address, version, contract string) (*rig, *talossim.Node) {
	r := startRig(t, talossim.Options{First: address, TimeScale: 100, Nodes: []talossim.NodeSpec{
		{Name: "cp-1", Role: talossim.ControlPlane, TalosVersion: version, GRUB: true},
	}})
	spec := &r.cluster.Spec
	spec.TalosVersion, spec.Contract, spec.KubernetesVersion, spec.Install.Image, spec.ControlPlane.Count = version, contract, "v1.34.1", installer, 1
	return r, r.farm.Nodes()[0]
}

func TestBootstrap_DuringPullReplacesTheService(t *testing.T) {
	r, n := newMachine(t, "127.0.40.111", "v1.13.6", "v1.13")
	r.farm.SetImage("etcd:v3.6.12", world.Image{PullTime: 1000 * time.Hour})
	r.configure(n, r.render(n))
	loaded := func() time.Time {
		o := r.seen(n, "pulls etcd", func(o talos.Observation) bool { return o.Etcd.Service == "Preparing" && o.Etcd.Data == fact.No })
		service, _ := talos.ServiceNamed(o.Services, "etcd")
		return service.Loaded
	}
	before := loaded()
	require.Equal(t, before, loaded())
	require.NoError(t, r.session(n).Bootstrap(r.soon()))
	require.True(t, loaded().After(before))

	r.farm.SetImage("etcd:v3.6.12", world.Image{Fault: world.Missing})
	require.NoError(t, r.session(n).Bootstrap(r.soon()))
	o := r.seen(n, "fails", func(o talos.Observation) bool { return o.Etcd.Service == "Failed" })
	require.Contains(t, o.Etcd.ServiceMessage, "failed to pull image")
}

func TestRefreshImage_AsksTheRegistryForAPinnedImage(t *testing.T) {
	const image = "registry.example.com:5000/pause:3.10@sha256:1234"
	r, n := newMachine(t, "127.0.40.119", "v1.13.6", "v1.13")
	r.configure(n, r.render(n))
	r.awaitEmptyEtcd(n, "")
	_, err := r.session(n).RefreshImage(r.soon(), talos.InstallerImages, image)
	require.NoError(t, err)

	r.farm.SetImage(image, world.Image{Fault: world.Missing})
	_, err = r.session(n).PullImage(r.soon(), talos.InstallerImages, image)
	require.NoError(t, err, "the machine has the image")
	_, err = r.session(n).RefreshImage(r.soon(), talos.InstallerImages, image)
	requireImageNotFound(t, err)
}

func TestFirstInstall_Fails(t *testing.T) {
	t.Run("sequence", func(t *testing.T) {
		r, n := newMachine(t, "127.0.40.112", "v1.13.6", "v1.13")
		r.farm.SetImage(":v1.13.6", world.Image{Fault: world.FailsInstall, PullTime: 5 * time.Minute})
		release := n.Inject(talossim.Fault{Method: talossim.BeforeGoingDown, Kind: talossim.Hang})
		r.configure(n, r.render(n))
		r.seen(n, "installs", func(o talos.Observation) bool { return o.Mode == talos.ModeConfigured && o.Installing() })
		err := r.session(n).AwaitFirstInstall(r.soon())
		require.ErrorIs(t, err, talos.ErrInstallFailed)
		require.ErrorContains(t, err, "failed to detect bootloader: input/output error")
		release()
		r.seen(n, "has lost its config", func(o talos.Observation) bool { return o.Mode == talos.ModeMaintenance })
	})
	t.Run("unattended", func(t *testing.T) {
		r, n := newMachine(t, "127.0.40.113", "v1.14.1", "v1.14")
		r.farm.SetImage(":v1.14.1", world.Image{Fault: world.FailsInstall})
		r.configure(n, r.render(n))
		o := r.seen(n, "shows the error", func(o talos.Observation) bool { return o.Unattended.Error != "" && o.Stage == "booting" })
		require.Equal(t, talos.UnattendedInstall{Pending: true, Error: "failed to detect bootloader: input/output error"}, o.Unattended)
		require.Equal(t, fact.Unknown, o.Etcd.Data)
		r.farm.SetImage(":v1.14.1", world.Image{})
		r.awaitEmptyEtcd(n, o.BootID)
		o = r.client.Observe(t.Context(), r.target(n))
		require.False(t, o.Installing())
		require.Empty(t, o.PersistentDigest, "it has booted from its disk")
	})
	t.Run("unattended, after partitioning", func(t *testing.T) {
		r, n := newMachine(t, "127.0.40.191", "v1.14.1", "v1.14")
		r.farm.SetImage(":v1.14.1", world.Image{Fault: world.FailsLate})
		r.configure(n, r.render(n))
		o := r.seen(n, "claims to be installed", func(o talos.Observation) bool {
			return o.EphemeralMounted == fact.Yes && o.Active != nil && !o.Installing()
		})
		require.Equal(t, o.ActiveDigest, o.PersistentDigest, "it has not booted from its disk")
	})
}

// legacyUpgrade returns the installer's result. It keeps the machine up until then, because a
// simulated reboot can close the event stream before a slow client has read it.
func (r *rig) legacyUpgrade(n *talossim.Node, image string) error {
	release := n.Inject(talossim.Fault{Method: talossim.BeforeGoingDown, Kind: talossim.Hang})
	defer release()
	return r.session(n).LegacyUpgradeAndWait(r.soon(), image, talos.RebootDefault)
}

func TestUpgrade_FailuresOnGRUB(t *testing.T) {
	r, n := newMachine(t, "127.0.40.114", "v1.13.6", "v1.13")
	r.configure(n, r.render(n))
	r.awaitEmptyEtcd(n, "")
	require.NoError(t, r.session(n).Bootstrap(r.soon()))
	r.readyAfter(n, "")
	withArgs := r.render(n, map[string]any{"machine": map[string]any{"install": map[string]any{"extraKernelArgs": []string{"quiet"}, "grubUseUKICmdline": false}}})
	require.NoError(t, r.session(n).ApplyConfig(r.soon(), talos.ApplyRequest{Config: withArgs.Bytes, Mode: talos.ApplyNoReboot}))

	r.farm.SetImage(":v1.13.7", world.Image{Fault: world.FailsInstall})
	broken, boot := r.pull(n, "v1.13.7"), n.BootID()
	require.ErrorIs(t, r.legacyUpgrade(n, broken), talos.ErrInstallFailed)
	o := r.readyAfter(n, boot)
	require.Equal(t, fact.No, o.HasKernelArgs())

	r.farm.SetImage(":v1.13.7", world.Image{})
	cached, err := r.session(n).PullImage(r.soon(), talos.InstallerImages, installer+":v1.13.7")
	require.NoError(t, err)
	require.Equal(t, broken, cached, "the store outlives a reboot")
	repaired := r.pull(n, "v1.13.7")
	require.NotEqual(t, broken, repaired)
	require.NoError(t, r.legacyUpgrade(n, repaired))
	o = r.readyAfter(n, o.BootID)
	require.Equal(t, fact.Yes, o.HasKernelArgs())

	r.farm.SetImage(":v1.13.8", world.Image{Fault: world.Unbootable})
	r.install(n, "v1.13.8")
	require.Equal(t, "v1.13.7", r.readyAfter(n, r.reboot(n)).TalosVersion)
	r.install(n, "v1.13.8")
	r.reboot(n)
	r.seen(n, "has no working entry left", func(talos.Observation) bool { return n.TalosVersion() == "v1.13.8" })
}
