package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"ichor.maesh.dev/cmd/ichor/internal/operate/await"
	"ichor.maesh.dev/cmd/ichor/internal/operate/explain"
	"ichor.maesh.dev/cmd/ichor/internal/operate/foreground"
	"ichor.maesh.dev/cmd/ichor/internal/operate/progress"
	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
)

// waitForStatus polls until the goal is reached or has failed, or the time is up. It prints the last status.
func (a *app) waitForStatus(ctx context.Context, f *statusFlags, clusters []string) error {
	if _, err := statefile.ParseStoreURL(f.state.url); err != nil {
		return a.showStatus(ctx, f, clusters) // Waiting cannot correct a flag.
	}
	goal, err := await.NewGoal(f.fleet, f.commit, len(clusters) == 0)
	if err != nil {
		return usageError(err, "run it in a checkout, set --fleet to one, or pass the commit's full hash")
	}
	f.history = f.commit != ""
	ticker := a.clock.NewTicker(time.Second)
	defer ticker.Stop()
	start, shown := a.clock.Now(), a.startWaitProgress(f.wait)
	defer shown.stop()
	for {
		status, err := f.read(ctx, clusters, a.clock.Now)
		if ctx.Err() != nil {
			return waitInterrupted()
		}
		var verdict await.Verdict
		if err != nil {
			verdict.Pending = "the agent: " + err.Error()
		} else {
			verdict = goal.Check(status)
		}
		if err == nil && f.wait > 0 && verdict.Failure == "" && verdict.Pending != "" {
			if gone := nobodyContinues(goal, status, a.clock.Since(start)); gone != nil {
				shown.stop()
				return cmp.Or(a.printStatus(f.output, status), gone)
			}
		}
		late := a.clock.Since(start) >= f.wait
		if shown.show(status, verdict.Pending, late); late && err != nil {
			return err
		} else if late || verdict.Failure != "" || verdict.Pending == "" {
			shown.stop()
			return a.endWait(f, status, verdict)
		}
		select {
		case <-ctx.Done():
			return waitInterrupted()
		case <-ticker.C():
		}
	}
}

// noLimit is a wait that only an outcome ends.
const noLimit = time.Duration(math.MaxInt64)

func waitInterrupted() error {
	return cannot(errors.New("stopped waiting; the work continues"), "run 'ichor status' to see its progress")
}

// waitProgress shows what a wait is for. stop may be called twice.
type waitProgress struct {
	app     *app
	display *progress.Display
	tracker progress.Tracker
	stop    func()
	last    string
	absence foreground.AgentAbsence
	// givesUp is zero if the wait has no limit.
	givesUp time.Time
}

func (a *app) startWaitProgress(limit time.Duration) *waitProgress {
	w := &waitProgress{app: a, stop: func() {}}
	if limit != noLimit {
		w.givesUp = a.clock.Now().Add(limit)
	}
	if !a.verbose {
		w.display, w.stop = a.startDisplay(a.err)
	}
	return w
}

// show takes a nil status if that could not be read. Without --verbose, it prints only the first cause.
func (w *waitProgress) show(status *reconcile.Status, pending string, late bool) {
	if pending != "" && !late && pending != w.last && (w.display == nil || w.last == "") {
		fmt.Fprintln(w.app.err, "Waiting for", w.app.clean(pending))
	}
	w.last = cmp.Or(pending, w.last)
	var events []progress.Event
	if status != nil && pending != "" && !late {
		for _, c := range status.Clusters {
			if text := w.absence.Notice(&c); text != "" {
				events = append(events, progress.Event{Text: text, Kind: progress.Failed})
			}
		}
	}
	if w.display == nil {
		for _, event := range events {
			fmt.Fprintln(w.app.err, w.app.clean(event.Text))
		}
		return
	}
	var frame progress.Frame
	if status != nil {
		w.tracker.Named = len(status.Clusters) > 1
		for _, c := range status.Clusters {
			var more []progress.Event
			frame, more = w.tracker.Observe(c, w.app.clock.Now(), w.givesUp)
			events = append(events, more...)
		}
	}
	if len(frame.Rows) == 0 && pending != "" {
		frame.Rows = []progress.Row{{Subject: "status", Step: "waiting", Detail: pending, Limit: progress.GivesUp(w.givesUp)}}
	}
	w.display.Show(frame, events...)
}

func (a *app) endWait(f *statusFlags, status *reconcile.Status, verdict await.Verdict) error {
	for _, note := range verdict.Notes {
		fmt.Fprintln(a.err, a.clean(note))
	}
	var result error
	switch {
	case verdict.Failure != "":
		failed := xslices.Find(status.Clusters, func(c reconcile.ClusterStatus) bool { return c.Name == verdict.Current })
		if failed == nil {
			result = answerNo(errors.New(verdict.Failure), "")
			break
		}
		result = answerNo(&explain.Ending{Stops: []explain.Stop{explain.FailedCommit(*failed)}}, "")
		if f.output == "table" && !a.verbose {
			return result
		}
	case verdict.Pending != "" && f.wait == 0:
		result = answerNo(errors.New("still waiting for "+verdict.Pending), "add --wait 30m")
	case verdict.Pending != "":
		hint := "wait longer or follow that message; if the agent has not seen the commit, run 'ichor check'"
		if verdict.Paused {
			hint = "to end the pause, remove the annotation " + schema.AnnotationPaused + ", and commit that"
		}
		for _, c := range cmp.Or(status, &reconcile.Status{}).Clusters {
			if c.Freshness != nil {
				hint = cmp.Or(c.Freshness.Problem, hint)
			}
			if c.Checkout != nil && c.Checkout.Unpushed && f.commit != "" {
				hint = "the agent applies only the commits of the branch that it watches"
			}
		}
		result = answerNo(errors.New("timed out waiting for "+verdict.Pending), hint)
	}
	return cmp.Or(a.printStatus(f.output, status), result)
}

// nobodyContinues returns an error if a cluster's wait needs a process that is not running.
func nobodyContinues(goal *await.Goal, status *reconcile.Status, waited time.Duration) error {
	for _, c := range status.Clusters {
		if goal.Reached(&c) {
			continue
		}
		if err := foreground.AgentGone(&c, waited); err != nil {
			return answerNo(errors.Unwrap(err), asExit(err).hint)
		}
		f := c.Freshness
		if f == nil || !f.Agentless || f.Shared {
			continue
		}
		if f.NotObserved != "" {
			return answerNo(fmt.Errorf("cannot observe the machines of %s: %s", c.Name, f.NotObserved), "")
		}
		// A machine can recover by itself, and the next observation shows that.
		if !f.Observed || !goal.AwaitsOnlyHealth(&c) {
			return answerNo(fmt.Errorf("%s has no agent, so nothing applies or continues its commit", c.Name), "run 'ichor apply'")
		}
	}
	return nil
}
