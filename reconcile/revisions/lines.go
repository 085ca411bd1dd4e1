package revisions

import (
	"maps"
	"slices"
	"strings"

	"ichor.maesh.dev/schema"
)

// Lines counts the lines that a commit has added to a cluster's files. A removed line counts as -1.
type Lines map[line]int

// line is a line of a file with the less indented lines above it, which tell equal lines of YAML apart.
type line struct{ file, path string }

// LinesSince compares the text of a cluster's files with that of an earlier revision.
func (c *Contents) LinesSince(earlier *Contents, cluster string) Lines {
	lines := Lines{}
	files := slices.Concat(c.filesOf(cluster), earlier.filesOf(cluster))
	slices.Sort(files)
	for _, file := range slices.Compact(files) {
		if contentID(c.Fleet.Tree, file) != contentID(earlier.Fleet.Tree, file) {
			lines.count(c.Fleet, file, 1)
			lines.count(earlier.Fleet, file, -1)
		}
	}
	maps.DeleteFunc(lines, func(_ line, n int) bool { return n == 0 })
	return lines
}

// Undoes reports whether l is the exact opposite of a change.
func (l Lines) Undoes(change Lines) bool {
	return len(l) > 0 && maps.EqualFunc(l, change, func(a, b int) bool { return a == -b })
}

// Overwrites reports whether l removes a line that a change has added, or restores one that it has removed.
func (l Lines) Overwrites(change Lines) bool {
	for line, n := range change {
		if n*l[line] < 0 {
			return true
		}
	}
	return false
}

func (l Lines) count(fleet *schema.Fleet, file string, sign int) {
	_, data, _ := fleet.ReadRef("", schema.FileRef{File: file}) // A missing file has no lines.
	var path []string
	for text := range strings.Lines(string(data)) {
		if strings.TrimSpace(text) == "" {
			continue
		}
		path = slices.DeleteFunc(path, func(above string) bool { return indentOf(above) >= indentOf(text) })
		path = append(path, text)
		l[line{file, strings.Join(path, "")}] += sign
	}
}

func indentOf(text string) int { return len(text) - len(strings.TrimLeft(text, " ")) }

// filesOf returns the files of a cluster's documents other than operations, and those that they name.
func (c *Contents) filesOf(cluster string) (files []string) {
	p := c.parts[cluster]
	if p == nil {
		return nil
	}
	add := func(source schema.Source) {
		files = append(files, source.File)
		files = append(files, c.Fleet.References(source.File)...)
	}
	for _, o := range p.fleet.Clusters {
		add(o.Source)
	}
	for _, o := range p.fleet.Machines {
		add(o.Source)
	}
	for _, o := range p.fleet.Backups {
		add(o.Source)
	}
	return files
}
