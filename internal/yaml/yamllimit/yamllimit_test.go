package yamllimit

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func lines(count int, format string) string {
	var text strings.Builder
	for n := range count {
		fmt.Fprintf(&text, format, n, n+1)
	}
	return text.String()
}

func TestParse_RefusesWithLine(t *testing.T) {
	nested := func(depth int, inner string) string {
		return "a: 1\nb: " + strings.Repeat("[", depth) + inner + strings.Repeat("]", depth)
	}
	for name, c := range map[string]struct {
		text, message string
		line          int
	}{
		"nested aliases":        {"x0: &a0 [a,a,a,a,a,a,a,a,a]\n" + lines(9, "x%[2]d: &a%[2]d ["+strings.Repeat("*a%[1]d,", 9)+"]\n"), "aliases expand", 6},
		"merge keys":            {"x0: &a0 {a: b}\n" + lines(30, "x%[2]d: &a%[2]d {<<: [*a%[1]d, *a%[1]d]}\n"), "aliases expand", 15},
		"recursive alias":       {"a: 1\nb: &b [*b]", "levels deep", 2},
		"depth":                 {nested(MaxDepth+1, ""), "levels deep", 2},
		"the parser's depth":    {nested(20_000, ""), "levels deep", 2},
		"aliases of a text":     {"a: &a " + strings.Repeat("y", 200_000) + "\nb: [" + strings.Repeat("*a,", 5000) + "]", "expands to more than 8 MiB", 2},
		"indented lines":        {nested(90, `"`+strings.Repeat(`a\n`, 30_000)+`"`), "expands to more than 8 MiB", 2},
		"marks":                 {"a: 1\nb: [" + strings.Repeat("a,", MaxMarks) + "]", "commas", 2},
		"values over documents": {strings.Repeat("--- {"+strings.Repeat("a,", 5000)+"}\n", 31), "300000 keys and values", 30},
		"keys":                  {lines(MaxKeys+1, "k%d: %d\n"), "mapping has more", 1},
		"size":                  {"\n" + strings.Repeat("y", MaxSize), "larger than 8 MiB", 2},
	} {
		t.Run(name, func(t *testing.T) {
			var exceeded *Error
			require.ErrorAs(t, Check([]byte(c.text)), &exceeded)
			require.Contains(t, exceeded.Message, c.message)
			require.Equal(t, c.line, exceeded.Line)
		})
	}
}

func TestParse_AcceptsLargeManifest(t *testing.T) {
	manifest := lines(60_000, "        description%d: A field, of which a definition has many (%d).\n")
	documents, err := Parse([]byte("a: &a {b: c}\nd: *a\n---\ncontents: |\n" + manifest))
	require.NoError(t, err)
	require.Len(t, documents, 2)
}

func TestCheck_IgnoresSyntaxErrors(t *testing.T) {
	_, err := Parse([]byte("a: ["))
	require.Error(t, err)
	require.NoError(t, Check([]byte("a: [")))
}
