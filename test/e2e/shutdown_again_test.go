package e2e

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// A script on a battery has nobody to answer a further question.
func TestLong_ShutdownAgainWhileAWorkerStaysOff(t *testing.T) {
	l := newLab(t, "127.0.168").brief()
	const shutdown = "cd fleet; ichor cluster shutdown prod --follow --confirm prod"
	cp := l.farm.Node("cp-1")
	l.run(0, shutdown)
	cp.PowerOn()
	l.run(0, "cd fleet; for try in $(seq 120); do ichor status | grep -q 'cp-1 .* Ready' && exit; sleep 1; done; exit 1")

	require.Contains(t, l.run(0, "cd fleet; ichor backup now --follow --yes"), "Completed")
	l.run(0, shutdown)
	require.False(t, cp.Powered())
}
