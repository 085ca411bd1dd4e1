package main

import (
	"fmt"
	"os"
	"slices"
	"strings"
)

// markers returns the lines between which a page has the table.
func (t table) markers() (begin, end string) {
	return "<!-- " + t.name + " -->\n", "<!-- /" + t.name + " -->\n"
}

// memoryNoise is the factor by which two samples of the same program's memory may differ.
const memoryNoise = 1.1

const notMeasured = "not measured"

// table formats the rows as Markdown.
func (r results) table(wanted []row) string {
	var out strings.Builder
	fmt.Fprintf(&out, "Measured on %s with %s on %s cores (%s)", r.settings["date"], r.settings["go"], r.settings["cores"], r.settings["cpu"])
	if len(r.loads) > 0 {
		fmt.Fprintf(&out, ", at load averages of %.1f to %.1f", slices.Min(r.loads), slices.Max(r.loads))
	}
	columns := []string{"Task", "Time", "Memory", "Compared with", "Ratio", "Target"}
	if slices.ContainsFunc(wanted, func(row row) bool { return row.mostRequests > 0 || row.time.unit == requests }) {
		columns = append(columns, "Requests in sequence")
	}
	fmt.Fprintf(&out, ".\n\n| %s |\n|%s\n", strings.Join(columns, " | "), strings.Repeat("---|", len(columns)))
	for _, row := range wanted {
		fmt.Fprintf(&out, "| %s |\n", strings.Join(r.cells(row)[:len(columns)], " | "))
	}
	return out.String()
}

func (r results) cells(row row) []string {
	var peer, ratio, target string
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
	return []string{row.title, r.duration(row.time), r.memory(row), peer, ratio, target, r.requests(row)}
}

func (r results) memory(row row) string {
	mib, measured := r.figures[figure{row.time.benchmark, row.memory}]
	was, compared := r.figures[row.memoryBefore]
	switch {
	case !measured:
		return ""
	case !compared:
		return fmt.Sprintf("%.0f MiB", mib)
	case mib > was*memoryNoise:
		return fmt.Sprintf("%.0f MiB (%.0f before), **missed**", mib, was)
	}
	return fmt.Sprintf("%.0f MiB (%.0f before)", mib, was)
}

func (r results) requests(row row) string {
	count, measured := r.figures[figure{row.time.benchmark, requests}]
	switch {
	case !measured:
		return ""
	case row.mostRequests == 0:
		return fmt.Sprint(count)
	case count > float64(row.mostRequests):
		return fmt.Sprintf("%g of %d, **missed**", count, row.mostRequests)
	}
	return fmt.Sprintf("%g of %d, met", count, row.mostRequests)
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
	if f.unit == requests {
		return fmt.Sprintf("%g requests", seconds)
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

// writePage replaces one table of a page.
func writePage(path string, t table, r results) error {
	text := r.table(t.rows)
	if strings.Contains(text, notMeasured) {
		return fmt.Errorf("%s was not changed, because some rows were not measured", path)
	}
	page, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	pageBegin, pageEnd := t.markers()
	above, rest, begins := strings.Cut(string(page), pageBegin)
	_, after, ends := strings.Cut(rest, pageEnd)
	if !begins || !ends {
		return fmt.Errorf("%s needs the lines %s and %s", path, strings.TrimSpace(pageBegin), strings.TrimSpace(pageEnd))
	}
	return os.WriteFile(path, []byte(above+pageBegin+text+pageEnd+after), 0o644)
}
