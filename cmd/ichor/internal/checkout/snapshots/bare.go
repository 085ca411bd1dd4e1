package snapshots

import (
	"context"
	"fmt"
	"io"
	"os"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/backup/drill"
	"ichor.maesh.dev/backup/survivor"
)

// sectorSize divides the length of a database file. The checksum of a snapshot makes it 32 bytes longer.
const sectorSize = 512

// bareSize returns the size of a file that is a member's database without a checksum, or zero.
func bareSize(path string) int64 {
	info, err := os.Stat(path)
	if err != nil || info.Size()%sectorSize != 0 || !unencrypted(path) {
		return 0
	}
	return info.Size()
}

// asSnapshot adds the checksum to the content of a bare database file. Other content is unchanged.
func asSnapshot(path string, content io.Reader) io.Reader {
	if bareSize(path) == 0 {
		return content
	}
	return survivor.WithChecksum(content)
}

// drillIfBare tests a database file, because nothing else shows that it is complete.
func drillIfBare(ctx context.Context, path string, spool *backup.Spool) error {
	size := bareSize(path)
	if size == 0 {
		return nil
	}
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer func() { _ = file.Close() }()
	if _, err := drill.Run(ctx, survivor.WithChecksum(file), size, spool); err != nil {
		return fmt.Errorf("it has no checksum, and its drill failed: %w", err)
	}
	return nil
}
