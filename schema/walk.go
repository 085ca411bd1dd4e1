package schema

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"

	"ichor.maesh.dev/internal/file/ignore"
	"ichor.maesh.dev/internal/text/printable"
)

// IgnoreFile is the name of the file that lists paths to skip, in gitignore syntax. It may be in
// any directory and applies to that directory's subtree.
const IgnoreFile = ".ichorignore"

// walker finds the YAML files under the roots.
type walker struct {
	tree    fs.FS
	entries int
	seen    map[string]bool
	// ignored holds the patterns that hold in a folder: its own behind those of the folders around it.
	ignored map[string][]ignore.Pattern
	files   []string
	// links and encrypted are the symlinks and the encrypted files that are not ignored.
	links, encrypted []string
	problems         []located
}

// errTooMany ends a walk.
var errTooMany = fmt.Errorf("the roots contain more than %d files and directories; use fewer roots", maxEntries)

// encryptedExtension ends the name of a file that is encrypted with age.
const encryptedExtension = ".age"

// walkRoots lists every YAML file under the roots, each once, in the order of the roots and then of their paths.
// Symlinks, names that begin with a dot, and what an ignore file names are left out.
func walkRoots(tree fs.FS, roots []string) *walker {
	w := &walker{tree: tree, seen: map[string]bool{}, ignored: map[string][]ignore.Pattern{}}
	for _, root := range roots {
		at := Position{File: root}
		name, err := cleanRoot(root)
		if err == nil {
			at.File = name
			err = w.root(name)
		}
		if err != nil {
			w.problems = append(w.problems, located{at, err.Error()})
		}
		if errors.Is(err, errTooMany) {
			break
		}
	}
	return w
}

func cleanRoot(root string) (string, error) {
	name := path.Clean("./" + root)
	if path.IsAbs(root) || name == ".." || strings.HasPrefix(name, "../") || strings.Contains(root, "\\") {
		return "", fmt.Errorf("the root %s is not inside the repository; use a path relative to the top of the repository", shown(root))
	}
	return name, nil
}

// root walks a folder, or takes a file.
func (w *walker) root(name string) error {
	info, err := w.plainPath(name)
	if err != nil {
		return err
	}
	if !info.IsDir() {
		if !isYAML(name) {
			return fmt.Errorf("the root %s is neither a directory nor a YAML file", printable.Text(name))
		}
		w.take(name)
		return nil
	}
	if err := w.readIgnores(name); err != nil {
		return err
	}
	return w.folder(name, 0)
}

// plainPath looks at a root and at each folder on the way to it.
func (w *walker) plainPath(name string) (fs.FileInfo, error) {
	for i := 0; i < len(name); i++ {
		if name[i] != '/' {
			continue
		}
		if info, err := lstat(w.tree, name[:i]); err == nil && !info.IsDir() {
			return nil, notRegular(name[:i], info)
		}
	}
	info, err := lstat(w.tree, name)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, fmt.Errorf("%s does not exist in the repository; correct --path, or the saved one with 'ichor config set path DIR'", printable.Text(name))
	case err != nil:
		return nil, fmt.Errorf("cannot read %s: %w", printable.Text(name), err)
	case !info.IsDir() && !info.Mode().IsRegular():
		return nil, notRegular(name, info)
	}
	return info, nil
}

// readIgnores reads the ignore files of the folders around a root. Those below it are read on the way.
func (w *walker) readIgnores(root string) error {
	for _, folder := range parents(root) {
		if err := w.readIgnore(folder); err != nil {
			return err
		}
	}
	return nil
}

// parents lists the folders around a name, from the top.
func parents(name string) []string {
	if name == "." {
		return nil
	}
	all := []string{"."}
	for i := range len(name) {
		if name[i] == '/' {
			all = append(all, name[:i])
		}
	}
	return all
}

func (w *walker) readIgnore(folder string) error {
	if _, done := w.ignored[folder]; done {
		return nil
	}
	var patterns []ignore.Pattern
	if folder != "." {
		patterns = w.ignored[path.Dir(folder)]
	}
	own, err := readIgnore(w.tree, folder)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("cannot read %s: %w", printable.Text(path.Join(folder, IgnoreFile)), err)
	}
	w.ignored[folder] = append(slices.Clip(patterns), own...)
	return nil
}

// folder walks a folder.
func (w *walker) folder(name string, depth int) error {
	if w.seen[name] {
		return nil
	}
	w.seen[name] = true
	if depth > maxFolders {
		return fmt.Errorf("directories are nested more than %d deep at %s", maxFolders, cut(name))
	}
	entries, err := fs.ReadDir(w.tree, name)
	if err != nil {
		return fmt.Errorf("cannot read the directory %s: %w", printable.Text(name), plainPathError(err))
	}
	if w.entries += len(entries); w.entries > maxEntries {
		return errTooMany
	}
	if err := w.readOwnIgnore(name, entries); err != nil {
		return err
	}
	for _, entry := range entries {
		if strings.HasPrefix(entry.Name(), ".") {
			continue
		}
		here := path.Join(name, entry.Name())
		if ignore.Match(w.ignored[name], here, entry.IsDir()) {
			continue
		}
		switch {
		case entry.IsDir():
			if err := w.folder(here, depth+1); err != nil {
				return err
			}
		case entry.Type().IsRegular() && isYAML(here):
			w.take(here)
		case path.Ext(here) == encryptedExtension:
			w.encrypted = append(w.encrypted, here)
		case entry.Type()&fs.ModeSymlink != 0 && !ignore.Match(w.ignored[name], here, true):
			w.links = append(w.links, here)
		}
	}
	return nil
}

// readOwnIgnore reads a folder's ignore file only if the folder lists one, since most don't.
func (w *walker) readOwnIgnore(folder string, entries []fs.DirEntry) error {
	if slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return e.Name() == IgnoreFile }) {
		return w.readIgnore(folder)
	}
	if _, known := w.ignored[folder]; !known && folder != "." {
		w.ignored[folder] = w.ignored[path.Dir(folder)]
	}
	return nil
}

func (w *walker) take(name string) {
	if !w.seen[name] {
		w.seen[name] = true
		w.files = append(w.files, name)
	}
}

func isYAML(name string) bool {
	extension := path.Ext(name)
	return extension == ".yaml" || extension == ".yml"
}

// readIgnore reads a folder's ignore file, if there is one.
func readIgnore(tree fs.FS, folder string) ([]ignore.Pattern, error) {
	data, err := readRegular(tree, path.Join(folder, IgnoreFile), maxIgnoreSize)
	if err != nil {
		return nil, err
	}
	var patterns []ignore.Pattern
	for i, line := range bytes.Split(data, []byte("\n")) {
		p, ok, err := ignore.Parse(folder, strings.TrimSuffix(string(line), "\r"))
		if err != nil {
			return nil, fmt.Errorf("line %d: invalid pattern %s", i+1, shown(string(bytes.TrimSpace(line))))
		}
		if ok {
			patterns = append(patterns, p)
		}
		if len(patterns) > maxIgnoreLines {
			return nil, fmt.Errorf("it has more than %d patterns", maxIgnoreLines)
		}
	}
	return patterns, nil
}
