package acceptance

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/secret/sealed"
	"ichor.maesh.dev/test/kube/harness"
	"ichor.maesh.dev/test/talossim"
)

// confirmWipe lists the machines and requires a typed confirmation.
func confirmWipe(in io.Reader, out io.Writer, machines []*machine, disk, volumeDisk string) error {
	fmt.Fprintf(out, "\nThis run ERASES %s on:\n", disk)
	for _, m := range machines {
		fmt.Fprintf(out, "  %-5s %-15s UUID %s\n", m.name, m.address, m.uuid)
	}
	if volumeDisk != "" {
		fmt.Fprintf(out, "It also creates a partition on each %s.\n", volumeDisk)
	}
	phrase := fmt.Sprintf("wipe %d machines", len(machines))
	fmt.Fprintf(out, "Type %q to continue: ", phrase)
	if lines := bufio.NewScanner(in); !lines.Scan() || strings.TrimSpace(lines.Text()) != phrase {
		return errors.New("not confirmed; no machine was changed")
	}
	return nil
}

func (c *cluster) useMachines(t *testing.T, chosen []step) {
	for variable, set := range map[string]bool{"VIP": c.vip != "", "VOLUME_DISK": c.volumeDisk != "", "CNI_*": c.cni.given(), "APPROVER_*": c.approver.given()} {
		if !set {
			t.Logf("%s is not set, so this part of the reference cluster is left out", variable)
		}
	}
	require.NoError(t, c.discover(t.Context()))
	c.initFleet(t, chosen)
	require.NoError(t, confirmWipe(os.Stdin, os.Stdout, c.machines, c.disk, c.volumeDisk))
	c.freezeKubelet = c.freezeWithPod
	c.powerOn = func() {
		fmt.Print("\nAll machines are off. POWER THEM ON now, in any order; the run continues by itself.\n\n")
	}
}

// useSimulator starts simulated machines with Kubernetes's own servers. No step has access to the
// simulator except to power it on and to freeze a kubelet: all of them run unchanged on real machines.
func (c *cluster) useSimulator(t *testing.T, chosen []step) {
	require.NotEmpty(t, os.Getenv("ICHOR_KUBE_SERVERS"), "ICHOR_KUBE_SERVERS is not set; run `make test-talos`")
	options := talossim.Options{Dir: c.path("machines"), TalosVersion: c.talosVersion(), TimeScale: c.scale, ForeignKubernetes: true}
	for n, m := range c.machines {
		spec := talossim.NodeSpec{Name: m.name, Address: m.address.String(), Role: talossim.ControlPlane, Disks: []talossim.DiskSpec{{DevPath: c.disk}, {DevPath: c.volumeDisk}}}
		if n >= c.controlPlaneCount {
			spec.Role = talossim.Worker
		}
		options.Nodes = append(options.Nodes, spec)
	}
	farm, err := talossim.Start(t.Context(), options)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, farm.Close()) })
	c.powerOn = func() {
		for _, node := range farm.Nodes() {
			node.PowerOn()
		}
	}
	c.freezeKubelet = func(_ *testing.T, m *machine) { farm.Node(m.name).FreezeKubelet() }
	c.await(t, "the simulated machines to boot", c.discover)
	c.initFleet(t, chosen)

	identities, err := sealed.LoadIdentities(c.path("age.key"))
	require.NoError(t, err)
	bundle, _, err := identities.Open("secrets.age", []byte(c.read(t, clusterDir+"secrets.age")))
	require.NoError(t, err)
	secrets := harness.ReadSecrets(t, bundle)
	secrets.OutliveRotations(t)
	harness.StartSimulatedWithVIP(t, farm, secrets, c.vip).PublishIssuingCA(t)
}

// discover reads the UUIDs of the machines, all of which must be in maintenance mode.
func (c *cluster) discover(ctx context.Context) error {
	for _, m := range c.machines {
		var found []struct{ UUID string }
		if err := c.ichorJSON(ctx, &found, "discover", m.address.String()); err != nil || len(found) != 1 {
			return errors.Join(fmt.Errorf("no Talos machine is in maintenance mode at %s", m.address), err)
		}
		m.uuid = found[0].UUID
	}
	return nil
}

func TestConfirmWipe(t *testing.T) {
	machines, err := nameMachines(words("127.0.0.1 127.0.0.2 127.0.0.3 127.0.0.4"), 3)
	require.NoError(t, err)
	for answer, accepted := range map[string]bool{"wipe 4 machines\n": true, "wipe 3 machines\n": false, "y\n": false, "": false} {
		var prompt strings.Builder
		err := confirmWipe(strings.NewReader(answer), &prompt, machines, "/dev/vda", "/dev/vdb")
		require.Equal(t, accepted, err == nil, "%q", answer)
		require.Regexp(t, `(?s)ERASES /dev/vda.*127\.0\.0\.4.*/dev/vdb`, prompt.String())
	}
}
