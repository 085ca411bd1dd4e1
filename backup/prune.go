package backup

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"syscall"

	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/statefile/objectstore"
)

// Pruned is the result of [Destination.Prune].
type Pruned struct {
	// Deleted names the deleted snapshots. Kept explains why others outlive the retention policy.
	Deleted, Kept []string
	// Problems describes failed deletions, which do not fail the backup.
	Problems []string
}

// ForeignError reports that the prefix contains another cluster's snapshots.
type ForeignError struct{ Names []string }

func (e *ForeignError) Error() string {
	return fmt.Sprintf("%s not from this cluster (first: %s), so nothing is pruned; move them away, or give this "+
		"backup its own prefix",
		plural.Of(len(e.Names), "snapshot under the prefix is", "snapshots under the prefix are"), e.Names[0])
}

// Prune deletes the snapshots that neither retention nor guard keeps. It first calls intend, if
// set, with their names, and stops if that fails. It then marks them in the index, so that an
// interrupted deletion is resumed and not reported as a loss. It returns a [*ForeignError] if the
// destination contains another cluster's snapshots.
func (d *Destination) Prune(ctx context.Context, retention Retention, guard Guard, intend func(doomed []string) error) (Pruned, error) {
	contents, err := d.Contents(ctx)
	if err != nil {
		return Pruned{}, err
	}
	if len(contents.Foreign) > 0 {
		return Pruned{}, &ForeignError{Names: contents.Foreign}
	}
	doomed, keep := Prune(contents.Snapshots, retention, guard)
	result := Pruned{Kept: keep}
	if len(doomed) == 0 {
		return result, nil
	}
	if intend != nil {
		if err := intend(doomed); err != nil {
			return result, err
		}
	}
	// A full disk has no room for the marks. The next pruning drops an entry whose file is gone.
	if err := d.mark(ctx, doomed); err != nil && !DiskFull(err) {
		return result, err
	}
	var spared []string
	for _, name := range doomed {
		err := d.objects.Remove(ctx, name)
		switch {
		case err == nil:
			result.Deleted = append(result.Deleted, name)
			continue
		case errors.Is(err, objectstore.ErrLocked), errors.Is(err, objectstore.ErrPermission):
			spared = append(spared, name) // it is there, and stays
		case ctx.Err() != nil:
			return result, err
		}
		result.Problems = append(result.Problems, fmt.Sprintf("cannot prune %s: %v", name, err))
	}
	err = d.swapIndex(ctx, func(i *index) error {
		for _, name := range result.Deleted {
			i.drop(name)
		}
		for _, name := range spared {
			if have := i.find(name); have != nil {
				have.Deleting = false
			}
		}
		return nil
	})
	return result, err
}

func (d *Destination) mark(ctx context.Context, doomed []string) error {
	return d.swapIndex(ctx, func(i *index) error {
		for n := range i.Snapshots {
			if slices.Contains(doomed, i.Snapshots[n].Name) {
				i.Snapshots[n].Deleting = true
			}
		}
		return nil
	})
}

// DiskFull reports whether a write to a directory failed for lack of space.
func DiskFull(err error) bool {
	const windowsDiskFull = syscall.Errno(112)
	return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) || runtime.GOOS == "windows" && errors.Is(err, windowsDiskFull)
}
