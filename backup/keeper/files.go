package keeper

import (
	"context"
	"errors"
	"fmt"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/internal/clustercopy"
	"ichor.maesh.dev/internal/sealed"
)

// wantedFiles returns the copy that the backup should hold, or nil if it holds none.
func (t *tender) wantedFiles() (*clustercopy.Copy, error) {
	spec := t.document().Spec
	if !spec.IncludeFiles || spec.Suspend {
		return nil, nil
	}
	return clustercopy.Collect(t.keeper.wanted().Fleet, spec.ClusterRef.Name)
}

// filesOutdated reports whether the cluster's files differ from the copy that was last verified.
func (t *tender) filesOutdated() bool {
	files, err := t.wantedFiles()
	return err != nil || files != nil && files.Digest() != t.copied
}

// keepFiles opens the stored copy of the cluster's files, and replaces it unless it is current. It
// runs with each listing and each drill.
func (t *tender) keepFiles(ctx context.Context, place *Place, c backup.Contents) {
	t.copied, t.seen.FilesProblem = "", ""
	files, err := t.wantedFiles()
	if files != nil {
		if err = t.syncFiles(ctx, place, c, files); err == nil {
			t.copied = files.Digest()
		}
	}
	if sealed.LacksIdentity(err) {
		err = fmt.Errorf("%w; add the agent's key to recipients.txt", err)
	}
	if err != nil {
		t.seen.FilesProblem = t.verdict(&problem{err: err}).Message
	}
}

func (t *tender) syncFiles(ctx context.Context, place *Place, c backup.Contents, files *clustercopy.Copy) error {
	if t.keeper.options.Identities == nil {
		return errors.New("no age identity is configured")
	}
	identities, err := t.keeper.options.Identities()
	if err != nil {
		return err
	}
	stored, err := place.Files(ctx, identities)
	switch {
	case err == nil && stored.Digest() == files.Digest():
		return nil
	case err != nil && len(c.Foreign) > 0:
		return errors.New("the destination has another cluster's snapshots, and the copy there may be that cluster's")
	}
	return place.StoreFiles(ctx, files, identities)
}
