package setupcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"ichor.maesh.dev/backup/keeper"
	"ichor.maesh.dev/cmd/ichor/internal/checkout/localpath"
	"ichor.maesh.dev/cmd/ichor/internal/checkout/snapshots"
	"ichor.maesh.dev/cmd/ichor/internal/checkout/userconfig"
	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/schema/teamfile"
	"ichor.maesh.dev/statefile/objectstore"
)

// passBackupTo is the remedy wherever the backup has no default destination.
const passBackupTo = "pass --backup-to DIR, or --backup-to s3://BUCKET/PREFIX with --backup-credentials FILE"

// chooseBackup sets the destination of a new cluster's backup, unless --backup-to has.
func chooseBackup(ctx context.Context, a *cli.App, f *initFlags, dir string) error {
	if f.backup.url != "" {
		return nil
	}
	state, _ := objectstore.ParseStoreURL(f.setup.state.URL) // prepareSetup reports an invalid one.
	// A shared state means an agent on another host, which cannot use a directory of this one.
	if state.Bucket != "" || localpath.Exists(filepath.Join(localpath.RepositoryAround(dir), teamfile.Name)) {
		return askBackup(ctx, a, &f.backup)
	}
	root := cmp.Or(a.DefaultOf("backup-root")...)
	// Later commands find another directory than the default only if it is saved.
	if root == "" && f.setup.save && state.Folder != "" {
		root = userconfig.BackupRootBeside(state.Folder)
	}
	root = cmp.Or(root, userconfig.DefaultBackupRoot(a.Getenv))
	if root == "" {
		return failure.New(errors.New("cannot find your home directory for the backups"), passBackupTo)
	}
	if own := filepath.Join(root, f.cluster); !f.imports && holdsBackup(own) {
		return failure.New(fmt.Errorf("%s holds the backup of an earlier cluster", own), "choose another --cluster, move that directory away, or pass --backup-to")
	}
	f.backup.url = root
	return nil
}

// holdsBackup reports whether a directory has more than the files that mark it.
func holdsBackup(dir string) bool {
	entries, _ := os.ReadDir(dir) // Writing to it reports any error.
	for _, entry := range entries {
		if name := entry.Name(); name != keeper.PresenceFile && name != ".write.lock" {
			return true
		}
	}
	return false
}

// askBackup asks for the values of --backup-to and, for a bucket, of --backup-credentials.
func askBackup(ctx context.Context, a *cli.App, b *initBackupFlags) (err error) {
	missing := failure.New(errors.New("with a state in S3, the backup has no default destination"), passBackupTo)
	if !a.Interactive {
		return missing
	}
	b.url, err = askPath(ctx, a, "Where should etcd snapshots go? Enter s3://BUCKET/PREFIX or a directory (--backup-to): ")
	if err != nil {
		return err
	}
	if b.url == "" {
		return missing
	}
	where, _ := snapshots.ParseLocation(b.url) // prepareSetup reports an invalid one.
	if where.Bucket == "" || b.credentials != "" {
		return nil
	}
	b.credentials, err = askPath(ctx, a, "Which file has the bucket's keys? They are encrypted into the repository (--backup-credentials): ")
	return err
}

// askPath returns the answer to a question, with a leading ~ expanded.
func askPath(ctx context.Context, a *cli.App, question string) (string, error) {
	fmt.Fprint(a.Err, question)
	answer, err := a.ReadLine(ctx)
	if err != nil && !errors.Is(err, io.EOF) {
		return "", failure.New(fmt.Errorf("nothing was written: %w", err), "")
	}
	expanded, err := cli.ExpandHomes("backup-to", []string{answer}, userconfig.Home(a.Getenv))
	return cmp.Or(expanded...), err
}
