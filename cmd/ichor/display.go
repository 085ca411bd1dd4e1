package main

import (
	"io"
	"strings"

	"ichor.maesh.dev/cmd/ichor/internal/operate/progress"
	"ichor.maesh.dev/cmd/ichor/internal/screen"
)

// startDisplay shows progress on out. Until stop is called, all that the command prints to standard
// error goes through the display.
func (a *app) startDisplay(out io.Writer) (d *progress.Display, stop func()) {
	options := progress.Options{Clock: a.clock, Color: a.getenv("NO_COLOR") == ""}
	size := screen.SizeOf(out)
	if size != nil && a.getenv("TERM") != "dumb" {
		options.Size = func() (int, int) {
			if columns, lines := size(); columns > 0 {
				return columns, lines
			}
			return 80, 24
		}
	}
	d, before := progress.Start(out, options), a.err
	if out == a.err {
		a.err = screen.New(d, size)
	}
	return d, func() {
		d.Close()
		a.err = before
	}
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
