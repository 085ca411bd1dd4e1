package soak

import (
	"maps"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/config/configpatcher"
	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/readout"
	"ichor.maesh.dev/test/model"
	"ichor.maesh.dev/test/support/statetest"
)

// scenario is a scripted history: one real agent, one modelled cluster and the monitor.
type scenario struct {
	*run
	t       *testing.T
	cluster *wantedCluster
	// fewestServing is the lowest number of ready API servers since the cluster came up.
	fewestServing int
	// stopped is set if its contract ended the last foreground run.
	stopped bool
	// unready starts the script before the cluster is Ready.
	unready bool
	// noAgent is set if the script starts its own processes.
	noAgent bool
	// unreported turns off the rules about reports and rollouts.
	unreported bool
}

func unreported(s *scenario) { s.unreported = true }

// play brings a cluster up and runs the script on it. setup runs before the first commit.
func play(t *testing.T, controlPlanes, workers int, script func(*scenario), setup ...func(*scenario)) {
	t.Helper()
	keys := sharedKeys(t)
	synctest.Test(t, func(t *testing.T) {
		r, cluster := newScriptedRun(keys, controlPlanes, workers)
		s := &scenario{run: r, t: t, cluster: cluster}
		for _, f := range setup {
			f(s)
		}
		if !r.w.unjudged && !s.unreported {
			r.w.monitor.reports = newReports(r.w, r.w.monitor.violate)
			r.w.monitor.reports.scripted = true
		}
		var world sync.WaitGroup
		world.Go(func() { r.w.run(r.stopping) })
		r.push("the fleet")
		if !s.noAgent {
			r.supervised.Go(func() { r.supervise(r.hosts[0]) })
		}
		defer func() {
			r.end()
			world.Wait()
			time.Sleep(2 * time.Minute) // Let calls in flight time out.
			if t.Failed() {
				t.Log(r.w.history(), "\n", r.hosts[0].process.log)
			}
		}()
		if !s.unready {
			s.awaitReady()
		}
		s.fewestServing = controlPlanes
		script(s)
		r.locked(func() { require.Empty(t, r.w.monitor.broken) })
	})
}

func (s *scenario) machine(name string) *model.Machine { return s.cluster.c.Machine(name) }

func (s *scenario) state() *clusterstate.State { return s.stateOf(s.cluster.c) }

func forControlPlanes(patch string) bool { return strings.HasPrefix(patch, "cluster:") }

// commit pushes the original fleet with one patch replaced. The empty patch is a revert.
func (s *scenario) commit(patch string) {
	s.locked(func() { // Some scenarios commit from a second goroutine.
		clear(s.fleet.bad)
		if forControlPlanes(patch) {
			s.fleet.bad["clusters/prod/controlplane.yaml"] = patch
		} else if patch != "" {
			s.fleet.bad["clusters/prod/all.yaml"] = patch
		}
	})
	s.push("patch: " + patch)
}

// await polls until the agent has applied the latest commit and holds returns true.
func (s *scenario) await(what string, holds func(*clusterstate.State) bool) {
	s.t.Helper()
	require.True(s.t, s.until(2*time.Hour, func() (done bool) {
		s.locked(func() {
			serving := 0
			for _, m := range s.cluster.c.Machines {
				if m.Serves() {
					serving++
				}
			}
			s.fewestServing = min(s.fewestServing, serving)
			state := s.w.stateOf("prod")
			done = state != nil && state.Revision.Applied == s.w.git.Tip() && holds(state)
		})
		return done
	}), "timed out waiting for %s", what)
}

func (s *scenario) awaitReady() {
	s.t.Helper()
	s.await("Ready", func(state *clusterstate.State) bool {
		return readout.Of(state.Ready).Status && statetest.Alone(state).Rollout == nil
	})
}

// awaitStatus waits until "Reason: message" of a machine matches the pattern.
func (s *scenario) awaitStatus(name, pattern string) {
	s.t.Helper()
	match := regexp.MustCompile(pattern)
	s.await(pattern, func(state *clusterstate.State) bool {
		return match.MatchString(readout.Of(state.Machines[name].Ready).Reason + ": " + statetest.Message(state.Machines[name].Ready))
	})
}

// having lists the machines whose active or stored config has the setting.
func (s *scenario) having(setting string) (names []string) {
	s.locked(func() {
		for _, m := range s.cluster.c.Machines {
			if m.Active.Has(setting) || m.Persistent.Has(setting) {
				names = append(names, m.Name)
			}
		}
	})
	return names
}

// calls lists the machines that accepted the action, in order.
func (s *scenario) calls(action string) (names []string) {
	s.locked(func() {
		for _, i := range slices.SortedFunc(maps.Values(s.w.monitor.intents), func(a, b *meant) int { return a.At.Compare(b.At) }) {
			if i.Action == action && i.accepted > 0 {
				names = append(names, i.Machine)
			}
		}
	})
	return names
}

// patchByHand changes a machine's config as 'talosctl patch' does.
func (s *scenario) patchByHand(m *model.Machine, text string) {
	patch, err := configpatcher.LoadPatch([]byte(text))
	require.NoError(s.t, err)
	out, err := configpatcher.Apply(configpatcher.WithBytes(m.Active.Bytes), []configpatcher.Patch{patch})
	require.NoError(s.t, err)
	data, err := out.Bytes()
	require.NoError(s.t, err)
	m.Active, err = model.ParseConfig(data)
	require.NoError(s.t, err)
	m.Persistent, m.PersistentShown, m.TouchedAt = m.Active, true, time.Now()
	s.w.editedByHand = true
}

// breach fails a scenario for a reason of its own, where the script cannot call its test's methods.
func (o *monitor) breach(format string, args ...any) { o.violate("scenario", format, args...) }

// lastWrite is when a state was last written.
func (o *monitor) lastWrite() time.Time {
	o.w.mu.Lock()
	defer o.w.mu.Unlock()
	return o.written
}
