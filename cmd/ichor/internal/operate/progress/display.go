// Package progress shows long work. At a terminal it updates in place; in a pipe it prints a line for
// each finished step, and says what a long wait is for.
package progress

import (
	"fmt"
	"io"
	"strings"
	"sync"
	"time"

	"k8s.io/utils/clock"

	"ichor.maesh.dev/cmd/ichor/internal/screen"
	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/internal/text/printable"
)

// Row is work in flight. Detail says what its step waits for.
type Row struct {
	Subject, Step, Detail string
	Limit                 Limit
}

// The steps of a cluster in which no machine or operation has a row.
const (
	stepWaiting  = "waiting"
	stepWatching = "watching the workloads"
)

// Limit is the end of a wait. The zero value means that it is not known.
type Limit struct {
	At time.Time
	// Then is what happens at that time, such as "times out".
	Then string
}

// TimesOut is the time at which a step fails.
func TimesOut(at time.Time) Limit { return Limit{at, "times out"} }

// GivesUp is the time at which the command stops waiting.
func GivesUp(at time.Time) Limit { return Limit{at, "giving up"} }

// suffix returns the time that is left, or "". A step can outlast its limit, as after a restart of the agent.
func (l Limit) suffix(now time.Time) string {
	left := l.At.Sub(now).Truncate(time.Second)
	if left <= 0 {
		return ""
	}
	return fmt.Sprintf(" (%s in %s)", l.Then, left)
}

// Frame is all that is in flight. It has no bar if Total is 0.
type Frame struct {
	Rows        []Row
	Label       string
	Done, Total int
}

// Event is a line that stays.
type Event struct {
	Text string
	Kind Kind
}

// Kind says what an event reports.
type Kind int

// The kinds of event.
const (
	Finished Kind = iota
	Failed
	Started
)

// Options say where a display is shown.
type Options struct {
	Clock clock.PassiveClock
	// Size returns the size of the terminal. It is nil for a pipe.
	Size  func() (columns, lines int)
	Color bool
}

const (
	// A pipe is told what the work waits for after firstReminder of silence, then at twice the interval, up to lastReminder.
	firstReminder, lastReminder = 2 * time.Minute, 16 * time.Minute
	// firstWaitReminder replaces firstReminder if nothing is being done, because the user may have to act.
	firstWaitReminder = 15 * time.Second
)

// Display prints events, and shows the latest frame below them. It is safe for concurrent use.
type Display struct {
	out     io.Writer
	options Options
	stop    func()

	mu      sync.Mutex
	frame   Frame
	started time.Time
	// since is when each subject got its row, and drawn how many lines the terminal shows.
	since map[string]time.Time
	drawn int
	// quietSince is when the last line was printed, and reminder how long that may be ago.
	// reminder is zero until the first reminder after an event.
	quietSince time.Time
	reminder   time.Duration
}

// Start returns a display that refreshes itself until it is closed.
func Start(out io.Writer, options Options) *Display {
	if options.Size != nil {
		out = screen.Verbatim(out) // The display wraps its own lines, because it must count them.
	}
	now, done := options.Clock.Now(), make(chan struct{})
	d := &Display{out: out, options: options, stop: sync.OnceFunc(func() { close(done) }), started: now, quietSince: now}
	go func() {
		ticker := time.NewTicker(time.Second)
		defer ticker.Stop()
		for {
			select {
			case <-done:
				return
			case <-ticker.C:
				d.Refresh()
			}
		}
	}()
	return d
}

// Show prints the events and replaces the frame.
func (d *Display) Show(frame Frame, events ...Event) {
	d.mu.Lock()
	defer d.mu.Unlock()
	now, since := d.options.Clock.Now(), map[string]time.Time{}
	for _, row := range frame.Rows {
		if since[row.Subject] = d.since[row.Subject]; since[row.Subject].IsZero() {
			since[row.Subject] = now
		}
	}
	var lines strings.Builder
	for _, event := range events {
		lines.WriteString(d.line(event))
		d.quietSince, d.reminder = now, 0
	}
	d.frame, d.since = frame, since
	d.draw(lines.String())
}

// Refresh updates the elapsed times at a terminal, and reminds a pipe of a long wait.
func (d *Display) Refresh() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.needsReminder() {
		rows := d.frame.Rows
		text := fmt.Sprintf("%s: still %s after %s%s", rows[0].Subject, rows[0].Step, d.elapsed(d.since[rows[0].Subject]), rows[0].Limit.suffix(d.options.Clock.Now()))
		if rows[0].Detail != "" {
			text += ": " + rows[0].Detail
		}
		if len(rows) > 1 {
			text += fmt.Sprintf(" (and %s in flight)", plural.Of(len(rows)-1, "other", "others"))
		}
		d.quietSince, d.reminder = d.options.Clock.Now(), min(2*d.silence(), lastReminder)
		d.draw(d.line(Event{Text: text}))
		return
	}
	d.draw("")
}

// needsReminder reports whether a pipe has been silent for long, and its first row is more than a passing one.
func (d *Display) needsReminder() bool {
	if d.options.Size != nil || len(d.frame.Rows) == 0 {
		return false
	}
	lasts := d.elapsed(d.since[d.frame.Rows[0].Subject]) >= firstWaitReminder
	return lasts && d.options.Clock.Since(d.quietSince) >= d.silence()
}

// silence returns how long a pipe may go without a line. The frame must have a row.
func (d *Display) silence() time.Duration {
	if d.reminder != 0 {
		return d.reminder
	}
	if d.frame.Rows[0].Step == stepWaiting {
		return firstWaitReminder
	}
	return firstReminder
}

// Write prints whole lines above the frame, so that other output does not tear it.
func (d *Display) Write(text []byte) (int, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.draw(string(text))
	return len(text), nil
}

// Close removes the frame. The events stay.
func (d *Display) Close() {
	d.stop()
	d.Show(Frame{})
}

func (d *Display) line(event Event) string {
	text := printable.Text(event.Text)
	switch {
	case d.options.Size == nil:
		return d.options.Clock.Now().Format(time.TimeOnly) + " " + text + "\n"
	case event.Kind == Started:
		text = "· " + text
	case event.Kind == Failed:
		text = d.paint("31", "✗") + " " + text
	default:
		text = d.paint("32", "✓") + " " + text
	}
	columns, _ := d.options.Size()
	return screen.Wrap(text, columns) + "\n"
}

func (d *Display) paint(color, text string) string {
	if !d.options.Color {
		return text
	}
	return "\x1b[" + color + "m" + text + "\x1b[0m"
}

func (d *Display) elapsed(since time.Time) time.Duration {
	return d.options.Clock.Since(since).Truncate(time.Second)
}

// draw erases the previous frame, and writes permanent text and the current frame in one call.
func (d *Display) draw(permanent string) {
	var text strings.Builder
	if d.drawn > 0 {
		fmt.Fprintf(&text, "\r\x1b[%dA\x1b[J", d.drawn)
	}
	text.WriteString(permanent)
	if d.options.Size != nil {
		lines := d.render(d.options.Size())
		if d.drawn = len(lines); d.drawn > 0 {
			// Without wrapping, a line takes one row whatever the width of its characters.
			text.WriteString("\x1b[?7l" + strings.Join(lines, "\n") + "\x1b[?7h\n")
		}
	}
	if text.Len() > 0 {
		_, _ = io.WriteString(d.out, text.String()) // The work must not stop for its display.
	}
}
