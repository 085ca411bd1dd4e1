package survivor

import (
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/backup"
)

func TestOutranks(t *testing.T) {
	at := func(revision int64, found blame) *Copy {
		c := &Copy{Taken: &backup.Taken{}, blame: found}
		c.Revision = revision
		return c
	}
	for name, pair := range map[string][2]*Copy{
		"the newer":                              {at(9, noAlarm), at(5, noAlarm)},
		"a named one before an old one":          {at(9, named), at(5, noAlarm)},
		"one that is cleared before a named one": {at(5, cleared), at(9, named)},
		"one that is cleared before any doubt":   {at(5, cleared), at(9, doubtful)},
		"a newer one in doubt":                   {at(9, doubtful), at(5, noAlarm)},
	} {
		require.True(t, outranks(pair[0], pair[1]), name)
		require.False(t, outranks(pair[1], pair[0]), name)
	}
}
