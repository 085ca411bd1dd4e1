package backup

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"io"
	"slices"

	"ichor.maesh.dev/statefile/objectstore"
)

// ErrReplaced means that an object differs from the one that was stored.
var ErrReplaced = errors.New("its SHA-256 does not match the index, so it was replaced or damaged; use another " +
	"snapshot, and check who can write to the destination")

// digest reads an object whole and gives the SHA-256 (hex), size and ETag of what is stored.
func (d *Destination) digest(ctx context.Context, name string) (digest string, size int64, etag string, err error) {
	body, stat, err := d.objects.Download(ctx, name)
	if err != nil {
		return "", 0, "", err
	}
	defer func() { _ = body.Close() }()
	sum := sha256.New()
	if size, err = io.Copy(sum, body); err != nil {
		return "", 0, "", err
	}
	return hex.EncodeToString(sum.Sum(nil)), size, stat.ETag, nil
}

// isReplaced says whether an object that is listed is another one than was stored. Its size tells, and its ETag: one that changed may be
// that of a copy (a store gives its own to each, and to each way of uploading), so that the content is read then, once.
func (d *Destination) isReplaced(ctx context.Context, s Snapshot, object objectstore.ObjectInfo) (bool, error) {
	if object.Size != s.SealedSize {
		return true, nil
	}
	if s.Deleting || s.ETag == "" || object.ETag == "" || s.ETag == object.ETag {
		return false, nil
	}
	key := s.Name + "@" + object.ETag
	if digest, ok := d.digests.Load(key); ok {
		return digest != s.SHA256, nil
	}
	digest, _, etag, err := d.digest(ctx, s.Name)
	switch {
	case errors.Is(err, objectstore.ErrNotFound): // deleted meanwhile
		return true, nil
	case err != nil:
		return false, fmt.Errorf("reading %s, whose ETag changed: %w", s.Name, err)
	case etag == object.ETag:
		d.digests.Store(key, digest)
	}
	return digest != s.SHA256, nil
}

// Fetch streams an encrypted snapshot. If digest is set and does not match, the reader returns
// [ErrReplaced] instead of io.EOF, so the data is unverified until then.
func (d *Destination) Fetch(ctx context.Context, name, digest string) (io.ReadCloser, error) {
	body, _, err := d.objects.Download(ctx, name)
	if err != nil || digest == "" {
		return body, err
	}
	return Check(body, digest), nil
}

// Checked is a reader that hashes an encrypted snapshot.
type Checked struct {
	body io.ReadCloser
	sum  hash.Hash
	want string
}

// Check returns a reader that hashes an encrypted snapshot. If the hex digest is set and does not
// match, the reader returns [ErrReplaced] instead of io.EOF.
func Check(sealed io.ReadCloser, digest string) *Checked {
	return &Checked{body: sealed, sum: sha256.New(), want: digest}
}

func (c *Checked) Read(p []byte) (int, error) {
	n, err := c.body.Read(p)
	c.sum.Write(p[:n])
	if errors.Is(err, io.EOF) && c.want != "" && c.SHA256() != c.want {
		return n, ErrReplaced
	}
	return n, err
}

// SHA256 returns the hex digest of the bytes read so far.
func (c *Checked) SHA256() string { return hex.EncodeToString(c.sum.Sum(nil)) }

// Close closes the underlying reader.
func (c *Checked) Close() error { return c.body.Close() }

// Open streams a decrypted snapshot: the database and its trailer. The data is unverified until
// io.EOF, which the reader returns only if the digest (if set) matches, decryption completes and
// the trailer is valid. Errors include [ErrReplaced], [ErrOtherBundle], [ErrNoSnapshot],
// [ErrHeavier], [ErrDamaged], [ErrTorn] and store errors.
func (d *Destination) Open(ctx context.Context, name, digest string) (io.ReadCloser, error) {
	sealed, err := d.Fetch(ctx, name, digest)
	if err != nil {
		return nil, err
	}
	plain, err := OpenChecked(sealed, d.passphrase)
	if err != nil {
		_ = sealed.Close()
		return nil, fmt.Errorf("opening %s: %w", name, err)
	}
	return struct {
		io.Reader
		io.Closer
	}{plain, sealed}, nil
}

// OpenChecked is like [Open] but also verifies the snapshot's trailer. If decryption fails and the
// expected digest is known, it reads the remaining input to distinguish a modified object from one
// that was never decryptable.
func OpenChecked(sealed io.Reader, passphrase Passphrase) (io.Reader, error) {
	plain, err := Open(sealed, passphrase)
	if err != nil {
		return nil, replacedOr(sealed, err)
	}
	return &whole{plain: plain, sealed: sealed, trailer: newTrailer()}, nil
}

// replacedOr reads on where a digest is known, and gives [ErrReplaced] if it is another.
func replacedOr(sealed io.Reader, err error) error {
	if c, ok := sealed.(*Checked); !ok || c.want == "" || !Bad(err) {
		return err
	}
	if _, after := io.Copy(io.Discard, sealed); errors.Is(after, ErrReplaced) {
		return after
	}
	return err
}

type whole struct {
	plain, sealed io.Reader
	trailer       *trailer
}

func (w *whole) Read(p []byte) (int, error) {
	n, err := w.plain.Read(p)
	_, _ = w.trailer.Write(p[:n])
	if err != nil && !errors.Is(err, io.EOF) {
		return n, replacedOr(w.sealed, err)
	}
	if errors.Is(err, io.EOF) {
		if _, err := io.Copy(io.Discard, w.sealed); err != nil { // to its end, where its digest is checked
			return n, err
		}
		if err := w.trailer.check(); err != nil {
			return n, err
		}
	}
	return n, err
}

// VerifySealed reads and discards an encrypted snapshot, and returns its plaintext size and revision.
// It fails as [OpenChecked] does, or if the content is not an etcd database.
func VerifySealed(sealed io.Reader, passphrase Passphrase) (size, revision int64, err error) {
	plain, err := OpenChecked(sealed, passphrase)
	if err != nil {
		return 0, 0, err
	}
	revisions := newRevisionReader()
	if size, err = io.Copy(revisions, plain); err != nil {
		return 0, 0, err
	}
	if revision, err = revisions.revision(); err != nil {
		return 0, 0, err
	}
	return size, revision, nil
}

// Bad reports whether err means that a snapshot is invalid or belongs to another cluster. Other
// errors leave its validity unknown.
func Bad(err error) bool {
	kinds := []error{ErrTorn, ErrReplaced, ErrDamaged, ErrOtherBundle, ErrNoSnapshot, ErrHeavier, errNoRevision, errDiffers}
	return slices.ContainsFunc(kinds, func(kind error) bool { return errors.Is(err, kind) })
}

// ErrOnlyPreRestore is returned when there is no default snapshot, but a pre-restore one could be
// named.
var ErrOnlyPreRestore = errors.New("there are only pre-restore snapshots, which are never chosen by default")

// Find returns the indexed snapshot with the given name. An empty name selects the newest available
// snapshot that is not a pre-restore snapshot.
func (c Contents) Find(name string) (Snapshot, error) {
	for _, s := range c.Snapshots {
		switch {
		case name == s.Name && s.Missing:
			size, there := c.Sizes[name]
			if there && size == s.SealedSize {
				return Snapshot{}, fmt.Errorf("snapshot %s: %w", name, ErrReplaced)
			}
			if there {
				return Snapshot{}, fmt.Errorf("snapshot %s has %d bytes in the destination but %d in the index: %w", name, size, s.SealedSize, ErrReplaced)
			}
			return Snapshot{}, fmt.Errorf("snapshot %s is in the index but missing from the destination; use another "+
				"snapshot, and check who can delete there: %w", name, objectstore.ErrNotFound)
		case name == s.Name, name == "" && !s.Missing && !s.Deleting && !s.PreRestore:
			return s, nil
		}
	}
	if name == "" && slices.ContainsFunc(c.Snapshots, func(s Snapshot) bool { return s.PreRestore && !s.Missing && !s.Deleting }) {
		return Snapshot{}, ErrOnlyPreRestore
	}
	if name == "" {
		return Snapshot{}, fmt.Errorf("there is no snapshot yet: %w", objectstore.ErrNotFound)
	}
	return Snapshot{}, fmt.Errorf("snapshot %s is not in the index: %w", name, objectstore.ErrNotFound)
}
