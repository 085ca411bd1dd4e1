package main

import (
	"fmt"
	"os"
	"slices"
	"strings"
)

// The generated part of a page is between these lines.
const (
	pageBegin = "<!-- bench -->\n"
	pageEnd   = "<!-- /bench -->\n"
)

const notMeasured = "not measured"

// table formats the rows as Markdown.
func (r results) table(wanted []row) string {
	var out strings.Builder
	fmt.Fprintf(&out, "Measured on %s with %s on %s cores (%s)", r.settings["date"], r.settings["go"], r.settings["cores"], r.settings["cpu"])
	if len(r.loads) > 0 {
		fmt.Fprintf(&out, ", at load averages of %.1f to %.1f", slices.Min(r.loads), slices.Max(r.loads))
	}
	out.WriteString(".\n\n| Task | Time | Memory | Compared with | Ratio | Target |\n|---|---|---|---|---|---|\n")
	for _, row := range wanted {
		fmt.Fprintf(&out, "| %s |\n", strings.Join(r.cells(row), " | "))
	}
	return out.String()
}

func (r results) cells(row row) []string {
	var memory, peer, ratio, target string
	if mib, measured := r.figures[figure{row.time.benchmark, row.memory}]; measured {
		memory = fmt.Sprintf("%.0f MiB", mib)
	}
	if row.peerTitle != "" {
		peer = row.peerTitle + ": " + r.duration(row.peer)
	}
	own, measured := r.seconds(row.time)
	other, _ := r.seconds(row.peer)
	if row.byMemory && measured {
		own, other = r.figures[figure{row.time.benchmark, row.memory}], r.figures[figure{row.peer.benchmark, row.memory}]
		peer = fmt.Sprintf("%s: %.0f MiB", row.peerTitle, other)
	}
	if measured && other > 0 {
		ratio = fmt.Sprintf("%.2f", own/other)
		target = row.verdict(own / other)
	}
	return []string{row.title, r.duration(row.time), memory, peer, ratio, target}
}

// verdict returns the target, and whether a ratio meets it.
func (r row) verdict(ratio float64) string {
	if r.target == 0 {
		return ""
	}
	target := fmt.Sprintf("%g", r.target)
	if r.least > 0 {
		target = fmt.Sprintf("%g to %g", r.least, r.target)
	}
	if ratio < r.least || ratio > r.target {
		return target + ", **missed**"
	}
	return target + ", met"
}

func (r results) duration(f figure) string {
	seconds, measured := r.seconds(f)
	if !measured {
		return notMeasured
	}
	text := fmt.Sprintf("%.1f s", seconds)
	if seconds < 1 {
		text = fmt.Sprintf("%.0f ms", seconds*1e3)
	}
	if strings.HasPrefix(f.unit, "cpu-") {
		text += " CPU"
	}
	return text
}

// writePage replaces the table of a page.
func writePage(path string, r results) error {
	table := r.table(rows)
	if strings.Contains(table, notMeasured) {
		return fmt.Errorf("%s was not changed, because some rows were not measured", path)
	}
	page, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	before, rest, begins := strings.Cut(string(page), pageBegin)
	_, after, ends := strings.Cut(rest, pageEnd)
	if !begins || !ends {
		return fmt.Errorf("%s needs the lines %s and %s", path, strings.TrimSpace(pageBegin), strings.TrimSpace(pageEnd))
	}
	return os.WriteFile(path, []byte(before+pageBegin+table+pageEnd+after), 0o644)
}
