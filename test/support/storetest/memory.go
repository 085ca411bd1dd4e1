package storetest

import (
	"bytes"
	"context"
	"crypto/md5"
	"encoding/hex"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"ichor.maesh.dev/statefile/objectstore"
)

// Memory is a store in memory. Like S3's, its ETag is a hash of the content.
type Memory struct {
	// IgnoreConditions makes it a store that does not honour conditional writes.
	IgnoreConditions bool

	mu      sync.Mutex
	objects map[string]memoryObject
	reads   int
	writes  int
}

type memoryObject struct {
	data     []byte
	etag     string
	modified time.Time
}

// NewMemory returns an empty store.
func NewMemory() *Memory { return &Memory{objects: map[string]memoryObject{}} }

// Location implements objectstore.Store.
func (m *Memory) Location() string { return fmt.Sprintf("memory://%p", m) }

// Close implements objectstore.Store.
func (m *Memory) Close() error { return nil }

// Counts returns the number of reads (Get, List) and attempted writes (Put, Delete), including
// those whose condition failed.
func (m *Memory) Counts() (reads, writes int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.reads, m.writes
}

// Get implements objectstore.Store.
func (m *Memory) Get(ctx context.Context, key, known string) (*objectstore.Object, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.reads++
	if err := check(ctx, key); err != nil {
		return nil, err
	}
	object, there := m.objects[key]
	if !there {
		return nil, fmt.Errorf("reading %s: %w", key, objectstore.ErrNotFound)
	}
	etag := object.etag
	if etag == known {
		return nil, fmt.Errorf("reading %s: %w", key, objectstore.ErrUnchanged)
	}
	return &objectstore.Object{Key: key, Data: bytes.Clone(object.data), ETag: etag, Modified: object.modified}, nil
}

// Put implements objectstore.Store.
func (m *Memory) Put(ctx context.Context, key string, data []byte, cond objectstore.If) (string, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.writes++
	if err := check(ctx, key); err != nil {
		return "", err
	}
	if len(data) > objectstore.MaxObject {
		return "", fmt.Errorf("writing %s: %w", key, objectstore.ErrTooLarge)
	}
	object, there := m.objects[key]
	alreadyExists := cond.Absent() && there
	changed := cond.ETag() != "" && object.etag != cond.ETag() // A missing object has no ETag.
	if (alreadyExists || changed) && !m.IgnoreConditions {
		return "", fmt.Errorf("writing %s: %w", key, objectstore.ErrConflict)
	}
	etag := md5Of(data)
	m.objects[key] = memoryObject{data: bytes.Clone(data), etag: etag, modified: time.Now()}
	return etag, nil
}

// Delete implements objectstore.Store.
func (m *Memory) Delete(ctx context.Context, key string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.writes++
	if err := check(ctx, key); err != nil {
		return err
	}
	delete(m.objects, key)
	return nil
}

// List implements objectstore.Store.
func (m *Memory) List(ctx context.Context, prefix, after string, fn func(objectstore.ObjectInfo) error) error {
	m.mu.Lock()
	m.reads++
	var found []objectstore.ObjectInfo
	for _, key := range slices.Sorted(maps.Keys(m.objects)) {
		if strings.HasPrefix(key, prefix) && key > after {
			object := m.objects[key]
			found = append(found, objectstore.ObjectInfo{Key: key, Size: int64(len(object.data)), Modified: object.modified})
		}
	}
	m.mu.Unlock()
	if err := ctx.Err(); err != nil {
		return fmt.Errorf("listing %s: %w", prefix, err)
	}
	for _, info := range found {
		if err := fn(info); err != nil {
			return err
		}
	}
	return nil
}

// Tamper overwrites an object as anyone with write access to the bucket could. Nil data deletes it.
func (m *Memory) Tamper(key string, data []byte) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if data == nil {
		delete(m.objects, key)
		return
	}
	m.objects[key] = memoryObject{data: bytes.Clone(data), etag: md5Of(data), modified: time.Now()}
}

// Snapshot returns a copy of every object.
func (m *Memory) Snapshot() map[string][]byte {
	m.mu.Lock()
	defer m.mu.Unlock()
	out := map[string][]byte{}
	for key, object := range m.objects {
		out[key] = bytes.Clone(object.data)
	}
	return out
}

func check(ctx context.Context, key string) error {
	if err := ctx.Err(); err != nil {
		return fmt.Errorf("using %s: %w", key, err)
	}
	return objectstore.CheckKey(key)
}

func md5Of(data []byte) string {
	sum := md5.Sum(data)
	return hex.EncodeToString(sum[:])
}
