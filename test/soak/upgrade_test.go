package soak

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/mod/semver"

	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/readout"
	"ichor.maesh.dev/talos/machineconfig/installation/imagename"
	"ichor.maesh.dev/test/model"
	"ichor.maesh.dev/test/support/statetest"
)

func manualReboots(s *scenario) { s.cluster.reboots = "manual" }

func withBackups(s *scenario) { s.w.spools, s.cluster.backups = s.t.TempDir(), true }

func startingAt(talos, kubernetes string) func(*scenario) {
	return func(s *scenario) {
		s.cluster.versions = versions{talos, kubernetes}
		s.cluster.contract = semver.MajorMinor(talos)
	}
}

func (s *scenario) bump(talos, kubernetes string) {
	s.cluster.versions = versions{talos, kubernetes}
	s.push(fmt.Sprint("versions: ", s.cluster.versions))
}

// slowInstaller makes an install outlast the agent's next read of Git.
func (s *scenario) slowInstaller(name string) {
	s.locked(func() { s.machine(name).Delays[model.DelayInstaller] = 2 * time.Minute })
}

func (s *scenario) breakImage(suffix string, fault model.ImageFault) {
	s.locked(func() { s.cluster.c.Images[suffix] = fault })
}

// awaitCluster waits until "Reason: message" of the cluster matches the pattern.
func (s *scenario) awaitCluster(pattern string) {
	s.t.Helper()
	match := regexp.MustCompile(pattern)
	s.await(pattern, func(state *clusterstate.State) bool {
		return match.MatchString(readout.Of(state.Ready).Reason + ": " + statetest.Message(state.Ready))
	})
}

func (s *scenario) awaitOperation(name string, phase clusterstate.OperationPhase) (op *clusterstate.OperationState) {
	s.t.Helper()
	s.await(name+" to be "+string(phase), func(state *clusterstate.State) bool {
		return slices.ContainsFunc(state.Operations, func(o *clusterstate.OperationState) bool { op = o; return o.Name == name && o.Phase == phase })
	})
	return op
}

// each returns one value per machine, in the order of their creation.
func (s *scenario) each(value func(*model.Machine) string) string {
	var values []string
	s.locked(func() {
		for _, m := range s.cluster.c.Machines {
			values = append(values, value(m))
		}
	})
	return strings.TrimSpace(strings.Join(values, " "))
}

func talosOf(m *model.Machine) string { return m.Version }

func cordonOf(m *model.Machine) string {
	if m.Node == nil {
		return ""
	}
	return m.Node.CordonedBy
}

// awaitUpgraded waits for Ready, and requires that the nodes then match Git.
func (s *scenario) awaitUpgraded() {
	s.t.Helper()
	s.awaitReady()
	require.Empty(s.t, s.each(s.cluster.behind))
	require.Empty(s.t, s.each(cordonOf))
	require.Nil(s.t, s.state().Upgrade)
}

// journal lists "action machine" for the accepted calls with one of the actions.
func (s *scenario) journal(actions ...string) (calls []string) {
	s.locked(func() {
		for _, call := range s.cluster.c.Journal {
			if slices.Contains(actions, call.Action) {
				calls = append(calls, call.Action+" "+call.Machine.Name)
			}
		}
	})
	return slices.Compact(calls)
}

func TestUpgrade_ByCommitsAlone(t *testing.T) {
	t.Parallel()
	play(t, 3, 2, func(s *scenario) {
		s.bump("v1.13.6", "v1.35.2")
		s.awaitCluster("^Upgrading: Talos: 3 of 5 upgraded; (draining|rebooting) w-1")
		s.awaitUpgraded()
		require.Equal(s.t, []string{"cp-2", "cp-3", "cp-1", "w-1", "w-2"}, s.calls("legacy-upgrade"), "the leader is the last control plane")

		s.bump("v1.14.1", "v1.36.2")
		for _, occasion := range []struct {
			name     string
			installs int
		}{{"Talos", 0}, {"etcd", 2}, {"Kubernetes", 5}} {
			s.await("the snapshot", func(state *clusterstate.State) bool { return strings.HasSuffix(state.Upgrade.Snapshot, occasion.name) })
			require.Equal(s.t, occasion.installs, strings.Count(s.each(talosOf), "v1.14.1"))
		}
		s.awaitUpgraded()
		require.Equal(s.t, []string{"cp-1", "cp-3", "cp-2", "w-1", "w-2"}, s.calls("install"))
		require.Equal(s.t, []string{"cp-1", "cp-2"}, s.calls("forfeit-leadership"))
		require.Len(s.t, s.calls("set-image"), 2*5+2*3+2)
		require.Empty(s.t, s.journal("config-try", "remove-member", "leave"))
		require.Equal(s.t, 2, s.fewestServing)
		require.Empty(s.t, s.conditions())
	}, withBackups, startingAt("v1.12.6", "v1.35.2"))
}

func TestUpgrade_FinishesEachWorkerFirstAndKeepsOthersCordons(t *testing.T) {
	t.Parallel()
	play(t, 1, 3, func(s *scenario) {
		s.locked(func() {
			s.w.spoil = func(_ *process, c *reconcile.Config) { c.NodeName = "w-1" }
			s.machine("w-3").Node.Unschedulable = true
		})
		s.hosts[0].process.kill("to move to w-1")
		s.bump("v1.13.7", "v1.36.2")
		s.awaitCluster("2 of 4 upgraded; waiting: w-3 is cordoned")
		s.locked(func() { s.machine("w-3").Node.Unschedulable, s.cluster.c.Journal = false, nil })
		s.awaitUpgraded()
		require.Equal(s.t, "cordon w-2,evict w-2,install w-2,reboot w-2,uncordon w-2,cordon w-1,evict w-1,install w-1,reboot w-1,uncordon w-1",
			strings.Join(s.journal("cordon", "evict", "install", "reboot", "uncordon"), ","))
	})
}

func TestUpgrade_StopsAtFirstMachine(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		status           string
		fault            model.ImageFault
		installs, reboot int
		cordon           string
	}{
		{"ImagePullFailed: .*not found", model.ImageMissing, 0, 0, ""},
		{"InstallFailed: .*code 1: failed to detect bootloader", model.ImageFailsInstall, 1, 0, ""},
		{"RolledBack: .*boot media", model.ImageFallsBack, 1, 1, ""},
		{"UpgradeStopped: .*cp-2 is not Ready", model.ImageNeverReady, 1, 1, "upgrade"},
		{"NeedsApproval: .*maintenance mode", model.ImageLosesConfig, 1, 1, "upgrade"},
	} {
		t.Run(strings.Split(c.status, ":")[0], func(t *testing.T) {
			play(t, 3, 1, func(s *scenario) {
				s.breakImage(":v1.13.7", c.fault)
				s.bump("v1.13.7", "v1.36.2")
				s.awaitCluster("^" + c.status)
				time.Sleep(12 * time.Minute)
				s.awaitCluster("^" + c.status)
				require.Len(s.t, s.journal("cordon"), c.installs)
				require.Len(s.t, s.calls("install"), c.installs)
				require.Len(s.t, s.calls("reboot"), c.reboot)
				require.Equal(s.t, c.cordon, s.each(cordonOf))
				require.Nil(s.t, s.state().Lock)
				if c.cordon == "" && c.fault != model.ImageFallsBack { // TestUpgrade_KeepsTheWayBack continues that case.
					s.bump("v1.13.8", "v1.36.2")
					s.awaitUpgraded()
				}
			})
		})
	}
}

func TestUpgrade_SignedRetryRebootsBeforeSecondInstall(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.breakImage(":v1.13.7", model.ImageFailsInstall)
		s.bump("v1.13.7", "v1.36.2")
		s.awaitCluster("^InstallFailed")
		op := s.awaitOperation(s.signUpgrade(s.cluster, "cp-1", ""), clusterstate.OperationPaused)
		s.breakImage(":v1.13.7", 0)
		s.control(s.cluster, op, true, "")
		s.awaitOperation(op.Name, clusterstate.OperationCompleted)
		s.awaitUpgraded()
		require.Equal(s.t, slices.Repeat([]string{"install cp-1", "reboot cp-1"}, 3), s.journal("install", "reboot"))
	})
}

func TestUpgrade_SignedUpgradeRepairsUnreadyMachine(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		s.bump("v1.13.7", "v1.36.2")
		s.stopAtWorker(":v1.13.7")
		s.bump("v1.13.8", "v1.36.2")
		s.awaitOperation(s.signUpgrade(s.cluster, "w-1", ""), clusterstate.OperationCompleted)
		s.awaitUpgraded()
	})
}

func TestUpgrade_BlockedDrainInstallsNothing(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		s.locked(func() { s.machine("w-1").Node.Held, s.machine("w-1").Node.Pods = "is held by the budget shop/web", 1 })
		s.bump("v1.13.7", "v1.36.2")
		s.awaitCluster("^DrainFailed: .*shop/web.*once a dry run")
		time.Sleep(time.Minute)
		require.Equal(s.t, []string{"cp-1"}, s.calls("install"))
		require.Empty(s.t, s.each(cordonOf))
		s.locked(func() { s.machine("w-1").Node.Held = "" })
		s.awaitUpgraded()
	})
}

func TestUpgrade_WaitsForEtcdWithoutBlockingRemoval(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		s.locked(func() { s.machine("cp-3").PowerOff() })
		s.bump("v1.13.7", "v1.36.2")
		s.awaitCluster("waiting: etcd is not healthy.*ichor node remove cp-3")
		time.Sleep(5 * time.Minute)
		require.Empty(s.t, s.journal("cordon", "install"))
		require.Nil(s.t, s.state().Lock)
		s.locked(func() { s.machine("cp-3").PowerOn() })
		s.awaitUpgraded()
	})
}

func TestUpgrade_Revert(t *testing.T) {
	t.Parallel()
	for at, want := range map[string]string{"draining w-1": "v1.14.1 v1.13.6 v1.13.6", "installing .* w-1": "v1.14.1 v1.14.1 v1.13.6"} {
		t.Run(at, func(t *testing.T) {
			play(t, 1, 2, func(s *scenario) {
				s.locked(func() { s.machine("w-1").Node.Pods = 60 })
				s.bump("v1.14.1", "v1.36.2")
				s.awaitCluster(at)
				s.bump("v1.13.6", "v1.36.2")
				s.awaitReady()
				require.Contains(s.t, s.conditions(), "Ahead: ")
				require.Equal(s.t, want, s.each(talosOf))
				require.Empty(s.t, s.each(cordonOf))
			})
		})
	}
}

func TestUpgrade_DowngradeNeedsSignatureAndReadableEtcd(t *testing.T) {
	t.Parallel()
	const allow = "    allowDowngrade: true\n"
	play(t, 1, 2, func(s *scenario) {
		s.bump("v1.14.1", "v1.36.2")
		s.awaitUpgraded()
		s.bump("v1.13.6", "v1.36.2")
		require.Contains(s.t, display.Text(s.awaitOperation(s.signUpgrade(s.cluster, "w-1", ""), clusterstate.OperationPaused).Message), "--allow-downgrade")
		require.Contains(s.t, display.Text(s.awaitOperation(s.signUpgrade(s.cluster, "cp-1", allow), clusterstate.OperationPaused).Message), "cannot read storage version v3.7")
		s.awaitOperation(s.signUpgrade(s.cluster, "w-1", allow), clusterstate.OperationCompleted)
		require.Equal(s.t, "v1.14.1 v1.13.6 v1.14.1", s.each(talosOf))
	})
}

func TestUpgrade_Guards(t *testing.T) {
	t.Parallel()
	for status, prepare := range map[string]func(*scenario, *model.Machine){
		"WouldLoseExtensions":           func(_ *scenario, m *model.Machine) { m.Schematic = strings.Repeat("ab", 32) },
		"WouldLoseSecureBoot":           func(_ *scenario, m *model.Machine) { m.SecureBoot = true },
		"VersionGap: .*v1.13 release":   func(_ *scenario, m *model.Machine) { m.Version = "v1.12.6" },
		"UpgradeRefused: .*runs v3.6.9": func(_ *scenario, m *model.Machine) { m.Version = "v1.13.0" },
		"UpgradeRefused: .*experimental-x": func(s *scenario, m *model.Machine) {
			const patch = "cluster: {etcd: {extraArgs: {experimental-x: 'true'}}}"
			s.patchByHand(m, patch)
			s.fleet.bad["clusters/prod/controlplane.yaml"] = patch
		},
		"SnapshotFailed": func(_ *scenario, m *model.Machine) {
			m.Inject(model.Fault{Method: "EtcdSnapshot", Kind: model.EndEarly})
		},
	} {
		t.Run(status, func(t *testing.T) {
			play(t, 1, 0, func(s *scenario) {
				s.locked(func() { prepare(s, s.machine("cp-1")) })
				s.bump("v1.14.1", "v1.36.2")
				s.awaitCluster("^" + status)
				time.Sleep(2 * time.Minute)
				require.Empty(s.t, s.journal("install", "legacy-upgrade"))
			}, withBackups)
		})
	}
}

func TestUpgrade_ImageChanges(t *testing.T) {
	t.Parallel()
	factory := "factory.example.com/installer/" + strings.Repeat("ab", 32)
	play(t, 1, 0, func(s *scenario) {
		for n, image := range []string{factory, "registry.example.com/own", "registry.example.com/other"} {
			s.editCluster("install: {", "install: {image: "+image+", ")
			require.Equal(s.t, image+":v1.13.6", s.each(func(m *model.Machine) string { return m.Image }))
			require.Empty(s.t, s.conditions())
			require.Len(s.t, s.calls("install"), n+1)
		}
		s.fleet.bad["clusters/prod/all.yaml"] = "machine: {install: {image: '" + factory + ":v1.13.7'}}"
		s.push("an image in a patch")
		require.Contains(s.t, s.requireResult(clusterstate.ResultFailure).Sync.Message, "dead-field")
		require.Equal(s.t, "v1.13.6", s.each(talosOf))
	})
}

func TestUpgrade_FollowsAnInheritedImageInAPatch(t *testing.T) {
	t.Parallel()
	pin := func(s *scenario, version string) {
		s.fleet.bad["clusters/prod/all.yaml"] = "machine: {install: {image: 'registry.example.com/own:" + version + "'}}"
	}
	play(t, 1, 0, func(s *scenario) {
		pin(s, "v1.13.8")
		s.push("a newer image in the patch")
		s.awaitUpgraded()
		require.Equal(s.t, "v1.13.8", s.each(talosOf))
	}, func(s *scenario) { pin(s, "v1.13.7") })
}

func TestUpgrade_Canary(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		const file = "clusters/prod/machines/w-2.yaml"
		s.fleet.bad[file] = s.fleet.files()[file] + "  talosVersion: v1.14.1\n"
		s.push("a canary")
		s.awaitUpgraded()
		require.Equal(s.t, "v1.13.6 v1.13.6 v1.14.1", s.each(talosOf))
	})
}

func TestUpgrade_CanaryVersionReachesNoNewWorker(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		const file = "clusters/prod/machines/cp-1.yaml"
		s.fleet.bad[file] = s.fleet.files()[file] + "  talosVersion: v1.13.7\n"
		s.push("a canary")
		s.awaitUpgraded()
		s.locked(func() {
			s.want(s.cluster, "w-1", schema.RoleWorker, true)
			s.machine("w-1").Preinstalled = false
		})
		s.push("a worker")
		s.awaitStatus("w-1", "^Ready")
		require.Equal(s.t, "v1.13.7 v1.13.6", s.each(talosOf))
	})
}

func TestUpgrade_WorkerThatIsAheadGetsItsConfigAgain(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		s.locked(func() {
			s.machine("cp-1").Version = "v1.14.1"
			s.machine("w-1").Version = "v1.14.1"
		})
		s.sleep(10 * time.Minute)
		s.loseConfig("w-1")
		s.approveNow(s.machine("w-1"))
		s.sleep(30 * time.Minute)
		require.True(s.t, s.machine("w-1").Configured())
	}, unreported)
}

func TestUpgrade_ExistingDifferenceWaitsForAdopt(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		m := s.machine("cp-1")
		// The new agent finds a machine that is behind, no condition that says so, and a new commit.
		s.hosts[0].process.kill("to be replaced")
		s.locked(func() { m.Version = "v1.13.5" })
		for range 2 {
			s.pushLive()
			s.awaitReady()
		}
		require.Contains(s.t, s.conditions(), "ichor node adopt")
		require.Empty(s.t, s.calls("install"))
		op := s.sign(s.cluster.c, "  kind: adopt\n  adopt:\n    machineRef:\n      name: cp-1\n      uuid: "+m.UUID+"\n", true, time.Hour)
		s.push("adopt")
		s.awaitOperation(op, clusterstate.OperationCompleted)
		s.awaitUpgraded()
	})
}

func TestUpgrade_Policies(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.cluster.live++
		s.bump("v1.13.7", "v1.36.2")
		s.awaitReady()
		require.Contains(s.t, s.conditions(), "reboots are manual")
		require.NotEmpty(s.t, s.having("vm.max_map_count"), "config changes roll out meanwhile")
		s.awaitOperation(s.signUpgrade(s.cluster, "cp-1", ""), clusterstate.OperationCompleted)

		opens := time.Now().UTC().Add(20 * time.Minute)
		s.cluster.reboots = fmt.Sprintf("window, windows: [{schedule: '%d %d * * *', duration: 1h}]", opens.Minute(), opens.Hour())
		s.bump("v1.13.8", "v1.36.2")
		s.awaitReady()
		require.Contains(s.t, s.conditions(), "maintenance window")
		s.pushBad()
		time.Sleep(25 * time.Minute)
		require.Contains(s.t, s.conditions(), "the newest commit is refused")
		require.Equal(s.t, "v1.13.7", s.each(talosOf))
		s.push("repaired")
		s.awaitUpgraded()
	}, manualReboots)
}

func TestUpgrade_PullsAhead(t *testing.T) {
	t.Parallel()
	const pull = 8 * time.Minute
	play(t, 3, 0, func(s *scenario) {
		s.each(func(m *model.Machine) string { m.Delays[model.DelayPull] = pull; return "" })
		start := time.Now() // Simulated time.
		s.bump("v1.13.7", "v1.36.2")
		s.awaitUpgraded()
		require.Less(s.t, time.Since(start), 3*pull)
	})
}

func TestUpgrade_JoiningMachineGetsRunningVersions(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		s.bump("v1.14.1", "v1.37.0")
		s.locked(func() {
			s.want(s.cluster, "w-2", schema.RoleWorker, true)
			s.machine("w-2").Version, s.machine("w-2").Preinstalled = "v1.12.6", true
		})
		s.push("a worker with an old disk image")
		s.awaitStatus("w-2", "^WrongVersion: .*Kubernetes v1.36.2; boot it from a Talos v1.13.6 image")
		s.locked(func() { s.machine("w-2").Version, s.machine("w-2").Preinstalled = "v1.13.6", false })
		s.awaitReady()
		require.Equal(s.t, "v1.13.6 v1.13.6 v1.13.6", s.each(talosOf))
		s.cluster.reboots = "automatic"
		s.push("automatic reboots")
		s.awaitUpgraded()
	}, manualReboots)
}

func TestUpgrade_KubernetesGoesFirstIfTalosNeedsIt(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.bump("v1.14.1", "v1.32.9")
		s.awaitCluster("Kubernetes: 0 of 5 components")
		require.Empty(s.t, s.calls("install"))
		s.awaitUpgraded()
	}, startingAt("v1.13.6", "v1.31.9"))
}

func TestUpgrade_RevertUndoesAFailedPatchStep(t *testing.T) {
	t.Parallel()
	for _, image := range []string{"kube-apiserver", "kubelet"} {
		t.Run(image, func(t *testing.T) {
			play(t, 1, 0, func(s *scenario) {
				s.breakImage(image+":v1.36.3", model.ImageNeverReady)
				s.bump("v1.13.6", "v1.36.3")
				s.awaitCluster("^UpgradeStopped: .* on cp-1 to .* did not finish .*" + image)
				require.Nil(s.t, s.state().Lock)
				s.bump("v1.13.6", "v1.36.2")
				s.awaitUpgraded()
				require.Equal(s.t, "v1.36.2 v1.36.2", s.each(func(m *model.Machine) string {
					return imagename.ReleaseOf(m.Active.Images.APIServer) + " " + imagename.ReleaseOf(m.Active.Images.Kubelet)
				}))
			})
		})
	}
}

func TestUpgrade_StartsNoMachineWithoutCurrentGit(t *testing.T) {
	t.Parallel()
	for name, interrupt := range map[string]func(s *scenario, before string){
		"force-push":  func(s *scenario, before string) { s.w.git.Reset(before) },
		"unreachable": func(s *scenario, _ string) { s.gitAway() },
	} {
		t.Run(name, func(t *testing.T) {
			play(t, 1, 2, func(s *scenario) {
				before := s.w.git.Tip()
				s.bump("v1.13.7", "v1.36.2")
				s.awaitCluster("installing .* cp-1")
				interrupt(s, before)
				time.Sleep(10 * time.Minute)
				require.Equal(s.t, []string{"cp-1"}, s.calls("install"))
			})
		})
	}
}

func TestUpgrade_WaitNamesTheRemediesOfAFailedDrain(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		s.holdDrain("w-1")
		s.commitToWorkers(fileWith("good"))
		s.awaitStatus("w-1", "^DrainFailed: w-1 was not rebooted")
		s.bump("v1.13.6", "v1.36.3")
		s.awaitCluster("a config is staged.* on w-1")
		require.Contains(s.t, statetest.Message(s.state().Ready), "'ichor node reboot w-1 --skip-drain")

		s.awaitOperation(s.signAction("reboot", "w-1", "    skipDrain: true\n"), clusterstate.OperationCompleted)
		s.awaitReady()
	})
}
