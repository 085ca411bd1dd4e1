package cienv

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestClear(t *testing.T) {
	stays := map[string]bool{"GITHUB_BASE_REF": false, "CI_COMMIT_BEFORE_SHA": false, "DRONE": false, "CI": true}
	for name := range stays {
		t.Setenv(name, "true")
	}
	Clear()
	for name, want := range stays {
		_, set := os.LookupEnv(name)
		require.Equal(t, want, set, name)
	}
}
