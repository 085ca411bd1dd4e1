package gitsource

import (
	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/plumbing/cache"
)

const (
	// packCacheBytes and packCacheObjects bound what go-git keeps of the pack.
	packCacheBytes   = 16 << 20
	packCacheObjects = 1024
)

// packCache is go-git's cache with a bound on the number of objects. go-git counts only their content,
// so a walk through the history would fill memory with small commits and trees that the store has decoded.
// The cache serves the bases of deltas, which are among the objects that were read last.
type packCache struct{ cache.Object }

func newPackCache() packCache { return packCache{cache.NewObjectLRU(packCacheBytes)} }

// chargedObject claims at least its share of the cache.
type chargedObject struct{ plumbing.EncodedObject }

func (o chargedObject) Size() int64 {
	return max(o.EncodedObject.Size(), packCacheBytes/packCacheObjects)
}

func (c packCache) Put(object plumbing.EncodedObject) { c.Object.Put(chargedObject{object}) }

func (c packCache) Get(hash plumbing.Hash) (plumbing.EncodedObject, bool) {
	object, found := c.Object.Get(hash)
	if !found {
		return nil, false
	}
	return object.(chargedObject).EncodedObject, true
}
