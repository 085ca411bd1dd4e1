package clustercopy

import (
	"archive/tar"
	"bytes"
	"cmp"
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"slices"
	"strings"

	"ichor.maesh.dev/internal/secret/sealed"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/objectstore"
)

const (
	// Key is the name of the applied commit's copy in a backup destination.
	Key = "cluster-files.tar.gz.age"
	// SuccessfulKey is the name of the last successful commit's copy.
	SuccessfulKey = "cluster-files.successful.tar.gz.age"
	// manifestName is the archive member that authenticates the others.
	manifestName = ".ichor-copy.json"
	// maxSize bounds the uncompressed archive.
	maxSize = 64 << 20
)

// ErrTooLarge means that a cluster's files do not fit in a copy.
var ErrTooLarge = errors.New("the files exceed the limit of 64 MiB, or 16 MiB once compressed and encrypted; move large manifests out of the cluster's files")

type manifest struct {
	Cluster string `json:"cluster"`
	Version
}

// Encrypt returns the stored form of a copy from [Collect]. Anyone who knows the recipients can
// encrypt to them, so the cluster's sealer also authenticates the files.
func (c *Copy) Encrypt(sealer *statefile.Sealer) ([]byte, error) {
	recipients, err := sealed.ParseRecipients(c.recipients, c.recipientsText)
	if err != nil {
		return nil, err
	}
	content, err := json.Marshal(manifest{c.Cluster, c.Version()})
	if err != nil {
		return nil, err
	}
	members := maps.Clone(c.Files)
	if members[manifestName], err = statefile.EncodeRecord(sealer, Key, 1, objectstore.NewNonce(), content); err != nil {
		return nil, err
	}
	var out bytes.Buffer
	compressed := gzip.NewWriter(&out)
	archive := tar.NewWriter(&limitedWriter{compressed, maxSize})
	for _, name := range slices.Sorted(maps.Keys(members)) {
		if err := archive.WriteHeader(&tar.Header{Name: name, Mode: 0o644, Size: int64(len(members[name]))}); err != nil {
			return nil, err
		}
		if _, err := archive.Write(members[name]); err != nil {
			return nil, err
		}
	}
	if err := cmp.Or(archive.Close(), compressed.Close()); err != nil {
		return nil, err
	}
	data, err := sealed.Seal(recipients, out.Bytes())
	if len(data) > objectstore.MaxObject {
		return nil, ErrTooLarge
	}
	return data, err
}

// limitedWriter refuses an archive that [unpack] would refuse.
type limitedWriter struct {
	to   io.Writer
	left int
}

func (w *limitedWriter) Write(data []byte) (int, error) {
	w.left -= len(data)
	if w.left <= 0 {
		return 0, ErrTooLarge
	}
	return w.to.Write(data)
}

// Open decrypts a stored copy, and authenticates it with the sealer that sealerOf returns for it.
func Open(data []byte, identities *sealed.Identities, sealerOf func(*Copy) (*statefile.Sealer, error)) (*Copy, error) {
	plain, err := identities.Decrypt("the copy", data)
	if err != nil {
		return nil, err
	}
	files, err := unpack(plain)
	if err != nil {
		return nil, fmt.Errorf("%s is not a copy of a cluster's files: %w", Key, err)
	}
	signed := files[manifestName]
	delete(files, manifestName)
	record, err := statefile.DecodeRecord(nil, Key, signed)
	if err != nil {
		return nil, err
	}
	var m manifest
	if err := json.Unmarshal(record.Content, &m); err != nil {
		return nil, fmt.Errorf("%s has an invalid manifest: %w", Key, err)
	}
	c := &Copy{Cluster: m.Cluster, Origin: m.Origin, Files: files}
	sealer, err := sealerOf(c)
	if err != nil {
		return nil, err
	}
	if record, err = statefile.DecodeRecord(sealer, Key, signed); err != nil {
		return nil, err
	}
	if !record.Checked || m.Digest != c.Digest() {
		return nil, &statefile.StateForgedError{Key: Key, Why: "its files do not match its manifest"}
	}
	return c, nil
}

// unpack reads an archive of regular files that stay inside a repository and outside its .git.
func unpack(data []byte) (map[string][]byte, error) {
	compressed, err := gzip.NewReader(bytes.NewReader(data))
	if err != nil {
		return nil, err
	}
	limited := &io.LimitedReader{R: compressed, N: maxSize}
	archive, files, total := tar.NewReader(limited), map[string][]byte{}, int64(0)
	for {
		header, err := archive.Next()
		switch {
		case limited.N == 0, err == nil && header.Size > maxSize-total:
			return nil, fmt.Errorf("it is larger than %d MiB", maxSize>>20)
		case errors.Is(err, io.EOF):
			return files, nil
		case err != nil:
			return nil, err
		case header.Typeflag != tar.TypeReg || !safeName(header.Name):
			return nil, fmt.Errorf("%.100q is not a regular file of a repository", header.Name)
		}
		total += header.Size
		if files[header.Name], err = io.ReadAll(archive); err != nil {
			return nil, err
		}
	}
}

// safeName also refuses the spellings of .git that macOS and Windows accept.
func safeName(name string) bool {
	return fs.ValidPath(name) && name != "." && !strings.Contains(name, `\`) && !slices.ContainsFunc(strings.Split(name, "/"), func(part string) bool {
		part = strings.ToLower(strings.TrimRight(part, ". "))
		return part == ".git" || part == "git~1"
	})
}
