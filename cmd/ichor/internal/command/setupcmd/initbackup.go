package setupcmd

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/spf13/pflag"

	"ichor.maesh.dev/backup/keeper"
	"ichor.maesh.dev/cmd/ichor/internal/author/scaffold"
	"ichor.maesh.dev/cmd/ichor/internal/checkout/localpath"
	"ichor.maesh.dev/cmd/ichor/internal/checkout/snapshots"
	"ichor.maesh.dev/internal/file/boundedfile"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/internal/secret/sealed"
	"ichor.maesh.dev/statefile/objectstore"
)

// initBackupFlags describe the backup that init writes.
type initBackupFlags struct {
	url, schedule, endpoint, region, credentials string
	// where is the parsed url. Its Folder is the backup root.
	where objectstore.StoreURL
}

func (f *initBackupFlags) add(flags *pflag.FlagSet) {
	flags.StringVar(&f.url, "backup-to", "", "directory or s3://BUCKET[/PREFIX] for etcd snapshots (default: a directory beside a local state)")
	flags.StringVar(&f.schedule, "backup-schedule", "0 * * * *", "cron schedule of the backup")
	flags.StringVar(&f.endpoint, "backup-endpoint", "", "S3 server of the backup (default: --state-endpoint)")
	flags.StringVar(&f.region, "backup-region", "", "region of the backup's bucket (default: --state-region)")
	flags.StringVar(&f.credentials, "backup-credentials", "", "file with accessKeyID and secretAccessKey to encrypt into the repository; required for a bucket")
}

// parse checks the flags for a fleet in the given repository.
func (f *initBackupFlags) parse(repository string) (err error) {
	if f.url != "" {
		if f.where, err = snapshots.ParseLocation(f.url); err != nil {
			return failure.New(fmt.Errorf("--backup-to %w", err), "use a path or s3://BUCKET/PREFIX")
		}
	}
	switch root := f.where.Folder; {
	case f.where.Bucket == "" && f.endpoint+f.region+f.credentials != "":
		return failure.New(errors.New("--backup-endpoint, --backup-region and --backup-credentials need a bucket"), "pass --backup-to s3://BUCKET/PREFIX")
	case root != "" && (localpath.Within(repository, root) || localpath.Within(root, repository)):
		return failure.New(fmt.Errorf("the backup directory %s overlaps the repository %s", root, repository), "pass a separate directory with --backup-to")
	}
	return nil
}

// addBackup adds backup.yaml and any encrypted credentials to the cluster's files.
func addBackup(f *initFlags, keys *initKeys, files map[string][]byte) (err error) {
	b, state := f.backup, f.setup.state
	document := scaffold.Backup{Cluster: f.cluster, Schedule: b.schedule, Endpoint: cmp.Or(b.endpoint, state.Endpoint),
		Region: cmp.Or(b.region, state.Region), Bucket: b.where.Bucket, Prefix: cmp.Or(b.where.Prefix, f.cluster)}
	if root := b.where.Folder; root != "" {
		if where, _ := objectstore.ParseStoreURL(state.URL); where.Folder != "" && (localpath.Within(root, where.Folder) || localpath.Within(where.Folder, root)) {
			return failure.New(fmt.Errorf("the backup directory %s overlaps the state %s", root, where.Folder), "pass a separate directory with --backup-to")
		}
		document.Directory = f.cluster
		files["backup.yaml"], err = document.YAML()
		return err
	}
	var ca string
	if document.Endpoint == state.Endpoint {
		if keeper.Within("s3://"+document.Bucket+"/"+document.Prefix, state.URL) {
			return failure.New(errors.New("--backup-to is inside --state"), "use another bucket or prefix")
		}
		document.Addressing, ca = state.Addressing, state.CA
	}
	if files["backup.yaml"], err = document.YAML(); err != nil {
		return err
	}
	if b.credentials == "" {
		return failure.New(errors.New("the backup has no S3 keys"), "pass --backup-credentials FILE, with keys that may be encrypted into the repository")
	}
	credentials, err := backupCredentials(b.credentials, ca)
	if err != nil {
		return err
	}
	files[scaffold.BackupCredentials], err = sealed.Seal(keys.recipients, credentials)
	return err
}

// backupCredentials returns the content of s3.age. It never reads the AWS_* variables, which usually hold a person's own keys.
func backupCredentials(file, caFile string) ([]byte, error) {
	data, err := boundedfile.Read(file)
	if err != nil {
		return nil, fmt.Errorf("--backup-credentials: %w", err)
	}
	keys, err := objectstore.ParseS3Credentials(data)
	if err != nil {
		return nil, fmt.Errorf("--backup-credentials: %w", err)
	}
	if keys.SessionToken != "" {
		return nil, failure.New(errors.New("the S3 keys are temporary, so backups would stop when they expire"), "pass permanent keys with --backup-credentials FILE")
	}
	if len(keys.CA) == 0 && caFile != "" {
		keys.CA, err = boundedfile.Read(caFile)
		if err != nil {
			return nil, fmt.Errorf("--state-ca: %w", err)
		}
	}
	fields := map[string]string{"accessKeyID": keys.AccessKeyID, "secretAccessKey": keys.SecretAccessKey}
	if len(keys.CA) > 0 {
		fields["ca.crt"] = string(keys.CA)
	}
	return json.Marshal(fields)
}
