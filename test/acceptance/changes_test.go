package acceptance

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	machineconfig "github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/resources/config"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"ichor.maesh.dev/test/support/fleettest"
)

const (
	// goodFlag adds a response header, which proves that the running process has the flag.
	goodFlag, goodValue = "strict-transport-security-directives", "max-age=31536000"
	badFlag             = "no-such-flag"
)

func apiServerArg(name string) setting {
	return func(p machineconfig.Provider) bool {
		_, found := p.K8sAPIServerConfig().ExtraArgs()[name]
		return found
	}
}

func (c *cluster) goodChange(t *testing.T) {
	c.watchAvailability(t)
	c.watchEndpoint(t)
	boots := c.bootIDs(t)
	c.setAPIServerArgs(t, goodFlag+": "+goodValue)
	c.push(t, "Set a valid API server flag")
	c.awaitReady(t)
	for _, m := range c.controlPlanes() {
		header, err := m.readyz(call(t))
		require.NoError(t, err)
		require.Equal(t, goodValue, header.Get("Strict-Transport-Security"), "the API server of %s runs without --%s", m.name, goodFlag)
		require.NoError(t, m.stores(call(t), apiServerArg(goodFlag)))
	}
	require.Equal(t, boots, c.bootIDs(t), "no machine reboots")
}

func (c *cluster) badChange(t *testing.T) {
	c.watchAvailability(t)
	c.watchEndpoint(t)
	c.setAPIServerArgs(t, badFlag+": x")
	victim := c.pushToOne(t, "Set an invalid API server flag", c.controlPlanes(), apiServerArg(badFlag))
	c.await(t, "the flag to stop one API server", func(ctx context.Context) error {
		if _, err := victim.readyz(ctx); err == nil {
			return errors.New("the API server is ready")
		}
		return nil
	})
	c.awaitRollback(t, victim, apiServerArg(badFlag), "kube-apiserver", func(ctx context.Context) error {
		_, err := victim.readyz(ctx)
		return err
	})
}

// isolatingRoute drops the workers' packets to the control planes. Talos still reports them ready.
func (c *cluster) isolatingRoute(t *testing.T) {
	var routes []string
	isolate := func(address netip.Addr) {
		routes = append(routes, fleettest.BlackholePatch(netip.PrefixFrom(address, address.BitLen()).String()))
	}
	for _, m := range c.controlPlanes() {
		isolate(m.address)
	}
	if c.vip != "" {
		isolate(netip.MustParseAddr(c.vip))
	}
	blackholed := func(p machineconfig.Provider) bool { return len(p.NetworkBlackholeRouteConfigs()) >= len(routes) }
	c.write(t, clusterDir+"patches/routes.yaml", strings.Join(routes, "---\n"))
	c.appendTo(t, clusterDir+"cluster.yaml", "    worker: [{file: patches/routes.yaml}]\n")
	victim := c.pushToOne(t, "Cut the workers off from the control planes", c.workers(), blackholed)

	// The first lease that is read after the rollback is the one to move on from.
	var before time.Time
	c.awaitRollback(t, victim, blackholed, "", func(ctx context.Context) error {
		lease, err := c.machines[0].kube.CoordinationV1().Leases(corev1.NamespaceNodeLease).Get(ctx, victim.name, metav1.GetOptions{})
		if err != nil {
			return err
		}
		if before.IsZero() {
			before = lease.Spec.RenewTime.Time
		}
		if !lease.Spec.RenewTime.After(before) {
			return errors.New("the kubelet has not renewed its lease")
		}
		return nil
	})
}

// pushToOne pushes a bad change and returns the machine that gets it. The step fails if a second
// machine gets it, or any stores it.
func (c *cluster) pushToOne(t *testing.T, subject string, machines []*machine, change setting) *machine {
	var first atomic.Pointer[machine]
	watch(t, func(ctx context.Context) error {
		for _, m := range machines {
			// A failed read is repeated in the next round.
			if has, _ := m.has(ctx, config.ActiveID, change); has && !first.CompareAndSwap(nil, m) && first.Load() != m {
				return fmt.Errorf("the change reached both %s and %s", first.Load().name, m.name)
			}
			if stored, _ := m.has(ctx, config.PersistentID, change); stored {
				return fmt.Errorf("the change was confirmed on %s", m.name)
			}
		}
		return nil
	})
	c.push(t, subject)
	c.await(t, "the change to reach a machine", func(context.Context) error {
		if first.Load() == nil {
			return errors.New("no machine has it")
		}
		return nil
	})
	return first.Load()
}

// awaitRollback waits until a machine has lost a change and works again, and Ichor reports the
// cause. It then reverts the commit.
func (c *cluster) awaitRollback(t *testing.T, victim *machine, change setting, cause string, works func(context.Context) error) {
	c.await(t, "the rollback on "+victim.name, func(ctx context.Context) error {
		if has, err := victim.has(ctx, config.ActiveID, change); has || err != nil {
			return errors.Join(err, errors.New("it may still have the change"))
		}
		return works(ctx)
	})
	c.await(t, "Ichor to name the machine and the cause", func(ctx context.Context) error {
		status, err := c.status(ctx)
		require.False(t, status.Ready, "Ready although the commit was rolled back")
		if m := status.machine(victim.name); m.Reason == "RolloutStopped" && strings.Contains(m.Message, cause) {
			t.Log(m.Message)
			return nil
		}
		return errors.Join(err, fmt.Errorf("%+v", status))
	})
	c.git(t, "revert", "--no-commit", "HEAD")
	c.push(t, "Revert the bad change")
	c.awaitReady(t)
}
