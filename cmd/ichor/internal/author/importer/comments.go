package importer

import (
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"
)

// userComment is the comment of one setting in an input file.
type userComment struct {
	file    string
	line    int
	setting string
	lines   []string
	// entry is the [Node.Entry] that the setting belongs to, or 0.
	entry int
}

// editorDirective names the schema of the other tool's file, which would be wrong for any other.
var editorDirective = regexp.MustCompile(`^#\s*yaml-language-server:`)

// KeepComments records the comments of a YAML text that is not secret, and that follows offset lines
// of a file. Those that reach no patch or schematic are written to cluster.yaml or a machine's file.
func (s *Source) KeepComments(name string, offset int, text []byte) {
	var visit func(node *yaml.Node, path []string, entry int)
	visit = func(node *yaml.Node, path []string, entry int) {
		own := &yaml.Node{HeadComment: node.HeadComment, LineComment: node.LineComment, FootComment: node.FootComment}
		if lines := slices.DeleteFunc(commentsOf(own), editorDirective.MatchString); len(lines) > 0 {
			s.userComments = append(s.userComments, userComment{name, offset + node.Line, strings.Join(path, "."), lines, entry})
		}
		for i, child := range node.Content {
			switch {
			case node.Kind == yaml.MappingNode:
				visit(child, append(slices.Clip(path), node.Content[i-i%2].Value), entry)
			case slices.Equal(path, []string{"nodes"}):
				visit(child, path, i+1)
			default:
				visit(child, path, entry)
			}
		}
	}
	for _, document := range parsePatchText(text).documents {
		visit(document, nil, 0)
	}
}

// rescueComments adds the comments that the fleet lacks to the top of cluster.yaml or a machine's file.
func (b *builder) rescueComments() {
	written, byEntry := map[string]bool{}, map[int]*machine{}
	add := func(text string) {
		for line := range strings.Lines(text) {
			if i := strings.Index(line, "#"); i >= 0 {
				written[strings.TrimSpace(line[i:])] = true
			}
		}
	}
	add(b.header)
	for _, text := range b.files {
		add(string(text))
	}
	for _, m := range slices.Backward(b.machines) {
		add(m.header)
		byEntry[m.Entry] = m
	}
	for _, c := range b.userComments {
		if !slices.ContainsFunc(c.lines, func(line string) bool { return !written[strings.TrimSpace(line)] }) {
			continue
		}
		block := c.block()
		if LooksSecret([]byte(block)) || b.Secrets.In(block) || hasToken(c.lines) {
			b.Notef("%s:%d: the comment is not imported, because it may contain a secret", c.file, c.line)
			continue
		}
		header := &b.header
		if m := byEntry[c.entry]; m != nil && c.entry > 0 {
			header = &m.header
		}
		// A file can be read for several scopes.
		if !strings.Contains(*header, block) {
			*header += block
		}
		b.Notef("%s: comments that have no place in a patch or schematic are now at the top of cluster.yaml or the machine's file", c.file)
	}
}

var longRun = regexp.MustCompile(`[A-Za-z0-9]{13,}`)

// hasToken reports whether a comment has a run of letters and digits that is too long for a word.
func hasToken(lines []string) bool {
	runs := longRun.FindAllString(strings.Join(lines, " "), -1)
	return slices.ContainsFunc(runs, func(run string) bool { return strings.ContainsAny(run, "0123456789") })
}

func (c userComment) block() string {
	origin := fmt.Sprintf("%s:%d", filepath.Base(c.file), c.line)
	if c.setting != "" {
		origin += ", at " + c.setting
	}
	// A key can contain a line break, which would end the comment.
	return fmt.Sprintf("# From %s:\n%s\n\n", strings.Join(strings.Fields(origin), " "), strings.Join(c.lines, "\n"))
}
