package acceptance

import (
	"context"
	"flag"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/testing/s3gateway"
)

// steps run in order on one cluster. Each one between the first and the last starts and ends with a
// healthy cluster and a running agent.
var steps = []struct {
	name string
	run  func(*cluster, *testing.T)
}{
	{"bring-up", (*cluster).bringUp},
	{"good-change", (*cluster).goodChange},
	{"bad-change-and-revert", (*cluster).badChange},
	{"reboot", (*cluster).reboot},
	{"backup", (*cluster).backup},
	{"live-restore", (*cluster).liveRestore},
	{"removal", (*cluster).removal},
	{"total-loss", (*cluster).totalLoss},
	{"wipe", (*cluster).tearDown},
}

var (
	ichorFlag    = flag.String("ichor", "", "path of the ichor binary; the acceptance run is skipped without it")
	nodesFlag    = flag.String("nodes", "", "addresses of three control planes and then the workers (default: simulated machines)")
	diskFlag     = flag.String("install-disk", "/dev/sda", "disk to wipe and install Talos on")
	initFlag     = flag.String("init-flags", "", "more flags for ichor init")
	patchFlag    = flag.String("patch", "", "file with a Talos patch for all machines")
	scaleFlag    = flag.Float64("time-scale", 1, "how many times faster than Talos the simulated machines run")
	waitTimeFlag = flag.Duration("wait", 45*time.Minute, "limit of each command and each wait")
)

// callTimeout bounds one check against the Talos or Kubernetes API.
const callTimeout = 30 * time.Second

func TestMain(m *testing.M) {
	s3gateway.RunIfChild()
	os.Exit(m.Run())
}

func TestAcceptance(t *testing.T) {
	if *ichorFlag == "" {
		t.Skip("run `make test-talos`")
	}
	machines, err := parseNodes(*nodesFlag, *scaleFlag)
	require.NoError(t, err)
	c := newCluster(t)
	if len(machines) == 0 {
		c.useSimulator(t)
	} else {
		c.useMachines(t, machines)
	}
	c.startBucket(t)
	c.connect(t)
	defer c.stopAgent(t) // while its bucket is still served
	for _, step := range steps {
		if !t.Run(step.name, func(t *testing.T) { step.run(c, t) }) {
			return
		}
	}
}

// cluster is the state that the steps share.
type cluster struct {
	binary, dir string
	// machines are the control planes, followed by the workers that have not been removed.
	machines []*machine
	s3       string
	agent    *agent
}

func newCluster(t *testing.T) *cluster {
	binary, err := filepath.Abs(*ichorFlag)
	require.NoError(t, err)
	dir, err := os.MkdirTemp("", "ichor-acceptance-")
	require.NoError(t, err)
	t.Logf("the fleet, keys, talosconfig and agent.log are in %s, which is kept if the run fails", dir)
	t.Cleanup(func() {
		if !t.Failed() {
			require.NoError(t, os.RemoveAll(dir))
		}
	})
	return &cluster{binary: binary, dir: dir}
}

func (c *cluster) path(name string) string { return filepath.Join(c.dir, name) }

func (c *cluster) controlPlanes() []*machine { return c.machines[:controlPlaneCount] }

// await polls until check succeeds.
func (c *cluster) await(t *testing.T, what string, check func(context.Context) error) {
	t.Helper()
	t.Logf("waiting for %s", what)
	for deadline := time.Now().Add(*waitTimeFlag); ; time.Sleep(time.Second) {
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
