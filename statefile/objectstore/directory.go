package objectstore

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"ichor.maesh.dev/statefile/internal/netfs"
)

// staleTemp is the age at which a temporary file is taken to be left by a killed process.
const staleTemp = time.Hour

// Directory stores objects of any size in files, as a [Bucket] does in S3. It stores no metadata.
// The ETags of Stat and List are modification times, so that they need not read a large file.
//
// On a network file system it takes no locks, so write conditions only hold within one process.
type Directory struct{ *folderStore }

// OpenDirectory opens the slash-separated path name below root. Nothing outside root is accessed,
// even through a symbolic link. Neither is created, because it may be on a volume that is not mounted.
func OpenDirectory(root, name string) (*Directory, error) {
	root, err := filepath.Abs(root)
	if err != nil {
		return nil, err
	}
	outer, err := os.OpenRoot(root)
	if err != nil {
		return nil, err
	}
	defer func() { _ = outer.Close() }()
	full := filepath.Join(root, filepath.FromSlash(name))
	inner, err := outer.OpenRoot(filepath.FromSlash(name))
	if err != nil {
		return nil, fmt.Errorf("open %s: %w", full, errors.Unwrap(err))
	}
	if resolved, err := filepath.EvalSymlinks(full); err == nil {
		full = resolved
	}
	store := newFolderStore(full, inner)
	store.network = netfs.Name(full) != ""
	return &Directory{store}, nil
}

// Location omits the host for a network file system, which several agents may share.
func (d *Directory) Location() string {
	if d.network {
		return "file://" + filepath.ToSlash(d.path)
	}
	return d.folderStore.Location()
}

// ProbeConditions returns [ErrPermission] if the directory cannot be written, and otherwise
// [ErrNoConditions]: another host may write to it over the network, without the lock.
func (d *Directory) ProbeConditions(ctx context.Context, key string) error {
	if _, err := d.Put(ctx, key, nil, If{}); err != nil {
		return err
	}
	_ = d.Delete(ctx, key) // A leftover is harmless.
	return ErrNoConditions
}

func timeTag(modified time.Time) string { return strconv.FormatInt(modified.UnixNano(), 16) }

// List implements [Store].
func (d *Directory) List(ctx context.Context, prefix, after string, fn func(ObjectInfo) error) error {
	return d.folderStore.List(ctx, prefix, after, func(o ObjectInfo) error {
		o.ETag = timeTag(o.Modified)
		return fn(o)
	})
}

// Stat returns the attributes of a regular file. Like List, it treats anything else as absent.
func (d *Directory) Stat(ctx context.Context, key string) (Stat, error) {
	if err := checkCall(ctx, key); err != nil {
		return Stat{}, err
	}
	info, err := d.root.Lstat(filepath.FromSlash(key))
	if err == nil && !info.Mode().IsRegular() {
		err = ErrNotFound
	}
	if err != nil {
		return Stat{}, fmt.Errorf("checking %s: %w", d.name(key), DescribeFileError(err))
	}
	return Stat{Size: info.Size(), ETag: timeTag(info.ModTime()), Modified: info.ModTime()}, nil
}

// Download streams a file.
func (d *Directory) Download(ctx context.Context, key string) (io.ReadCloser, Stat, error) {
	stat, err := d.Stat(ctx, key)
	if err != nil {
		return nil, Stat{}, err
	}
	file, err := d.root.Open(filepath.FromSlash(key))
	if err != nil {
		return nil, Stat{}, fmt.Errorf("reading %s: %w", d.name(key), DescribeFileError(err))
	}
	return cancelable{file, ctx.Err}, stat, nil
}

// Upload atomically stores a file under an unused key, and reads it back. An existing file with
// the same content counts as success, and one with other content is an [ErrConflict].
func (d *Directory) Upload(ctx context.Context, key string, content *io.SectionReader, _ map[string]string) (Stat, error) {
	source := func() io.Reader {
		return cancelable{io.NopCloser(io.NewSectionReader(content, 0, content.Size())), ctx.Err}
	}
	if _, err := d.Stat(ctx, key); errors.Is(err, ErrNotFound) {
		d.removeStaleTemps()
		if err := d.replace(key, source()); err != nil {
			return Stat{}, fmt.Errorf("writing %s: %w", d.name(key), err)
		}
	}
	stored, stat, err := d.Download(ctx, key)
	if err != nil {
		return Stat{}, err
	}
	defer func() { _ = stored.Close() }()
	same, err := sameContent(source(), stored)
	if err == nil && !same {
		err = fmt.Errorf("the file has other content: %w", ErrConflict)
	}
	if err != nil {
		return Stat{}, fmt.Errorf("verifying %s: %w", d.name(key), err)
	}
	return stat, nil
}

// sameContent compares two streams, which is several times faster than hashing them.
func sameContent(a, b io.Reader) (bool, error) {
	const chunk = 256 << 10
	var fromA, fromB bytes.Buffer
	for {
		fromA.Reset()
		fromB.Reset()
		if _, err := fromA.ReadFrom(io.LimitReader(a, chunk)); err != nil {
			return false, err
		}
		if _, err := fromB.ReadFrom(io.LimitReader(b, chunk)); err != nil {
			return false, err
		}
		if !bytes.Equal(fromA.Bytes(), fromB.Bytes()) {
			return false, nil
		}
		if fromA.Len() < chunk {
			return true, nil
		}
	}
}

func (d *Directory) removeStaleTemps() {
	names, _ := fs.Glob(d.root.FS(), tempPrefix+"*") // The pattern is valid.
	for _, name := range names {
		if info, err := d.root.Lstat(name); err == nil && time.Since(info.ModTime()) > staleTemp {
			_ = d.root.Remove(name)
		}
	}
}

// Remove deletes a file if it exists.
func (d *Directory) Remove(ctx context.Context, key string) error { return d.Delete(ctx, key) }

// cancelable stops reading once err returns an error.
type cancelable struct {
	io.ReadCloser
	err func() error
}

func (c cancelable) Read(p []byte) (int, error) {
	if err := c.err(); err != nil {
		return 0, err
	}
	return c.ReadCloser.Read(p)
}
