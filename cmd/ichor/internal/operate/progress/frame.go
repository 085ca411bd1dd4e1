package progress

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"ichor.maesh.dev/cmd/ichor/internal/screen"
	"ichor.maesh.dev/internal/text/printable"
)

const (
	// A terminal shows the cause and the limit of a step once its row is this old.
	detailAfter = 20 * time.Second
	// maxCauses is how many different causes stand above the rows.
	maxCauses = 3
	barWidth  = 24
)

// render returns the lines of the frame: the causes, the rows and the bar. They fit on the screen,
// because the cursor cannot leave it to erase them.
func (d *Display) render(columns, height int) []string {
	room := max(height-4, 1)
	lines := d.causes(columns)
	if most := room - min(len(d.frame.Rows), max(room/3, 1)); len(lines) > most {
		lines = lines[:most]
	}
	shown := d.frame.Rows[:min(len(d.frame.Rows), room-len(lines))]
	width := 0
	for _, row := range shown {
		width = max(width, len([]rune(printable.Text(row.Subject))))
	}
	for _, row := range shown {
		line := fmt.Sprintf("  %-*s %7s  %s", width, printable.Text(row.Subject), d.elapsed(d.since[row.Subject]), printable.Text(row.Step))
		limit := ""
		if d.explains(row) {
			limit = row.Limit.suffix(d.options.Clock.Now())
		}
		lines = append(lines, fit(line, columns-len(limit))+limit)
	}
	if more := len(d.frame.Rows) - len(shown); more > 0 {
		lines = append(lines, fmt.Sprintf("  and %d more", more))
	}
	if f := d.frame; f.Total > 0 {
		filled := barWidth * min(max(f.Done, 0), f.Total) / f.Total
		lines = append(lines, fit(fmt.Sprintf("  [%s%s] %d of %d %s, %s", strings.Repeat("#", filled), strings.Repeat("-", barWidth-filled),
			f.Done, f.Total, printable.Text(f.Label), d.elapsed(d.started)), columns))
	}
	return lines
}

// explains reports whether a row's cause and limit are shown. Most steps end before anyone wonders.
func (d *Display) explains(row Row) bool {
	return row.Step == stepWaiting || row.Step == stepWatching || d.elapsed(d.since[row.Subject]) >= detailAfter
}

// causes returns what the rows wait for, each once and wrapped. The oldest rows come first.
func (d *Display) causes(columns int) (lines []string) {
	rows := slices.Clone(d.frame.Rows)
	slices.SortStableFunc(rows, func(a, b Row) int { return d.since[a.Subject].Compare(d.since[b.Subject]) })
	var causes []string
	for _, row := range rows {
		if row.Detail != "" && d.explains(row) && !slices.Contains(causes, row.Detail) {
			causes = append(causes, row.Detail)
		}
	}
	for _, cause := range causes[:min(len(causes), maxCauses)] {
		first := len(lines)
		for line := range strings.SplitSeq(screen.Wrap("… "+printable.Text(cause), columns-1), "\n") {
			lines = append(lines, folded(line, columns-1)...)
		}
		lines[first] = d.paint("33", "…") + strings.TrimPrefix(lines[first], "…")
	}
	return lines
}

// folded splits a line that cannot be wrapped, as a terminal would. A frame must know its height, so it
// cannot leave that to the terminal.
func folded(line string, columns int) []string {
	var lines []string
	for part := range slices.Chunk([]rune(line), max(columns, 1)) {
		lines = append(lines, string(part))
	}
	return lines
}

func fit(line string, columns int) string {
	if runes := []rune(line); columns > 2 && len(runes) >= columns {
		return string(runes[:columns-2]) + "…"
	}
	return line
}
