package e2e

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestLaptop_RetryMakesItsAttemptAfterOneQuestion(t *testing.T) {
	l := newLab(t, "127.0.238")
	const retry = "cd fleet; ichor node retry cp-1 --cluster prod --follow"
	require.Contains(t, l.run(1, retry+" --yes"), "cp-1 has no failed drain and no config that was rolled back")

	l.run(0, `cd fleet; printf '  patches: {controlPlane: [{inline: {cluster: {apiServer: {extraArgs: {no-such-flag: x}}}}}]}\n' >> clusters/prod/cluster.yaml`)
	require.Contains(t, l.run(1, "cd fleet; git commit -qam flag; ichor apply --yes"), "ichor node retry cp-1 --cluster prod --follow")
	require.Contains(t, l.run(3, retry+" --yes"), "nothing was signed")

	out := l.typed(1, retry, "y")
	require.Equal(t, 1, strings.Count(out, "[y/N]"))
	require.Regexp(t, `(?s)no-such-flag.*run all of this.*one more attempt.*was rolled back`, out)
}
