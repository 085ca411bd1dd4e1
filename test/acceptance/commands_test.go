package acceptance

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/test/support/s3gateway"
)

// command prepares a program without the user's own settings, which may belong to a real fleet.
func (c *cluster) command(ctx context.Context, program string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Dir = c.dir
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "HOME=" + c.dir, "GIT_CONFIG_NOSYSTEM=1", "ICHOR_AGE_IDENTITY=" + c.path("age.key")}
	return cmd
}

// run runs a program that must succeed.
func (c *cluster) run(t *testing.T, program string, args ...string) {
	t.Helper()
	require.Zero(t, c.exitCode(t, program, args...), "the exit code of %s %s", program, strings.Join(args, " "))
}

// exitCode runs a program to its end, and shows its output as it comes.
func (c *cluster) exitCode(t *testing.T, program string, args ...string) int {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), c.wait)
	defer cancel()
	cmd := c.command(ctx, program, args...)
	cmd.Stdout = t.Output()
	cmd.Stderr = cmd.Stdout
	err := cmd.Run()
	require.True(t, cmd.ProcessState != nil && cmd.ProcessState.Exited(), "%s: %v", cmd, err)
	return cmd.ProcessState.ExitCode()
}

func (c *cluster) ichor(t *testing.T, args ...string) {
	t.Helper()
	c.run(t, c.binary, args...)
}

// ichorJSON decodes a command's output. The exit code is ignored if there is an answer.
func (c *cluster) ichorJSON(ctx context.Context, into any, args ...string) error {
	var stderr strings.Builder
	cmd := c.command(ctx, c.binary, append(args, "-o", "json")...)
	cmd.Stderr = &stderr
	out, exit := cmd.Output()
	if err := json.Unmarshal(out, into); err != nil {
		return fmt.Errorf("ichor %s: %w: %s", args[0], errors.Join(exit, err), &stderr)
	}
	return nil
}

func (c *cluster) stateFlags() []string {
	return []string{"--state", "s3://state/fleet", "--state-endpoint", c.s3, "--state-region", s3gateway.Region, "--state-credentials", "s3.json"}
}

// installFlags are for commands that configure machines: they trust the given addresses only.
func (c *cluster) installFlags() []string {
	flags := append(c.stateFlags(), "--time-scale", fmt.Sprint(c.scale))
	for _, m := range c.machines {
		flags = append(flags, "--trust-maintenance-network", netip.PrefixFrom(m.address, m.address.BitLen()).String())
	}
	return flags
}

// operate signs and pushes an operation, and follows it to its successful end.
func (c *cluster) operate(t *testing.T, args ...string) {
	t.Helper()
	c.ichor(t, slices.Concat(args, c.stateFlags(), []string{"--repo", "fleet", "--key", "operator.key", "--follow", "--yes"})...)
	c.git(t, "pull", "--quiet", "--ff-only")
}

// clusterStatus is the part of `ichor status -o json` that the steps compare with the machines.
type clusterStatus struct {
	Ready           bool
	Reason, Message string
	Revision        struct{ Applied string }
	Problems        []map[string]any
	Machines        []machineStatus
}

type machineStatus struct {
	Ready                 bool
	Name, Reason, Message string
	Conditions            []condition
}

type condition struct {
	Type   string
	Status bool
}

// machine returns the zero status for a machine that is not listed.
func (s clusterStatus) machine(name string) machineStatus {
	if n := slices.IndexFunc(s.Machines, func(m machineStatus) bool { return m.Name == name }); n >= 0 {
		return s.Machines[n]
	}
	return machineStatus{}
}

func (c *cluster) status(ctx context.Context) (clusterStatus, error) {
	var status struct{ Clusters [1]clusterStatus }
	err := c.ichorJSON(ctx, &status, append([]string{"status", "--fleet", "fleet"}, c.stateFlags()...)...)
	return status.Clusters[0], err
}

// awaitReady waits until Ichor reports the checked-out commit Ready, which must then be true at once.
func (c *cluster) awaitReady(t *testing.T) {
	t.Helper()
	head, err := c.command(t.Context(), "git", "-C", "fleet", "rev-parse", "HEAD").Output()
	require.NoError(t, err)
	c.await(t, "Ichor to report Ready", func(ctx context.Context) error {
		status, err := c.status(ctx)
		if err == nil && (!status.Ready || status.Revision.Applied != strings.TrimSpace(string(head))) {
			err = fmt.Errorf("%+v", status)
		}
		return err
	})
	c.requireHealthy(t)
}

// agent is a running `ichor agent`.
type agent struct {
	stop context.CancelFunc
	cmd  *exec.Cmd
	done chan struct{}
}

func (a *agent) exited() bool {
	if a == nil {
		return false
	}
	select {
	case <-a.done:
		return true
	default:
		return false
	}
}

func (c *cluster) startAgent(t *testing.T) {
	log, err := os.OpenFile(c.path("agent.log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	require.NoError(t, err)
	defer log.Close()
	ctx, stop := context.WithCancel(context.Background()) // the agent outlives the step
	args := []string{"agent", "--repo", "file://" + c.path("fleet.git"), "--interval", "2s", "--listen", "none", "--allowed-signers", "allowed_signers"}
	a := &agent{stop: stop, cmd: c.command(ctx, c.binary, append(args, c.installFlags()...)...), done: make(chan struct{})}
	a.cmd.Stdout, a.cmd.Stderr, a.cmd.WaitDelay = log, log, time.Minute
	a.cmd.Cancel = func() error { return a.cmd.Process.Signal(syscall.SIGTERM) }
	require.NoError(t, a.cmd.Start())
	go func() {
		_ = a.cmd.Wait() // stopAgent checks the exit code
		close(a.done)
	}()
	c.agent = a
}

func (c *cluster) stopAgent(t *testing.T) {
	if a := c.agent; a != nil {
		c.agent = nil
		a.stop()
		<-a.done
		require.True(t, a.cmd.ProcessState.Success(), "the agent ended with %s", a.cmd.ProcessState)
	}
}
