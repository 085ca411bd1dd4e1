// Package filecache keeps results that were derived from files, so that the files that a commit
// leaves unchanged are not processed again.
package filecache

import (
	"crypto/sha1"
	"encoding/hex"
	"fmt"
	"io/fs"
	"sync"
)

// Identifier is a file system that can identify a file's content without reading it.
type Identifier interface {
	// ContentID returns a hash of a regular file's content, or "" if there is no such file.
	ContentID(name string) string
}

// ID returns the content ID of a file, or "" if the tree has none for it.
func ID(tree fs.FS, name string) string {
	if identifier, ok := tree.(Identifier); ok {
		return identifier.ContentID(name)
	}
	return ""
}

// Cache holds one result per file name. The zero value is empty, and a nil Cache keeps nothing. It
// is safe for concurrent use.
type Cache[T any] struct {
	mu      sync.Mutex
	entries map[string]*entry[T]
}

type entry[T any] struct {
	id     string
	result T
	used   bool // since the last sweep
}

// Get returns the result for a file, and calls derive unless it has one for the same content.
// derive reports whether its result depends only on the file's name and content, and so may be kept.
func (c *Cache[T]) Get(tree fs.FS, name string, derive func() (result T, keep bool)) T {
	id := ""
	if c != nil {
		id = ID(tree, name)
	}
	if id == "" {
		result, _ := derive()
		return result
	}
	if e := c.find(name, id); e != nil {
		return e.result
	}
	result, keep := derive()
	if keep {
		c.put(name, &entry[T]{id: id, result: result, used: true})
	}
	return result
}

// Seed keeps the result for a file that was read outside Git. Get returns it for a revision that has
// the same content under that name.
func (c *Cache[T]) Seed(name string, content []byte, result T) {
	if c != nil {
		c.put(name, &entry[T]{id: blobID(content), result: result})
	}
}

// blobID returns the name that Git gives a file's content. It matches none in a SHA-256 repository.
func blobID(content []byte) string {
	sum := sha1.New()
	fmt.Fprintf(sum, "blob %d\x00", len(content))
	sum.Write(content)
	return hex.EncodeToString(sum.Sum(nil))
}

// Has reports whether Get would return a kept result.
func (c *Cache[T]) Has(tree fs.FS, name string) bool {
	return c != nil && c.find(name, ID(tree, name)) != nil
}

func (c *Cache[T]) find(name, id string) *entry[T] {
	c.mu.Lock()
	defer c.mu.Unlock()
	e := c.entries[name]
	if e == nil || e.id != id {
		return nil
	}
	e.used = true
	return e
}

func (c *Cache[T]) put(name string, e *entry[T]) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.entries == nil {
		c.entries = map[string]*entry[T]{}
	}
	c.entries[name] = e
}

// Sweep drops the results that were not used since the last sweep. Calling it after each tree
// bounds the cache by the size of one tree.
func (c *Cache[T]) Sweep() {
	if c == nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for name, e := range c.entries {
		if !e.used {
			delete(c.entries, name)
		}
		e.used = false
	}
}
