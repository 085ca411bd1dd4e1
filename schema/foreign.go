package schema

import (
	"fmt"
	"maps"
	"slices"
)

// maxForeign is how many foreign documents of one directory are reported individually.
const maxForeign = 3

// mergeForeign replaces the problems of a directory that belongs to another tool, such as Flux,
// with one that says what to ignore.
func (l *loading) mergeForeign(troubles []trouble, referred map[string]bool) []trouble {
	if len(troubles) <= maxForeign {
		return troubles
	}
	used := map[string]bool{".": true}
	files := slices.AppendSeq(slices.Collect(maps.Keys(referred)), maps.Keys(l.kinds))
	for _, t := range troubles {
		if t.mayRefer || len(t.mentions) > 0 {
			files = append(files, t.at.File) // It does not parse, but seems to be Ichor's.
		}
	}
	for _, file := range files {
		for _, name := range append(parents(file), file) {
			used[name] = true
		}
	}
	var merged []trouble
	groups := map[string][]trouble{}
	for _, t := range troubles {
		if !t.foreign || used[t.at.File] || l.fleet.hasSeat(t.id.clusterRef) {
			merged = append(merged, t)
			continue
		}
		pattern := ignorePattern(t.at.File, used)
		if t.unread && pattern == t.at.File {
			merged = append(merged, t)
			continue
		}
		groups[pattern] = append(groups[pattern], t)
	}
	for pattern, group := range groups {
		parsed := slices.IndexFunc(group, func(t trouble) bool { return !t.unread })
		if len(group) <= maxForeign || parsed < 0 {
			merged = append(merged, group...)
			continue
		}
		first := group[parsed]
		first.message = fmt.Sprintf("%d documents in %s are not Ichor's; add the line %s to %s at the top of the repository, or list the files as patches",
			len(group), cut(pattern), shown("/"+pattern), IgnoreFile)
		merged = append(merged, first)
	}
	return merged
}

// ignorePattern returns the outermost directory around a file that the fleet does not use, or else
// the file.
func ignorePattern(file string, used map[string]bool) string {
	for _, directory := range parents(file) {
		if !used[directory] {
			return directory + "/"
		}
	}
	return file
}
