package reconcile

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/internal/testing/fleettest"
	"ichor.maesh.dev/internal/testing/s3quirks"
	"ichor.maesh.dev/statefile"
)

// unconditionalObjects is a bucket that ignores conditions.
type unconditionalObjects struct{ fleettest.Bucket }

func (unconditionalObjects) ProbeConditions(context.Context, string) error {
	return statefile.ErrNoConditions
}

func TestLiveRestore_BucketWithoutConditions(t *testing.T) {
	onModel(t, 3, 1, func(t *testing.T, inner *lab) {
		l := newRestoreLab(inner)
		bucket := l.vault.objects.(fleettest.Bucket)
		bucket.Store = s3quirks.Unconditional{Store: bucket.Store}
		l.vault.objects = unconditionalObjects{bucket}
		gentleWithTwoAgents(l)
		frozen(l)
		pointer, err := bucket.Get(t.Context(), backup.MarkerKey, "")
		require.NoError(t, err)
		require.Contains(t, string(pointer.Data), `{"kind":"log"}`)
	})
}
