package setup

import (
	"io/fs"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/statefile/objectstore"
)

func TestStartup_RetriesOnlyWhatMayPass(t *testing.T) {
	full := failure.New(&fs.PathError{Op: "mkdir", Path: "cache", Err: syscall.ENOSPC}, "")
	agent, once := &startup{settings: Settings{RetryAfter: time.Second}}, &startup{}
	require.True(t, agent.retries(full))
	require.False(t, once.retries(full))
	for _, mistake := range []error{nil, objectstore.ErrPermission, objectstore.ErrNoConditions, objectstore.ErrFolderInUse, syscall.EROFS} {
		require.False(t, agent.retries(mistake), mistake)
	}
}
