package gitsource

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"
)

// HiddenBy is why 'git add' leaves a file out. One of its fields is set.
type HiddenBy struct {
	// Rule describes the ignore rule, with its file and line if git is installed.
	Rule string
	// Submodule is the directory of the submodule or nested repository that has the file.
	Submodule string
}

// Hidden returns the names that 'git add' would leave out of a commit. Names are slash-separated
// and relative to the checkout root.
func (c *Checkout) Hidden(names []string) (map[string]HiddenBy, error) {
	files, err := c.repository.trackedFiles()
	if err != nil {
		return nil, fmt.Errorf("read the index of the checkout %s: %w", c.Dir, err)
	}
	tracked := make(map[string]bool, len(files))
	for _, name := range files {
		tracked[name] = true
	}
	hidden := map[string]HiddenBy{}
	untracked := map[string][]string{}
	for _, name := range names {
		if !tracked[name] && fs.ValidPath(name) {
			untracked[path.Dir(name)] = append(untracked[path.Dir(name)], name)
		}
	}
	var candidates []string
	for dir, inside := range untracked {
		submodule, exists := c.submoduleAround(dir, tracked)
		if submodule != "" {
			for _, name := range inside {
				hidden[name] = HiddenBy{Submodule: submodule}
			}
		} else if exists {
			candidates = append(candidates, inside...)
		}
	}
	if len(candidates) == 0 {
		return hidden, nil
	}
	return hidden, c.addIgnored(hidden, candidates)
}

// submoduleAround returns the other repository that contains dir, if any. exists is false for a path
// through a symlink or a missing directory, about which git cannot be asked.
func (c *Checkout) submoduleAround(dir string, tracked map[string]bool) (submodule string, exists bool) {
	if dir == "." {
		return "", true
	}
	if outer, exists := c.submoduleAround(path.Dir(dir), tracked); outer != "" || !exists {
		return outer, exists
	}
	full := filepath.Join(c.Dir, filepath.FromSlash(dir))
	if info, err := os.Lstat(full); err != nil || !info.IsDir() {
		return "", false
	}
	// The only directories in the index are submodules.
	if _, err := os.Lstat(filepath.Join(full, ".git")); err == nil || tracked[dir] {
		return dir, true
	}
	return "", true
}

// addIgnored prefers git, which also knows the user's global rules.
func (c *Checkout) addIgnored(hidden map[string]HiddenBy, untracked []string) error {
	r, hasGit := c.repository.(gitRepository)
	if !hasGit {
		ignored, err := c.LeftOut(untracked)
		for name, is := range ignored {
			if is {
				hidden[name] = HiddenBy{Rule: "a rule in .gitignore or .git/info/exclude"}
			}
		}
		return err
	}
	// The prefix keeps git from reading a leading colon as a pathspec.
	input := "./" + strings.Join(untracked, "\x00./") + "\x00"
	out, err := r.git.run(context.Background(), []byte(input), "check-ignore", "--no-index", "--verbose", "-z", "--stdin")
	if err != nil && !errors.Is(err, errNoMatch) {
		return err
	}
	for fields := strings.Split(out, "\x00"); len(fields) >= 4; fields = fields[4:] {
		file, line, pattern, name := fields[0], fields[1], fields[2], fields[3]
		if !strings.HasPrefix(pattern, "!") {
			hidden[path.Clean(name)] = HiddenBy{Rule: fmt.Sprintf("%s:%s: %s", file, line, pattern)}
		}
	}
	return nil
}
