package core

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/problem/diag"
)

func TestWaits_WakeThePassWhenOneExpires(t *testing.T) {
	var waits Waits
	in := &Input{Now: time.Date(2026, 11, 30, 3, 0, 0, 0, time.UTC)}
	in.RecordWaitsIn(&waits)
	require.True(t, in.AwaitStep("w-1", in.Now.Add(-time.Hour), time.Hour).Expired())
	waits.Add(Wait{Kind: ForAdmission, EndedBy: Person})
	require.Equal(t, 15*time.Second, waits.Sooner(15*time.Second))

	retry := in.Await(Wait{Kind: ForRetry, Since: in.Now.Add(-56 * time.Second), Limit: time.Minute})
	require.False(t, retry.Expired())
	require.Equal(t, in.Now.Add(4*time.Second), retry.Deadline())
	require.Equal(t, 4*time.Second, waits.Sooner(15*time.Second))
	require.Zero(t, waits.LongestLimit(), "no step is under way")
}

func TestWaits_RefusalPrefersWhatIchorCannotEnd(t *testing.T) {
	var waits Waits
	waits.Add(Wait{Machine: "w-1", Message: diag.New("it is draining"), EndedBy: Time})
	require.Equal(t, diag.None, waits.Refusal("w-1"))
	waits.Add(Wait{Kind: ForAdmission, Machine: "w-1", Message: diag.New("it is queued"), EndedBy: OwnWork})
	require.Equal(t, diag.New("it is queued"), waits.Refusal("w-1"))
	waits.Add(Wait{Kind: ForAdmission, Machine: "w-1", Message: diag.New("w-2 is down"), EndedBy: Recovery})
	require.Equal(t, diag.New("w-2 is down"), waits.Refusal("w-1"))
	require.Equal(t, diag.None, waits.Refusal("w-2"))
}
