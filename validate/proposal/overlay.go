package proposal

import (
	"bytes"
	"io/fs"
	"sync"

	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/validate"
)

// overlay shows the files that a merge would give: a file that the branch changed since the fork as it is on the branch, all
// others as they are on the base. It is for looking up files, not for walking.
type overlay struct {
	fork, base, branch fs.FS
	mu                 sync.Mutex      // configs are rendered concurrently
	known              map[string]bool // whether a file comes from the base
	// folders has the results of Lstat for folders, because each read checks all that are above its file.
	folders sync.Map
}

func newOverlay(fork, base, branch fs.FS) *overlay {
	return &overlay{fork: fork, base: base, branch: branch, known: map[string]bool{}}
}

// fromBase says whether the branch left a file as it was at the fork.
func (o *overlay) fromBase(name string) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	is, known := o.known[name]
	if !known {
		is = sameFile(o.fork, o.branch, name)
		o.known[name] = is
	}
	return is
}

// same says whether a file is the same on the branch and on the base.
func (o *overlay) same(name string) bool { return sameFile(o.branch, o.base, name) }

func (o *overlay) of(name string) fs.FS {
	if o.fromBase(name) {
		return o.base
	}
	return o.branch
}

// Open implements fs.FS.
func (o *overlay) Open(name string) (fs.File, error) { return o.of(name).Open(name) }

// Lstat implements fs.ReadLinkFS. A folder is one wherever it is one.
func (o *overlay) Lstat(name string) (fs.FileInfo, error) {
	if info, known := o.folders.Load(name); known {
		return info.(fs.FileInfo), nil
	}
	for _, tree := range []fs.FS{o.branch, o.base} {
		if info, err := validate.Lstat(tree, name); err == nil && info.IsDir() {
			o.folders.Store(name, info)
			return info, nil
		}
	}
	return validate.Lstat(o.of(name), name)
}

// ReadLink implements fs.ReadLinkFS.
func (o *overlay) ReadLink(name string) (string, error) { return fs.ReadLink(o.of(name), name) }

// sameFile says whether a file is there in both trees with the same content, or in neither.
func sameFile(a, b fs.FS, name string) bool {
	infoA, errA := validate.Lstat(a, name)
	infoB, errB := validate.Lstat(b, name)
	if errA != nil || errB != nil {
		return errA != nil && errB != nil
	}
	if infoA.Mode().Type() != infoB.Mode().Type() {
		return false
	}
	if !infoA.Mode().IsRegular() {
		return infoA.IsDir()
	}
	if infoA.Size() != infoB.Size() || infoA.Size() > schema.MaxRefSize {
		return false
	}
	dataA, errA := fs.ReadFile(a, name)
	dataB, errB := fs.ReadFile(b, name)
	return errA == nil && errB == nil && bytes.Equal(dataA, dataB)
}
