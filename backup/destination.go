package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/objectstore"
)

const (
	// MarkerKey is the key of the restore marker, which is stored next to the snapshots.
	MarkerKey = "etcd-restore.marker.json"
	// probeKey is the throw-away object with which a destination is tried.
	probeKey = "etcd-probe.json"
	// mostObjects is how many objects that are called like snapshots are looked at: hourly ones of eleven years.
	mostObjects = 100_000
	// askedAtOnce is how many objects are asked about at a time.
	askedAtOnce = 16
)

// Metadata of a snapshot's object. It is for people and for telling clusters apart; what proves a snapshot is the index.
const (
	metadataCluster    = "cluster-id"
	metadataRevision   = "etcd-revision"
	metadataTalos      = "talos-version"
	metadataKubernetes = "kubernetes-version"
)

// Objects provides the objects under a destination's prefix. [*objectstore.Bucket] and
// [*objectstore.Directory] implement it.
type Objects interface {
	objectstore.Store
	Stat(ctx context.Context, key string) (objectstore.Stat, error)
	Upload(ctx context.Context, key string, content *io.SectionReader, metadata map[string]string) (objectstore.Stat, error)
	Download(ctx context.Context, key string) (io.ReadCloser, objectstore.Stat, error)
	Remove(ctx context.Context, key string) error
}

// Destination stores the snapshots of one TalosEtcdBackup. It is not safe for concurrent use.
type Destination struct {
	objects    Objects
	prefix     string
	clusterID  string
	passphrase Passphrase
	sealer     *statefile.Sealer
	// indexStore writes the index. A lost update only leaves a snapshot unlisted, so conditions are optional.
	indexStore objectstore.Store
	// owners remembers whose an object that isn't listed is, by its name and time.
	owners sync.Map
	// digests remembers the SHA-256 of objects whose ETag isn't the one in the index, by name and ETag.
	digests sync.Map
}

// Owner holds the identity and keys of the cluster that owns a destination, derived from its
// secrets bundle. Without a Sealer, the index can be displayed but is not trusted.
type Owner struct {
	// ClusterID is the cluster's spec.id.
	ClusterID  string
	Passphrase Passphrase
	Sealer     *statefile.Sealer
}

// NewDestination returns a Destination without sending a request. The prefix must be that of
// objects, because the index's MAC covers it.
func NewDestination(objects Objects, prefix string, owner Owner) *Destination {
	return &Destination{objects: objects, prefix: strings.Trim(prefix, "/"), clusterID: owner.ClusterID, passphrase: owner.Passphrase,
		sealer: owner.Sealer, indexStore: objectstore.OptionalConditions(objects)}
}

// Location identifies the destination, without credentials. Messages use [DisplayLocation] of it.
func (d *Destination) Location() string { return d.objects.Location() }

var directoryHost = regexp.MustCompile(`^file://([0-9a-f]{32})?`)

// DisplayLocation formats a store's location for people. An S3 location starts with the server,
// which would read as the bucket's name, and a directory's with the ID of its host.
func DisplayLocation(location string) string {
	location = directoryHost.ReplaceAllString(location, "file://")
	rest, isS3 := strings.CutPrefix(location, "s3://")
	server, path, found := strings.Cut(rest, "/")
	if !isS3 || !found {
		return location
	}
	return fmt.Sprintf("s3://%s (on %s)", strings.TrimSuffix(path, "/"), server)
}

// sealedKey is an object's key as its MAC covers it. The MACs of stored objects include the prefix.
func (d *Destination) sealedKey(key string) string {
	if d.prefix == "" {
		return key
	}
	return d.prefix + "/" + key
}

// Probe tests the "read", "write", "list" and "delete" permissions with a temporary object. A
// missing permission is an error, except for delete, which only prevents pruning. A store without
// conditional writes is tested with their emulation, which the index then uses.
func (d *Destination) Probe(ctx context.Context) (*objectstore.ProbeResult, error) {
	result, err := objectstore.ProbeKey(ctx, d.objects, probeKey, "the backup destination "+DisplayLocation(d.Location()))
	if err == nil || errors.Is(err, objectstore.ErrNoConditions) {
		err = d.objects.Delete(ctx, probeKey)
		if errors.Is(err, objectstore.ErrPermission) {
			err = nil
		}
	}
	return result, err
}

// ReadOnly reports whether the bucket refuses a temporary object.
func (d *Destination) ReadOnly(ctx context.Context) (bool, error) {
	_, err := needsLog(ctx, d.objects)
	if errors.Is(err, objectstore.ErrPermission) {
		return true, nil
	}
	return false, err
}

// Contents is what a destination holds.
type Contents struct {
	// Snapshots are the index entries, newest first. Those whose object was deleted or replaced are
	// marked Missing.
	Snapshots []Snapshot
	// Foreign names the snapshots uploaded by another or an unknown cluster. Unlisted names those
	// that claim to belong to this cluster but are not in the index.
	Foreign, Unlisted []string
	// Marker is set if a restore marker is unfinished or cannot be verified. MarkerEnded is set if
	// it records a finished restore.
	Marker, MarkerEnded bool
	// Indexed reports whether an index exists. IndexProblem is set if it cannot be trusted.
	Indexed      bool
	IndexProblem error
	// IndexETag is the version of the index that was read; empty if there is none.
	IndexETag string
	// Sizes holds the size in bytes of each snapshot object in the bucket.
	Sizes map[string]int64
}

// Missing returns the names of indexed snapshots that were deleted or replaced, other than by
// pruning.
func (c Contents) Missing() []string {
	var names []string
	for _, s := range c.Snapshots {
		if s.Missing && !s.Deleting {
			names = append(names, s.Name)
		}
	}
	return names
}

// Contents lists the destination. An index that can't be trusted is an error.
func (d *Destination) Contents(ctx context.Context) (Contents, error) {
	c, err := d.Look(ctx)
	if err == nil {
		err = c.IndexProblem
	}
	if err != nil {
		return Contents{}, err
	}
	return c, nil
}

// Look is like [Destination.Contents] but tolerates an index that is forged, corrupt or
// authenticated with another bundle. It then sets IndexProblem and reports every snapshot as
// Foreign or Unlisted.
func (d *Destination) Look(ctx context.Context) (Contents, error) {
	found := map[string]objectstore.ObjectInfo{}
	c := Contents{Sizes: map[string]int64{}}
	err := d.objects.List(ctx, namePrefix, "", func(o objectstore.ObjectInfo) error {
		if _, ok := ParseName(o.Key); ok {
			if len(found) == mostObjects {
				return fmt.Errorf("more than %d objects in %s are named like snapshots; "+
					"check who can write there, and delete the extra objects",
					mostObjects, DisplayLocation(d.Location()))
			}
			found[o.Key] = o
			c.Sizes[o.Key] = o.Size
		}
		c.Marker = c.Marker || o.Key == MarkerKey
		c.Indexed = c.Indexed || o.Key == indexKey
		return nil
	})
	if err != nil {
		return Contents{}, err
	}
	// The index is read after the listing, so that a snapshot that is being added is in the index at least.
	list, err := d.readIndex(ctx)
	switch {
	case unreached(err):
		return Contents{}, err
	case err != nil:
		c.IndexProblem, list = err, &indexAt{}
	case list.record != nil:
		c.Indexed, c.IndexETag = true, list.etag
	}
	if c.Marker {
		if err := d.lookAtMarker(ctx, &c); err != nil {
			return Contents{}, err
		}
	}
	for _, s := range slices.Backward(list.Snapshots) {
		object, ok := found[s.Name]
		if !ok && !s.Deleting { // it may have come after the listing
			stat, err := d.objects.Stat(ctx, s.Name)
			if err != nil && !errors.Is(err, objectstore.ErrNotFound) {
				return Contents{}, err
			}
			object, ok = objectstore.ObjectInfo{Key: s.Name, Size: stat.Size, ETag: stat.ETag}, err == nil
		}
		s.Missing = !ok
		if ok {
			if s.Missing, err = d.isReplaced(ctx, s, object); err != nil {
				return Contents{}, err
			}
		}
		c.Snapshots = append(c.Snapshots, s)
		delete(found, s.Name)
	}
	if err := d.sort(ctx, found, &c); err != nil {
		return Contents{}, err
	}
	return c, nil
}

// lookAtMarker finds out whether the restore of a marker that is there has ended. Nobody is believed that without a seal that is checked.
func (d *Destination) lookAtMarker(ctx context.Context, c *Contents) error {
	if d.sealer == nil {
		return nil
	}
	content, err := d.Marker().Read(ctx)
	var forged *statefile.StateForgedError
	var moved *movedMarkerError
	switch {
	case errors.As(err, &forged), errors.As(err, &moved), errors.Is(err, statefile.ErrNewerSchema):
		return nil
	case err != nil:
		return err
	case content == nil || ended(content):
		c.Marker, c.MarkerEnded = false, content != nil
	}
	return nil
}

// unreached says whether an error of reading the index says nothing about the index.
func unreached(err error) bool {
	var forged *statefile.StateForgedError
	return err != nil && !errors.As(err, &forged) && !errors.Is(err, errIndex)
}

// sort says of objects that aren't listed whose they are. Where many are, as without an index, they are asked for side by side.
func (d *Destination) sort(ctx context.Context, found map[string]objectstore.ObjectInfo, c *Contents) error {
	names := slices.Sorted(maps.Keys(found))
	owners := make([]string, len(names))
	gone := make([]bool, len(names))
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(askedAtOnce)
	for n, name := range names {
		group.Go(func() error {
			var err error
			owners[n], err = d.owner(ctx, found[name])
			if errors.Is(err, objectstore.ErrNotFound) { // deleted meanwhile
				gone[n] = true
				return nil
			}
			return err
		})
	}
	if err := group.Wait(); err != nil {
		return err
	}
	for n, name := range names {
		switch {
		case gone[n]:
		case owners[n] == d.clusterID:
			c.Unlisted = append(c.Unlisted, name)
		default:
			c.Foreign = append(c.Foreign, name)
		}
	}
	return nil
}

// owner asks once for whose an object says it is.
func (d *Destination) owner(ctx context.Context, o objectstore.ObjectInfo) (string, error) {
	key := o.Key + "@" + o.Modified.UTC().Format(time.RFC3339Nano)
	if owner, ok := d.owners.Load(key); ok {
		return owner.(string), nil
	}
	stat, err := d.objects.Stat(ctx, o.Key)
	if err != nil {
		return "", err
	}
	owner := stat.Metadata[metadataCluster]
	if stat.Metadata == nil {
		if owner, err = d.ownerByKey(ctx, o.Key); err != nil {
			return "", err
		}
	}
	d.owners.Store(key, owner)
	return owner, nil
}

// ownerByKey identifies a file, which has no metadata, by whether the passphrase opens its header.
func (d *Destination) ownerByKey(ctx context.Context, name string) (string, error) {
	body, _, err := d.objects.Download(ctx, name)
	if err != nil {
		return "", err
	}
	defer func() { _ = body.Close() }()
	if _, err = Open(body, d.passphrase); Bad(err) {
		return "", nil
	}
	return d.clusterID, err
}

// ClockBehindError reports that a new snapshot's name would not sort after the newest existing one.
type ClockBehindError struct{ Name, Newest string }

func (e *ClockBehindError) Error() string {
	return fmt.Sprintf("the new snapshot %s would not be newer than the existing %s: the local clock or an earlier "+
		"agent's clock is wrong; correct the local clock, or else wait until that time or move the existing "+
		"snapshot away", e.Name, e.Newest)
}

// Describe returns the index entry for t, so that the caller can persist it before the upload.
func (d *Destination) Describe(t *Taken, talosVersion, kubernetesVersion string) Snapshot {
	entry := t.Entry()
	entry.TalosVersion, entry.KubernetesVersion = talosVersion, kubernetesVersion
	return entry
}

// CheckName returns a [*ClockBehindError] if name does not sort after the newest snapshot.
func (d *Destination) CheckName(ctx context.Context, name string) error {
	list, err := d.readIndex(ctx)
	if err != nil {
		return err
	}
	if newest := list.newest(); name <= newest {
		return &ClockBehindError{Name: name, Newest: newest}
	}
	return nil
}

// Store uploads a snapshot, verifies the upload and adds it to the index. It never replaces a
// different object with the same name.
func (d *Destination) Store(ctx context.Context, s Snapshot, t *Taken) error {
	if err := d.CheckName(ctx, s.Name); err != nil {
		return err
	}
	stat, err := d.objects.Upload(ctx, s.Name, t.Sealed(), map[string]string{metadataCluster: d.clusterID, metadataRevision: fmt.Sprint(s.Revision),
		metadataTalos: s.TalosVersion, metadataKubernetes: s.KubernetesVersion})
	if err != nil {
		return err
	}
	s.ETag = stat.ETag
	return d.list(ctx, s)
}

// list puts a stored snapshot into the index. Newer ones may have been listed since its upload,
// such as that of a restore.
func (d *Destination) list(ctx context.Context, s Snapshot) error {
	err := d.swapIndex(ctx, func(i *index) error {
		if have := i.find(s.Name); have != nil {
			if have.SHA256 != s.SHA256 {
				return &ClockBehindError{Name: s.Name, Newest: i.newest()}
			}
			return nil // an earlier write of this process, whose answer was lost
		}
		i.add(s)
		// Record the ETags of copies that were verified, so that moved snapshots are not read again.
		d.digests.Range(func(key, digest any) bool {
			name, etag, _ := strings.Cut(key.(string), "@")
			if have := i.find(name); have != nil && have.SHA256 == digest {
				have.ETag = etag
			}
			return true
		})
		return nil
	})
	if err != nil {
		return fmt.Errorf("snapshot %s was stored but could not be added to the index: %w", s.Name, err)
	}
	return nil
}

// Finish completes a Store that a crash may have interrupted, given the persisted entry. It reports
// whether the snapshot is now stored and indexed; if not, it never will be. It downloads an
// unindexed object once, because only the digest can identify it.
func (d *Destination) Finish(ctx context.Context, s Snapshot) (stored bool, err error) {
	list, err := d.readIndex(ctx)
	if err != nil {
		return false, err
	}
	if have := list.find(s.Name); have != nil {
		return have.SHA256 == s.SHA256, nil
	}
	digest, size, etag, err := d.digest(ctx, s.Name)
	switch {
	case errors.Is(err, objectstore.ErrNotFound):
		return false, nil
	case err != nil:
		return false, err
	case digest != s.SHA256 || size != s.SealedSize:
		return false, nil
	}
	s.ETag = etag
	return true, d.list(ctx, s)
}

// NoteDrill records a drill result in the snapshot's index entry.
func (d *Destination) NoteDrill(ctx context.Context, name string, result DrillResult) error {
	return d.swapIndex(ctx, func(i *index) error {
		have := i.find(name)
		if have == nil {
			return fmt.Errorf("the drilled snapshot %s is no longer in the index", name)
		}
		have.Drill = &result
		return nil
	})
}
