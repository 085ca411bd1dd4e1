package snapshots

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/internal/text/plural"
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
		s.Noticef("warning: %s is not in the index (%s), so it cannot be authenticated; any node of the cluster "+
			"could have created it",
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
			return nil, failure.New(errors.New("a snapshot name and --file are mutually exclusive"), "use only one of them")
		}
		info, err := os.Stat(s.File)
		if err != nil {
			return nil, failure.New(fmt.Errorf("--file: %w", err), "")
		}
		return &Reader{source: s, Name: filepath.Base(s.File), Size: info.Size(), unlisted: "read from a file"}, nil
	}
	if _, ok := backup.ParseName(name); name != "" && !ok {
		return nil, failure.New(fmt.Errorf("invalid snapshot name %q; expected a name such as "+
			"etcd-20261129T100000Z.snapshot.age", name), "run 'ichor backup list' to see the "+
			"snapshots, or use --file for a local file")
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
		return failure.Refuse(err, "specify a name from 'ichor backup list'")
	case there: // An unlisted snapshot can be used by name.
		r.Size, r.unlisted = size, "no entry for it"
	case r.Name == "" && len(contents.Sizes) > 0 && contents.IndexProblem == nil:
		return failure.Refuse(fmt.Errorf("%s contains %s, but none is in the index", backup.DisplayLocation(r.Destination.Location()),
			plural.Of(len(contents.Sizes), "snapshot", "snapshots")),
			"to use one anyway, specify a name from 'ichor backup list'")
	case contents.IndexProblem != nil && r.Name == "":
		return failure.Refuse(fmt.Errorf("cannot determine the cluster's newest snapshot: %w", contents.IndexProblem),
			"to use one anyway, specify a name from 'ichor backup list'")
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
