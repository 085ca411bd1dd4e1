package ui

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"ichor.maesh.dev/internal/text/bytesize"
	"ichor.maesh.dev/reconcile/report/status"
)

// maxChartPoints is the most snapshots that get a marker. Beyond it, markers would overlap.
const maxChartPoints = 60

// chart plots snapshot size over time. Coordinates are percentages, with y growing downwards.
type chart struct {
	// Line and Area are SVG point lists.
	Line, Area            string
	Points                []chartPoint
	Top, Middle, From, To string
	Summary               string
}

type chartPoint struct {
	X, Y, Label string
	Tone        tone
}

// newChart returns nil if there are no snapshots.
func newChart(snapshots []status.SnapshotStatus) *chart {
	if len(snapshots) == 0 {
		return nil
	}
	snapshots = slices.Clone(snapshots)
	slices.SortStableFunc(snapshots, func(a, b status.SnapshotStatus) int {
		return status.ParseTime(a.Time).Compare(status.ParseTime(b.Time))
	})
	oldest, newest := snapshots[0], snapshots[len(snapshots)-1]
	start := status.ParseTime(oldest.Time)
	span := status.ParseTime(newest.Time).Sub(start)
	var largest int64
	for _, s := range snapshots {
		largest = max(largest, s.Size)
	}
	top := axisLimit(largest)
	layout := "Jan 2 15:04"
	if span < 10*time.Minute {
		layout = "Jan 2 15:04:05"
	}
	c := &chart{
		Top: bytesize.Text(top), Middle: bytesize.Text(top / 2), From: start.Format(layout), To: start.Add(span).Format(layout) + " UTC",
		Summary: fmt.Sprintf("Snapshot size over time, from %s to %s", bytesize.Text(oldest.Size), bytesize.Text(newest.Size)),
	}
	var line []string
	for _, s := range snapshots {
		at, x := status.ParseTime(s.Time), 100.0
		if span > 0 {
			x = 100 * float64(at.Sub(start)) / float64(span)
		}
		point := chartPoint{
			X: fmt.Sprintf("%.2f", x), Y: fmt.Sprintf("%.2f", 100-100*float64(s.Size)/float64(top)),
			Label: at.Format(layout) + " UTC: " + bytesize.Text(s.Size), Tone: toneBusy,
		}
		if s.Unavailable || s.Drill == "failed" {
			point.Tone = toneBad
		}
		line = append(line, point.X+","+point.Y)
		if len(snapshots) <= maxChartPoints {
			c.Points = append(c.Points, point)
		}
	}
	c.Line = strings.Join(line, " ")
	if span > 0 {
		c.Area = "0,100 " + c.Line + " 100,100"
	}
	return c
}

// axisLimit returns a round size that is at least size.
func axisLimit(size int64) int64 {
	for unit := int64(1); unit <= 1<<50; unit <<= 10 {
		for _, n := range []int64{1, 2, 4, 6, 10, 20, 40, 60, 100, 200, 400, 600} {
			if n*unit >= size {
				return n * unit
			}
		}
	}
	return size
}
