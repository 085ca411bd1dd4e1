package backup

import (
	"context"
	"fmt"
)

// Verify reads and discards an entire snapshot, and returns its plaintext size and revision. It
// fails as [Destination.Open] does, or if the content is not an etcd database.
func (d *Destination) Verify(ctx context.Context, name, digest string) (size, revision int64, err error) {
	sealed, err := d.Fetch(ctx, name, digest)
	if err != nil {
		return 0, 0, err
	}
	defer func() { _ = sealed.Close() }()
	size, revision, err = VerifySealed(sealed, d.passphrase)
	if err != nil {
		return 0, 0, fmt.Errorf("verifying %s: %w", name, err)
	}
	return size, revision, nil
}
