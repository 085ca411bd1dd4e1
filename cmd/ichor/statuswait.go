package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/statefile"
)

// waitForStatus polls until nothing is pending or the time is up, and prints the last status.
func (a *app) waitForStatus(ctx context.Context, f *statusFlags, clusters []string) error {
	if _, err := statefile.ParseStoreURL(f.state.url); err != nil {
		return a.showStatus(ctx, f, clusters) // Waiting cannot correct a flag.
	}
	ticker := a.clock.NewTicker(time.Second)
	defer ticker.Stop()
	start, last := a.clock.Now(), ""
	for {
		status, err := f.read(ctx, clusters, a.clock.Now)
		var pending string
		if err != nil {
			pending = "the agent: " + err.Error()
		} else if pending = firstPending(status); pending == "" {
			return a.printStatus(f.output, status)
		}
		if a.clock.Since(start) >= f.wait {
			if err != nil {
				return err
			}
			return cmp.Or(a.printStatus(f.output, status), answerNo(errors.New("timed out waiting for "+pending), "run 'ichor check' and read the agent's log"))
		}
		if pending != last {
			last = pending
			fmt.Fprintln(a.err, "Waiting for", a.clean(pending))
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-ticker.C():
		}
	}
}

// firstPending describes the first cluster that is not Ready or backup that has no snapshot.
func firstPending(status *reconcile.Status) string {
	for _, c := range status.Clusters {
		if !c.Ready {
			return fmt.Sprintf("cluster %s: %s", c.Name, c.Message)
		}
		for _, b := range c.Backups {
			if len(b.Snapshots) == 0 && b.Reason != "Suspended" {
				return fmt.Sprintf("backup %s: %s", b.Name, b.Message)
			}
		}
	}
	return ""
}
