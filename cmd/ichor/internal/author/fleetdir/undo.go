package fleetdir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
)

// undoing remembers what was made, to take it away again.
type undoing struct{ made []string }

func (u *undoing) run() {
	for _, name := range slices.Backward(u.made) {
		_ = os.Remove(name) // a folder goes only if it is empty
	}
}

func (u *undoing) write(name string, data []byte, mode fs.FileMode) error {
	if _, err := os.Lstat(name); err == nil {
		return &fs.PathError{Op: "write", Path: name, Err: fs.ErrExist}
	}
	err := writeNew(name, data, mode)
	if !errors.Is(err, fs.ErrExist) { // who made it meanwhile keeps it
		u.made = append(u.made, name)
	}
	return err
}

// makeFolder makes a folder and those above it.
func (u *undoing) makeFolder(name string) error {
	if info, err := os.Stat(name); err == nil {
		if !info.IsDir() {
			return fmt.Errorf("%s is not a directory", name)
		}
		return nil
	}
	if err := u.makeFolder(filepath.Dir(name)); err != nil {
		return err
	}
	if err := os.Mkdir(name, 0o755); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	u.made = append(u.made, name)
	return nil
}

// writeNew writes a file that isn't there yet, whole.
func writeNew(name string, data []byte, mode fs.FileMode) error {
	if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
		return err
	}
	file, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, mode)
	if err != nil {
		return err
	}
	if _, err := file.Write(data); err != nil {
		_ = file.Close()
		_ = os.Remove(name)
		return err
	}
	return errors.Join(file.Sync(), file.Close())
}
