package shown

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestCheck(t *testing.T) {
	page := filepath.Join(t.TempDir(), "page.md")
	require.NoError(t, os.WriteFile(page, []byte("```text\n10:00:00 cp-1 runs v1.14.1 (8s)\n...\n  sync: success ...\n```\n"), 0o600))
	require.NoError(t, Check(page, "11:30:02 cp-2 runs v1.14.1 (1m2s)\nsync: success for commit\n"))
	require.ErrorContains(t, Check(page, "11:30:02 cp-2 runs v1.14.2 (1m2s)\nsync: success for commit\n"), "runs v1.14.1")
	require.ErrorContains(t, Check(page, "11:30:02 cp-2 runs v1.14.1 (1m2s)\nsync: failure for commit\n"), "sync: success")
}
