package foreground

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"ichor.maesh.dev/cmd/ichor/internal/operate/progress"
	"ichor.maesh.dev/internal/text/printable"
	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/statefile/contract"
)

// runProgress shows a foreground run. stop may be called twice.
type runProgress struct {
	show func(reconcile.ClusterReport)
	stop func()
}

func (r *Runner) startRunProgress(target applyTarget, agreed agreement) runProgress {
	if r.Verbose {
		printer := &applyProgress{console: r.Console, shown: map[string]string{}, contracts: agreed.contracts, only: agreed.only}
		return runProgress{printer.show, func() {}}
	}
	screen, stop := r.StartDisplay(r.Err)
	d := progress.NewClusterDisplay(screen, r.Clock, progress.Tracker{Only: agreed.only, Clusters: len(target.clusters), Foreground: true})
	for _, name := range target.names() {
		d.Wait(name, "reading the machines and taking any backup that is due", time.Time{})
	}
	return runProgress{stop: stop, show: func(report reconcile.ClusterReport) {
		switch {
		case len(agreed.contracts[report.Name].Refused()) > 0: // The command explains that when the run has stopped.
		case report.Blocked:
			d.Wait(report.Name, display.Cause(report.Ready.Diagnose()), report.GivesUpAt)
		default:
			c := report.Status(r.Clock.Now())
			c.Freshness = nil // This process does the work.
			d.Observe(c, report.GivesUpAt)
		}
	}}
}

// applyProgress prints each status message once, when it appears, for --verbose.
type applyProgress struct {
	console   Console
	mu        sync.Mutex
	shown     map[string]string
	contracts map[string]*contract.Contract
	// only, if set, are the digests of the operations that the run is for. Other messages then appear only when they change.
	only []string
}

func (p *applyProgress) show(report reconcile.ClusterReport) {
	p.mu.Lock()
	defer p.mu.Unlock()
	line := func(subject, message string) {
		message = progress.FirstClause(message)
		key := report.Name + "/" + subject
		before, known := p.shown[key]
		if p.shown[key] = message; before != message && (known || p.only == nil || report.Blocked || strings.HasPrefix(subject, "operation ")) {
			fmt.Fprintf(p.console.Err, "%s %s: %s\n", p.console.Clock.Now().Format(time.TimeOnly), printable.Text(report.Name), printable.Text(message))
		}
	}
	if len(p.contracts[report.Name].Refused()) > 0 {
		return // The command explains that when the run has stopped.
	}
	if report.Blocked {
		line("", report.Ready.Message)
		return
	}
	c := report.Status(p.console.Clock.Now())
	for _, m := range c.Machines {
		switch subject := "machine " + m.Name; {
		case m.Reason == "Unreachable" && !m.Excluded():
			line(subject, "waiting for "+m.Name+" to respond")
		case m.Message != c.Message && (!m.Ready || p.shown[c.Name+"/"+subject] != ""):
			line(subject, m.Message)
		}
	}
	if c.Reason != "MachinesNotReady" {
		line("", c.Message)
	}
	for _, op := range c.Operations {
		if op.FinishedAt == "" || slices.Contains(p.only, op.Digest) || p.shown[c.Name+"/operation "+op.Name] != "" {
			line("operation "+op.Name, fmt.Sprintf("operation %s: %s", op.Name, op.Message))
		}
	}
	for _, b := range c.Backups {
		line("backup "+b.Name, fmt.Sprintf("backup %s: %s", b.Name, b.Message))
	}
}
