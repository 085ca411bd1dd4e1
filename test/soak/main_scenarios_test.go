package soak

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func fileText(t *testing.T, name string) string {
	t.Helper()
	data, err := os.ReadFile(name)
	require.NoError(t, err)
	return string(data)
}

// The Makefile selects tests by these names, so a renamed test would leave 'make test' unnoticed.
func TestMainScenarios_CoverEveryGuarantee(t *testing.T) {
	t.Parallel()
	list := fileText(t, "main_scenarios.txt")
	guarantees := regexp.MustCompile(`(?m)^## .*`).FindAllString(fileText(t, "../../docs/guarantees.md"), -1)
	require.NotEmpty(t, guarantees)
	for _, heading := range guarantees {
		require.Contains(t, list, heading+"\nTest", "this guarantee has no main scenario")
	}

	files, err := filepath.Glob("*_test.go")
	require.NoError(t, err)
	var source strings.Builder
	for _, file := range files {
		source.WriteString(fileText(t, file))
	}
	for _, name := range regexp.MustCompile(`(?m)^Test.*`).FindAllString(list, -1) {
		exists := strings.Contains(source.String(), "\nfunc "+name+"(")
		require.True(t, exists, "there is no test %s", name)
	}
}
