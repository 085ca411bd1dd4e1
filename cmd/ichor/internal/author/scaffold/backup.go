package scaffold

// BackupCredentials is the file that a [Backup] reads its S3 keys from.
const BackupCredentials = "s3.age"

// Backup describes a TalosEtcdBackup.
type Backup struct {
	Cluster, Schedule                            string
	Endpoint, Region, Addressing, Bucket, Prefix string
	// Directory replaces the bucket.
	Directory string
}

// YAML returns backup.yaml.
func (b Backup) YAML() ([]byte, error) { return render("backup.yaml.tmpl", b) }
