package keeper

import (
	"context"
	"fmt"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/backup/clustercopy"
)

// lineage is how the applied commit relates to the one that a destination has recorded.
type lineage int

const (
	// lineageUnproved may be an older checkout, such as that of a replaced laptop.
	lineageUnproved lineage = iota
	// lineageContinued is the recorded commit or a descendant, which includes a revert.
	lineageContinued
	// lineageReplaced is another history that the cluster follows, after a force push or a recovery.
	lineageReplaced
)

// recordFiles updates the record of the copies. It fails if this checkout may not replace them.
func (t *tender) recordFiles(ctx context.Context, place *Place, c backup.Contents, want Want, files copies, stored *clustercopy.Copy) (clustercopy.Record, error) {
	observes := want.Fleet.Cluster(files.applied.Cluster).Spec.Observes()
	var record clustercopy.Record
	err := place.SwapFilesRecord(ctx, func(last *clustercopy.Record) (clustercopy.Record, error) {
		switch {
		case last != nil:
			record = *last
		case stored != nil:
			record.Applied = stored.Version()
		default:
			record.Applied = files.applied.Version()
		}
		descends, err := t.descends(ctx, want.Commit, record.Applied.Commit)
		if err != nil {
			return record, err
		}
		relation := lineageOf(want, record.Applied.Origin, descends, observes)
		if relation == lineageUnproved && files.applied.Digest() != record.Applied.Digest {
			return record, olderCheckout(record.Applied.Origin, observes)
		}
		record = nextRecord(record, files, relation)
		if len(c.Snapshots) > 0 {
			record.Snapshot = c.Snapshots[0].Name
		}
		return record, nil
	})
	return record, err
}

func (t *tender) descends(ctx context.Context, tip, ancestor string) (bool, error) {
	if tip == ancestor {
		return true, nil
	}
	if ancestor == "" || t.keeper.options.History == nil {
		return false, nil
	}
	return t.keeper.options.History.Descends(ctx, tip, ancestor)
}

func lineageOf(want Want, recorded clustercopy.Origin, descends, observes bool) lineage {
	if descends {
		return lineageContinued
	}
	if want.Manages {
		return lineageReplaced
	}
	// Machines that are only observed name no state, so only the times can order two histories.
	if observes && want.Committed.After(recorded.Committed) {
		return lineageReplaced
	}
	return lineageUnproved
}

// nextRecord keeps the commit of unchanged files within a history, so that other commits cost no write.
func nextRecord(record clustercopy.Record, files copies, relation lineage) clustercopy.Record {
	if relation == lineageUnproved {
		return record
	}
	if relation == lineageReplaced || files.applied.Digest() != record.Applied.Digest {
		record.Applied = files.applied.Version()
	}
	if files.successful != nil && files.successful.Digest() != record.Successful.Digest {
		record.Successful = files.successful.Version()
	}
	return record
}

func olderCheckout(recorded clustercopy.Origin, observes bool) error {
	otherwise := "it is replaced once a machine shows that this state manages it, which needs an adoption after a recovery"
	if observes {
		otherwise = "apply a new commit to replace it"
	}
	return fmt.Errorf("its files were last recorded for %s, which is not in this history; if this checkout is outdated, pull or stop using it; otherwise, %s", recorded.Describe(), otherwise)
}
