package screen

import (
	"io"
	"slices"
	"strings"
)

// gap separates the columns of a table.
const gap = "  "

// Table aligns lines whose cells are separated by tabs. The first line is the header, and its
// indentation applies to the whole table.
//
// If the table is wider than the terminal, it omits optional columns and wraps the last one. If that
// is not enough, it prints each row as a list of fields. A pipe gets every column.
type Table struct {
	out      io.Writer
	optional []string
	text     strings.Builder
}

// NewTable returns an empty table. The optional columns are named by their headers, the least useful first.
func NewTable(out io.Writer, optional ...string) *Table {
	return &Table{out: out, optional: optional}
}

// Write adds lines to the table.
func (t *Table) Write(data []byte) (int, error) { return t.text.Write(data) }

// Flush prints the table.
func (t *Table) Flush() error {
	text := t.text.String()
	t.text.Reset()
	if text == "" {
		return nil
	}
	indent := text[:len(text)-len(strings.TrimLeft(text, " "))]
	var rows grid
	for line := range strings.Lines(text) {
		rows = append(rows, strings.Split(strings.TrimPrefix(strings.TrimSuffix(line, "\n"), indent), "\t"))
	}
	lines := rows.aligned(0)
	if columns := Columns(t.out); columns > 0 {
		lines = rows.fit(columns-len(indent), t.optional)
	}
	var printed strings.Builder
	for _, line := range lines {
		if line != "" {
			printed.WriteString(indent + line)
		}
		printed.WriteString("\n")
	}
	_, err := io.WriteString(Verbatim(t.out), printed.String())
	return err
}

// grid is the cells of a table, by row.
type grid [][]string

// fit returns the lines of the first layout that is narrow enough.
func (g grid) fit(columns int, optional []string) []string {
	narrowed := g
	for n, header := range optional {
		if n == len(optional)-1 && fits(narrowed.aligned(columns), columns) {
			break // The most useful one is omitted only if the table would otherwise become a list.
		}
		// With a third of the width, wrapping the last column is better than omitting another one.
		if fits(narrowed.aligned(0), columns) || columns-narrowed.lastColumn() >= max(columns/3, minText) {
			break
		}
		narrowed = narrowed.without(header)
	}
	if lines := narrowed.aligned(0); fits(lines, columns) {
		return lines
	}
	if lines := narrowed.aligned(columns); fits(lines, columns) {
		return lines
	}
	return g.listed(columns)
}

func fits(lines []string, columns int) bool {
	return !slices.ContainsFunc(lines, func(line string) bool { return Width(line) > columns })
}

func (g grid) without(header string) grid {
	column := slices.Index(g[0], header)
	if column < 0 {
		return g
	}
	narrowed := make(grid, len(g))
	for n, row := range g {
		narrowed[n] = row
		if column < len(row) {
			narrowed[n] = slices.Delete(slices.Clone(row), column, column+1)
		}
	}
	return narrowed
}

// cellWidths returns the width of each column but the last.
func (g grid) cellWidths() []int {
	var found []int
	for _, row := range g {
		for n, cell := range row[:max(len(row)-1, 0)] {
			if n == len(found) {
				found = append(found, 0)
			}
			found[n] = max(found[n], Width(cell))
		}
	}
	return found
}

// lastColumn returns the position at which the last column begins.
func (g grid) lastColumn() int {
	position := 0
	for _, width := range g.cellWidths() {
		position += width + len(gap)
	}
	return position
}

// aligned returns the rows with padded cells. Unless columns is zero, it wraps the last cell of each row.
func (g grid) aligned(columns int) []string {
	cellWidths := g.cellWidths()
	var lines []string
	for _, row := range g {
		if len(row) == 0 {
			continue
		}
		lead := ""
		for n, cell := range row[:len(row)-1] {
			lead += cell + strings.Repeat(" ", cellWidths[n]-Width(cell)) + gap
		}
		last := []string{row[len(row)-1]}
		if room := columns - Width(lead); room >= minText {
			last = Fill(last[0], room)
		}
		for _, part := range last {
			lines = append(lines, strings.TrimRight(lead+part, " "))
			lead = strings.Repeat(" ", Width(lead))
		}
	}
	return lines
}

// listed returns each row as a list of its headers and cells.
func (g grid) listed(columns int) []string {
	var lines []string
	for _, row := range g[1:] {
		var fields grid
		for n, cell := range row[:min(len(row), len(g[0]))] {
			if cell != "" && cell != "-" {
				fields = append(fields, []string{g[0][n], cell})
			}
		}
		if len(lines) > 0 {
			lines = append(lines, "")
		}
		lines = append(lines, fields.aligned(columns)...)
	}
	return lines
}
