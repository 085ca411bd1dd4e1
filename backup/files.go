package backup

import (
	"context"

	"ichor.maesh.dev/internal/clustercopy"
	"ichor.maesh.dev/internal/sealed"
	"ichor.maesh.dev/statefile"
)

// Files opens and authenticates the stored copy of the cluster's files.
func (d *Destination) Files(ctx context.Context, identities *sealed.Identities) (*clustercopy.Copy, error) {
	object, err := d.objects.Get(ctx, clustercopy.Key, "")
	if err != nil {
		return nil, err
	}
	return d.openFiles(object.Data, identities)
}

// StoreFiles replaces the copy of the cluster's files, unless identities could not open the new one.
func (d *Destination) StoreFiles(ctx context.Context, files *clustercopy.Copy, identities *sealed.Identities) error {
	data, err := files.Encrypt(d.sealer)
	if err != nil {
		return err
	}
	if _, err := d.openFiles(data, identities); err != nil {
		return err
	}
	_, err = d.objects.Put(ctx, clustercopy.Key, data, statefile.If{})
	return err
}

func (d *Destination) openFiles(data []byte, identities *sealed.Identities) (*clustercopy.Copy, error) {
	return clustercopy.Open(data, identities, func(*clustercopy.Copy) (*statefile.Sealer, error) { return d.sealer, nil })
}
