package statefile_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/test/support/storetest"
)

func TestObserveOnlyLeaseIsNeverTaken(t *testing.T) {
	store, clocks := storetest.NewMemory(), newHandClocks()
	observer, err := statefile.NewLease(store, statefile.LeaseOptions{Holder: "observer", Clocks: clocks, ObserveOnly: true})
	require.NoError(t, err)
	observe := func(holder string) {
		t.Helper()
		require.Equal(t, statefile.LeaseRenew, tick(t, observer))
		requireHeld(t, observer, false)
		require.Equal(t, holder, observer.Status().Holder)
	}
	observe("")
	lease := newLease(t, store, "first", clocks)
	tick(t, lease)
	observe("first")
	clocks.run(2 * statefile.LeaseTTL)
	observe("first")
	require.NoError(t, lease.Release(t.Context()))
	observe("")
}
