//go:build !unit

package reconcile

import (
	"context"
	"fmt"
	"regexp"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/readout"
	"ichor.maesh.dev/talos/machineconfig/installation/imagename"
	"ichor.maesh.dev/talos/render"
	"ichor.maesh.dev/test/model"
	"ichor.maesh.dev/test/support/decidetest"
	"ichor.maesh.dev/test/support/fleettest"
	"ichor.maesh.dev/test/support/statetest"
)

const (
	stagingFile = "clusters/staging/cluster.yaml"
	// labShards is the lowest number of shards that separates prod from staging.
	labShards = 4
	labSoak   = 40 * time.Minute
)

// promotionLab adds the cluster staging to a lab. Each cluster has its own agent, and they share
// only the repository and the store.
type promotionLab struct {
	*lab
	staging *lab
	agents  int
	prod    *Agent
	// stopStaging stops the agent of staging, and stopProd that of prod.
	stopStaging, stopProd func()
}

func onTwoShards(t *testing.T, controlPlanes, workers int, scenario func(*testing.T, *promotionLab)) {
	onTwoShardsFrom(t, "v1.36.2", controlPlanes, workers, scenario)
}

func onTwoShardsFrom(t *testing.T, kubernetesVersion string, controlPlanes, workers int, scenario func(*testing.T, *promotionLab)) {
	t.Parallel()
	require.NotEqual(t, statefile.ShardOf("prod", labShards), statefile.ShardOf("staging", labShards))
	synctest.Test(t, func(t *testing.T) {
		l := &promotionLab{lab: newModelLab(t, controlPlanes, workers), staging: &lab{}}
		*l.staging = *l.lab
		s, bundle := l.staging, fleettest.Bundle()
		s.model, s.farm, s.fleet = model.New("staging", 2), nil, &labFleet{key: l.fleet.key, bundle: bundle, files: l.fleet.files}
		l.fleet.write("clusters/staging/secrets.age", l.fleet.key.EncryptBundle(bundle))
		l.fleet.write(stagingFile, fleettest.Cluster("staging", s.id(), "127.50.1.101", 1))
		for n, name := range []string{"cp-1", "w-1"} {
			ip := fmt.Sprint("127.50.1.", 101+n)
			s.farm = append(s.farm, modelNode{s.model.Add(name, fleettest.Role(name), ip, decidetest.UUIDAt(ip))})
			l.fleet.write("clusters/staging/"+name+".yaml", fleettest.Machine("staging", name, ip, s.uuid(name), fleettest.Approved(n)))
		}
		go func() {
			for ; t.Context().Err() == nil; time.Sleep(time.Second) {
				s.model.Lock()
				s.model.Tick()
				s.model.Unlock()
			}
		}()
		l.replace(labCluster, "  install:", "  rollout: {after: {cluster: staging, soak: "+labSoak.String()+"}}\n  install:")
		l.declare("v1.13.6", kubernetesVersion, labCluster)
		l.startStaging(newTap(nil))
		l.prod, l.stopProd = start(l.shardConfig(l.lab, "prod", newTap(nil)))
		t.Cleanup(func() { l.stopProd(); l.stopStaging() })
		l.await(func() bool {
			return readout.Of(l.state("prod").Ready).Status && readout.Of(l.state("staging").Ready).Status
		}, "a new cluster does not wait")
		scenario(t, l)
	})
}

// shardConfig configures an agent that serves only the shard of one cluster.
func (l *promotionLab) shardConfig(of *lab, cluster string, p *tap) Config {
	l.agents++
	writer := fmt.Sprint(cluster, "-", l.agents)
	config := tapped(of.config(writer), p)
	config.Leases, config.OpenNodes, config.OpenKubernetes = nil, of.openNodes, of.openKubernetes // Tapped clients cannot upgrade.
	for shard := range labShards {
		lease, err := statefile.NewLease(tappedStore{l.store, p}, statefile.LeaseOptions{Shard: shard, Holder: writer, Clock: config.Clock, Clocks: config.Clocks,
			ObserveOnly: shard != statefile.ShardOf(cluster, labShards)})
		require.NoError(l.t, err)
		config.Leases = append(config.Leases, lease)
	}
	return config
}

func (l *promotionLab) startStaging(p *tap) {
	_, l.stopStaging = start(l.shardConfig(l.staging, "staging", p))
}

// state reads a cluster's state. It is empty until the agent has created it.
func (l *promotionLab) state(cluster string) *clusterstate.State {
	time.Sleep(10 * time.Second) // Polling less often saves CPU.
	handle, err := statefile.OpenCluster(l.store, statefile.Options{Name: cluster})
	require.NoError(l.t, err)
	if state, err := handle.Load(context.Background()); err == nil {
		return state
	}
	return &clusterstate.State{}
}

// declare commits versions for the clusters in the files.
func (l *promotionLab) declare(talosVersion, kubernetesVersion string, files ...string) {
	for _, file := range files {
		l.fleet.write(file, regexp.MustCompile(`talosVersion: .*\n.*kubernetesVersion: .*`).ReplaceAllString(string(l.fleet.files[file].Data),
			"talosVersion: "+talosVersion+"\n  kubernetesVersion: "+kubernetesVersion))
	}
	l.source.Push(l.fleet.files)
}

// waits returns the message of prod's pending commit once it matches the pattern.
func (l *promotionLab) waits(pattern string) string {
	l.t.Helper()
	var sync status.Sync
	defer func() { l.t.Log(time.Now().UTC().Format("15:04"), sync.WaitingFor, sync.Message) }()
	l.await(func() bool {
		sync = status.StatusOf(l.state("prod"), nil).Sync
		return sync.WaitingFor == core.ConditionUpgradePending && regexp.MustCompile(pattern).MatchString(sync.Message)
	}, pattern)
	require.Equal(l.t, clusterstate.ResultPending, sync.Result)
	return sync.Message
}

// synced waits until a cluster runs the newest commit that changed it.
func (l *promotionLab) synced(cluster string) {
	l.t.Helper()
	l.turn(2 * time.Minute)
	l.await(func() bool { return status.StatusOf(l.state(cluster), nil).Sync.Result == clusterstate.ResultSuccess }, "%s is in sync", cluster)
}

func (l *promotionLab) soaked(version string) time.Duration {
	return time.Duration(l.state("staging").Soaks.Talos.Millis[version]) * time.Millisecond
}

// upgrade signs an upgrade of one of prod's machines, and waits for the phase.
func (l *promotionLab) upgrade(name, machine, version, options string, phase clusterstate.OperationPhase) string {
	l.t.Helper()
	l.push(name, "ichor-override@prod", fleettest.NodeAction(machine, l.uuid(machine), "upgrade")+"    image: ghcr.io/siderolabs/installer:"+version+"\n"+options)
	l.await(func() bool { return inPhase(name, phase)(l.prod.Report()) }, name)
	return display.Text(decidetest.OperationNamed(l.state("prod"), name).Message)
}

func TestPromotion_RemedyOfAHeldConfigNamesTheSoak(t *testing.T) {
	onTwoShards(t, 1, 0, func(t *testing.T, l *promotionLab) {
		const patch = "  patches: {all: [{inline: {machine: {files: [{path: /var/new, op: create, permissions: 0o644, content: a}]}}}]}\n"
		l.replace(labCluster, "  install:", patch+"  install:")
		l.declare("v1.13.7", "v1.36.2", labCluster)
		l.turn(2 * time.Minute)
		require.Contains(t, statetest.Message(l.state("prod").Machines["cp-1"].Ready),
			"'ichor node upgrade cp-1 --cluster prod' (once the version has soaked in staging)")
	})
}

func TestPromotion_CountsOnlyObservedHealthyTime(t *testing.T) {
	onTwoShards(t, 1, 1, func(t *testing.T, l *promotionLab) {
		require.Nil(t, l.state("prod").Soaks, "nobody follows prod")
		calls := l.mutating()
		l.declare("v1.13.7", "v1.36.3", labCluster)
		require.Contains(t, l.waits("declares"), "; Talos v1.13.7 waits until staging has run it for 40m "+
			"(it declares only v1.13.6); to skip the wait, run 'ichor node upgrade cp-1 --skip-gates --cluster prod'")
		l.declare("v1.13.7", "v1.36.3", stagingFile)
		l.waits("not all of its machines run that version")
		l.synced("staging")
		l.waits("until about")

		require.NoError(t, l.staging.farm.Node("w-1").PowerOff())
		l.waits("it is not healthy")
		before := l.soaked("v1.13.7")
		l.turn(labSoak)
		require.Equal(t, before, l.soaked("v1.13.7"), "a fault stops the count, and keeps it")
		l.staging.farm.Node("w-1").PowerOn()
		l.waits("until about")

		l.stopStaging()
		before = l.soaked("v1.13.7")
		l.waits("no agent has observed it since")
		l.turn(labSoak)
		l.startStaging(newTap(nil))
		promised, err := time.Parse(core.MinuteFormat, regexp.MustCompile(`until about (.*?)\)`).FindStringSubmatch(l.waits("until about"))[1])
		require.NoError(t, err)
		require.Equal(t, before, l.soaked("v1.13.7"), "time without an agent does not count")

		l.turn(time.Until(promised) - 2*time.Minute)
		require.Equal(t, calls, l.mutating())
		l.await(func() bool { return l.mutating() > calls })
		require.WithinDuration(t, promised, time.Now(), 10*time.Minute)
		require.GreaterOrEqual(t, l.soaked("v1.13.7"), labSoak)
		l.synced("prod")
		l.requireVersions("v1.13.7", "v1.36.3")
		l.promisesKept()
	})
}

func TestPromotion_RevertedVersionWaits(t *testing.T) {
	for name, c := range map[string]struct{ talos, kubernetes, wait string }{
		"Talos":      {"v1.13.7", "v1.36.2", "Talos v1.13.7 waits .*it declares only v1.13.6"},
		"Kubernetes": {"v1.13.6", "v1.36.3", "Kubernetes v1.36.3 waits .*it declares only v1.36.2"},
	} {
		t.Run(name, func(t *testing.T) {
			onTwoShards(t, 1, 0, func(t *testing.T, l *promotionLab) {
				soaked := func() int64 {
					s := l.state("staging").Soaks
					return s.Talos.Millis["v1.13.7"] + s.Kubernetes.Millis["v1.36.3"]
				}
				calls := l.mutating()
				l.declare(c.talos, c.kubernetes, labCluster, stagingFile)
				l.synced("staging")
				l.turn(labSoak / 4)
				l.declare("v1.13.6", "v1.36.2", stagingFile)
				l.waits(c.wait)
				l.turn(2 * time.Minute)
				before := soaked()
				require.Positive(t, before)
				l.turn(2 * labSoak)
				require.Equal(t, before, soaked(), "a reverted version gains no time, and keeps what it had")
				require.Equal(t, calls, l.mutating())

				l.declare(c.talos, c.kubernetes, stagingFile)
				l.waits("until about")
				l.synced("prod")
				l.requireVersions(c.talos, c.kubernetes)
			})
		})
	}
}

// Every machine of staging is healthy, but the new kube-proxy does not roll out.
func TestPromotion_FailedCommitWaits(t *testing.T) {
	onTwoShards(t, 1, 0, func(t *testing.T, l *promotionLab) {
		const patch = "  patches: {controlPlane: [{inline: {cluster: {proxy: {extraArgs: {" + model.SettingStopsWorkload + ": a}}}}}]}\n"
		calls := l.mutating()
		l.replace(stagingFile, "  install:", patch+"  install:")
		l.declare("v1.13.6", "v1.36.3", labCluster, stagingFile)
		l.waits("its commit [0-9a-f]{12} has failed with ManifestSyncFailed")
		before := l.state("staging").Soaks.Kubernetes.Millis["v1.36.3"]
		l.turn(2 * labSoak)
		require.Equal(t, before, l.state("staging").Soaks.Kubernetes.Millis["v1.36.3"])
		require.Equal(t, calls, l.mutating())

		l.replace(stagingFile, patch, "")
		l.source.Push(l.fleet.files)
		l.synced("prod")
		l.requireVersions("v1.13.6", "v1.36.3")
	})
}

// The agent of staging dies before and after a write of the record, and then loses the store for a while.
func TestPromotion_SurvivesCrashes(t *testing.T) {
	onTwoShards(t, 1, 0, func(t *testing.T, l *promotionLab) {
		l.declare("v1.13.7", "v1.36.2", labCluster, stagingFile)
		l.synced("staging")
		began, base, unobserved := time.Now(), l.soaked("v1.13.7"), time.Duration(0)
		for _, point := range []string{"before state", "after state"} {
			l.stopStaging()
			before, writes := l.soaked("v1.13.7"), 0
			p := newTap(func(at string) bool {
				if at == point {
					writes++
				}
				return writes == 3 // The first write only restarts the count.
			})
			l.startStaging(p)
			l.await(func() bool { return p.Err() != nil })
			l.turn(labSoak)
			unobserved += labSoak
			require.Greater(t, l.soaked("v1.13.7"), before)
		}
		l.stopStaging()
		var frozen atomic.Bool
		p := newTap(nil)
		p.Hook = func(string) {
			for frozen.Load() {
				time.Sleep(time.Second)
			}
		}
		l.startStaging(p)
		l.turn(2 * time.Minute)
		frozen.Store(true)
		l.turn(labSoak)
		frozen.Store(false)
		unobserved += labSoak
		l.waits("until about")
		require.LessOrEqual(t, l.soaked("v1.13.7")-base, time.Since(began)-unobserved+5*time.Minute)
		require.Empty(t, l.accepted("Install"))

		l.stopProd()
		l.prod, l.stopProd = start(l.shardConfig(l.lab, "prod", newTap(nil)))
		l.synced("prod")
		require.GreaterOrEqual(t, time.Since(began)-unobserved+base+5*time.Minute, labSoak)
		require.Equal(t, map[string]int{"cp-1": 1}, l.accepted("Install"))
	})
}

func TestPromotion_SignedOverride(t *testing.T) {
	onTwoShards(t, 1, 2, func(t *testing.T, l *promotionLab) {
		l.declare("v1.13.7", "v1.36.3", labCluster)
		l.waits("Talos v1.13.7 waits .* 'ichor node upgrade cp-1 --skip-gates --cluster prod'")
		require.Contains(t, l.upgrade("plain", "w-1", "v1.13.7", "", clusterstate.OperationPaused), "--skip-gates")
		require.Empty(t, l.accepted("Install"))
		l.upgrade("talos", "w-1", "v1.13.7", "    skipGates: true\n", clusterstate.OperationCompleted)
		paused := decidetest.OperationNamed(l.state("prod"), "plain")
		l.push("cancel", "ichor-override@prod", fmt.Sprintf("  kind: cancel\n  cancel:\n    operation: plain\n    digest: %s\n", paused.Digest))
		l.waits("Kubernetes v1.36.3 waits .* 'ichor node upgrade cp-1 --skip-gates --cluster prod'")
		l.await(func() bool { return l.state("prod").Upgrade.Stage == "Kubernetes" })
		l.requireVersions("v1.13.7", "v1.36.2")

		require.Contains(t, l.upgrade("kubernetes", "cp-1", "v1.13.7", "    skipGates: true\n", clusterstate.OperationCompleted), "nothing was installed")
		l.synced("prod")
		l.requireVersions("v1.13.7", "v1.36.3")
		require.Contains(t, l.upgrade("late", "w-2", "v1.13.7", "    skipGates: true\n", clusterstate.OperationCompleted), "nothing was installed")
		require.Equal(t, map[string]int{"cp-1": 1, "w-1": 1, "w-2": 1}, l.accepted("Install"))

		l.declare("v1.13.8", "v1.36.3", labCluster)
		l.waits("Talos v1.13.8 waits")
	})
}

// Talos v1.14 does not support Kubernetes v1.31, so the wait of Kubernetes comes first.
func TestPromotion_KubernetesFirst(t *testing.T) {
	onTwoShardsFrom(t, "v1.31.5", 1, 0, func(t *testing.T, l *promotionLab) {
		l.fleet.write("clusters/prod/backup.yaml", `{apiVersion: ichor.maesh.dev/v1alpha1, kind: TalosEtcdBackup, metadata: {name: none},
  spec: {clusterRef: {name: prod}, destination: {directory: prod}, suspend: true}}`)
		l.declare("v1.14.1", "v1.32.3", labCluster)
		l.waits("Kubernetes v1.32.3 waits .* 'ichor node upgrade cp-1 --skip-gates --cluster prod'")
		require.Contains(t, l.upgrade("kubernetes", "cp-1", "v1.14.1", "    skipGates: true\n", clusterstate.OperationCompleted), "nothing was installed")
		l.waits("Talos v1.14.1 waits")
		l.requireVersions("v1.13.6", "v1.32.3")
	})
}

func TestPromotion_DuringTheWait(t *testing.T) {
	onTwoShards(t, 1, 2, func(t *testing.T, l *promotionLab) {
		step(t, "a machine that joins gets the versions that the cluster runs", func(t *testing.T) {
			l.declare("v1.13.7", "v1.36.3", labCluster)
			l.waits("Talos v1.13.7 waits")
			const ip = "127.50.0.9"
			l.model.Lock()
			l.farm = append(l.farm, modelNode{l.model.Add("w-3", fleettest.Role("w-3"), ip, decidetest.UUIDAt(ip))})
			l.model.Unlock()
			l.fleet.write(machineFile("w-3"), fleettest.Machine("prod", "w-3", ip, l.uuid("w-3"), fleettest.Approved(9)))
			l.source.Push(l.fleet.files)
			l.await(func() bool { m := l.state("prod").Machines["w-3"]; return m != nil && readout.Of(m.Ready).Status })
			l.requireVersions("v1.13.6", "v1.36.2")
		})
		step(t, "a revert ends the wait", func(t *testing.T) {
			l.declare("v1.13.6", "v1.36.2", labCluster)
			l.synced("prod")
			require.Nil(t, l.state("prod").Upgrade)
			require.Empty(t, l.accepted("Install"))
		})
		step(t, "a schematic does not wait", func(t *testing.T) {
			l.replace(labCluster, "install: {", "install: {schematic: {file: schematic.yaml}, ")
			l.fleet.write("clusters/prod/schematic.yaml", "customization: {systemExtensions: {officialExtensions: [siderolabs/iscsi-tools]}}\n")
			l.source.Push(l.fleet.files)
			l.synced("prod")
			require.Len(t, l.accepted("Install"), 4)
		})
		step(t, "a paused cluster soaks, a mistake loses nothing, and a finished soak outlasts its version", func(t *testing.T) {
			l.declare("v1.13.6", "v1.36.3", stagingFile)
			l.synced("staging")
			l.replace(stagingFile, "{name: staging}", "{name: staging, annotations: {ichor.maesh.dev/paused: testing}}")
			l.replace(labCluster, "soak:", "saok:")
			l.source.Push(l.fleet.files)
			l.turn(labSoak + 5*time.Minute)
			l.replace(stagingFile, ", annotations: {ichor.maesh.dev/paused: testing}", "")
			l.replace(labCluster, "saok:", "soak:")
			l.declare("v1.13.6", "v1.36.4", stagingFile)
			l.synced("staging")
			l.stopStaging()
			l.declare("v1.13.6", "v1.36.3", labCluster)
			l.synced("prod")
			l.requireVersions("v1.13.6", "v1.36.3")
		})
		step(t, "the record goes with its last follower", func(t *testing.T) {
			l.startStaging(newTap(nil))
			l.replace(labCluster, "after: {cluster: staging, soak: "+labSoak.String()+"}", "")
			l.source.Push(l.fleet.files)
			l.await(func() bool { return l.state("staging").Soaks == nil })
		})
	})
}

// apply runs the agent in the foreground, and returns prod's outcome.
func (l *lab) apply(config Config) status.Sync {
	ctx, cancel := context.WithTimeout(context.Background(), 15*time.Minute)
	defer cancel()
	report, err := New(config).ApplyRun(ctx, Run{Commit: l.source.Push(l.fleet.files), Clusters: []string{"prod"}, Progress: func(ClusterReport) {}})
	require.NoError(l.t, err, "%v", report.Problems())
	return status.StatusOf(stateOf(report), nil).Sync
}

func TestPromotion_ApplyEndsPending(t *testing.T) {
	onTwoShards(t, 1, 1, func(t *testing.T, l *promotionLab) {
		l.stopProd()
		l.stopStaging()
		l.declare("v1.13.7", "v1.36.2", labCluster, stagingFile)
		sync := l.apply(l.shardConfig(l.lab, "prod", newTap(nil)))
		require.Equal(t, clusterstate.ResultPending, sync.Result)
		require.Contains(t, sync.Message, "waits until staging")

		l.wants("one", "") // This change is staged only after the upgrade.
		require.Equal(t, clusterstate.ResultPending, l.apply(l.shardConfig(l.lab, "prod", newTap(nil))).Result)

		const key = "staging/state.json"
		l.put(key, regexp.MustCompile(`"version":"v1.13.6"`).ReplaceAll(l.object(key), []byte(`"version":"v1.13.7"`)))
		l.apply(l.shardConfig(l.lab, "prod", newTap(nil)))
		require.Contains(t, statetest.Text(readout.Find(l.state("prod").Machines["w-1"], core.ConditionUpgradePending).Message), "cannot read its state")
		require.Empty(t, l.accepted("Install"))
	})
}

func TestPromotion_SoakHidesNoFreeze(t *testing.T) {
	onTwoShards(t, 1, 0, func(t *testing.T, l *promotionLab) {
		l.replace(labCluster, "rollout: {", "rollout: {freezes: [{from: 2000-01-01T00:00:00Z, to: 2100-01-01T00:00:00Z}], ")
		l.declare("v1.13.7", "v1.36.2", labCluster)
		l.waits("it waits for the end of a freeze .*; also, Talos v1.13.7 waits until staging .*shorten the freeze")
	})
}

// Each cluster has its own agent, so the record of staging's files passes through the store.
func TestPromotion_SharedPatchSurvivesCrashes(t *testing.T) {
	onTwoShards(t, 1, 0, func(t *testing.T, l *promotionLab) {
		for _, file := range []string{labCluster, stagingFile} {
			l.replace(file, "  install:", "  patches: {all: [{file: ../../shared.yaml}]}\n  install:")
		}
		for n, point := range []string{"before state", "after state"} {
			l.stopStaging()
			l.stopProd()
			calls := l.mutating()
			l.fleet.write("shared.yaml", fmt.Sprintf("machine: {sysctls: {vm.swappiness: '%d'}}", n))
			commit := l.source.Push(l.fleet.files)
			for writes := 1; l.state("prod").Revision.Applied != commit; writes++ {
				left := writes
				p := newTap(func(at string) bool {
					if at == point {
						left--
					}
					return left == 0
				})
				_, stop := start(l.shardConfig(l.lab, "prod", p))
				l.turn(3 * time.Minute)
				stop()
			}
			l.prod, l.stopProd = start(l.shardConfig(l.lab, "prod", newTap(nil)))
			l.turn(10 * time.Minute)
			require.Equal(t, calls, l.mutating())
			require.Equal(t, []string{"shared.yaml"}, l.state("prod").SharedWait.Files)

			l.startStaging(newTap(nil))
			l.synced("prod")
			require.Greater(t, l.mutating(), calls)
		}
	})
}

func TestPromotion_SharedPatchWaitsForAnUnreadableState(t *testing.T) {
	onTwoShards(t, 1, 0, func(t *testing.T, l *promotionLab) {
		l.stopProd()
		l.stopStaging()
		l.fleet.write("shared.yaml", "machine: {sysctls: {vm.swappiness: '1'}}")
		for _, file := range []string{labCluster, stagingFile} {
			l.replace(file, "  install:", "  patches: {all: [{file: ../../shared.yaml}]}\n  install:")
		}
		waitOfApply := func() string {
			require.Equal(t, clusterstate.ResultPending, l.apply(l.shardConfig(l.lab, "prod", newTap(nil))).Result)
			return statetest.Message(l.state("prod").Machines["cp-1"].Ready)
		}
		require.Contains(t, waitOfApply(), "run 'ichor apply staging'")

		const key = "staging/state.json"
		l.put(key, regexp.MustCompile(`"version":"v1.13.6"`).ReplaceAll(l.object(key), []byte(`"version":"v1.13.7"`)))
		require.Regexp(t, "cannot read its state.*remove spec.rollout.after", waitOfApply())
	})
}

func TestFreeze_HoldsRebootsAndUpgrades(t *testing.T) {
	t.Parallel()
	onModel(t, 1, 1, func(t *testing.T, l *lab) {
		l.run(l.config("bring-up"), allReady)
		l.wants("one", "  rollout: {freezes: [{from: 2026-11-30T00:00:00+01:00, to: 2026-11-30T12:00:00+01:00, reason: audit}]}\n")
		sync := l.apply(l.config("apply"))
		require.Equal(t, "RebootRequired", sync.WaitingFor)
		require.Contains(t, sync.Message, `it reboots at the end of a freeze (work resumes at 2026-11-30 11:00Z, after the freeze "audit" from`)
		require.Empty(t, l.accepted("Reboot"))
		l.run(l.config("agent-1"), func(r Report) bool { return len(l.accepted("Reboot")) > 0 })
		require.WithinRange(t, time.Now(), time.Date(2026, 11, 30, 11, 0, 0, 0, time.UTC), time.Date(2026, 11, 30, 11, 5, 0, 0, time.UTC))
		l.run(l.config("agent-2"), allReady)

		// Manual reboots do not hold back Kubernetes, but a freeze does.
		l.wants("one", "  rollout: {reboots: manual, freezes: [{from: 2026-11-30T00:00:00Z, to: 2026-11-30T12:00:00Z}]}\n")
		l.replace(labCluster, "v1.36.2", "v1.36.3")
		require.Contains(t, l.apply(l.config("apply-2")).Message, "it waits for the end of a freeze (work resumes at 2026-11-30 12:00Z")
		require.Equal(t, "v1.36.2", imagename.ReleaseOf(render.ImagesOf(l.runs("cp-1").Active).APIServer))
		upgraded := l.bump("v1.13.6", "v1.36.3")
		l.run(l.config("agent-3"), func(r Report) bool { return upgraded(r) && stateOf(r).Upgrade == nil })
		l.requireVersions("v1.13.6", "v1.36.3")
	})
}
