package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"ichor.maesh.dev/cmd/ichor/internal/await"
	"ichor.maesh.dev/reconcile"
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
	start, last := a.clock.Now(), ""
	for {
		status, err := f.read(ctx, clusters, a.clock.Now)
		var verdict await.Verdict
		if err != nil {
			verdict.Pending = "the agent: " + err.Error()
		} else {
			verdict = goal.Check(status)
		}
		if err == nil && f.wait > 0 && verdict.Failure == "" && verdict.Pending != "" {
			if gone := nobodyContinues(goal, status, a.clock.Since(start)); gone != nil {
				return cmp.Or(a.printStatus(f.output, status), gone)
			}
		}
		switch late := a.clock.Since(start) >= f.wait; {
		case late && err != nil:
			return err
		case late || verdict.Failure != "" || verdict.Pending == "":
			return a.endWait(f, status, verdict)
		case verdict.Pending != last:
			last = verdict.Pending
			fmt.Fprintln(a.err, "Waiting for", a.clean(last))
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-ticker.C():
		}
	}
}

func (a *app) endWait(f *statusFlags, status *reconcile.Status, verdict await.Verdict) error {
	for _, note := range verdict.Notes {
		fmt.Fprintln(a.err, a.clean(note))
	}
	var result error
	switch {
	case verdict.Failure != "":
		result = answerNo(errors.New(verdict.Failure), "")
	case verdict.Pending != "" && f.wait == 0:
		result = answerNo(errors.New("still waiting for "+verdict.Pending), "add --wait 30m")
	case verdict.Pending != "":
		result = answerNo(errors.New("timed out waiting for "+verdict.Pending), "wait longer or follow that message; if the agent has not seen the commit, run 'ichor check'")
	}
	return cmp.Or(a.printStatus(f.output, status), result)
}

// nobodyContinues returns an error if a cluster's wait needs a process that is not running.
func nobodyContinues(goal *await.Goal, status *reconcile.Status, waited time.Duration) error {
	for _, c := range status.Clusters {
		if goal.Reached(&c) {
			continue
		}
		if err := agentGone(&c, waited); err != nil {
			return answerNo(errors.Unwrap(err), asExit(err).hint)
		}
		// A machine can recover by itself, and the next observation shows that.
		if f := c.Freshness; f != nil && f.Agentless && !f.Shared && !(f.Observed && goal.AwaitsOnlyHealth(&c)) {
			return answerNo(fmt.Errorf("%s has no agent, so nothing applies or continues its commit", c.Name), "run 'ichor apply'")
		}
	}
	return nil
}
