package member

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"go.etcd.io/etcd/server/v3/storage/datadir"
	"go.etcd.io/etcd/server/v3/storage/wal"
	"go.etcd.io/etcd/server/v3/storage/wal/walpb"
	"go.uber.org/zap"
)

// metadataOffset is within the payload of a log file's second record, which a checksum covers.
const metadataOffset = 40

// DamageLog flips one bit in the write-ahead log of a stopped member.
func DamageLog(dataDir string) error {
	names, err := filepath.Glob(filepath.Join(datadir.ToWALDir(dataDir), "*.wal"))
	if err != nil {
		return err
	}
	if len(names) == 0 {
		return fmt.Errorf("%s has no write-ahead log", dataDir)
	}
	file, err := os.OpenFile(names[0], os.O_RDWR, 0)
	if err != nil {
		return err
	}
	var b [1]byte
	if _, err := file.ReadAt(b[:], metadataOffset); err != nil {
		return errors.Join(err, file.Close())
	}
	b[0] ^= 1
	_, err = file.WriteAt(b[:], metadataOffset)
	return errors.Join(err, file.Close())
}

// CheckLog reads the write-ahead log as etcd does when it starts, and returns an error for a wrong
// checksum. It leaves all other problems to [Start].
func CheckLog(dataDir string) error {
	_, err := wal.ValidSnapshotEntries(zap.NewNop(), datadir.ToWALDir(dataDir))
	if errors.Is(err, walpb.ErrCRCMismatch) {
		return err
	}
	return nil
}
