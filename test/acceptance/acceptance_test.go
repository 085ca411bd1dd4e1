package acceptance

import (
	"context"
	"flag"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/test/support/cienv"
	"ichor.maesh.dev/test/support/s3gateway"
)

var flags = bindSettings(flag.CommandLine)

// callTimeout bounds one check against the Talos or Kubernetes API.
const callTimeout = 30 * time.Second

func TestMain(m *testing.M) {
	s3gateway.RunIfChild()
	cienv.Clear()
	os.Exit(m.Run())
}

func TestAcceptance(t *testing.T) {
	if flags.program == "" {
		t.Skip("run `make test-talos`")
	}
	c := &cluster{settings: flags}
	chosen, skipped, err := c.plan()
	if err != nil {
		t.Fatalf("%v; no machine was changed", err)
	}
	for _, why := range skipped {
		t.Log("skipping " + why)
	}
	c.makeDirectory(t)
	if c.simulated() {
		c.useSimulator(t, chosen)
	} else {
		c.useMachines(t, chosen)
	}
	c.startBucket(t)
	c.connect(t, "")
	defer c.stopAgent(t) // while its bucket is still served
	for _, step := range chosen {
		if !t.Run(step.name, func(t *testing.T) { step.run(c, t) }) {
			return
		}
	}
}

// cluster is the state that the steps share.
type cluster struct {
	*settings
	binary, dir string
	// machines are the control planes, followed by the workers that have not been removed.
	machines []*machine
	// powerOn has all machines powered on.
	powerOn func()
	// freezeKubelet makes a machine's kubelet hang until it is restarted.
	freezeKubelet func(*testing.T, *machine)
	s3            string
	agent         *agent
	// revokedCA is the Kubernetes CA from before its rotation, in PEM.
	revokedCA string
}

// plan validates the settings and chooses the steps. It contacts no machine.
func (c *cluster) plan() (chosen []step, skipped []string, err error) {
	if c.machines, err = c.resolve(); err != nil {
		return nil, nil, err
	}
	return c.chooseSteps()
}

func (c *cluster) makeDirectory(t *testing.T) {
	var err error
	c.binary, err = filepath.Abs(c.program)
	require.NoError(t, err)
	c.dir, err = os.MkdirTemp("", "ichor-acceptance-")
	require.NoError(t, err)
	t.Logf("the fleet, keys, talosconfig and agent.log are in %s, which is kept if the run fails", c.dir)
	t.Cleanup(func() {
		if !t.Failed() {
			require.NoError(t, os.RemoveAll(c.dir))
		}
	})
}

func (c *cluster) path(name string) string { return filepath.Join(c.dir, name) }

func (c *cluster) controlPlanes() []*machine { return c.machines[:c.controlPlaneCount] }

func (c *cluster) workers() []*machine { return c.machines[c.controlPlaneCount:] }

// await polls until check succeeds.
func (c *cluster) await(t *testing.T, what string, check func(context.Context) error) {
	t.Helper()
	t.Logf("waiting for %s", what)
	for deadline := time.Now().Add(c.wait); ; time.Sleep(time.Second) {
		ctx, cancel := context.WithTimeout(t.Context(), callTimeout)
		err := check(ctx)
		cancel()
		if err == nil {
			return
		}
		require.False(t, c.agent.exited(), "the agent has exited; see agent.log")
		require.False(t, t.Failed() || time.Now().After(deadline), "gave up waiting for %s: %v", what, err)
	}
}

// call returns a context for one check.
func call(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), callTimeout)
	t.Cleanup(cancel)
	return ctx
}
