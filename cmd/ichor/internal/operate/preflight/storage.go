package preflight

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/cmd/ichor/internal/checkout/access"
	"ichor.maesh.dev/reconcile/setup"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/objectstore"
	"ichor.maesh.dev/talos/secretbundle"
)

const (
	// maxSkew is how far in the future an operation may be dated before the agent refuses it.
	maxSkew  = 5 * time.Minute
	warnSkew = 30 * time.Second
)

func (c *checker) checkState(ctx context.Context) Result {
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	const fix = "check --state, --state-endpoint and the S3 keys, and that the bucket exists"
	store, err := c.OpenState(ctx)
	if err != nil {
		return failed(err, fix)
	}
	c.store, c.stateLocation = store, store.Location()
	probe, err := objectstore.Probe(ctx, store)
	where := "the state directory"
	if setup.StoreHost(store) != "" {
		where = backup.DisplayLocation(c.stateLocation)
		c.recordSkew(probe)
	}
	switch {
	case c.Personal:
		// A user's keys may be read-only, so a refused probe is no failure.
		if err := readState(ctx, store); err != nil {
			return failed(err, fix)
		}
		if errors.Is(err, objectstore.ErrNoConditions) {
			return warned(where+" is readable, but lacks conditional writes", setup.NoConditionsFix)
		}
		return passed("%s is readable", where)
	case errors.Is(err, objectstore.ErrNoConditions) && c.SingleAgent:
		return warned(where+" lacks conditional writes", "never run a second agent on this state")
	case errors.Is(err, objectstore.ErrNoConditions):
		return failed(err, setup.NoConditionsFix)
	case errors.Is(err, objectstore.ErrLocked):
		return failed(err, "remove the bucket's lock rule from the state's prefix")
	case err != nil:
		return failed(err, fix)
	}
	return passed("%s supports conditional writes", where)
}

// readState lists the clusters and reads one, as 'ichor status' does.
func readState(ctx context.Context, store objectstore.Store) error {
	clusters, err := statefile.Clusters(ctx, store)
	if err != nil || len(clusters) == 0 {
		return err
	}
	_, err = access.LoadState(ctx, store, clusters[0], nil)
	return err
}

func (c *checker) checkBackups(ctx context.Context, cluster string, bundle *secretbundle.Bundle) {
	found := false
	for _, b := range c.fleet.Backups {
		if b.Spec.ClusterRef.Name == cluster {
			found = true
			result := c.checkBackup(ctx, b, bundle)
			result.Message = cluster + "/" + b.Metadata.Name + ": " + result.Message
			c.report("backup", result)
		}
	}
	if !found {
		c.report("backup", warned(cluster+" has no backup", "add a TalosEtcdBackup"))
	}
}

func (c *checker) checkBackup(ctx context.Context, b *schema.TalosEtcdBackup, bundle *secretbundle.Bundle) Result {
	if bundle == nil {
		return skipped("needs the cluster's secrets")
	}
	if c.Personal && b.Spec.Destination.Directory != "" && !c.HasBackupRoot {
		return skipped("it is in a directory of the agent's host")
	}
	if s3 := b.Spec.Destination.S3; c.Personal && s3 != nil && s3.Credentials == nil {
		return skipped("it uses the agent's own keys")
	}
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	material := bundle.SealingMaterial()
	owner, err := backup.NewOwner(material.ClusterID, material.ClusterSecret, material.EncryptionSecret)
	if err != nil {
		return failed(err, "restore the cluster's secrets bundle")
	}
	fix := "check the destination and credentials in " + b.Source.File + ", and that the bucket exists"
	inDirectory := b.Spec.Destination.Directory != ""
	if inDirectory {
		fix = "set --backup-root to a writable directory outside the state"
	}
	bucket, err := c.Backups(c.stateLocation).Open(ctx, c.fleet, b, owner)
	if err != nil {
		return failed(err, fix)
	}
	defer bucket.Close()
	probe, err := bucket.Probe(ctx)
	if !inDirectory {
		c.recordSkew(probe)
	}
	switch {
	case errors.Is(err, objectstore.ErrLocked):
		return failed(err, "lock only the snapshots; see docs/security.md#bucket-access")
	case err != nil:
		return failed(err, fix)
	case slices.Contains(probe.Missing, "delete"):
		return warned("old snapshots cannot be pruned", "grant the delete permission, or expire them with a lifecycle rule")
	case !probe.Conditional:
		return passed("%s is writable, without conditional writes", backup.DisplayLocation(bucket.Location()))
	}
	return passed("%s is writable", backup.DisplayLocation(bucket.Location()))
}

func (c *checker) recordSkew(probe *objectstore.ProbeResult) {
	if probe != nil && !probe.StoreTime.IsZero() {
		c.skews = append(c.skews, probe.LocalTime.Sub(probe.StoreTime).Abs())
	}
}

func checkClock(skews []time.Duration) Result {
	if len(skews) == 0 {
		return skipped("no S3 server to compare with")
	}
	skew := slices.Max(skews).Round(time.Second)
	if skew <= warnSkew {
		return passed("within %s of the S3 server", max(skew, time.Second))
	}
	result := warned(fmt.Sprintf("differs from the S3 server by %s", skew), "enable NTP on this host and on the server")
	if skew > maxSkew {
		result.Status = Fail
	}
	return result
}
