package main

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// figure names one value that a benchmark reports.
type figure struct{ benchmark, unit string }

// results is a parsed log.
type results struct {
	figures map[figure]float64
	// settings are the "key: value" lines, such as cpu and date.
	settings map[string]string
	// loads are the load averages at the end of each job.
	loads []float64
}

var processorSuffix = regexp.MustCompile(`-\d+$`)

// parseLog reads Go's benchmark format, and ignores other lines.
func parseLog(log string) results {
	r := results{figures: map[figure]float64{}, settings: map[string]string{}}
	for line := range strings.Lines(log) {
		fields := strings.Fields(line)
		if name, is := strings.CutPrefix(line, "Benchmark"); is && len(fields) >= 4 {
			name = processorSuffix.ReplaceAllString(strings.Fields(name)[0], "")
			for pair := range slices.Chunk(fields[2:], 2) {
				if value, err := strconv.ParseFloat(pair[0], 64); err == nil && len(pair) == 2 {
					r.figures[figure{name, pair[1]}] = value
				}
			}
		} else if key, value, is := strings.Cut(strings.TrimSpace(line), ": "); is {
			r.settings[key] = value
			if load, err := strconv.ParseFloat(value, 64); err == nil && key == "load" {
				r.loads = append(r.loads, load)
			}
		}
	}
	return r
}

// seconds converts a figure whose unit is a time, and reports whether it was measured.
func (r results) seconds(f figure) (float64, bool) {
	value, measured := r.figures[f]
	switch f.unit {
	case wall:
		value /= 1e9
	case cpu:
		value /= 1e3
	}
	return value, measured
}
