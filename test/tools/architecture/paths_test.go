package architecture

import (
	"fmt"
	"os/exec"
	"path"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	gomodule "golang.org/x/mod/module"
)

// maxPathLength leaves 100 of Windows's 260 characters for the checkout's directory.
const maxPathLength = 160

func TestTrackedPathsArePortable(t *testing.T) {
	out, err := exec.Command("git", "-C", "../../..", "ls-files", "-z").Output()
	require.NoError(t, err)
	files := strings.Split(strings.TrimSuffix(string(out), "\x00"), "\x00")
	require.Contains(t, files, "go.mod")
	require.Empty(t, unportablePaths(files))
}

// unportablePaths describes the paths that Windows, macOS or a Go module cannot hold.
func unportablePaths(files []string) (problems []string) {
	spellings := map[string]string{}
	for _, file := range files {
		if err := gomodule.CheckFilePath(file); err != nil {
			problems = append(problems, err.Error())
		}
		if len(file) > maxPathLength {
			problems = append(problems, file+" is too long")
		}
		for name := file; name != "."; name = path.Dir(name) {
			folded := strings.ToLower(name)
			if other, seen := spellings[folded]; seen && other != name {
				problems = append(problems, fmt.Sprintf("%s and %s differ only in case", other, name))
			}
			spellings[folded] = name
		}
	}
	return problems
}

func TestUnportablePaths(t *testing.T) {
	for _, files := range []string{"a/nul.yaml", "a/b:c", "a/b.", "docs/a Docs/b", strings.Repeat("a", maxPathLength+1)} {
		require.Len(t, unportablePaths(strings.Fields(files)), 1, files)
	}
}
