package soak

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos/machineconfig/talosrelease"
	"ichor.maesh.dev/test/model"
	"ichor.maesh.dev/test/support/statetest"
)

var lastButOneKubernetes = talosrelease.Offset(talosrelease.DefaultKubernetes(talosrelease.Latest), -1) + ".0"

var atLatestTalos = booting(talosrelease.Latest, lastButOneKubernetes, "v1.13")

// bumpToUntested raises Talos to the untested version, with the annotation that allows it.
func (s *scenario) bumpToUntested() {
	const file = "clusters/prod/cluster.yaml"
	delete(s.fleet.bad, file)
	s.cluster.versions = versions{talosrelease.Untested + ".0", lastButOneKubernetes}
	s.fleet.bad[file] = strings.Replace(s.fleet.files()[file], "metadata: {",
		"metadata: {annotations: {ichor.maesh.dev/allow-untested: "+talosrelease.Untested+"}, ", 1)
	s.push("an untested Talos")
}

func TestUpgrade_UntestedVersionNeedsBackup(t *testing.T) {
	t.Parallel()
	play(t, 3, 1, func(s *scenario) {
		s.bumpToUntested()
		s.awaitCluster("^UpgradeRefused: .*not tested with Talos .*add a TalosEtcdBackup")
		require.Empty(s.t, s.calls("install"))

		s.cluster.backups = true
		s.bumpToUntested()
		snapshotAfter := func(installs int, occasion string) {
			s.await("the snapshot for "+occasion, func(state *clusterstate.State) bool {
				return state.Upgrade != nil && strings.HasSuffix(state.Upgrade.Snapshot, ":"+occasion)
			})
			require.Equal(s.t, installs, s.state().Upgrade.Done)
		}
		snapshotAfter(0, "Talos")
		snapshotAfter(2, "etcd")
		s.awaitUpgraded()
		require.Contains(s.t, statetest.Message(s.state().Ready), "not tested with Talos "+talosrelease.Untested+".0, which cp-1 runs")
	}, atLatestTalos, withBackups, func(s *scenario) { s.cluster.backups = false })
}

func TestUpgrade_UntestedVersionOnSignedWorkerNeedsSnapshot(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		s.locked(func() { s.machine("cp-1").Inject(model.Fault{Method: "EtcdSnapshot", Kind: model.EndEarly}) })
		s.bumpToUntested()
		require.Regexp(s.t, "cannot take the snapshot.*; repair the backup, then resume", display.Text(s.awaitOperation(s.signUpgrade(s.cluster, "w-1", ""), clusterstate.OperationPaused).Message))
		require.Empty(s.t, s.calls("install"))
	}, atLatestTalos, withBackups, manualReboots)
}

func TestUpgrade_UntestedKubernetes(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		s.bumpToUntested()
		s.awaitUpgraded()
		const file = "clusters/prod/cluster.yaml"
		for _, version := range []string{talosrelease.DefaultKubernetes(talosrelease.Latest), talosrelease.UntestedKubernetes + ".0"} {
			s.fleet.bad[file] = strings.Replace(s.fleet.bad[file], s.cluster.versions.kubernetes, version, 1)
			s.bump(s.cluster.versions.talos, version)
			s.awaitUpgraded()
		}
	}, atLatestTalos, withBackups)
}
