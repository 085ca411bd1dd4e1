package cli

import (
	"io"
	"strings"

	"ichor.maesh.dev/cmd/ichor/internal/operate/progress"
	"ichor.maesh.dev/cmd/ichor/internal/screen"
)

// StartDisplay shows progress on out. Until stop is called, all that the command prints to standard
// error goes through the display.
func (a *App) StartDisplay(out io.Writer) (d *progress.Display, stop func()) {
	options := progress.Options{Clock: a.Clock, Color: a.Getenv("NO_COLOR") == ""}
	size := screen.SizeOf(out)
	if size != nil && a.Getenv("TERM") != "dumb" {
		options.Size = func() (int, int) {
			if columns, lines := size(); columns > 0 {
				return columns, lines
			}
			return 80, 24
		}
	}
	d, before := progress.Start(out, options), a.Err
	if out == a.Err {
		a.Err = screen.New(d, size)
	}
	return d, func() {
		d.Close()
		a.Err = before
	}
}

// ShowSteps displays work that reports each step as it starts. It prints a wait only if that is long.
func (a *App) ShowSteps(subject string) (start func(step string), stop func()) {
	d, stop := a.StartDisplay(a.Err)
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
