package validate_test

import (
	"io/fs"
	"sync"
	"testing/fstest"
)

// identifiedTree uses each file's content as its content ID, and records what is opened.
type identifiedTree struct {
	fstest.MapFS
	opened *sync.Map
}

func (t identifiedTree) ContentID(name string) string { return string(t.MapFS[name].Data) }

func (t identifiedTree) Open(name string) (fs.File, error) {
	t.opened.Store(name, true)
	return t.MapFS.Open(name)
}
