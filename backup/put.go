package backup

import (
	"context"
	"fmt"
	"io"
)

// Put uploads an encrypted snapshot that the agent did not take. It marks the object as this
// cluster's, but does not add it to the index, so retention never deletes it. It never replaces a
// different object with the same name.
func (d *Destination) Put(ctx context.Context, name string, encrypted *io.SectionReader, revision int64) error {
	if _, ok := ParseName(name); !ok {
		return fmt.Errorf("invalid snapshot name %q", name)
	}
	_, err := d.objects.Upload(ctx, name, encrypted, map[string]string{metadataCluster: d.clusterID, metadataRevision: fmt.Sprint(revision)})
	return err
}
