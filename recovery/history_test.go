package recovery

import (
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/backup/revision"
)

func TestMarker_RaiseAbove(t *testing.T) {
	for name, test := range map[string]struct {
		raised, used, want int64
		intents            []Intent
	}{
		"its own reservation":              {raised: 100, used: 100, want: 100},
		"another restore came between":     {raised: 100, used: 200, want: 200 + revision.Step},
		"the revision is not to be raised": {used: 200},
		"the target may have recovered":    {raised: 100, used: 200, want: 100, intents: []Intent{{Action: ActRecover}}},
	} {
		m := &Marker{Snapshot: Snapshot{Revision: 7, Raised: test.raised}, Intents: test.intents}
		require.NoError(t, m.RaiseAbove(test.used), name)
		require.Equal(t, test.want, m.Snapshot.Raised, name)
	}
}
