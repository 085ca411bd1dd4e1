package yamledit

import (
	"bytes"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/go-git/go-git/v5/utils/diff"
	"github.com/sergi/go-diff/diffmatchpatch"
	"go.yaml.in/yaml/v4"

	"ichor.maesh.dev/internal/helper/xslices"
)

// Rewrite encodes documents that were parsed from original and then edited. Where it can, it keeps
// the indentation, blank lines, spacing and line endings of the original.
func Rewrite(original []byte, documents []*yaml.Node) ([]byte, error) {
	if len(documents) == 0 {
		return nil, nil
	}
	old, loose := splitLines(string(original))
	lines, err := encode(documents, styleOf(old))
	if err != nil {
		return nil, err
	}
	plain := strings.Join(lines, "")
	for at, was := range sameLines(old, lines) {
		if at == 0 || lines[at-1] != "\n" {
			lines[at] = loose[was] + old[was]
		}
	}
	text := strings.Join(lines, "")
	_, want, err := parse(plain)
	if _, got, failed := parse(text); failed != nil || !reflect.DeepEqual(got, want) {
		text = plain
	}
	if bytes.Contains(original, []byte("\r\n")) {
		text = strings.ReplaceAll(text, "\n", "\r\n")
	}
	return []byte(text), err
}

// style is a way to indent.
type style struct {
	indent  int
	compact bool
}

// styleOf returns the style that reproduces most of a file's lines.
func styleOf(old []string) (best style) {
	documents, _, _ := parse(strings.Join(old, "")) // Without them, any style will do.
	most, had := -1, lineSet(old)
	for _, s := range []style{{2, true}, {2, false}, {4, false}} {
		lines, _ := encode(documents, s)
		if same := len(indexesIn(lines, had)); same > most {
			best, most = s, same
		}
	}
	return best
}

func encode(documents []*yaml.Node, s style) ([]string, error) {
	text, err := yaml.Dump(documents, yaml.WithV3Defaults(), yaml.WithAllDocuments(), yaml.WithLineWidth(-1),
		yaml.WithIndent(s.indent), yaml.WithCompactSeqIndent(s.compact))
	return slices.Collect(strings.Lines(string(text))), err
}

// splitLines returns the lines that an encoder writes, and for each the text before it that it omits.
func splitLines(text string) (lines, loose []string) {
	before := ""
	for line := range strings.Lines(strings.ReplaceAll(text, "\r\n", "\n")) {
		if line = strings.TrimSuffix(line, "\n") + "\n"; line == "\n" || line == "---\n" && len(lines) == 0 {
			before += line
			continue
		}
		lines, loose, before = append(lines, line), append(loose, before), ""
	}
	return lines, loose
}

// sameLines maps the index of each unchanged line in lines to its index in old. It diffs only the
// lines that both have, because the time of a diff grows with the square of the differences.
func sameLines(old, lines []string) map[int]int {
	from, to := indexesIn(old, lineSet(lines)), indexesIn(lines, lineSet(old))
	join := func(lines []string, indexes []int) string {
		return strings.Join(xslices.Map(indexes, func(n int) string { return squeezed(lines[n]) }), "")
	}
	same, was, at := map[int]int{}, 0, 0
	for _, part := range diff.DoWithTimeout(join(old, from), join(lines, to), diffTimeout) {
		for range strings.Lines(part.Text) {
			if part.Type == diffmatchpatch.DiffEqual {
				same[to[at]] = from[was]
			}
			if part.Type != diffmatchpatch.DiffInsert {
				was++
			}
			if part.Type != diffmatchpatch.DiffDelete {
				at++
			}
		}
	}
	return same
}

// diffTimeout bounds the diff of a large file whose lines have moved. It then loses only blank lines and spacing.
const diffTimeout = time.Second

func lineSet(lines []string) map[string]bool {
	set := map[string]bool{}
	for _, line := range lines {
		set[squeezed(line)] = true
	}
	return set
}

func indexesIn(lines []string, set map[string]bool) (indexes []int) {
	for n, line := range lines {
		if set[squeezed(line)] {
			indexes = append(indexes, n)
		}
	}
	return indexes
}

// squeezed returns a line without its spaces, except the indentation.
func squeezed(line string) string {
	rest := strings.TrimLeft(line, " ")
	return line[:len(line)-len(rest)] + strings.ReplaceAll(rest, " ", "")
}
