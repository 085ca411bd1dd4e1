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

// draftParent prefers the user's runtime directory, which is in memory, unless TMPDIR is set.
func draftParent(getenv func(string) string) string {
	if dir := getenv("XDG_RUNTIME_DIR"); getenv("TMPDIR") == "" && localpath.Exists(dir) {
		return dir
	}
	return os.TempDir()
}

func newDraft(parent, name string, text []byte) (*draft, error) {
	removeAbandoned(parent)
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
