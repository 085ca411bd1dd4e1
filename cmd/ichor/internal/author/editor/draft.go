package editor

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/gofrs/flock"

	"ichor.maesh.dev/cmd/ichor/internal/checkout/localpath"
)

// A draft's directory has a lock, and a directory for the text that is created once the lock is held.
const (
	draftPrefix = "ichor-edit-"
	lockName    = "lock"
	textFolder  = "text"
)

// draft is a plaintext file in a private directory, which also takes the editor's swap and backup files.
type draft struct {
	dir, file string
	lock      *flock.Flock
}

// draftParents prefers the user's runtime directory, which is in memory.
func draftParents(getenv func(string) string) []string {
	if dir := getenv("XDG_RUNTIME_DIR"); filepath.IsAbs(dir) {
		return []string{dir, os.TempDir()}
	}
	return []string{os.TempDir()}
}

// newDraft uses the first parent that is writable. After su, the runtime directory is another user's.
func newDraft(parents []string, name string, text []byte) (d *draft, err error) {
	for _, parent := range parents {
		removeAbandoned(parent)
	}
	for _, parent := range parents {
		if d, err = newDraftIn(parent, name, text); err == nil {
			break
		}
	}
	return d, err
}

func newDraftIn(parent, name string, text []byte) (*draft, error) {
	dir, err := os.MkdirTemp(parent, draftPrefix)
	if err != nil {
		return nil, err
	}
	d := &draft{dir: dir, file: filepath.Join(dir, textFolder, name), lock: flock.New(filepath.Join(dir, lockName))}
	if err := d.write(text); err != nil {
		return nil, errors.Join(err, d.remove())
	}
	return d, nil
}

func (d *draft) write(text []byte) error {
	if err := d.lock.Lock(); err != nil {
		return err
	}
	if err := os.Mkdir(filepath.Dir(d.file), 0o700); err != nil {
		return err
	}
	return os.WriteFile(d.file, text, 0o600)
}

func (d *draft) remove() error {
	_ = d.lock.Close() // Windows cannot remove an open file.
	if err := os.RemoveAll(d.dir); err != nil {
		return fmt.Errorf("%s may still contain plaintext; delete it: %w", d.dir, err)
	}
	return nil
}

// removeAbandoned removes the drafts of processes that were killed or lost power.
func removeAbandoned(parent string) {
	entries, _ := os.ReadDir(parent) // Creating the next draft reports a bad directory.
	for _, entry := range entries {
		dir := filepath.Join(parent, entry.Name())
		if !entry.IsDir() || !strings.HasPrefix(entry.Name(), draftPrefix) || !localpath.Exists(filepath.Join(dir, textFolder)) {
			continue
		}
		lock := flock.New(filepath.Join(dir, lockName), flock.SetFlag(os.O_RDWR))
		free, err := lock.TryLock()
		_ = lock.Close()
		if free && err == nil {
			_ = os.RemoveAll(dir)
		}
	}
}
