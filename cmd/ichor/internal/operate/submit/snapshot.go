package submit

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/backup/revision"
	"ichor.maesh.dev/cmd/ichor/internal/checkout/access"
	"ichor.maesh.dev/cmd/ichor/internal/checkout/snapshots"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/internal/secret/sealed"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos/secretbundle"
)

// readSnapshot finds the snapshot in the authenticated index and verifies it.
func (p *preparer) readSnapshot(ctx context.Context, bundle *secretbundle.Bundle, identities *sealed.Identities) error {
	destination, err := p.openBackups(ctx, bundle, identities)
	if err != nil {
		return p.withoutBucket(err)
	}
	if file := p.Restore.File; file == nil {
		defer func() { _ = destination.Close() }()
	} else if err := file.Prepare(ctx, destination, bundle, p.passphrase); err != nil {
		return err
	}
	contents, err := destination.Look(ctx)
	if err != nil {
		return p.withoutBucket(err)
	}
	if contents.Marker {
		p.warnf("warning: found a restore marker in %s; a restore is running or was interrupted; see 'ichor status'", backup.DisplayLocation(destination.Location()))
	}
	if contents.MarkerEnded {
		if p.known.Previous, err = access.ReadMarker(ctx, destination.Marker()); err != nil {
			return p.withoutBucket(err)
		}
	}
	if p.Restore.File != nil {
		p.useFile(p.Restore.File)
		return nil
	}
	if err := p.pickSnapshot(ctx, destination, contents); err != nil {
		return err
	}
	return p.verifySnapshot(ctx, destination)
}

// useFile selects a local snapshot that has been verified.
func (p *preparer) useFile(file *snapshots.File) {
	p.request.Restore.Snapshot = schema.SnapshotRef{Name: file.Name, SHA256: file.SHA256}
	p.request.Restore.AcceptUnlisted = file.Listed == nil
	p.known.Snapshot, p.known.File = file.Listed, file.Path
	p.known.Opened, p.known.StorageVersion, p.known.NotOpened = &file.Contents.Counts, file.Contents.StorageVersion, ""
	p.wipes.inventory = file.Contents.Storage
}

// withoutBucket tolerates an unreadable bucket if the request includes the snapshot's digest.
func (p *preparer) withoutBucket(err error) error {
	err = p.Scrubber.Error(err)
	if p.Restore.File != nil {
		return failure.New(fmt.Errorf("cannot read the destination, from which the agent would restore the file: %w", err),
			"fix the error, or stop the agent and use 'ichor restore --recover-cluster' with the same --file")
	}
	if p.request.Restore.Snapshot.SHA256 == "" {
		return failure.New(fmt.Errorf("cannot read the snapshots: %w", err), "fix the error, or set --snapshot NAME "+
			"and --sha256 HEX from 'ichor backup list -o json' on a host with access")
	}
	p.known.Unlisted = "cannot read the destination from this host: " + err.Error()
	p.known.NotOpened = "cannot read the destination from this host"
	return nil
}

func (p *preparer) openBackups(ctx context.Context, bundle *secretbundle.Bundle, identities *sealed.Identities) (*backup.Opened, error) {
	material := bundle.SealingMaterial()
	owner, err := backup.NewOwner(material.ClusterID, material.ClusterSecret, material.EncryptionSecret)
	if err != nil {
		return nil, err
	}
	p.passphrase = owner.Passphrase
	p.Scrubber.Add(owner.Passphrase.Secret())
	if name := p.target.Backup.Spec.Destination.Directory; name != "" {
		return backup.OpenDirectory(p.Restore.BackupRoot, name, owner)
	}
	config, err := backup.BucketOf(p.Workspace.Fleet, p.target.Backup, identities)
	if err != nil && p.Restore.CredentialsFile == "" {
		return nil, err
	}
	if file := p.Restore.CredentialsFile; file != "" {
		if err := access.UseS3Keys(&config, file, identities); err != nil {
			return nil, fmt.Errorf("--s3-credentials %s: %w", file, err)
		}
	}
	if keys := config.Credentials; keys != nil {
		p.Scrubber.Add(keys.AccessKeyID, keys.SecretAccessKey, keys.SessionToken)
	}
	p.Scrubber.Add(os.Getenv("AWS_SECRET_ACCESS_KEY"), os.Getenv("AWS_SESSION_TOKEN"))
	return backup.OpenDestination(ctx, config, owner)
}

// pickSnapshot completes the snapshot reference in the request and records the alternatives.
func (p *preparer) pickSnapshot(ctx context.Context, destination *backup.Opened, contents backup.Contents) error {
	ref := &p.request.Restore.Snapshot
	if ref.Name == backup.PreUpgradeAlias {
		found, err := contents.FindPreUpgrade(p.target.Cluster.Object.Spec.KubernetesVersion)
		if err != nil {
			return failure.Refuse(err, "apply the revert of kubernetesVersion first, or set --snapshot to a name from 'ichor backup list'")
		}
		ref.Name = found.Name
	}
	list := restorable(contents)
	found, err := contents.Find(ref.Name)
	switch {
	case ref.Name != "":
	case contents.IndexProblem != nil:
		return failure.Refuse(fmt.Errorf("cannot determine the cluster's newest snapshot: %w", contents.IndexProblem), "check who can write to the bucket "+
			"(docs/backups.md); to continue anyway, set --snapshot")
	case len(list) == 0:
		return failure.Refuse(fmt.Errorf("%s contains no indexed snapshot of this cluster", backup.DisplayLocation(destination.Location())), "run 'ichor backup list' to see its contents")
	case err != nil:
		return failure.Refuse(err, "set --snapshot to a name from 'ichor backup list'")
	case p.Restore.Choose != nil && ref.SHA256 == "" && len(list) > 1:
		found, err = p.Restore.Choose(ctx, list)
		if err != nil {
			return err
		}
	}
	switch {
	case err == nil && ref.SHA256 != "" && ref.SHA256 != found.SHA256:
		return failure.Refuse(fmt.Errorf("the index lists %s with SHA-256 %s, but --sha256 is %s", found.Name, found.SHA256, ref.SHA256), "omit --sha256, or correct --snapshot")
	case err == nil:
		ref.Name, ref.SHA256, p.known.Snapshot = found.Name, found.SHA256, &found
	case backup.Bad(err):
		return failure.Refuse(fmt.Errorf("%s: %w", ref.Name, err), "choose another snapshot from 'ichor backup list'")
	default:
		if err := p.useUnlisted(ctx, destination, contents); err != nil {
			return err
		}
	}
	if len(list) > 0 && list[0].PreRestore && list[0].Name > ref.Name {
		p.known.PreRestore = list[0].Name
	}
	for n := range list {
		if list[n].PreRestore {
			continue
		}
		if list[n].Name > ref.Name {
			p.known.Newer++
		}
		if list[n].Drill != nil && list[n].Drill.Passed && p.known.Proved == nil {
			p.known.Proved = &list[n]
		}
	}
	return nil
}

// restorable returns the indexed snapshots that exist, newest first.
func restorable(contents backup.Contents) []backup.Snapshot {
	return xslices.Filter(contents.Snapshots, func(s backup.Snapshot) bool { return !s.Missing && !s.Deleting })
}

// useUnlisted selects a snapshot that is not in the index, and computes its digest if needed.
func (p *preparer) useUnlisted(ctx context.Context, destination *backup.Opened, contents backup.Contents) error {
	ref := &p.request.Restore.Snapshot
	if _, there := contents.Sizes[ref.Name]; !there {
		return failure.Refuse(fmt.Errorf("%s contains no snapshot %s", backup.DisplayLocation(destination.Location()), ref.Name), "retention may have deleted it; see "+
			"'ichor backup list'")
	}
	p.known.Unlisted = "no entry for it"
	switch {
	case contents.IndexProblem != nil:
		p.known.Unlisted = p.Scrubber.Text(contents.IndexProblem.Error())
	case !contents.Indexed:
		p.known.Unlisted = "there is no index"
	}
	if ref.SHA256 != "" {
		return nil
	}
	body, err := destination.Fetch(ctx, ref.Name, "")
	if err != nil {
		return failure.New(err, "")
	}
	checked := backup.Check(p.progress(ref.Name, contents.Sizes[ref.Name], body), "")
	defer func() { _ = checked.Close() }()
	if _, _, err := backup.VerifySealed(checked, p.passphrase); err != nil {
		return failure.Refuse(fmt.Errorf("%s: %w", ref.Name, err), "choose another snapshot from 'ichor backup list'")
	}
	ref.SHA256 = checked.SHA256()
	return nil
}

// verifySnapshot fails if the snapshot is corrupt. Other errors are only noted in the plan.
func (p *preparer) verifySnapshot(ctx context.Context, destination *backup.Opened) error {
	ref := p.request.Restore.Snapshot
	if p.Restore.SkipFetch {
		p.known.NotOpened = "--no-fetch"
		return nil
	}
	contents, err := p.inspectSnapshot(ctx, destination, ref)
	var bad *revision.BadError
	switch {
	case err == nil:
		p.known.Opened, p.known.StorageVersion, p.known.NotOpened = &contents.Counts, contents.StorageVersion, ""
		p.wipes.inventory = contents.Storage
		return nil
	case ctx.Err() != nil:
		return ctx.Err()
	case errors.As(err, &bad), backup.Bad(err):
		return failure.Refuse(fmt.Errorf("%s: %w", ref.Name, err), "choose another snapshot from 'ichor backup list' "+
			"and test it with 'ichor backup drill'")
	}
	p.known.NotOpened = p.Scrubber.Text(err.Error())
	return nil
}

// inspectSnapshot downloads and decrypts the snapshot and returns a summary of its contents.
func (p *preparer) inspectSnapshot(ctx context.Context, destination *backup.Opened, ref schema.SnapshotRef) (revision.Contents, error) {
	if p.Restore.SpoolDir == "" {
		return revision.Contents{}, errors.New("cannot find a cache directory; set --spool DIR")
	}
	spool, err := backup.OpenSpool(p.Restore.SpoolDir)
	if err != nil {
		return revision.Contents{}, err
	}
	body, err := destination.Fetch(ctx, ref.Name, "")
	if err != nil {
		return revision.Contents{}, err
	}
	size := int64(0)
	if p.known.Snapshot != nil {
		size = p.known.Snapshot.SealedSize
	}
	checked := backup.Check(p.progress(ref.Name, size, body), ref.SHA256)
	defer func() { _ = checked.Close() }()
	plain, err := backup.OpenChecked(checked, p.passphrase)
	if err != nil {
		return revision.Contents{}, err
	}
	ready, err := revision.Prepare(ctx, plain, size, spool, func(int64) (int64, error) { return 0, nil })
	if err != nil {
		return revision.Contents{}, err
	}
	return ready.Before, ready.Close()
}

func (p *preparer) progress(name string, size int64, body io.ReadCloser) io.ReadCloser {
	if p.Restore.Progress == nil {
		return body
	}
	return p.Restore.Progress(name, size, body)
}
