package e2e

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/kube"
	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/readout"
	"ichor.maesh.dev/test/support/fleettest"
	"ichor.maesh.dev/test/support/statetest"
)

// A machine is removed as gone, comes back, and is wiped with the command that its status prints.
func TestLong_Reclaim_RemovedMachineAndItsVolume(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "127.0.216.1", 1, 1)
	w.files[clusterDir+"/patches/volume.yaml"] = fleettest.SmallEphemeralPatch + "---\n" +
		"{apiVersion: v1alpha1, kind: UserVolumeConfig, name: data, provisioning: {diskSelector: {match: system_disk}, minSize: 1GiB}}\n"
	w.change(clusterDir+"/cluster.yaml", "patches: {all: [", "patches: {worker: [{file: patches/volume.yaml}], all: [")
	commit := w.push()
	s := w.meet()
	w.startAgent("agent", w.signing()...)
	w.awaitState("the cluster ready", readyAt(commit))
	checkout := w.clone("alices")
	access := append(w.stateArguments(), "--age-identity", w.path("age.key"))
	submit := func(command string) string {
		t.Helper()
		got := w.ichor(append(append(strings.Fields(command), "--repo", checkout, "--key", w.key(s.alice), "--confirm", "w-1"), access...)...)
		require.Zero(t, got.code, "%s%s", got.out, got.err)
		return got.out
	}
	status := func(reason string) string {
		t.Helper()
		return statetest.Text(readout.Of(w.awaitState("w-1 "+reason, func(s *clusterstate.State) error {
			if ready := readout.Of(s.Machines["w-1"].Ready); ready.Reason != reason {
				return fmt.Errorf("it is %s: %s", ready.Reason, statetest.Text(ready.Message))
			}
			return nil
		}).Machines["w-1"].Ready).Message)
	}
	check := func() string {
		t.Helper()
		got := w.ichor(append([]string{"check", "--repo", w.git.URL, "--git-token-file", w.path("token")}, access...)...)
		require.NotRegexp(t, `FAIL +node`, got.out)
		return got.out
	}
	require.Contains(t, submit("node remove w-1 --dry-run"), "these volumes of w-1 keep their data: u-data")

	require.NoError(t, w.farm.Node("w-1").PowerOff())
	api, err := reconcile.OpenKubernetes(time.Now)(w.bundle, []string{w.first + ":6443"})
	require.NoError(t, err)
	await(t, "the Node of w-1 not Ready", func(ctx context.Context) error {
		nodes, err := api.Nodes(ctx)
		if slices.ContainsFunc(nodes, func(n kube.Node) bool { return n.Name == "w-1" && n.Ready == fact.Yes }) {
			return errors.New("it is Ready")
		}
		return err
	})
	status("Unreachable") // The command plans from the state, and a silent machine takes a timeout to notice.
	submit("node remove w-1 --gone --via-state --follow")
	require.Contains(t, status("Removed"), "keep its YAML until its disk is wiped or destroyed")
	require.Contains(t, check(), "w-1 was removed; delete clusters/prod/machines/w-1.yaml once its disk is wiped or destroyed")

	w.farm.Node("w-1").PowerOn()
	remedy := regexp.MustCompile(`'ichor ([^']+)'`).FindStringSubmatch(status("RemovedAndBack"))
	require.NotNil(t, remedy)
	require.Contains(t, check(), remedy[0])
	require.Regexp(t, `kept on /dev/sda: .*u-data`, submit(remedy[1]+" --via-state --follow"))
	require.Contains(t, status("Removed"), "delete its YAML")

	require.Regexp(t, `Data loss:\n.*u-data`, submit(remedy[1]+" --disk /dev/sda --via-state --follow"))
	require.Equal(t, 1, w.accepted("Reset")["w-1"])
	require.Equal(t, 1, w.accepted("BlockDeviceWipe")["w-1"])
}
