package screen

import (
	"io"
	"slices"
	"strings"
	"text/tabwriter"
	"unicode/utf8"
)

// Table aligns lines whose cells are separated by tabs. The first line is the header. If the table is
// wider than the terminal, it omits optional columns and wraps the last one. A pipe gets every column.
type Table struct {
	strings.Builder
	out      io.Writer
	optional []string
}

// NewTable returns an empty table. The optional columns are named by their headers, the least useful first.
func NewTable(out io.Writer, optional ...string) *Table { return &Table{out: out, optional: optional} }

// Flush prints the table.
func (t *Table) Flush() error {
	columns, lines := Columns(t.out), t.aligned(nil)
	tooWide := func(line string) bool { return columns > 0 && utf8.RuneCountInString(line) > columns }
	for n := range t.optional {
		// It is better to wrap the last column in a third of the width, or in less to keep the most useful column.
		enough := max(columns/3, minText)
		if n == len(t.optional)-1 {
			enough = minText
		}
		if !slices.ContainsFunc(lines, tooWide) || columns-lastColumn(lines[0]) >= enough {
			break
		}
		lines = t.aligned(t.optional[:n+1])
	}
	_, err := io.WriteString(t.out, strings.Join(lines, "\n"))
	return err
}

// aligned returns the lines of the table without the named columns.
func (t *Table) aligned(omitted []string) []string {
	var text strings.Builder
	cells := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0)
	header, _, _ := strings.Cut(t.String(), "\n")
	names := strings.Split(header, "\t")
	for line := range strings.Lines(t.String()) {
		var kept []string
		for n, cell := range strings.Split(strings.TrimSuffix(line, "\n"), "\t") {
			if n >= len(names) || !slices.Contains(omitted, names[n]) {
				kept = append(kept, cell)
			}
		}
		_, _ = io.WriteString(cells, strings.Join(kept, "\t")+"\n") // A Builder cannot fail.
	}
	_ = cells.Flush()
	lines := strings.Split(text.String(), "\n")
	for n, line := range lines {
		lines[n] = strings.TrimRight(line, " ")
	}
	return lines
}
