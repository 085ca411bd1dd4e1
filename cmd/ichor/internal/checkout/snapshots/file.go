package snapshots

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"time"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/backup/revision"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/talos/secretbundle"
)

// File is a local snapshot on its way to a bucket: [File.Prepare], then [File.Upload]. The caller
// must close it.
type File struct {
	// Path is a snapshot from etcd or Talos, one that this cluster's agent encrypted, or a member's database file.
	Path string
	// TakenAt gives the snapshot its name.
	TakenAt  time.Time
	SpoolDir string
	// CustomEncryption skips the check that the bundle decrypts the snapshot's Secrets.
	CustomEncryption bool
	// Notice receives warnings.
	Notice func(string)

	// Prepare sets the rest. SHA256 and EncryptedSize describe the object in the bucket.
	Name, SHA256  string
	EncryptedSize int64
	Contents      revision.Contents
	// Stored reports that the bucket already has this snapshot, and Listed is its index entry, if any.
	Stored bool
	Listed *backup.Snapshot

	destination *backup.Opened
	encrypted   *backup.SpoolFile
	passphrase  backup.Passphrase
}

// Prepare verifies and encrypts the file, and checks that its name is free. It writes nothing to
// the destination, which [File.Close] closes.
func (f *File) Prepare(ctx context.Context, destination *backup.Opened, bundle *secretbundle.Bundle, passphrase backup.Passphrase) error {
	f.destination, f.passphrase, f.Name = destination, passphrase, backup.ObjectName(f.TakenAt)
	plainSum, err := f.read(ctx, bundle)
	if _, bad := errors.AsType[*revision.BadError](err); bad || corrupt(err) {
		return failure.Refuse(fmt.Errorf("%s: %w; nothing was uploaded", f.Path, err),
			"use an intact snapshot of this cluster, or a copy of a stopped member's database file")
	}
	if err != nil {
		return err
	}
	return f.checkName(ctx, plainSum)
}

// read verifies the file and spools its encrypted form. It returns the plaintext's SHA-256.
func (f *File) read(ctx context.Context, bundle *secretbundle.Bundle) (plainSum []byte, err error) {
	info, err := os.Stat(f.Path)
	if err == nil && !info.Mode().IsRegular() {
		err = fmt.Errorf("%s is not a regular file", f.Path)
	}
	if err != nil {
		return nil, failure.New(err, "specify the path of a snapshot file")
	}
	spool, err := backup.OpenSpool(f.SpoolDir)
	if err == nil {
		f.encrypted, err = spool.File()
	}
	if err != nil {
		return nil, failure.New(err, "set --spool to another directory")
	}
	if err := drillIfBare(ctx, f.Path, spool); err != nil {
		return nil, err
	}
	wasPlain := unencrypted(f.Path)
	if err := f.spoolEncrypted(wasPlain); err != nil {
		return nil, err
	}
	// Verify the bytes that will be uploaded, since the file could change. Prepare checks the trailer.
	plain, err := backup.Open(io.NewSectionReader(f.encrypted, 0, f.EncryptedSize), f.passphrase)
	if err != nil {
		return nil, err
	}
	sum := sha256.New()
	ready, err := revision.Prepare(ctx, io.TeeReader(plain, sum), info.Size(), spool, func(int64) (int64, error) { return 0, nil })
	if err != nil {
		return nil, err
	}
	defer func() { _ = ready.Close() }()
	f.Contents = ready.Before
	if wasPlain && !f.CustomEncryption {
		err = checkSecrets(ctx, f.Path, ready.Path, bundle, f.Notice)
	}
	return sum.Sum(nil), err
}

// spoolEncrypted copies an encrypted file unchanged, so that it still matches its index entry.
func (f *File) spoolEncrypted(encrypt bool) error {
	from, err := os.Open(f.Path)
	if err != nil {
		return err
	}
	defer func() { _ = from.Close() }()
	sum := sha256.New()
	to := io.MultiWriter(f.encrypted, sum)
	finish := func() error { return nil }
	if encrypt {
		encrypting, err := backup.Seal(to, f.passphrase)
		if err != nil {
			return err
		}
		to, finish = encrypting, encrypting.Close
	}
	_, err = io.Copy(to, asSnapshot(f.Path, from))
	if err = errors.Join(err, finish()); err != nil {
		return fmt.Errorf("copying %s to the spool directory: %w", f.Path, err)
	}
	f.SHA256 = hex.EncodeToString(sum.Sum(nil))
	f.EncryptedSize, err = f.encrypted.Seek(0, io.SeekCurrent)
	return err
}

// checkSecrets refuses a snapshot whose Secrets were encrypted by another cluster. Restoring it
// would leave the API servers unable to read any Secret.
func checkSecrets(ctx context.Context, name, path string, bundle *secretbundle.Bundle, notice func(string)) error {
	samples, err := revision.EncryptedSecrets(ctx, path)
	switch {
	case err != nil:
		return err
	case len(samples) == 0:
		notice(fmt.Sprintf("warning: cannot verify that %s is from this cluster, because it has no Secret that is encrypted with a local key", name))
	case !slices.ContainsFunc(samples, bundle.DecryptsSecret):
		return failure.Refuse(fmt.Errorf("%s is from another cluster: the secrets bundle cannot decrypt its Secrets; nothing was changed", name),
			"use a snapshot of this cluster; if a patch gives this cluster other encryption keys, add --custom-encryption")
	}
	return nil
}

// checkName refuses a name that belongs to another snapshot. Encryption is randomized, so a repeated
// command recognizes its earlier upload by the plaintext.
func (f *File) checkName(ctx context.Context, plainSum []byte) error {
	contents, err := f.destination.Look(ctx)
	if err != nil {
		return failure.New(fmt.Errorf("cannot list the snapshots: %w", err), "")
	}
	taken := failure.Refuse(fmt.Errorf("%s already has a different snapshot named %s; nothing was uploaded", backup.DisplayLocation(f.destination.Location()), f.Name),
		"use --taken-at "+f.TakenAt.Add(-time.Second).UTC().Format(time.RFC3339))
	if _, f.Stored = contents.Sizes[f.Name]; f.Stored {
		digest, sum, err := f.readStored(ctx)
		if err != nil && !backup.Bad(err) {
			return failure.New(fmt.Errorf("cannot compare the file with %s: %w", f.Name, err), "")
		}
		if err != nil || !bytes.Equal(sum, plainSum) {
			return taken
		}
		f.SHA256, f.EncryptedSize = digest, contents.Sizes[f.Name]
	}
	if n := slices.IndexFunc(contents.Snapshots, func(s backup.Snapshot) bool { return s.Name == f.Name }); n >= 0 {
		if f.Listed = &contents.Snapshots[n]; f.Listed.SHA256 != f.SHA256 || f.Listed.Deleting {
			return taken
		}
	}
	return nil
}

// readStored returns the digests of the object with the file's name, and of its plaintext.
func (f *File) readStored(ctx context.Context) (digest string, plainSum []byte, err error) {
	body, err := f.destination.Fetch(ctx, f.Name, "")
	if err != nil {
		return "", nil, err
	}
	checked := backup.Check(body, "")
	defer func() { _ = checked.Close() }()
	plain, err := backup.OpenChecked(checked, f.passphrase)
	if err != nil {
		return "", nil, err
	}
	sum := sha256.New()
	_, err = io.Copy(sum, plain)
	return checked.SHA256(), sum.Sum(nil), err
}

// Upload stores the prepared snapshot, and returns a description of the result.
func (f *File) Upload(ctx context.Context) (string, error) {
	where := backup.DisplayLocation(f.destination.Location())
	text := fmt.Sprintf("%s already has %s as %s", where, f.Path, f.Name)
	if !f.Stored {
		if err := f.destination.Put(ctx, f.Name, io.NewSectionReader(f.encrypted, 0, f.EncryptedSize), f.Contents.Revision); err != nil {
			return "", fmt.Errorf("uploading %s: %w", f.Path, err)
		}
		text = fmt.Sprintf("Uploaded %s to %s as %s", f.Path, where, f.Name)
	}
	if f.Listed == nil {
		text += "; it is unlisted, so retention never deletes it"
	}
	return text, nil
}

// Close deletes the spooled copy and closes the destination.
func (f *File) Close() {
	if f.encrypted != nil {
		_ = f.encrypted.Close()
	}
	if f.destination != nil {
		_ = f.destination.Close()
	}
}

// CheckFile refuses a prepared snapshot that came from an unencrypted file of another cluster.
func (s *Source) CheckFile(ctx context.Context, p *Prepared) error {
	if s.File == "" || !unencrypted(s.File) {
		return nil
	}
	return checkSecrets(ctx, s.File, p.Path, s.Bundle, s.Notice)
}
