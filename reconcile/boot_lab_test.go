//go:build !unit

package reconcile

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/test/model"
	"ichor.maesh.dev/test/support/statetest"
	"ichor.maesh.dev/test/talossim"
	simworld "ichor.maesh.dev/test/talossim/world"
)

// spoilImage gives the images with a suffix a fault, in the terms of the model or the simulator.
func (l *lab) spoilImage(suffix string, modelled model.ImageFault, simulated simworld.ImageFault) {
	if l.model == nil {
		l.simulator.SetImage(suffix, simworld.Image{Fault: simulated})
		return
	}
	l.model.Lock()
	defer l.model.Unlock()
	l.model.Images = map[string]model.ImageFault{suffix: modelled}
}

// runUntilProblem runs an agent until the cluster's status matches the pattern. It fails if the upgrade succeeds.
func (l *lab) runUntilProblem(upgraded func(Report) bool, pattern string) {
	l.t.Helper()
	wanted := regexp.MustCompile(pattern)
	config := l.config("upgrades")
	if l.model == nil {
		config.Timing.Return = 25 * time.Second // The test waits for it to pass.
	}
	report := l.run(config, func(r Report) bool {
		if len(r.Clusters) == 0 {
			return false
		}
		ready := r.Clusters[0].Ready
		return upgraded(r) || wanted.MatchString(ready.Reason+": "+ready.Message)
	})
	require.False(l.t, upgraded(report), "the upgrade succeeded")
}

// approveAgain renews a machine's approval in the working tree.
func (l *lab) approveAgain(name string) {
	time.Sleep(time.Second) // An approval's time has whole seconds.
	_, after, _ := strings.Cut(string(l.fleet.files[machineFile(name)].Data), "at: ")
	at, _, _ := strings.Cut(after, ",")
	l.replace(machineFile(name), at, time.Now().UTC().Format(time.RFC3339))
}

func TestUpgrade_StopsAtAnImageThatOnlyKexecBoots(t *testing.T) {
	onBoth(t, 1, 0, func(t *testing.T, l *lab) {
		l.run(l.config("installs"), allReady)
		l.spoilImage(":v1.13.7", model.ImageOnlyKexec, simworld.OnlyKexec)
		l.runUntilProblem(l.bump("v1.13.7", "v1.36.2"), "^UpgradeStopped: .*cp-1 is unreachable")
	})
}

func TestUpgrade_NamesTheServiceThatWaits(t *testing.T) {
	onBoth(t, 1, 0, func(t *testing.T, l *lab) {
		l.run(l.config("installs"), allReady)
		l.spoilImage(":v1.13.7", model.ImageServiceWaits, simworld.ServiceWaits)
		l.runUntilProblem(l.bump("v1.13.7", "v1.36.2"), `^UpgradeStopped: .*ext-qemu-guest-agent \(Waiting for file "/dev/virtio-ports/`)
	})
}

func TestUpgrade_ShowsTheCauseOfALongPullError(t *testing.T) {
	onBoth(t, 1, 0, func(t *testing.T, l *lab) {
		l.replace(labCluster, "{disk:", "{image: factory.talos.dev/metal-installer/"+strings.Repeat("ab", 32)+", disk:")
		l.amend()
		l.run(l.config("installs"), allReady)
		l.spoilImage(":v1.13.7", model.ImageMissing, simworld.Missing)
		upgraded := l.bump("v1.13.7", "v1.36.2")
		report := l.run(l.config("upgrades"), func(r Report) bool { return upgraded(r) || reasonIs("ImagePullFailed")(r) })
		require.Contains(t, report.Clusters[0].Ready.Message, ": not found")
	})
}

func TestFirstInstall_RefusesAHalfWrittenDisk(t *testing.T) {
	for _, version := range []string{"v1.13.6", "v1.14.1"} { // Only the second has an unattended install.
		t.Run(version, func(t *testing.T) {
			declare := strings.NewReplacer("v1.13.6", version, "v1.13", version[:len("v1.13")])
			scenario := func(t *testing.T, l *lab) {
				l.fleet.write(labCluster, declare.Replace(string(l.fleet.files[labCluster].Data)))
				l.amend()
				interruptAndRepairInstall(t, l)
			}
			t.Run("model", func(t *testing.T) {
				withModelLab(t, 1, 0, func(t *testing.T, l *lab) {
					l.modelled("cp-1", func(m *model.Machine) { m.Version = version })
					scenario(t, l)
				})
			})
			t.Run("simulator", func(t *testing.T) {
				scenario(t, newSimulatedLabWith(t, talossim.Options{TalosVersion: version, ControlPlanes: 1}))
			})
		})
	}
}

func interruptAndRepairInstall(t *testing.T, l *lab) {
	node := l.farm.Node("cp-1")
	partitioned := make(chan struct{}, 1)
	node.Inject(talossim.Fault{Method: talossim.AfterPartitioning, Kind: talossim.Hang, Times: 1, Reached: partitioned})
	l.run(l.config("installs"), func(Report) bool { return len(partitioned) > 0 })
	require.NoError(t, node.PowerCycle())
	l.await(func() bool { return l.observe("cp-1").Preinstalled == fact.Yes }, "maintenance mode on the partitioned disk")

	for _, approves := range []bool{false, true} {
		if approves {
			l.approveAgain("cp-1")
		}
		commit := l.source.Push(l.fleet.files)
		report := l.run(l.config(fmt.Sprint("approves-", approves)), func(r Report) bool {
			decided := saysOf(r, "cp-1").Reason != "" && r.Clusters[0].State.Revision.Applied == commit
			return decided && saysOf(r, "cp-1").Reason != "Configuring"
		})
		require.Equal(t, "InstallFailed", saysOf(report, "cp-1").Reason)
		require.Regexp(t, "talos.experimental.wipe=system.*ichor approve cp-1", statetest.Text(saysOf(report, "cp-1").Message))
		require.Equal(t, map[string]int{"cp-1": 1}, l.accepted("ApplyConfiguration"))
	}

	require.NoError(t, node.WipeFromMedium())
	l.approveAgain("cp-1")
	l.pushUntil("cp-1", "Ready")

	node.DetachMedium()
	before := l.runs("cp-1").BootID
	require.NoError(t, node.PowerCycle())
	require.NotEqual(t, before, l.runs("cp-1").BootID)
	memory := l.pushUntil("cp-1", "Ready")
	require.False(t, memory.Installs || memory.InstallSequence)
}
