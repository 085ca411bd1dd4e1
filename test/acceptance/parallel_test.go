package acceptance

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/cosi-project/runtime/pkg/state"
	"github.com/siderolabs/talos/pkg/machinery/resources/config"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

func (c *cluster) parallelWorkers(t *testing.T) {
	const limits = "  rollout: {parallelWorkers: 2, maxUnavailableWorkers: 2}\n"
	c.addToSpec(t, limits)
	boots := c.bootIDs(t)

	live, hasLive := sysctl("net.ipv4.tcp_fin_timeout", 55)
	c.rollOutInWaves(t, "Set a sysctl on the workers", live, hasLive, func(ctx context.Context, m *machine) bool {
		// A config that is active but not stored is being tried.
		active, _ := m.has(ctx, config.ActiveID, hasLive)
		stored, err := m.has(ctx, config.PersistentID, hasLive)
		return active && !stored && (err == nil || state.IsNotFoundError(err))
	})
	for _, m := range c.workers() {
		require.NoError(t, m.stores(call(t), hasLive))
	}
	require.Equal(t, boots, c.bootIDs(t), "no machine reboots")

	atReboot, hasAtReboot := variable("ACCEPTANCE_PARALLEL")
	c.rollOutInWaves(t, "Set a variable on the workers", atReboot, hasAtReboot, func(ctx context.Context, m *machine) bool {
		node, err := c.machines[0].kube.CoreV1().Nodes().Get(ctx, m.name, metav1.GetOptions{})
		return err == nil && (node.Spec.Unschedulable || !nodeReady(node))
	})
	for _, m := range c.machines {
		require.Equal(t, slices.Contains(c.workers(), m), m.bootID(t) != boots[m.name], "whether %s rebooted", m.name)
	}

	c.removeFromSpec(t, limits)
	c.push(t, "Change one worker at a time")
	c.awaitReady(t)
}

// flight is a time in which a worker was being changed. It starts after the first poll that saw the
// change and ends before the last, so two flights overlap only if the changes did.
type flight struct {
	machine  string
	from, to time.Time
}

// rollOutInWaves patches every worker, and requires that the first goes alone and two go together.
func (c *cluster) rollOutInWaves(t *testing.T, subject, patch string, change setting, inFlight func(context.Context, *machine) bool) {
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	var polling sync.WaitGroup
	flights := make([]flight, len(c.workers()))
	for n, m := range c.workers() {
		c.patchMachine(t, m, patch)
		f := &flights[n]
		f.machine = m.name
		polling.Go(func() {
			for ; ctx.Err() == nil; time.Sleep(time.Duration(float64(2*time.Second) / c.scale)) {
				if asked := time.Now(); inFlight(ctx, m) {
					if f.to = asked; f.from.IsZero() {
						f.from = time.Now()
					}
				}
			}
		})
	}
	c.push(t, subject)
	c.awaitReady(t)
	stop()
	polling.Wait()
	for n, m := range c.workers() {
		active, err := m.has(call(t), config.ActiveID, change)
		require.True(t, active, "%s lacks the change: %v", m.name, err)
		t.Logf("%s was in flight from %s to %s", m.name, flights[n].from.UTC().Format(time.TimeOnly), flights[n].to.UTC().Format(time.TimeOnly))
	}
	require.NoError(t, checkWaves(flights, 2))
}

// checkWaves returns nil if the first flight overlaps no other, and the most at once equal limit.
func checkWaves(flights []flight, limit int) error {
	slices.SortFunc(flights, func(a, b flight) int { return a.from.Compare(b.from) })
	most := 0
	for n, f := range flights {
		if f.from.IsZero() {
			return fmt.Errorf("no poll saw %s in flight", f.machine)
		}
		if n > 0 && f.from.Before(flights[0].to) {
			return fmt.Errorf("%s started before the first worker, %s, had finished", f.machine, flights[0].machine)
		}
		together := 1
		for _, earlier := range flights[:n] {
			if earlier.to.After(f.from) {
				together++
			}
		}
		most = max(most, together)
	}
	if most != limit {
		return fmt.Errorf("the most workers in flight at once were %d, not %d", most, limit)
	}
	return nil
}

func TestCheckWaves(t *testing.T) {
	for want, seconds := range map[string][][2]int64{
		"<nil>":                     {{3, 5}, {1, 2}, {4, 7}, {6, 8}},
		"before the first worker":   {{1, 3}, {2, 4}, {5, 6}},
		"at once were 1, not 2":     {{1, 2}, {3, 4}, {5, 6}},
		"at once were 3, not 2":     {{1, 2}, {3, 6}, {4, 7}, {5, 8}},
		"no poll saw w-3 in flight": {{1, 2}, {3, 4}, {}},
	} {
		flights := make([]flight, len(seconds))
		for n, s := range seconds {
			if flights[n].machine = fmt.Sprint("w-", n+1); s[0] != 0 {
				flights[n].from, flights[n].to = time.Unix(s[0], 0), time.Unix(s[1], 0)
			}
		}
		require.Contains(t, fmt.Sprint(checkWaves(flights, 2)), want)
	}
}
