package reconcile

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/health"
	"ichor.maesh.dev/internal/testing/talossim"
	simworld "ichor.maesh.dev/internal/testing/talossim/world"
	"ichor.maesh.dev/kube"
	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos"
)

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
		for _, who := range []string{"script", "ichor"} {
			b.Run(fmt.Sprintf("%s, pull %s", who, pull), func(b *testing.B) {
				for b.Loop() {
					patch++
					talosVersion, kubernetesVersion := fmt.Sprint("v1.13.", patch), fmt.Sprint("v1.36.", patch)
					l.simulator.SetImage(":"+talosVersion, simworld.Image{PullTime: pull})
					l.simulator.SetImage(":"+kubernetesVersion, simworld.Image{PullTime: time.Second})
					if who == "ichor" {
						l.run(config, l.bump(talosVersion, kubernetesVersion))
					} else {
						upgradeByScript(l, config.Timing.Quiet, talosVersion, kubernetesVersion)
					}
					l.requireVersions(talosVersion, kubernetesVersion)
				}
			})
		}
	}
}

// upgradeScript makes the agent's calls and health waits in sequence. It keeps no state, and
// neither checks quorum nor syncs manifests.
type upgradeScript struct {
	*lab
	client *talos.Client
	api    Kubernetes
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
	for _, c := range []talos.Component{talos.APIServer, talos.ControllerManager, talos.Scheduler, talos.Proxy, talos.Kubelet} {
		for _, node := range l.farm {
			if name := node.Name(); c == talos.Kubelet || l.targetOf(name).ControlPlane {
				image := talos.WithRelease(talos.ImagesOf(s.observe(name).Active).Of(c), kubernetesVersion)
				if s.setImage(name, c, image); c != talos.Proxy {
					s.awaitHealthy(name, "")
				}
			}
		}
	}
}

func (s upgradeScript) observe(name string) talos.Observation {
	return s.client.Observe(s.t.Context(), s.targetOf(name))
}

func (s upgradeScript) session(name string, use func(context.Context, *talos.Session)) {
	ctx, cancel := context.WithTimeout(s.t.Context(), ample)
	defer cancel()
	session, err := TalosNodes(s.client).Dial(ctx, s.targetOf(name))
	require.NoError(s.t, err)
	defer session.Close()
	use(ctx, session.(*talos.Session))
}

func (s upgradeScript) upgradeTalos(name, image string) {
	s.session(name, func(ctx context.Context, session *talos.Session) {
		pulled, err := session.PullImage(ctx, talos.SystemImages, image)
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
	s.setImage(name, talos.Talos, image)
}

func (s upgradeScript) setImage(name string, c talos.Component, image string) {
	edited, err := talos.SetImage(s.observe(name).Active, c, image)
	require.NoError(s.t, err)
	s.session(name, func(ctx context.Context, session *talos.Session) {
		require.NoError(s.t, session.ApplyConfig(ctx, talos.ApplyRequest{Config: edited.Bytes, Mode: talos.ApplyNoReboot}))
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
