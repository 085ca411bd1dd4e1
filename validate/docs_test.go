package validate

import (
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// The Policy section of docs/fields.md must name every scope, variable and function.
func TestFields_DocumentsCELEnvironment(t *testing.T) {
	text, err := os.ReadFile("../docs/fields.md")
	require.NoError(t, err)
	_, docs, found := strings.Cut(string(text), "\n## Policy\n")
	require.True(t, found)
	docs, _, _ = strings.Cut(docs, "\n## ")
	engine, err := New()
	require.NoError(t, err)
	for scope := range scopes() {
		require.Contains(t, docs, "`"+scope+"`")
	}
	envs := engine.compiler.envs
	for _, v := range envs[scopeMachine].Variables() {
		if !strings.Contains(v.Name(), ".") {
			require.Contains(t, docs, "`"+v.Name()+"`")
		}
	}
	for name, function := range envs[scopeMachine].Functions() {
		for _, overload := range function.OverloadDecls() {
			if ours(overload.ID()) {
				require.Regexp(t, "[`.]"+name+`\(`, docs)
			}
		}
	}
}

// ours reports whether an overload is one that package validate declares.
func ours(overload string) bool {
	for _, prefix := range []string{"approved_", "staying_", "removing_", "fleet_", "names_", "file_", "counted_", "semver_", "is_semver", "is_cron", "next_cron", "release_", "talos_releases", "kubernetes_releases", "upgrade_problem",
		"overlapping_", "network_of", "host_", "always_open", "digest_", "installer_", "needed_without_"} {
		if strings.HasPrefix(overload, prefix) {
			return true
		}
	}
	return false
}
