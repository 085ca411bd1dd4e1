package typecheck

import (
	"os/exec"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/test/support/tier"
)

func TestScriptTypes(t *testing.T) {
	tier.Program(t, "tsc")
	out, err := exec.CommandContext(t.Context(), "tsc", "-p", "../../../web/ui").CombinedOutput()
	require.NoError(t, err, "%s", out)
}
