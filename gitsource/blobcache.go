package gitsource

import (
	"bytes"
	"sync"

	"github.com/go-git/go-git/v5/plumbing"
)

const (
	// keptBlobSize bounds each kept blob, and keptBytes all of them.
	keptBlobSize = 64 << 10
	keptBytes    = 2 << 20
	// blobOverhead is what a blob costs beside its content.
	blobOverhead = 100
)

// blobCache keeps the last small files that were read or prefetched. A command reads a patch many times,
// and each query wakes another process. It is safe for concurrent use.
type blobCache struct {
	mu    sync.Mutex
	blobs map[plumbing.Hash][]byte
	size  int
}

// get returns content that the caller must not modify.
func (c *blobCache) get(hash plumbing.Hash) (data []byte, known bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	data, known = c.blobs[hash]
	return data, known
}

func (c *blobCache) keep(hash plumbing.Hash, data []byte) {
	if len(data) > keptBlobSize {
		return
	}
	cost := len(data) + blobOverhead
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.blobs == nil || c.size+cost > keptBytes {
		c.blobs = map[plumbing.Hash][]byte{}
		c.size = 0
	}
	c.blobs[hash] = bytes.Clone(data)
	c.size += cost
}
