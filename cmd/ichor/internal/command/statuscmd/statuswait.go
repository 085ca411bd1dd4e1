package statuscmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/cmd/ichor/internal/operate/await"
	"ichor.maesh.dev/cmd/ichor/internal/operate/explain"
	"ichor.maesh.dev/cmd/ichor/internal/operate/foreground"
	"ichor.maesh.dev/cmd/ichor/internal/operate/progress"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/statefile/objectstore"
)

// WaitForStatus polls until the goal is reached or has failed, or the time is up. It prints the last status.
func WaitForStatus(ctx context.Context, a *cli.App, f *StatusFlags, clusters []string) error {
	if _, err := objectstore.ParseStoreURL(f.State.URL); err != nil {
		return showStatus(ctx, a, f, clusters) // Waiting cannot correct a flag.
	}
	source := f.source(clusters)
	defer source.close()
	checkout, _ := source.open() // Only a revision's name needs one.
	goal, err := await.NewGoal(checkout, f.Commit, len(clusters) == 0)
	if err != nil {
		return failure.New(err, "run it in a checkout, set --fleet to one, or pass the commit's full hash")
	}
	f.history = f.Commit != ""
	ticker := a.Clock.NewTicker(time.Second)
	defer ticker.Stop()
	var pace await.Pace
	start, shown := a.Clock.Now(), startWaitProgress(a, f.Wait, goal)
	defer shown.stop()
	for {
		status, err := source.read(ctx, a.Clock.Now)
		if ctx.Err() != nil {
			return waitInterrupted()
		}
		late := a.Clock.Since(start) >= f.Wait
		if err != nil && late {
			return err
		}
		if err != nil {
			shown.show(nil, "the agent: "+err.Error())
		} else if ended, result := checkWait(a, f, shown, status, start); ended {
			return result
		}
		pause := min(pace.Next(status, a.Clock.Now()), f.Wait-a.Clock.Since(start))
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
func checkWait(a *cli.App, f *StatusFlags, shown *waitProgress, status *status.Status, start time.Time) (ended bool, result error) {
	waited := a.Clock.Since(start)
	p := shown.goal.Check(status, shown.givesUp)
	if f.Wait == NoLimit && !shown.goal.HasWork(status) {
		p.Final = true // A fault that no work repairs may last forever.
	}
	if !p.Reached() && !p.Failed && f.Wait > 0 {
		if hint, why := nobodyContinues(shown.goal, status, waited); why != nil {
			shown.stop()
			return true, cmp.Or(PrintStatus(a, f.Output, status), cli.ExitWith(p.Verdict, why, hint))
		}
	}
	if !p.Reached() && !p.Final && waited < f.Wait {
		shown.show(status, p.Message)
		return false, nil
	}
	shown.show(status, "")
	shown.stop()
	return true, endWait(a, f, status, p)
}

// NoLimit is a wait that only an outcome ends.
const NoLimit = time.Duration(math.MaxInt64)

func waitInterrupted() error {
	return failure.New(errors.New("stopped waiting; the work continues"), "run 'ichor status' to see its progress")
}

// waitProgress shows what a wait is for. stop may be called twice.
type waitProgress struct {
	app     *cli.App
	goal    *await.Goal
	display *progress.Display
	tracker progress.Tracker
	stop    func()
	last    string
	absence foreground.AgentAbsence
	// givesUp is zero if the wait has no limit.
	givesUp time.Time
}

func startWaitProgress(a *cli.App, limit time.Duration, goal *await.Goal) *waitProgress {
	w := &waitProgress{app: a, goal: goal, tracker: progress.Tracker{Lacks: goal.Lacks}, stop: func() {}}
	if limit != NoLimit {
		w.givesUp = a.Clock.Now().Add(limit)
	}
	if !a.Verbose {
		w.display, w.stop = a.StartDisplay(a.Err)
	}
	return w
}

// show takes a nil status if that could not be read. Without --verbose, it prints only the first cause.
func (w *waitProgress) show(status *status.Status, pending string) {
	isNew := pending != "" && pending != w.last
	if isNew && (w.display == nil || w.last == "") {
		fmt.Fprintln(w.app.Err, "Waiting for", w.app.Clean(pending))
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
			fmt.Fprintln(w.app.Err, w.app.Clean(event.Text))
		}
		return
	}
	var frame progress.Frame
	if status != nil {
		w.tracker.Clusters = len(status.Clusters)
		for _, c := range status.Clusters {
			var more []progress.Event
			frame, more = w.tracker.Observe(c, w.app.Clock.Now(), w.givesUp)
			events = append(events, more...)
		}
	}
	if len(frame.Rows) == 0 && pending != "" {
		frame.Rows = []progress.Row{{Subject: "status", Step: "waiting", Detail: pending, Limit: progress.GivesUp(w.givesUp)}}
	}
	w.display.Show(frame, events...)
}

// endWait prints the result of a wait that has reached its goal, cannot reach it, or is out of time.
func endWait(a *cli.App, f *StatusFlags, current *status.Status, p await.Progress) error {
	for _, note := range p.Notes {
		fmt.Fprintln(a.Err, a.Clean(note))
	}
	var result error
	switch {
	case p.Reached():
	case p.Final && p.Cluster != nil:
		stop := explain.OfVerdict(*p.Cluster)
		if p.Failed {
			stop = explain.FailedCommit(*p.Cluster)
		}
		result = cli.ExitWith(p.Verdict, &explain.Ending{Stops: []explain.Stop{stop}}, "")
		if f.Output == "table" && !a.Verbose {
			return result
		}
	case p.Final, f.Wait == 0 && p.Verdict == status.VerdictFault:
		result = cli.ExitWith(p.Verdict, errors.New(p.Message), "")
	case f.Wait == 0:
		result = cli.ExitWith(p.Verdict, errors.New("still waiting for "+p.Message), "add --wait 30m")
	default:
		result = cli.ExitWith(p.Verdict, errors.New("timed out waiting for "+p.Message), timeoutHint(current, f.Commit != ""))
	}
	return cmp.Or(PrintStatus(a, f.Output, current), result)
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
			return cli.AsExit(err).Hint, errors.Unwrap(err)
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
