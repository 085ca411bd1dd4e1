package gitsource

import (
	"fmt"
	"testing"

	"github.com/go-git/go-git/v5/plumbing"
	"github.com/stretchr/testify/require"
)

func TestPackCache_KeepsOnlyTheLastSmallObjects(t *testing.T) {
	c := newPackCache()
	var objects []plumbing.EncodedObject
	for n := range packCacheObjects + 1 {
		object := &plumbing.MemoryObject{}
		object.SetType(plumbing.BlobObject)
		fmt.Fprint(object, n)
		c.Put(object)
		objects = append(objects, object)
	}
	_, kept := c.Get(objects[0].Hash())
	require.False(t, kept)
	got, kept := c.Get(objects[1].Hash())
	require.True(t, kept)
	require.Same(t, objects[1], got)
}
