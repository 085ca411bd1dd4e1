package snapshots

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/internal/failure"
	"ichor.maesh.dev/internal/plural"
)

// Reader reads one snapshot as it is stored.
type Reader struct {
	*backup.Checked
	Name string
	Size int64
	// Destination is nil for a file.
	Destination *backup.Opened
	// Listed is the snapshot's entry in the index. If it is nil, unlisted has the reason.
	Listed   *backup.Snapshot
	unlisted string
	source   *Source
}

// Open starts reading a snapshot. An empty name selects the newest.
func (s *Source) Open(ctx context.Context, name string) (*Reader, error) {
	r, err := s.find(ctx, name)
	if err != nil {
		return nil, s.Fail(err)
	}
	if r.Listed == nil {
		s.Noticef("warning: %s is not in the index (%s): what proves that it is the cluster's own backup is missing, since every node of the cluster can make one that opens",
			r.Name, r.unlisted)
	}
	body, err := r.fetch(ctx, s.File)
	if err != nil {
		r.Close()
		return nil, s.Fail(err)
	}
	digest := ""
	if r.Listed != nil {
		digest = r.Listed.SHA256
	}
	r.Checked = backup.Check(s.Progress(r.Name, r.Size, body), digest)
	return r, nil
}

func (s *Source) find(ctx context.Context, name string) (*Reader, error) {
	if s.File != "" {
		if name != "" {
			return nil, failure.New(errors.New("a name in the bucket and --file exclude each other"), "give one of them")
		}
		info, err := os.Stat(s.File)
		if err != nil {
			return nil, failure.New(fmt.Errorf("--file: %w", err), "")
		}
		return &Reader{source: s, Name: filepath.Base(s.File), Size: info.Size(), unlisted: "it is read from a file"}, nil
	}
	if _, ok := backup.ParseName(name); name != "" && !ok {
		return nil, failure.New(fmt.Errorf("%q is not the name of a snapshot; one is like etcd-20261129T100000Z.snapshot.age", name), "'ichor backup list' names them; a file is given with --file")
	}
	destination, err := s.Destination(ctx)
	if err != nil {
		return nil, err
	}
	r := &Reader{source: s, Destination: destination, Name: name}
	if err := r.locate(ctx); err != nil {
		r.Close()
		return nil, err
	}
	return r, nil
}

// locate looks the snapshot up in the bucket and its index.
func (r *Reader) locate(ctx context.Context) error {
	contents, err := r.Destination.Look(ctx)
	if err != nil {
		return err
	}
	found, err := contents.Find(r.Name)
	switch size, there := contents.Sizes[r.Name]; {
	case err == nil:
		r.Name, r.Size, r.Listed = found.Name, found.SealedSize, &found
		return nil
	case backup.Bad(err):
		return err
	case errors.Is(err, backup.ErrOnlyPreRestore):
		return failure.Refuse(err, "name one from 'ichor backup list' to use it")
	case there: // An unlisted snapshot can be used by name.
		r.Size, r.unlisted = size, "the index doesn't list it"
	case r.Name == "" && len(contents.Sizes) > 0 && contents.IndexProblem == nil:
		return failure.Refuse(fmt.Errorf("%s holds %s, and none that its index lists", backup.DisplayLocation(r.Destination.Location()),
			plural.Of(len(contents.Sizes), "snapshot", "snapshots")),
			"'ichor backup list' names them; name one to use it all the same")
	case contents.IndexProblem != nil && r.Name == "":
		return failure.Refuse(fmt.Errorf("which snapshot is the newest of this cluster can't be told: %w", contents.IndexProblem),
			"'ichor backup list' names what is there; name one to use it all the same")
	default:
		return fmt.Errorf("%s: %w", backup.DisplayLocation(r.Destination.Location()), err)
	}
	if contents.IndexProblem != nil {
		r.unlisted = contents.IndexProblem.Error()
	} else if !contents.Indexed {
		r.unlisted = "there is no index"
	}
	return nil
}

func (r *Reader) fetch(ctx context.Context, file string) (io.ReadCloser, error) {
	if r.Destination != nil {
		return r.Destination.Fetch(ctx, r.Name, "")
	}
	body, err := os.Open(file)
	if err != nil {
		return nil, failure.New(fmt.Errorf("--file: %w", err), "")
	}
	return body, nil
}

// Close releases the reader and its connections.
func (r *Reader) Close() {
	if r.Checked != nil {
		_ = r.Checked.Close()
	}
	if r.Destination != nil {
		_ = r.Destination.Close()
	}
}
