package setupcmd

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestThatTheSilentWereAskedOnlyOnceIsSaidWithTheWayOut(t *testing.T) {
	f := &discoverFlags{timeout: 2 * time.Second, parallel: 64}
	require.Equal(t, "8188 addresses did not respond within 2s; skipped the retry, which would take 4m16s; "+
		"for slow hosts, increase --timeout and --parallel", f.silentText(8188, true))
	require.Equal(t, "1 address did not respond within 2s (tried twice); for slow hosts, increase --timeout", f.silentText(1, false))
}
