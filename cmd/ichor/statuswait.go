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
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/statefile/objectstore"
)

// waitForStatus polls until the goal is reached or has failed, or the time is up. It prints the last status.
func (a *app) waitForStatus(ctx context.Context, f *statusFlags, clusters []string) error {
	if _, err := objectstore.ParseStoreURL(f.state.url); err != nil {
		return a.showStatus(ctx, f, clusters) // Waiting cannot correct a flag.
	}
	source := f.source(clusters)
	defer source.close()
	checkout, _ := source.open() // Only a revision's name needs one.
	goal, err := await.NewGoal(checkout, f.commit, len(clusters) == 0)
	if err != nil {
		return failure.New(err, "run it in a checkout, set --fleet to one, or pass the commit's full hash")
	}
	f.history = f.commit != ""
	ticker := a.clock.NewTicker(time.Second)
	defer ticker.Stop()
	var pace await.Pace
	start, shown := a.clock.Now(), a.startWaitProgress(f.wait, goal)
	defer shown.stop()
	for {
		status, err := source.read(ctx, a.clock.Now)
		if ctx.Err() != nil {
			return waitInterrupted()
		}
		late := a.clock.Since(start) >= f.wait
		if err != nil && late {
			return err
		}
		if err != nil {
			shown.show(nil, "the agent: "+err.Error())
		} else if ended, result := a.checkWait(f, shown, status, start); ended {
			return result
		}
		pause := min(pace.Next(status, a.clock.Now()), f.wait-a.clock.Since(start))
		for ; pause > 0; pause -= time.Second {
			select {
			case <-ctx.Done():
				return waitInterrupted()
			case <-ticker.C():
			}
		}
	}
}

// checkWait shows the progress of a wait, or ends it with its result.
func (a *app) checkWait(f *statusFlags, shown *waitProgress, status *status.Status, start time.Time) (ended bool, result error) {
	waited := a.clock.Since(start)
	p := shown.goal.Check(status, shown.givesUp)
	if f.wait == noLimit && !shown.goal.HasWork(status) {
		p.Final = true // A fault that no work repairs may last forever.
	}
	if !p.Reached() && !p.Failed && f.wait > 0 {
		if hint, why := nobodyContinues(shown.goal, status, waited); why != nil {
			shown.stop()
			return true, cmp.Or(a.printStatus(f.output, status), exitWith(p.Verdict, why, hint))
		}
	}
	if !p.Reached() && !p.Final && waited < f.wait {
		shown.show(status, p.Message)
		return false, nil
	}
	shown.show(status, "")
	shown.stop()
	return true, a.endWait(f, status, p)
}

// noLimit is a wait that only an outcome ends.
const noLimit = time.Duration(math.MaxInt64)

func waitInterrupted() error {
	return failure.New(errors.New("stopped waiting; the work continues"), "run 'ichor status' to see its progress")
}

// waitProgress shows what a wait is for. stop may be called twice.
type waitProgress struct {
	app     *app
	goal    *await.Goal
	display *progress.Display
	tracker progress.Tracker
	stop    func()
	last    string
	absence foreground.AgentAbsence
	// givesUp is zero if the wait has no limit.
	givesUp time.Time
}

func (a *app) startWaitProgress(limit time.Duration, goal *await.Goal) *waitProgress {
	w := &waitProgress{app: a, goal: goal, tracker: progress.Tracker{Lacks: goal.Lacks}, stop: func() {}}
	if limit != noLimit {
		w.givesUp = a.clock.Now().Add(limit)
	}
	if !a.verbose {
		w.display, w.stop = a.startDisplay(a.err)
	}
	return w
}

// show takes a nil status if that could not be read. Without --verbose, it prints only the first cause.
func (w *waitProgress) show(status *status.Status, pending string) {
	isNew := pending != "" && pending != w.last
	if isNew && (w.display == nil || w.last == "") {
		fmt.Fprintln(w.app.err, "Waiting for", w.app.clean(pending))
	}
	w.last = cmp.Or(pending, w.last)
	var events []progress.Event
	if status != nil && pending != "" {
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
		w.tracker.Clusters = len(status.Clusters)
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

// endWait prints the result of a wait that has reached its goal, cannot reach it, or is out of time.
func (a *app) endWait(f *statusFlags, current *status.Status, p await.Progress) error {
	for _, note := range p.Notes {
		fmt.Fprintln(a.err, a.clean(note))
	}
	var result error
	switch {
	case p.Reached():
	case p.Final && p.Cluster != nil:
		stop := explain.OfVerdict(*p.Cluster)
		if p.Failed {
			stop = explain.FailedCommit(*p.Cluster)
		}
		result = exitWith(p.Verdict, &explain.Ending{Stops: []explain.Stop{stop}}, "")
		if f.output == "table" && !a.verbose {
			return result
		}
	case p.Final, f.wait == 0 && p.Verdict == status.VerdictFault:
		result = exitWith(p.Verdict, errors.New(p.Message), "")
	case f.wait == 0:
		result = exitWith(p.Verdict, errors.New("still waiting for "+p.Message), "add --wait 30m")
	default:
		result = exitWith(p.Verdict, errors.New("timed out waiting for "+p.Message), timeoutHint(current, f.commit != ""))
	}
	return cmp.Or(a.printStatus(f.output, current), result)
}

func timeoutHint(status *status.Status, forCommit bool) string {
	hint := "wait longer or follow that message; if the agent has not seen the commit, run 'ichor check'"
	for _, c := range status.Clusters {
		if c.Freshness != nil {
			hint = cmp.Or(c.Freshness.Problem, hint)
		}
		if c.Checkout != nil && c.Checkout.Unpushed && forCommit {
			hint = "the agent applies only the commits of the branch that it watches"
		}
	}
	return hint
}

// nobodyContinues returns an error if a cluster's wait needs a process that is not running.
func nobodyContinues(goal *await.Goal, status *status.Status, waited time.Duration) (hint string, why error) {
	for _, c := range status.Clusters {
		if goal.Reached(&c) {
			continue
		}
		if err := foreground.AgentGone(&c, waited); err != nil {
			return asExit(err).hint, errors.Unwrap(err)
		}
		f := c.Freshness
		if f == nil || !f.Agentless || f.Shared {
			continue
		}
		if f.NotObserved != "" {
			return "", fmt.Errorf("cannot observe the machines of %s: %s", c.Name, f.NotObserved)
		}
		// A machine can recover by itself, and the next observation shows that.
		if !f.Observed || !goal.AwaitsOnlyHealth(&c) {
			return "run 'ichor apply'", fmt.Errorf("%s has no agent, so nothing applies or continues its commit", c.Name)
		}
	}
	return "", nil
}
