package screen

import (
	"regexp"
	"strings"
)

var hunkHeader = regexp.MustCompile(`^( *)@@ -\d`)

// diffTracker finds the lines of a unified diff. They are not wrapped, because the rest of an added
// or removed line would look like unchanged context.
type diffTracker struct {
	inHunk bool
	indent string
}

// next reads the next line, and reports whether it belongs to a hunk.
func (d *diffTracker) next(line string) bool {
	if header := hunkHeader.FindStringSubmatch(line); header != nil {
		d.inHunk = true
		d.indent = header[1]
		return true
	}
	text, indented := strings.CutPrefix(line, d.indent)
	if !indented || text == "" || !strings.ContainsAny(text[:1], " +-") {
		d.inHunk = false
	}
	return d.inHunk
}
