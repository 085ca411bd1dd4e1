package importer

import (
	"bytes"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// renovateComment is a "# renovate:" comment in an input file.
type renovateComment struct {
	at, text string
	// field is the version field of a cluster that it is about, or "".
	field string
}

var (
	renovateMarker = regexp.MustCompile(`#\s*renovate:.*`)
	versionKey     = regexp.MustCompile(`(?i)^\s*(talos|kubernetes)_?version\s*[:=]`)
)

// TrackComments records the Renovate comments of an input file, so that the import can report what
// became of each. A comment is about its own line, or else the next.
func (s *Source) TrackComments(name string, text []byte) {
	lines := strings.Split(string(text), "\n")
	for n, line := range lines {
		comment := renovateComment{at: fmt.Sprintf("%s:%d", name, n+1), text: strings.TrimSpace(renovateMarker.FindString(line))}
		if comment.text == "" {
			continue
		}
		if strings.TrimSpace(line) == comment.text && n+1 < len(lines) {
			line = lines[n+1]
		}
		if key := versionKey.FindStringSubmatch(line); key != nil {
			comment.field = strings.ToLower(key[1]) + "Version"
		}
		s.comments = append(s.comments, comment)
	}
}

// reportComments adds a note for each comment. It quotes none, because a file may be secret.
func (f *Fleet) reportComments(comments []renovateComment) {
	names := slices.Sorted(maps.Keys(f.files))
	for _, c := range comments {
		fate := "was dropped, so Renovate no longer updates that value; add the comment above the value again if you need it"
		kept := slices.IndexFunc(names, func(name string) bool {
			return name != "cluster.yaml" && !strings.HasSuffix(name, ".age") && bytes.Contains(f.files[name], []byte(c.text))
		})
		switch {
		case c.field != "":
			fate = fmt.Sprintf("is replaced by Ichor's own, above spec.%s in clusters/%s/cluster.yaml", c.field, f.Name)
		case kept >= 0:
			fate = fmt.Sprintf("moved to clusters/%s/%s; check that your Renovate rules match that file", f.Name, names[kept])
		}
		f.Notes = append(f.Notes, fmt.Sprintf("%s: the renovate comment %s", c.at, fate))
	}
}
