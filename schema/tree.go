package schema

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"

	"ichor.maesh.dev/internal/text/printable"
)

// ReadRef reads the file that ref names, relative to fromFile, and returns its path from the
// repository root and its content. It fails if the reference leaves the repository, crosses a
// symlink, or is not a regular file of at most [MaxRefSize] bytes.
func (f *Fleet) ReadRef(fromFile string, ref FileRef) (name string, data []byte, err error) {
	name, err = resolveRef(fromFile, ref.File)
	if err != nil {
		return "", nil, err
	}
	if f.Tree == nil {
		return name, nil, fmt.Errorf("cannot read %s, referenced by %s: the file was loaded without its repository", printable.Text(name), printable.Text(fromFile))
	}
	data, err = readRegular(f.Tree, name, MaxRefSize)
	if err != nil {
		return name, nil, fmt.Errorf("cannot read %s, referenced by %s: %w", printable.Text(name), printable.Text(fromFile), err)
	}
	return name, data, nil
}

// PrefetchReferences announces that most referenced files will be read, which saves requests to Git.
func (f *Fleet) PrefetchReferences() {
	if tree, can := f.Tree.(prefetcher); can {
		names := slices.Concat(slices.Collect(maps.Values(f.references))...)
		slices.Sort(names)
		tree.Prefetch(slices.Compact(names))
	}
}

// MeantRef suggests a correction for a reference to a missing file: the same path resolved from the
// repository root, or a similarly named file in the same directory. It returns "" if there is none.
func (f *Fleet) MeantRef(fromFile, ref string) string {
	name, err := resolveRef(fromFile, ref)
	if err != nil || f.Tree == nil {
		return ""
	}
	if info, err := lstat(f.Tree, path.Clean(ref)); err == nil && info.Mode().IsRegular() && !strings.HasPrefix(path.Clean(ref), "../") {
		return relativeTo(path.Dir(fromFile), path.Clean(ref))
	}
	entries, err := fs.ReadDir(f.Tree, path.Dir(name))
	if err != nil {
		return ""
	}
	var beside []string
	for _, entry := range entries {
		if entry.Type().IsRegular() {
			beside = append(beside, entry.Name())
		}
	}
	near := Nearest(path.Base(name), beside)
	if near == "" || Nearest(stem(name), []string{stem(near)}) == "" {
		return "" // the ending alone makes no two names alike
	}
	return path.Join(path.Dir(ref), near)
}

// stem is a file's name without its folder and its ending.
func stem(name string) string { return strings.TrimSuffix(path.Base(name), path.Ext(name)) }

// relativeTo gives a path of the repository as it is written in a folder of it.
func relativeTo(folder, name string) string {
	up := ""
	for folder != "." && !strings.HasPrefix(name, folder+"/") {
		folder, up = path.Dir(folder), up+"../"
	}
	if folder != "." {
		name = strings.TrimPrefix(name, folder+"/")
	}
	return up + name
}

// resolveRef gives the path of a reference from the repository's root.
func resolveRef(fromFile, ref string) (string, error) {
	shown := printable.Text(ref)
	switch {
	case ref == "":
		return "", errors.New("the reference is empty; use a path relative to this file")
	case path.IsAbs(ref) || strings.Contains(ref, "\\"):
		return "", fmt.Errorf("%q is not a relative path; use a path relative to this file, with forward slashes", shown)
	case strings.ContainsRune(ref, 0):
		return "", fmt.Errorf("%q contains a NUL byte", shown)
	}
	name := path.Join(path.Dir(fromFile), ref)
	if name == ".." || strings.HasPrefix(name, "../") {
		return "", fmt.Errorf("%q is outside the repository; move the file into it", shown)
	}
	if name == "." || strings.HasSuffix(ref, "/") {
		return "", fmt.Errorf("%q is a directory, not a file", shown)
	}
	if first, _, _ := strings.Cut(name, "/"); strings.EqualFold(first, ".git") {
		return "", fmt.Errorf("%q is in the .git directory, which cannot be referenced", shown)
	}
	return name, nil
}

// readRegular reads a file after looking at each step of the way to it, so that no symlink is followed.
func readRegular(tree fs.FS, name string, limit int64) ([]byte, error) {
	for i := 0; i < len(name); i++ {
		if name[i] != '/' {
			continue
		}
		info, err := lstat(tree, name[:i])
		if err != nil {
			return nil, err
		}
		switch {
		case info.Mode().IsRegular():
			return nil, fmt.Errorf("%s is not a directory", printable.Text(name[:i]))
		case !info.IsDir():
			return nil, notRegular(name[:i], info)
		}
	}
	info, err := lstat(tree, name)
	if err != nil {
		return nil, err
	}
	if !info.Mode().IsRegular() {
		return nil, notRegular(name, info)
	}
	return readBounded(tree, name, limit)
}

func notRegular(name string, info fs.FileInfo) error {
	switch {
	case info.Mode()&fs.ModeSymlink != 0:
		return fmt.Errorf("%s is a symlink, and symlinks are not followed; replace it with the file", printable.Text(name))
	case info.IsDir():
		return fmt.Errorf("%s is a directory, not a file; name a file in it", printable.Text(name))
	default:
		return fmt.Errorf("%s is not a regular file", printable.Text(name))
	}
}

// readBounded reads at most limit bytes, whatever the size that the file claims to have.
func readBounded(tree fs.FS, name string, limit int64) (data []byte, err error) {
	file, err := tree.Open(name)
	if err != nil {
		return nil, plainPathError(err)
	}
	defer func() { err = errors.Join(err, file.Close()) }()
	size := int64(0)
	if info, err := file.Stat(); err == nil {
		size = info.Size()
	}
	if size > limit {
		return nil, tooLarge(size, limit)
	}
	// Room for what the file says that it holds, and for the read that finds its end.
	content := bytes.NewBuffer(make([]byte, 0, size+bytes.MinRead))
	if _, err := content.ReadFrom(io.LimitReader(file, limit+1)); err != nil {
		return nil, plainPathError(err)
	}
	data = content.Bytes()
	if int64(len(data)) > limit {
		return nil, tooLarge(int64(len(data)), limit)
	}
	return data, nil
}

func tooLarge(size, limit int64) error {
	return fmt.Errorf("the file has at least %d bytes, and the limit is %d", size, limit)
}

// lstat looks at a name without following a symlink, in a tree that need not know how to.
func lstat(tree fs.FS, name string) (fs.FileInfo, error) {
	if _, ok := tree.(fs.ReadLinkFS); ok {
		info, err := fs.Lstat(tree, name)
		return info, plainPathError(err)
	}
	if name == "." {
		info, err := fs.Stat(tree, name)
		return info, plainPathError(err)
	}
	entries, err := fs.ReadDir(tree, path.Dir(name))
	if err != nil {
		return nil, plainPathError(err)
	}
	for _, entry := range entries {
		if entry.Name() == path.Base(name) {
			return entry.Info()
		}
	}
	return nil, fs.ErrNotExist
}

// plainPathError leaves the path out of an error: the caller names it, and a temporary folder's name helps nobody.
func plainPathError(err error) error {
	if pathError, ok := errors.AsType[*fs.PathError](err); ok {
		return pathError.Err
	}
	return err
}
