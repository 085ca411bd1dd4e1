package cli

import (
	"fmt"
	"os"

	"ichor.maesh.dev/cmd/ichor/internal/author/rekey"
)

const (
	MaxTokenFile = 1 << 16
	NotifyHint   = "write one URL per line, as in docs/monitoring.md#notifications"
)

// MaxOperation bounds what is read as an operation's file or its signature; both have smaller bounds of their own, with reasons.
const MaxOperation = 1 << 20

func ReadAtMost(file string, limit int64) ([]byte, error) {
	info, err := os.Stat(file)
	switch {
	case err != nil:
		return nil, err
	case !info.Mode().IsRegular():
		return nil, fmt.Errorf("%s is not a regular file", file)
	case info.Size() > limit:
		return nil, fmt.Errorf("%s is %d bytes; the limit is %d", file, info.Size(), limit)
	}
	return os.ReadFile(file)
}

// MaxSecretFile bounds what is sealed or imported.
const MaxSecretFile = rekey.MaxFileSize
