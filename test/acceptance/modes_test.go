package acceptance

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/cosi-project/runtime/pkg/safe"
	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/config/configpatcher"
	"github.com/siderolabs/talos/pkg/machinery/resources/config"
	"github.com/stretchr/testify/require"
)

func (c *cluster) observe(t *testing.T) {
	const mode = "  mode: observe\n"
	first, last := c.machines[0], c.machines[len(c.machines)-1]
	committed, hasCommitted := sysctl("net.ipv4.tcp_keepalive_time", 7100)
	manual, hasManual := sysctl("net.ipv4.tcp_keepalive_intvl", 70)
	boots := c.bootIDs(t)
	c.addToSpec(t, mode)
	c.push(t, "Observe the cluster")
	c.awaitOutcome(t)

	last.edit(t, manual)
	c.await(t, "the manual edit to be stored", func(ctx context.Context) error { return last.stores(ctx, hasManual) })
	versions := c.configVersions(t)
	c.awaitDifference(t, last)
	c.patchMachine(t, first, committed)
	c.push(t, "Set a sysctl in observe mode")
	c.awaitOutcome(t)
	c.awaitDifference(t, first)

	marker := c.createMarker(t)
	c.operate(t, "run-op", "etcd-backup")
	c.requireSnapshot(t, marker)
	require.Equal(t, versions, c.configVersions(t), "no machine gets a config in observe mode")

	c.removeFromSpec(t, mode)
	c.push(t, "Manage the cluster again")
	c.awaitReady(t)
	require.NoError(t, first.stores(call(t), hasCommitted))
	require.NoError(t, last.lacks(call(t), hasManual), "the manual edit must be undone")
	require.Equal(t, boots, c.bootIDs(t), "no machine reboots")
}

func (c *cluster) awaitOutcome(t *testing.T) {
	c.ichor(t, append([]string{"status", "--fleet", "fleet", "--wait", c.wait.String(), "--commit", "HEAD"}, c.stateFlags()...)...)
}

func (c *cluster) awaitDifference(t *testing.T, m *machine) {
	c.await(t, "Ichor to report that "+m.name+" differs from Git", func(ctx context.Context) error {
		status, err := c.status(ctx)
		if slices.Contains(status.machine(m.name).Conditions, condition{Type: "DiffersFromGit", Status: true}) {
			return nil
		}
		return errors.Join(err, fmt.Errorf("%+v", status))
	})
}

// edit patches the machine's config behind Ichor's back, as talosctl does.
func (m *machine) edit(t *testing.T, patch string) {
	talos := m.talos(t)
	active, err := safe.StateGetByID[*config.MachineConfig](call(t), talos.State(), config.ActiveID)
	require.NoError(t, err)
	parsed, err := configpatcher.LoadPatch([]byte("---\n" + patch))
	require.NoError(t, err)
	patched, err := configpatcher.Apply(configpatcher.WithConfig(active.Provider()), []configpatcher.Patch{parsed})
	require.NoError(t, err)
	data, err := patched.Bytes()
	require.NoError(t, err)
	_, err = talos.ApplyConfiguration(call(t), &machineapi.ApplyConfigurationRequest{Data: data, Mode: machineapi.ApplyConfigurationRequest_NO_REBOOT})
	require.NoError(t, err)
}

// configVersions returns the resource versions of all configs, which rise when a config is applied.
func (c *cluster) configVersions(t *testing.T) map[string]string {
	versions := map[string]string{}
	for _, m := range c.machines {
		configs, err := safe.StateListAll[*config.MachineConfig](call(t), m.talos(t).State())
		require.NoError(t, err, m.name)
		for r := range configs.All() {
			versions[m.name+"/"+r.Metadata().ID()] = r.Metadata().Version().String()
		}
	}
	return versions
}

// applyWithoutAgent checks each exit code of `ichor apply` against the machines.
func (c *cluster) applyWithoutAgent(t *testing.T) {
	c.stopAgent(t)
	m, boots := c.machines[len(c.machines)-1], c.bootIDs(t)
	apply := func(subject string, want int) {
		c.git(t, "commit", "--quiet", "--all", "-m", subject)
		args := append([]string{"apply", "--yes", "--fleet", "fleet", "--allowed-signers", "allowed_signers"}, c.installFlags()...)
		require.Equal(t, want, c.exitCode(t, c.binary, args...), "the exit code of ichor apply for %q", subject)
	}
	live, hasLive := sysctl("net.ipv4.tcp_keepalive_probes", 8)
	c.patchMachine(t, m, live)
	apply("Set a sysctl", 0)
	require.NoError(t, m.stores(call(t), hasLive))

	versions := c.configVersions(t)
	c.addToSpec(t, "  noSuchField: true\n")
	apply("Add an unknown field", 1)
	require.Equal(t, versions, c.configVersions(t), "an invalid commit reaches no machine")
	c.git(t, "revert", "--no-commit", "HEAD")

	atReboot, hasAtReboot := variable("ACCEPTANCE_APPLY")
	c.git(t, "commit", "--quiet", "-m", "Remove the unknown field")
	c.addToSpec(t, "  rollout: {reboots: manual}\n")
	c.patchMachine(t, m, atReboot)
	apply("Make a change that waits for a signed reboot", 3)
	c.git(t, "revert", "--no-commit", "HEAD")
	apply("Revert the waiting change", 0)
	require.NoError(t, m.lacks(call(t), hasAtReboot))
	require.Equal(t, boots, c.bootIDs(t), "no machine reboots")

	// A new commit shows that the status is the new agent's own.
	c.appendTo(t, clusterDir+"cluster.yaml", "# Applied without an agent.\n")
	c.push(t, "Return to the agent")
	c.startAgent(t)
	c.awaitReady(t)
}
