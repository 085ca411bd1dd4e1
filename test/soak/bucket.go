package soak

import (
	"context"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/backup/keeper"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/objectstore"
	"ichor.maesh.dev/test/support/fleettest"
)

// keptSnapshots is how many snapshots the backups of a history keep.
const keptSnapshots = 3

// prefixed is a bucket below a prefix.
type prefixed struct {
	objectstore.Store
	prefix string
}

// Location implements objectstore.Store.
func (s prefixed) Location() string { return "memory://backups/" + s.prefix }

// Get implements objectstore.Store.
func (s prefixed) Get(ctx context.Context, key, known string) (*objectstore.Object, error) {
	object, err := s.Store.Get(ctx, s.prefix+"/"+key, known)
	if object != nil {
		object.Key = key
	}
	return object, err
}

// Put implements objectstore.Store.
func (s prefixed) Put(ctx context.Context, key string, data []byte, cond objectstore.If) (string, error) {
	return s.Store.Put(ctx, s.prefix+"/"+key, data, cond)
}

// Delete implements objectstore.Store.
func (s prefixed) Delete(ctx context.Context, key string) error {
	return s.Store.Delete(ctx, s.prefix+"/"+key)
}

// List implements objectstore.Store.
func (s prefixed) List(ctx context.Context, prefix, after string, fn func(objectstore.ObjectInfo) error) error {
	start := s.prefix + "/"
	if after != "" {
		after = start + after
	}
	return s.Store.List(ctx, start+prefix, after, func(o objectstore.ObjectInfo) error {
		o.Key = o.Key[len(start):]
		return fn(o)
	})
}

// watchedBucket is the bucket of the backups itself: the monitor sees what is stored in it and taken out of it.
type watchedBucket struct {
	objectstore.Store
	p *process
	c *cluster
}

// Put implements objectstore.Store.
func (s watchedBucket) Put(ctx context.Context, key string, data []byte, cond objectstore.If) (string, error) {
	w := s.p.w
	w.mu.Lock()
	defer w.mu.Unlock()
	before, _ := s.Store.Get(context.WithoutCancel(ctx), key, "")
	etag, err := s.Store.Put(context.WithoutCancel(ctx), key, data, cond)
	if err == nil {
		w.monitor.stored(s.p, s.c, key, before, data)
	}
	return etag, err
}

// Get implements objectstore.Store.
func (s watchedBucket) Get(ctx context.Context, key, known string) (*objectstore.Object, error) {
	return s.Store.Get(context.WithoutCancel(ctx), key, known)
}

// Delete implements objectstore.Store.
func (s watchedBucket) Delete(ctx context.Context, key string) error {
	w := s.p.w
	w.mu.Lock()
	defer w.mu.Unlock()
	w.monitor.deletes(s.p, s.c, key)
	return s.Store.Delete(context.WithoutCancel(ctx), key)
}

// objects is the bucket of a cluster's backups as nobody sees it but the history itself.
func (c *cluster) objects(w *World) prefixed {
	return prefixed{Store: w.bucket, prefix: c.Name}
}

// agentBucket is the bucket of a cluster's backups as a process reaches it.
type agentBucket struct {
	fleettest.Bucket
	p *process
	c *cluster
}

// Location implements objectstore.Store.
func (b *agentBucket) Location() string { return b.c.objects(b.p.w).Location() }

// Open implements keeper.Opener.
func (p *process) Open(_ context.Context, _ *schema.Fleet, b *schema.TalosEtcdBackup, owner backup.Owner) (*keeper.Place, error) {
	objects := p.bucketOf(b)
	return &keeper.Place{Destination: backup.NewDestination(objects, objects.c.Name, owner), Key: objects.c.Name, Close: func() error { return nil }}, nil
}

// bucketOf is the bucket of a backup as this process reaches it.
func (p *process) bucketOf(b *schema.TalosEtcdBackup) *agentBucket {
	c := p.w.cluster(b.Spec.ClusterRef.Name)
	store := p.through(watchedBucket{Store: c.objects(p.w), p: p, c: c}, "bucket of "+c.Name)
	return &agentBucket{fleettest.Bucket{Store: store, Metadata: &c.metadata}, p, c}
}

// destination opens the cluster's backups without faults or delays.
func (c *cluster) destination(w *World) *backup.Destination {
	return backup.NewDestination(fleettest.Bucket{Store: c.objects(w), Metadata: &c.metadata}, c.Name, c.keys.Owner)
}

// uploaded reports whether the cluster's own agents uploaded the object.
func (c *cluster) uploaded(key string) bool {
	metadata, found := c.metadata.Load(key)
	return found && metadata.(map[string]string)["cluster-id"] == c.keys.ID
}
