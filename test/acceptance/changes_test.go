package acceptance

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/resources/config"
	"github.com/stretchr/testify/require"
)

const (
	// goodFlag adds a response header, which proves that the running process has the flag.
	goodFlag, goodValue = "strict-transport-security-directives", "max-age=31536000"
	badFlag             = "no-such-flag"
)

func (c *cluster) goodChange(t *testing.T) {
	c.watchAvailability(t)
	boots := c.bootIDs(t)
	c.setAPIServerArgs(t, goodFlag+": "+goodValue)
	c.push(t, "Set a valid API server flag")
	c.awaitReady(t)
	require.NoError(t, c.runsGoodConfig(call(t)))
	require.Equal(t, boots, c.bootIDs(t), "no machine reboots")
}

func (c *cluster) badChange(t *testing.T) {
	c.watchAvailability(t)
	var first atomic.Pointer[machine]
	watch(t, func(ctx context.Context) error {
		for _, m := range c.controlPlanes() {
			// A failed read is repeated in the next round.
			if has, _ := m.hasAPIServerArg(ctx, config.ActiveID, badFlag); has && !first.CompareAndSwap(nil, m) && first.Load() != m {
				return fmt.Errorf("the invalid flag reached both %s and %s", first.Load().name, m.name)
			}
		}
		return nil
	})
	c.setAPIServerArgs(t, badFlag+": x")
	c.push(t, "Set an invalid API server flag")
	c.await(t, "the flag to stop one API server", func(ctx context.Context) error {
		if first.Load() == nil {
			return errors.New("no machine has the flag")
		}
		if _, err := first.Load().readyz(ctx); err == nil {
			return errors.New("the API server is ready")
		}
		return nil
	})
	c.await(t, "the rollback", c.runsGoodConfig)
	c.await(t, "Ichor to name the machine and the component", func(ctx context.Context) error {
		status, err := c.status(ctx)
		require.False(t, status.Ready, "Ready although the commit was rolled back")
		for _, m := range status.Machines {
			if m.Name == first.Load().name && m.Reason == "RolloutStopped" && strings.Contains(m.Message, "kube-apiserver") {
				t.Log(m.Message)
				return nil
			}
		}
		return errors.Join(err, fmt.Errorf("%+v", status))
	})

	c.git(t, "revert", "--no-commit", "HEAD")
	c.push(t, "Revert the invalid flag")
	c.awaitReady(t)
	require.NoError(t, c.runsGoodConfig(call(t)))
}

// runsGoodConfig returns nil if every control plane serves with the valid flag and has stored it.
func (c *cluster) runsGoodConfig(ctx context.Context) error {
	for _, m := range c.controlPlanes() {
		header, err := m.readyz(ctx)
		if err != nil {
			return err
		}
		if header.Get("Strict-Transport-Security") != goodValue {
			return fmt.Errorf("the API server of %s runs without --%s", m.name, goodFlag)
		}
		for _, id := range []string{config.ActiveID, config.PersistentID} {
			if has, err := m.hasAPIServerArg(ctx, id, goodFlag); !has {
				return errors.Join(err, fmt.Errorf("config %q of %s lacks %s", id, m.name, goodFlag))
			}
		}
	}
	return nil
}

// watchAvailability fails the step if fewer than two API servers are ready at any poll.
func (c *cluster) watchAvailability(t *testing.T) {
	servers := c.controlPlanes()
	watch(t, func(ctx context.Context) error {
		// The poll ends at the second success: a rebooting machine may not answer at all.
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		answers := make(chan error, len(servers))
		for _, m := range servers {
			go func() {
				_, err := m.readyz(ctx)
				answers <- err
			}()
		}
		var failures error
		ready := 0
		for range servers {
			if err := <-answers; err != nil {
				failures = errors.Join(failures, err)
			} else if ready++; ready == 2 {
				return nil
			}
		}
		return fmt.Errorf("fewer than two API servers are ready: %w", failures)
	})
}

// watch checks an invariant in the background until the step ends.
func watch(t *testing.T, invariant func(context.Context) error) {
	var polling sync.WaitGroup
	t.Cleanup(polling.Wait)
	polling.Go(func() {
		for ; t.Context().Err() == nil; time.Sleep(500 * time.Millisecond) {
			ctx, cancel := context.WithTimeout(t.Context(), callTimeout)
			err := invariant(ctx)
			cancel()
			if err != nil && t.Context().Err() == nil {
				t.Error(err)
				return
			}
		}
	})
}
