package wholefile

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/gofrs/flock"
)

// Save atomically writes a file in a directory that belongs to the user. Unless replace is set, it
// fails with [os.ErrExist] if the file exists.
func Save(name string, data []byte, mode os.FileMode, replace bool) error {
	return SaveStream(name, mode, replace, func(w io.Writer) error {
		_, err := w.Write(data)
		return err
	})
}

// temporaryPrefix, followed by digits, names a file that Save is writing.
const temporaryPrefix = ".ichor-"

// TemporaryPattern matches those names, in the syntax of gitignore.
const TemporaryPattern = temporaryPrefix + "[0-9]*"

// staleAfter protects temporary files that are not yet locked, or unlocked and not yet renamed.
const staleAfter = time.Minute

// sweepTemporary removes the temporary files of killed processes.
func sweepTemporary(folder string, now time.Time) {
	left, _ := filepath.Glob(filepath.Join(globEscaper.Replace(folder), temporaryPrefix+"*")) // the pattern is valid
	for _, name := range left {
		info, err := os.Lstat(name)
		digits := strings.Trim(filepath.Base(name)[len(temporaryPrefix):], "0123456789") == ""
		if err != nil || !digits || !info.Mode().IsRegular() || now.Sub(info.ModTime()) < staleAfter {
			continue
		}
		lock := flock.New(name, flock.SetFlag(os.O_RDWR))
		free, err := lock.TryLock()
		_ = lock.Close()
		if free && err == nil {
			_ = os.Remove(name)
		}
	}
}

var globEscaper = strings.NewReplacer("*", "[*]", "?", "[?]", "[", "[[]")

// SaveStream is like [Save] for streamed content. If write fails, no file is left. With replace, a
// special file such as /dev/stdout is written to directly.
func SaveStream(name string, mode os.FileMode, replace bool, write func(io.Writer) error) error {
	if info, err := os.Stat(name); replace && err == nil && !info.Mode().IsRegular() && !info.IsDir() {
		file, err := os.OpenFile(name, os.O_WRONLY, 0)
		if err != nil {
			return err
		}
		return errors.Join(write(file), file.Close())
	}
	sweepTemporary(filepath.Dir(name), time.Now())
	temporary, err := os.CreateTemp(filepath.Dir(name), temporaryPrefix+"*") // 0600
	if err != nil {
		return err
	}
	lockTemporary(temporary)
	defer func() {
		temporary.Close()
		os.Remove(temporary.Name())
	}()
	if err := temporary.Chmod(mode); err != nil {
		return err
	}
	if err := write(temporary); err != nil {
		return err
	}
	if err := temporary.Sync(); err != nil {
		return err
	}
	if err := temporary.Close(); err != nil {
		return err
	}
	if replace {
		return os.Rename(temporary.Name(), name)
	}
	if err := os.Link(temporary.Name(), name); err == nil || errors.Is(err, os.ErrExist) {
		return err
	}
	// Without hard links, only a non-atomic check is possible.
	if _, err := os.Lstat(name); err == nil {
		return os.ErrExist
	}
	return os.Rename(temporary.Name(), name)
}
