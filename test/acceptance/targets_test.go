package acceptance

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/sealed"
	"ichor.maesh.dev/internal/testing/talossim"
	"ichor.maesh.dev/test/kube/harness"
)

const controlPlaneCount = 3

// parseNodes names the machines at a list of addresses. An empty list selects the simulator.
func parseNodes(list string, scale float64) ([]*machine, error) {
	fields := strings.Fields(strings.ReplaceAll(list, ",", " "))
	switch {
	case !(scale >= 1):
		return nil, errors.New("TIME_SCALE must be 1 or more")
	case len(fields) == 0:
		return nil, nil
	case scale != 1:
		return nil, errors.New("TIME_SCALE is for the simulator and cannot be combined with NODES")
	case len(fields) <= controlPlaneCount:
		return nil, errors.New("NODES needs three control planes and at least one worker")
	}
	var machines []*machine
	seen := map[netip.Addr]bool{}
	for i, field := range fields {
		address, err := netip.ParseAddr(field)
		if err != nil {
			return nil, fmt.Errorf("NODES: %q is not an IP address", field)
		}
		if seen[address] {
			return nil, fmt.Errorf("NODES lists %s twice", address)
		}
		seen[address] = true
		name := fmt.Sprintf("cp-%d", i+1)
		if i >= controlPlaneCount {
			name = fmt.Sprintf("w-%d", i+1-controlPlaneCount)
		}
		machines = append(machines, &machine{name: name, address: address})
	}
	return machines, nil
}

// confirmWipe lists the machines and requires a typed confirmation.
func confirmWipe(in io.Reader, out io.Writer, machines []*machine, disk string) error {
	fmt.Fprintf(out, "\nThis run ERASES %s on:\n", disk)
	for _, m := range machines {
		fmt.Fprintf(out, "  %-5s %-15s UUID %s\n", m.name, m.address, m.uuid)
	}
	phrase := fmt.Sprintf("wipe %d machines", len(machines))
	fmt.Fprintf(out, "Type %q to continue: ", phrase)
	if lines := bufio.NewScanner(in); !lines.Scan() || strings.TrimSpace(lines.Text()) != phrase {
		return errors.New("not confirmed; no machine was changed")
	}
	return nil
}

func (c *cluster) useMachines(t *testing.T, machines []*machine) {
	c.machines = machines
	require.NoError(t, c.discover(t.Context()))
	require.NoError(t, confirmWipe(os.Stdin, os.Stdout, machines, *diskFlag))
	c.initFleet(t, machines[0].apiServerURL())
}

// useSimulator starts simulated machines with Kubernetes's own servers. No step has access to the
// simulator: all of them run unchanged on real machines.
func (c *cluster) useSimulator(t *testing.T) {
	const endpoint = "127.0.122.10"
	require.NotEmpty(t, os.Getenv("ICHOR_KUBE_SERVERS"), "ICHOR_KUBE_SERVERS is not set; run `make test-talos`")
	farm, err := talossim.Start(t.Context(), talossim.Options{
		Dir: c.path("machines"), First: "127.0.122.1", ControlPlanes: controlPlaneCount, Workers: 2,
		TimeScale: *scaleFlag, ForeignKubernetes: true,
	})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, farm.Close()) })
	for _, node := range farm.Nodes() {
		c.machines = append(c.machines, &machine{name: node.Name(), address: netip.MustParseAddr(node.Address())})
	}
	c.await(t, "the simulated machines to boot", c.discover)
	c.initFleet(t, "https://"+endpoint+":6443")

	identities, err := sealed.LoadIdentities(c.path("age.key"))
	require.NoError(t, err)
	bundle, _, err := identities.Open("secrets.age", []byte(c.read(t, clusterDir+"secrets.age")))
	require.NoError(t, err)
	harness.StartSimulated(t, farm, harness.ReadSecrets(t, bundle), endpoint)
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

func TestParseNodes(t *testing.T) {
	const three = "127.0.0.1 127.0.0.2,127.0.0.3"
	machines, err := parseNodes(three+" ::1", 1)
	require.NoError(t, err)
	require.Equal(t, "cp-3", machines[2].name)
	require.Equal(t, "w-1", machines[3].name)
	for list, want := range map[string]string{
		three: "at least one worker", three + " 127.0.0.1": "twice", three + " 127.0.1.0/24": "not an IP address",
	} {
		_, err := parseNodes(list, 1)
		require.ErrorContains(t, err, want)
	}
	_, err = parseNodes(three+" ::1", 10)
	require.ErrorContains(t, err, "cannot be combined")
}

func TestConfirmWipe(t *testing.T) {
	machines, err := parseNodes("127.0.0.1 127.0.0.2 127.0.0.3 127.0.0.4", 1)
	require.NoError(t, err)
	for answer, accepted := range map[string]bool{"wipe 4 machines\n": true, "wipe 3 machines\n": false, "y\n": false, "": false} {
		var prompt strings.Builder
		err := confirmWipe(strings.NewReader(answer), &prompt, machines, "/dev/vda")
		require.Equal(t, accepted, err == nil, "%q", answer)
		require.Regexp(t, `(?s)ERASES /dev/vda.*127\.0\.0\.4`, prompt.String())
	}
}
