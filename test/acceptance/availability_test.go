package acceptance

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"sync"
	"testing"
	"time"
)

// maxGap is the longest that a client of the VIP may go without a ready API server.
const maxGap = 5 * time.Second

// watchEndpoint polls the VIP until the step ends, and prints the longest gap between two
// successes. A sole control plane has no API server to hand over to, so its gap is not limited.
func (c *cluster) watchEndpoint(t *testing.T) {
	if c.vip == "" {
		return
	}
	const period = 200 * time.Millisecond
	endpoint := &machine{name: "the VIP", address: netip.MustParseAddr(c.vip), http: c.machines[0].http}
	var (
		mu      sync.Mutex
		last    = time.Now()
		longest time.Duration
		ended   time.Time
		polling sync.WaitGroup
	)
	endGap := func() {
		mu.Lock()
		defer mu.Unlock()
		now := time.Now()
		if gap := now.Sub(last); gap > longest {
			longest, ended = gap, now
		}
		last = now
	}
	polling.Go(func() {
		for ; t.Context().Err() == nil; time.Sleep(period) {
			// Requests overlap, so that one sent to the previous holder does not delay the next.
			polling.Go(func() {
				ctx, cancel := context.WithTimeout(t.Context(), maxGap)
				defer cancel()
				if _, err := endpoint.readyz(ctx); err == nil {
					endGap()
				}
			})
		}
	})
	t.Cleanup(func() {
		polling.Wait()
		endGap()
		t.Logf("the longest gap at the VIP was %s, until %s", longest.Round(100*time.Millisecond), ended.UTC().Format(time.TimeOnly))
		if longest > maxGap && c.controlPlaneCount > 1 {
			t.Errorf("the gap is longer than %s", maxGap)
		}
	})
}

// watchAvailability fails the step if more than one API server is not ready at any poll.
func (c *cluster) watchAvailability(t *testing.T) {
	servers := c.controlPlanes()
	if len(servers) == 1 {
		return
	}
	watch(t, func(ctx context.Context) error {
		// The poll ends with enough successes: a rebooting machine may not answer at all.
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
			} else if ready++; ready == len(servers)-1 {
				return nil
			}
		}
		return fmt.Errorf("only %d API servers are ready: %w", ready, failures)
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
