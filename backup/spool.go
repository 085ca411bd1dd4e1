package backup

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/gofrs/flock"

	"ichor.maesh.dev/internal/file/diskspace"
)

// spoolPrefix starts the name of everything in a spool folder.
const spoolPrefix = "ichor-spool-"

// lockName is the file in a folder of a spool that its process holds locked.
const lockName = ".lock"

// Spool is a private directory for data too large for memory. Its files are deleted on Close, and
// also on a crash if the operating system can unlink open files. Its subdirectories are deleted on
// Close, or by the next [OpenSpool] after a crash.
type Spool struct {
	dir string
	// free asks how much room the disk has.
	free func(dir string) (int64, error)
}

// keptFree is what a snapshot on its way leaves free on the disk, and roomEvery after how many bytes of it that is asked: a machine that
// sends without end must not fill the disk on which the agent keeps what it remembers of every cluster.
const (
	keptFree  = 512 << 20
	roomEvery = 64 << 20
)

// OpenSpool creates dir with mode 0700 if needed and removes what exited processes left there. An
// existing directory may be shared and keeps its permissions; spooled data is always readable only
// by the current user.
func OpenSpool(dir string) (*Spool, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("spool: creating the directory: %w", err)
	}
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, fmt.Errorf("spool: %w", err)
	}
	for _, entry := range entries {
		if !strings.HasPrefix(entry.Name(), spoolPrefix) {
			continue
		}
		err := sweep(filepath.Join(dir, entry.Name()))
		if err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, fs.ErrPermission) { // what isn't ours is left alone
			return nil, fmt.Errorf("spool: removing leftover files: %w", err)
		}
	}
	return &Spool{dir: dir, free: diskspace.Free}, nil
}

// sweep removes a file, or a folder that no process holds. A folder without a lock may be one that is just being made.
func sweep(path string) error {
	info, err := os.Lstat(path)
	if err != nil {
		return err
	}
	if info.IsDir() {
		held, err := isLocked(filepath.Join(path, lockName))
		switch {
		case errors.Is(err, fs.ErrNotExist):
			if time.Since(info.ModTime()) < time.Minute {
				return nil
			}
		case err != nil, held:
			return err
		}
	}
	return os.RemoveAll(path)
}

// isLocked reports whether a process holds a lock file. Anything but a regular file counts as
// missing, because opening a pipe would block.
func isLocked(path string) (bool, error) {
	if info, err := os.Lstat(path); err != nil || !info.Mode().IsRegular() {
		return false, errors.Join(err, fs.ErrNotExist)
	}
	lock := flock.New(path, flock.SetFlag(os.O_RDONLY))
	free, err := lock.TryLock()
	return !free, errors.Join(err, lock.Close())
}

// Free returns the available disk space in bytes.
func (s *Spool) Free() (int64, error) {
	free, err := s.free(s.dir)
	if err != nil {
		return 0, fmt.Errorf("spool: %w", err)
	}
	return free, nil
}

// Need returns an error if fewer than bytes are free. The error names the task as work, such as
// "the drill".
func (s *Spool) Need(work string, bytes int64) error {
	free, err := s.Free()
	if err == nil && free < bytes {
		err = fmt.Errorf("%s needs %d MiB of disk, but the spool directory has %d MiB free; free up space, or use "+
			"another directory", work, bytes>>20+1, free>>20)
	}
	return err
}

// Folder creates a temporary directory for files that need a path. Closing it deletes it and its
// contents.
func (s *Spool) Folder() (*SpoolFolder, error) {
	dir, err := os.MkdirTemp(s.dir, spoolPrefix+"*") // 0700
	if err != nil {
		return nil, fmt.Errorf("spool: %w", err)
	}
	f := &SpoolFolder{Dir: dir, lock: flock.New(filepath.Join(dir, lockName), flock.SetFlag(os.O_CREATE|os.O_RDWR))}
	if _, err := f.lock.TryLock(); err != nil {
		return nil, fmt.Errorf("spool: %w", errors.Join(err, f.Close()))
	}
	// A killed process leaves a decrypted snapshot here, and the spool may be in a Git working tree.
	if err := os.WriteFile(filepath.Join(dir, ".gitignore"), []byte("*\n"), 0o600); err != nil {
		return nil, fmt.Errorf("spool: %w", errors.Join(err, f.Close()))
	}
	return f, nil
}

// SpoolFolder is a temporary directory in a [Spool].
type SpoolFolder struct {
	// Dir is its path.
	Dir  string
	lock *flock.Flock
}

// Write copies content to a new file in the directory and returns its path. Read errors are
// returned unwrapped; all others are disk errors.
func (f *SpoolFolder) Write(name string, content io.Reader) (path string, err error) {
	path = filepath.Join(f.Dir, name)
	file, err := os.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return "", fmt.Errorf("spool: %w", err)
	}
	source := &origin{reader: content}
	_, err = io.Copy(file, source)
	if err = errors.Join(err, file.Close()); source.err != nil {
		return "", source.err
	}
	if err != nil {
		return "", fmt.Errorf("spool: writing the snapshot to disk: %w; free up space in the spool directory", err)
	}
	return path, nil
}

// Close deletes the directory and its contents.
func (f *SpoolFolder) Close() error {
	err := os.RemoveAll(f.Dir)
	if f.lock != nil {
		err = errors.Join(err, f.lock.Close())
	}
	if err != nil { // where an open file keeps its folder
		err = os.RemoveAll(f.Dir)
	}
	return err
}

// File creates an empty temporary file that is deleted on Close.
func (s *Spool) File() (*SpoolFile, error) {
	file, err := os.CreateTemp(s.dir, spoolPrefix+"*") // 0600
	if err != nil {
		return nil, fmt.Errorf("spool: %w", err)
	}
	// Where an open file can't lose its name (Windows), Close removes it.
	named := os.Remove(file.Name()) != nil
	return &SpoolFile{File: file, named: named}, nil
}

// SpoolFile is a file of a [Spool].
type SpoolFile struct {
	*os.File
	named bool
}

// Close closes and deletes the file.
func (f *SpoolFile) Close() error {
	err := f.File.Close()
	if f.named {
		err = errors.Join(err, os.Remove(f.Name()))
	}
	return err
}
