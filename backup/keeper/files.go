package keeper

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/backup/clustercopy"
	"ichor.maesh.dev/internal/secret/sealed"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/objectstore"
)

// History answers questions about a cluster's commits. It must be safe for concurrent use.
type History interface {
	// Descends reports whether tip descends from ancestor. It is false for an unknown ancestor.
	Descends(ctx context.Context, tip, ancestor string) (bool, error)
	// LastSuccess returns the newest commit that succeeded, or "".
	LastSuccess() string
	// Load returns the fleet of a commit, and the commit's time.
	Load(commit string) (*schema.Fleet, time.Time, error)
}

// filesInput is what the copies depend on. They are collected again only when it changes.
type filesInput struct {
	fleet       *schema.Fleet
	lastSuccess string
	manages     bool
}

// copies are the files that a backup should hold.
type copies struct {
	applied *clustercopy.Copy
	// successful is nil if no commit in this history is known to have succeeded. The stored copy then stays.
	successful *clustercopy.Copy
}

func (c copies) digest() string {
	if c.successful == nil {
		return c.applied.Digest()
	}
	return c.applied.Digest() + c.successful.Digest()
}

func (t *tender) filesInputOf(want Want) filesInput {
	input := filesInput{fleet: want.Fleet, manages: want.Manages}
	if history := t.keeper.options.History; history != nil {
		input.lastSuccess = history.LastSuccess()
	}
	return input
}

// collectFiles reads the copies from Git, and notes their input.
func (t *tender) collectFiles(want Want) (copies, error) {
	t.collected = t.filesInputOf(want)
	cluster := t.document().Spec.ClusterRef.Name
	applied, err := clustercopy.Collect(want.Fleet, cluster)
	if err != nil {
		return copies{}, err
	}
	applied.Origin = clustercopy.Origin{Commit: want.Commit, Committed: want.Committed.UTC()}
	switch commit := t.collected.lastSuccess; commit {
	case "":
		return copies{applied: applied}, nil
	case want.Commit:
		return copies{applied, applied}, nil
	default:
		return copies{applied, collectAt(t.keeper.options.History, commit, cluster)}, nil
	}
}

// collectAt returns nil if a force push has removed the commit, or its files cannot be copied.
func collectAt(history History, commit, cluster string) *clustercopy.Copy {
	fleet, committed, err := history.Load(commit)
	if err != nil {
		return nil
	}
	files, err := clustercopy.Collect(fleet, cluster)
	if err != nil {
		return nil
	}
	files.Origin = clustercopy.Origin{Commit: commit, Committed: committed.UTC()}
	return files
}

// noticeFileChanges makes a listing due if the copies differ from those that were last verified.
func (t *tender) noticeFileChanges(want Want, now time.Time) {
	if t.seen.FilesProblem != "" && now.Sub(t.seen.Looked) >= lookAfterFailed {
		t.seen.Looked = time.Time{}
	}
	if t.filesInputOf(want) == t.collected {
		return
	}
	files, err := t.collectFiles(want)
	if errors.Is(err, sealed.ErrNoRecipientsFile) && t.copied == "" {
		return
	}
	if err != nil || files.digest() != t.copied {
		t.seen.Looked = time.Time{}
	}
}

// keepFiles opens the stored copies of the cluster's files, and replaces those that are not current.
// It runs with each listing and each drill.
func (t *tender) keepFiles(ctx context.Context, place *Place, c backup.Contents) {
	t.copied, t.seen.FilesProblem = "", ""
	err := t.syncFiles(ctx, place, c)
	if sealed.LacksIdentity(err) {
		err = fmt.Errorf("%w; add the agent's key to recipients.txt", err)
	}
	if err != nil && !t.document().Spec.Suspend {
		t.seen.FilesProblem = t.verdict(&problem{err: err}).Message
	}
}

func (t *tender) syncFiles(ctx context.Context, place *Place, c backup.Contents) error {
	want := t.keeper.wanted()
	files, err := t.collectFiles(want)
	// Without recipients, or while suspended, no first copy is made. One that exists must not go stale unnoticed.
	if errors.Is(err, sealed.ErrNoRecipientsFile) || t.document().Spec.Suspend {
		if exists, err := place.HasFiles(ctx); err != nil || !exists {
			return err
		}
	}
	if err != nil {
		return err
	}
	if t.keeper.options.Identities == nil {
		return errors.New("no age identity is configured")
	}
	identities, err := t.keeper.options.Identities()
	if err != nil {
		return err
	}
	stored, err := place.Files(ctx, identities)
	if errors.Is(err, objectstore.ErrUnavailable) {
		return err
	}
	if err != nil && len(c.Foreign) > 0 {
		return errors.New("the destination has another cluster's snapshots, and the copy there may be that cluster's")
	}
	record, err := t.recordFiles(ctx, place, c, want, files, stored)
	if err != nil {
		return err
	}
	// A suspended backup only records that its copies are outdated.
	if !t.document().Spec.Suspend {
		if err := t.storeCopies(ctx, place, record.Successful, files, stored, identities); err != nil {
			return err
		}
	}
	t.copied = files.digest()
	return nil
}

// storeCopies writes the copies that are not current. storedApplied may be nil.
func (t *tender) storeCopies(ctx context.Context, place *Place, success clustercopy.Version, files copies, storedApplied *clustercopy.Copy, identities *sealed.Identities) error {
	storedSuccessful, err := place.FilesAt(ctx, clustercopy.SuccessfulKey, identities) // One that does not open is replaced.
	if errors.Is(err, objectstore.ErrUnavailable) {
		return err
	}
	successful := t.findVersion(success, files.successful, storedSuccessful, storedApplied, files.applied)

	// The successful copy comes first, because the other one may be all that has its files. It is encrypted
	// to the applied commit's recipients, so that a removed key loses access even if its removal never
	// succeeds. The recipients of the copy that is written second show whether that is done.
	if wanted := cmp.Or(successful, storedSuccessful); wanted != nil {
		sameRecipients := storedApplied != nil && storedApplied.HasRecipientsOf(files.applied)
		if !sameRecipients || !upToDate(storedSuccessful, wanted) {
			err := place.StoreFilesAt(ctx, clustercopy.SuccessfulKey, wanted.ForRecipientsOf(files.applied), identities)
			// A past commit cannot be corrected, and must not block the copy of its correction.
			if err != nil && !errors.Is(err, clustercopy.ErrTooLarge) {
				return err
			}
		}
	}
	if !upToDate(storedApplied, files.applied) {
		if err := place.StoreFiles(ctx, files.applied, identities); err != nil {
			return err
		}
	}
	if successful == nil && success.Digest != "" {
		return fmt.Errorf("%s is missing, damaged or outdated, and this repository lacks its %s; apply a commit that succeeds to replace it",
			clustercopy.SuccessfulKey, success.Describe())
	}
	return nil
}

// findVersion returns the files of a recorded version from the candidates or else from Git, or nil.
// Git may have a commit whose success this state has not seen.
func (t *tender) findVersion(version clustercopy.Version, candidates ...*clustercopy.Copy) *clustercopy.Copy {
	matches := func(c *clustercopy.Copy) bool { return c != nil && c.Digest() == version.Digest }
	if at := slices.IndexFunc(candidates, matches); at >= 0 {
		return candidates[at]
	}
	history := t.keeper.options.History
	if history == nil || version.Commit == "" {
		return nil
	}
	if files := collectAt(history, version.Commit, t.document().Spec.ClusterRef.Name); matches(files) {
		return files
	}
	return nil
}

// upToDate reports whether a stored copy, which may be nil, needs no write.
func upToDate(stored, wanted *clustercopy.Copy) bool {
	if stored == nil {
		return false
	}
	lacksCommit := stored.Commit == "" && wanted.Commit != ""
	return !lacksCommit && stored.Digest() == wanted.Digest()
}
