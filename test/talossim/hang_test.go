package talossim_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestLong_Reboot_WaitsForFrozenKubelet(t *testing.T) {
	b, cp := runningBench(t, "127.0.222.1", 0)
	boot := cp.BootID()
	rebooted := func() bool { return cp.BootID() != boot }
	cp.FreezeKubelet()
	require.NoError(t, b.admin(cp).Reboot(t.Context()))
	require.Never(t, rebooted, 5*time.Second, 50*time.Millisecond) // This is over four minutes of the machine's time.
	b.until("the wait times out", func(context.Context) (bool, error) { return rebooted(), nil })
}
