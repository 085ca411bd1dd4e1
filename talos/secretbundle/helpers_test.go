package secretbundle

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func rotating(t *testing.T, a Authority) (both, next *Bundle) {
	t.Helper()
	next, err := testBundle().GenerateNext(a, time.Now())
	require.NoError(t, err)
	both, err = testBundle().WithNext(next)
	require.NoError(t, err)
	return both, next
}
