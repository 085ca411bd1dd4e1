package main

import (
	"io"
	"os"
	"strings"
	"sync"

	"golang.org/x/term"

	"ichor.maesh.dev/cmd/ichor/internal/progress"
	"ichor.maesh.dev/reconcile"
)

// startDisplay shows progress on out. Until stop is called, all that the command prints to standard
// error goes through the display.
func (a *app) startDisplay(out io.Writer) (d *progress.Display, stop func()) {
	options := progress.Options{Clock: a.clock, Color: a.getenv("NO_COLOR") == ""}
	if file, is := out.(*os.File); is && term.IsTerminal(int(file.Fd())) && a.getenv("TERM") != "dumb" {
		options.Size = func() (int, int) {
			if columns, lines, err := term.GetSize(int(file.Fd())); err == nil && columns > 0 {
				return columns, lines
			}
			return 80, 24
		}
	}
	d, before := progress.Start(out, options), a.err
	if out == a.err {
		a.err = d
	}
	return d, func() {
		d.Close()
		a.err = before
	}
}

// clusterDisplay shows the work in clusters. It is safe for concurrent use.
type clusterDisplay struct {
	*progress.Display
	app     *app
	mu      sync.Mutex
	tracker progress.Tracker
}

func (d *clusterDisplay) observe(c reconcile.ClusterStatus) {
	d.mu.Lock()
	defer d.mu.Unlock()
	frame, events := d.tracker.Observe(c, d.app.clock.Now())
	d.Show(frame, events...)
}

func (d *clusterDisplay) wait(cluster, why string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.Show(d.tracker.Wait(cluster, why))
}

func (d *clusterDisplay) fail(text string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.Show(d.tracker.Frame(), progress.Event{Text: text, Kind: progress.Failed})
}

// showSteps displays work that reports each step as it starts. It prints a wait only if that is long.
func (a *app) showSteps(subject string) (start func(step string), stop func()) {
	d, stop := a.startDisplay(a.err)
	start = func(step string) {
		frame := progress.Frame{Rows: []progress.Row{{Subject: subject, Step: "waiting", Detail: strings.TrimPrefix(step, "waiting: ")}}}
		if strings.HasPrefix(step, "waiting") {
			d.Show(frame)
		} else {
			d.Show(frame, progress.Event{Text: step, Kind: progress.Started})
		}
	}
	return start, stop
}
