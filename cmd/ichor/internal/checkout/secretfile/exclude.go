package secretfile

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/internal/file/wholefile"
)

// Exclude adds a file to .git/info/exclude if it is in a Git working tree. It fails if Git would
// commit the file anyway. The file need not exist, but its directory must.
func Exclude(name string) error {
	if info, err := os.Stat(name); err == nil && !info.Mode().IsRegular() {
		return nil // Git stores no device or pipe.
	}
	checkout, relative, err := locate(name)
	if checkout == nil {
		return err
	}
	refuse := func(why string) error {
		return fmt.Errorf("%s holds a secret, but %s; use a path outside the repository %s", name, why, checkout.Dir)
	}
	tracked, err := checkout.Tracks(relative)
	if err != nil {
		return err
	}
	if tracked {
		return refuse("Git tracks that file")
	}
	if strings.ContainsAny(relative, "\r\n") {
		return refuse("Git cannot ignore a name with a line break")
	}
	// A killed process leaves its temporary file, which holds the secret too.
	appendErr := appendPatterns(checkout.ExcludeFile(), wholefile.Prefix+"[0-9]*", "/"+patternEscaper.Replace(relative))
	ignored, err := checkout.LeftOut([]string{relative})
	switch {
	case err != nil:
		return err
	case ignored[relative]:
		return nil
	case appendErr != nil:
		return refuse(fmt.Sprintf("it cannot be excluded from commits (%v)", appendErr))
	}
	return refuse("a rule with ! in .gitignore or .git/info/exclude makes Git commit it")
}

// locate returns the checkout that has a file, and the file's name in it. The checkout is nil if there is none.
func locate(name string) (*gitsource.Checkout, string, error) {
	// The name is not cleaned first, because ".." after a symbolic link leads to the parent of its target.
	dir, base := filepath.Split(name)
	if !filepath.IsAbs(dir) {
		current, err := os.Getwd()
		if err != nil {
			return nil, "", err
		}
		dir = current + string(filepath.Separator) + dir
	}
	dir, err := filepath.EvalSymlinks(dir)
	if err != nil {
		return nil, "", err
	}
	checkout, err := gitsource.OpenCheckout(dir)
	if errors.Is(err, gitsource.ErrNoCheckout) {
		return nil, "", nil
	}
	if err != nil {
		return nil, "", fmt.Errorf("cannot tell whether Git would commit %s: %w", name, err)
	}
	relative, err := filepath.Rel(checkout.Dir, filepath.Join(dir, base))
	if err != nil {
		return nil, "", err
	}
	return checkout, filepath.ToSlash(relative), nil
}

// patternEscaper makes a path match only itself.
var patternEscaper = strings.NewReplacer(`\`, `\\`, "*", `\*`, "?", `\?`, "[", `\[`, " ", `\ `)

// appendPatterns adds the lines that a file lacks. It appends, so concurrent commands lose no line.
func appendPatterns(file string, patterns ...string) error {
	old, err := os.ReadFile(file)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	lines := strings.Split(string(old), "\n")
	added := ""
	for _, pattern := range patterns {
		if !slices.Contains(lines, pattern) {
			added += pattern + "\n"
		}
	}
	if added == "" {
		return nil
	}
	if lines[len(lines)-1] != "" {
		added = "\n" + added
	}
	if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
		return err
	}
	out, err := os.OpenFile(file, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o644)
	if err != nil {
		return err
	}
	_, err = out.WriteString(added)
	return errors.Join(err, out.Close())
}
