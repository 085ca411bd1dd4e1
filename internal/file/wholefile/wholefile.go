// Package wholefile writes a file completely or not at all.
package wholefile

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"runtime"
)

// Prefix, followed by digits, names a file that is being written. Only a killed process leaves one.
const Prefix = ".ichor-"

// Write replaces a file with one of mode 0600, and makes the change last through a power failure.
func Write(name string, data []byte) error {
	if err := Save(name, data, 0o600, true); err != nil {
		return err
	}
	return SyncFolder(filepath.Dir(name))
}

// Save atomically writes a file. Unless replace is set, it fails with [os.ErrExist] if the file exists.
func Save(name string, data []byte, mode os.FileMode, replace bool) error {
	return SaveStream(name, mode, replace, func(w io.Writer) error {
		_, err := w.Write(data)
		return err
	})
}

// SaveStream is like [Save] for streamed content. If write fails, no file is left. With replace, a
// special file such as /dev/stdout is written to directly.
func SaveStream(name string, mode os.FileMode, replace bool, write func(io.Writer) error) error {
	if replace && isSpecial(name) {
		file, err := os.OpenFile(name, os.O_WRONLY, 0)
		if err != nil {
			return err
		}
		return errors.Join(write(file), file.Close())
	}
	temporary, err := os.CreateTemp(filepath.Dir(name), Prefix+"*")
	if err != nil {
		return err
	}
	defer os.Remove(temporary.Name())
	defer temporary.Close()
	// CreateTemp has set 0600, and some network file systems refuse to set a mode.
	if mode != 0o600 {
		if err := temporary.Chmod(mode); err != nil {
			return err
		}
	}
	if err := write(temporary); err != nil {
		return err
	}
	if err := errors.Join(temporary.Sync(), temporary.Close()); err != nil {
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

func isSpecial(name string) bool {
	info, err := os.Stat(name)
	return err == nil && !info.Mode().IsRegular() && !info.IsDir()
}

// SyncFolder makes a rename in a folder last. Windows keeps one without it, and can't.
func SyncFolder(folder string) error {
	if runtime.GOOS == "windows" {
		return nil
	}
	file, err := os.Open(folder)
	if err != nil {
		return err
	}
	return errors.Join(file.Sync(), file.Close())
}
