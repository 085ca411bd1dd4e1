package reporter

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"k8s.io/utils/clock"

	"ichor.maesh.dev/cmd/ichor/internal/agent/forge"
	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/statefile/clusterstate"
)

const (
	pending    = clusterstate.ResultPending
	success    = clusterstate.ResultSuccess
	failure    = clusterstate.ResultFailure
	superseded = clusterstate.ResultSuperseded
)

// world is a forge and an agent's report, for use in a synctest bubble.
type world struct {
	mu     sync.Mutex
	t      *testing.T
	now    time.Time
	report reconcile.ClusterReport
	token  string
	// shown holds the state of each commit, and last its whole status.
	shown    map[string]string
	last     map[string]forge.Status
	attempts int
	fault    func(context.Context) error
}

func (w *world) StatusOf(o clusterstate.CommitOutcome) forge.Status {
	return forge.Status{State: string(o.Result), Description: o.Reason}
}

// commit sets the result of a commit, and adds it if it is new.
func (w *world) commit(hash string, result clusterstate.Result) {
	history := slices.Clone(w.report.History)
	if len(history) == 0 || history[len(history)-1].Hash != hash {
		history = append(history, clusterstate.HistoryEntry{Commit: clusterstate.Commit{Hash: hash}, Files: hash, StartedAt: w.now})
	}
	e := &history[len(history)-1]
	if e.Result = result; result != pending {
		e.FinishedAt = w.now
	}
	w.report.History = history
}

func (w *world) Statuses(_ context.Context, commit string) (map[string]forge.Status, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.shown[commit] == "" {
		return nil, nil
	}
	return map[string]forge.Status{"ichor/prod": {State: w.shown[commit]}}, nil
}

func (w *world) SetStatus(ctx context.Context, commit, _ string, s forge.Status) error {
	w.mu.Lock()
	w.attempts++
	fault := w.fault
	if fault == nil {
		w.shown[commit], w.last[commit] = s.State, s
	}
	w.mu.Unlock()
	if fault != nil {
		return fault(ctx)
	}
	return nil
}

// after lets d pass, and then calls f with the world locked.
func (w *world) after(d time.Duration, f func()) {
	<-time.After(d)
	synctest.Wait()
	w.mu.Lock()
	defer w.mu.Unlock()
	w.now = time.Now()
	f()
}

func newWorld(t *testing.T) *world {
	return &world{t: t, now: time.Now(), report: reconcile.ClusterReport{Name: "prod"}, shown: map[string]string{}, last: map[string]forge.Status{}}
}

func (w *world) start() (*Reporter, func(time.Duration)) {
	token := func() (string, error) {
		w.mu.Lock()
		defer w.mu.Unlock()
		return w.token, nil
	}
	r := New(Config{Forge: w, Token: token, URL: "https://ichor.example.com", Clock: clock.RealClock{}, Log: slog.New(slog.DiscardHandler)})
	return r, r.Start(w.t.Context(), func() reconcile.Report {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.report.Passes.Count++
		return reconcile.Report{Clusters: []reconcile.ClusterReport{w.report}}
	})
}

func TestStatuses_FailoverRepairsOnlyWhatIsWrong(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.report.Ready.Reason = "Standby"
		_, stop := w.start()
		defer stop(time.Second)
		w.after(time.Minute, func() {
			w.commit("before the flag", success)
			w.commit("right", failure)
			w.commit("left pending", superseded)
			w.commit("not sent", pending)
			w.shown["right"], w.shown["left pending"] = "failure", "pending"
		})
		w.after(time.Minute, func() {
			require.Zero(t, w.attempts)
			w.report.Ready.Reason = "Ready"
		})
		w.after(time.Minute, func() {
			require.Equal(t, map[string]string{"right": "failure", "left pending": "pending", "not sent": "pending"}, w.shown)
			require.Equal(t, "Superseded by not sent. ", w.last["left pending"].Description)
			require.Equal(t, 2, w.attempts)
			w.report.Ready.Reason = "NoCluster"
		})
		w.after(time.Minute, func() { require.Equal(t, "superseded", w.shown["not sent"]) })
	})
}

func TestStatuses_OutageLeavesNothingPending(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.commit("a", pending)
		r, stop := w.start()
		defer stop(time.Second)
		w.after(time.Minute, func() {
			w.fault = func(context.Context) error { return errors.New("down") }
			w.commit("a", success)
		})
		w.after(50*time.Minute, func() {
			require.Equal(t, "pending", w.shown["a"])
			require.Equal(t, "[{forge 1 6 1}]", fmt.Sprint(r.Deliveries()))
			w.fault = nil
		})
		w.after(time.Hour, func() { require.Equal(t, "success", w.shown["a"]) })
	})
}

func TestStatuses_OvertakenCommitTakesTheLaterOutcome(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		_, stop := w.start()
		defer stop(time.Second)
		w.after(time.Minute, func() {
			w.commit("a", superseded)
			w.commit("b", superseded)
			w.commit("c", pending)
		})
		w.after(time.Minute, func() {
			require.Equal(t, map[string]string{"a": "pending", "b": "pending", "c": "pending"}, w.shown)
			w.commit("c", success)
			w.commit("d", failure)
		})
		w.after(time.Minute, func() {
			require.Equal(t, map[string]string{"a": "success", "b": "success", "c": "success", "d": "failure"}, w.shown)
			require.Equal(t, forge.Status{State: "success", Description: "Superseded by c. ", URL: "https://ichor.example.com/clusters/prod/history"}, w.last["a"])
		})
	})
}

func TestStatuses_RevertedCommitAndItsTipAreNoSuccess(t *testing.T) {
	_, updates := diffStatuses(posted{}, []clusterstate.HistoryEntry{
		{Commit: clusterstate.Commit{Hash: "a"}, Tip: "readme", Files: "1", CommitOutcome: clusterstate.CommitOutcome{Result: superseded, Reason: clusterstate.ReasonReverted}},
		{Commit: clusterstate.Commit{Hash: "revert"}, Files: "0", CommitOutcome: clusterstate.CommitOutcome{Result: success}},
	}, time.Time{})
	states := map[string]string{}
	for _, u := range updates {
		states[u.commit] = (&forge.Client{}).StatusOf(u.outcome).Description
	}
	require.Equal(t, map[string]string{"a": "Reverted before it landed", "readme": "Reverted before it landed", "revert": "The nodes run this commit"}, states)
}

func TestStatuses_CommitThatWasPassedOverGetsNone(t *testing.T) {
	_, updates := diffStatuses(posted{}, []clusterstate.HistoryEntry{
		{Commit: clusterstate.Commit{Hash: "a"}, CommitOutcome: clusterstate.CommitOutcome{Result: superseded, Reason: clusterstate.ReasonNotChecked}},
		{Commit: clusterstate.Commit{Hash: "b"}, Files: "1", CommitOutcome: clusterstate.CommitOutcome{Result: success}},
	}, time.Time{})
	require.Len(t, updates, 1)
	require.Equal(t, "b", updates[0].commit)
}

func TestStatuses_PendingCommitNamesItsWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		waitFor := func(reason string) {
			w.report.State = &clusterstate.State{Revision: clusterstate.RevisionState{Applied: "a"}, Ready: clusterstate.NewReadiness(clusterstate.Condition{Reason: "MachinesNotReady"}),
				Machines: map[string]*clusterstate.MachineState{"w-1": {Managed: true, Ready: clusterstate.NewReadiness(clusterstate.Condition{Reason: reason})}}}
		}
		w.commit("a", pending)
		waitFor("RebootRequired")
		_, stop := w.start()
		defer stop(time.Second)
		w.after(time.Minute, func() { require.Equal(t, "RebootRequired", w.last["a"].Description) })
		for range 2 * maxWaits {
			w.after(time.Minute, func() { waitFor("ChangePending") })
			w.after(time.Minute, func() { waitFor("RebootRequired") })
		}
		w.after(time.Minute, func() { require.Equal(t, 1+maxWaits, w.attempts) })
	})
}

func TestStatuses_RefusedTokenIsShownAndRepaired(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.token, w.fault = "old", func(context.Context) error { return &forge.Error{Code: http.StatusUnauthorized} }
		r, stop := w.start()
		defer stop(time.Second)
		w.after(time.Minute, func() { w.commit("a", success) })
		w.after(10*time.Minute, func() {
			require.Equal(t, "the forge answered 401 Unauthorized; replace the token", r.ForgeProblem())
			require.Equal(t, 1, w.attempts)
			w.token, w.fault = "new", nil
		})
		w.after(15*time.Second, func() {
			require.Equal(t, "success", w.shown["a"])
			require.Empty(t, r.ForgeProblem())
		})
	})
}

func TestStop_SendsTheLastResultAndIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		_, stop := w.start()
		w.after(time.Second, func() { w.commit("a", success) })
		stop(5 * time.Second)
		require.Equal(t, "success", w.shown["a"])

		w.fault = func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() }
		r, stop := w.start()
		w.after(time.Second, func() { w.commit("b", success) })
		w.after(time.Minute, func() { w.commit("c", success) })
		started := time.Now()
		stop(5 * time.Second)
		require.Equal(t, 5*time.Second, time.Since(started))
		require.EqualValues(t, 3, r.Deliveries()[0].Dropped, "b, c, and the comparison of a")
	})
}

func TestQueue_BoundsAndRateLimits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := New(Config{Clock: clock.RealClock{}, Log: slog.New(slog.DiscardHandler)})
		q := r.startQueue(t.Context(), &queue{limit: 2, counts: &r.messageCounts, retry: func(error) (time.Duration, bool) { return time.Hour, true }})
		started := time.Now()
		var sent []string
		add := func(name, key string, minor bool) {
			q.add(delivery{key: key, minor: minor, send: func(context.Context) error {
				if sent = append(sent, fmt.Sprint(name, " ", time.Since(started))); len(sent) == 1 {
					return errors.New("limited")
				}
				return nil
			}})
			synctest.Wait()
		}
		add("pending", "commit", false)
		add("incident", "", false)
		add("routine", "", true)
		add("success", "commit", false)
		q.close()
		r.running.Wait()
		require.Equal(t, []string{"pending 0s", "incident 1h0m0s", "success 1h0m0s"}, sent)
		require.EqualValues(t, 1, r.messageCounts.dropped.Load())
	})
}
