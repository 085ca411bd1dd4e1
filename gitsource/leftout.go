package gitsource

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"

	"ichor.maesh.dev/internal/file/ignore"
)

// LeftOut returns the names that Git ignores: untracked files that match an applicable .gitignore
// or .git/info/exclude. Names are slash-separated and relative to the checkout root.
func (c *Checkout) LeftOut(names []string) (map[string]bool, error) {
	tracked, err := c.repository.trackedFiles()
	if err != nil {
		return nil, fmt.Errorf("read the index of the checkout %s: %w", c.Dir, err)
	}
	added := map[string]bool{}
	for _, name := range tracked {
		added[name] = true
	}
	top, err := os.OpenRoot(c.Dir)
	if err != nil {
		return nil, fmt.Errorf("open the checkout %s: %w", c.Dir, err)
	}
	defer func() { _ = top.Close() }()
	excluded := c.excluded()
	read := map[string][]ignore.Pattern{}
	left := map[string]bool{}
	for _, name := range names {
		if added[name] {
			continue
		}
		patterns, err := ignorePatterns(top, name, read)
		if err != nil {
			return nil, err
		}
		left[name] = ignore.MatchPath(slices.Concat(excluded, patterns), name)
	}
	return left, nil
}

// ignorePatterns gives the patterns that hold for a name, those of the nearest folder last.
func ignorePatterns(top *os.Root, name string, read map[string][]ignore.Pattern) ([]ignore.Pattern, error) {
	var patterns []ignore.Pattern
	dir := "."
	for _, part := range strings.Split(name, "/") {
		own, err := ignoreFile(top, path.Join(dir, ".gitignore"), dir, read)
		if err != nil {
			return nil, err
		}
		patterns = append(patterns[:len(patterns):len(patterns)], own...)
		dir = path.Join(dir, part)
	}
	return patterns, nil
}

func ignoreFile(top *os.Root, file, dir string, read map[string][]ignore.Pattern) ([]ignore.Pattern, error) {
	if known, ok := read[file]; ok {
		return known, nil
	}
	const limit = 1 << 20
	var patterns []ignore.Pattern
	info, err := top.Lstat(file)
	switch {
	case errors.Is(err, fs.ErrNotExist):
	case err == nil && (!info.Mode().IsRegular() || info.Size() > limit): // Git reads no links here either
	default:
		data, err := top.ReadFile(file)
		if err != nil {
			return nil, fmt.Errorf("read %s: %w", file, err)
		}
		patterns = parsePatterns(dir, data)
	}
	read[file] = patterns
	return patterns, nil
}

func parsePatterns(dir string, data []byte) (patterns []ignore.Pattern) {
	for line := range strings.Lines(string(data)) {
		if pattern, ok, _ := ignore.Parse(dir, strings.TrimRight(line, "\r\n")); ok { // Git skips invalid patterns.
			patterns = append(patterns, pattern)
		}
	}
	return patterns
}
