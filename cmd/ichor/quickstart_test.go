package main

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"
	"github.com/stretchr/testify/require"
)

// codeBlock returns the first indented block below a heading of a page.
func codeBlock(page, heading string) (string, error) {
	text, err := os.ReadFile(filepath.Join("..", "..", page))
	_, section, found := strings.Cut(string(text), "# "+heading+"\n")
	if err == nil && !found {
		err = fmt.Errorf("%s has no section %q", page, heading)
	}
	return regexp.MustCompile(`(?m)(^    .*\n)+`).FindString(section), err
}

// excerpt is a script command. "excerpt PAGE HEADING [OLD NEW]..." writes a code block to
// $WORK/excerpt.sh, with its example addresses and keys replaced.
func excerpt(ts *testscript.TestScript, _ bool, args []string) {
	block, err := codeBlock(args[0], args[1])
	ts.Check(err)
	for pair := range slices.Chunk(args[2:], 2) {
		if !strings.Contains(block, pair[0]) { // The commands would contact some other host.
			ts.Fatalf("%s no longer contains %s", args[0], pair[0])
		}
	}
	script := "trap 'test -z \"$!\" || { kill $!; wait; }' EXIT\n" + strings.NewReplacer(args[2:]...).Replace(block)
	ts.Check(os.WriteFile(filepath.Join(ts.Getenv("WORK"), "excerpt.sh"), []byte(script), 0o644))
}

// testdata/script/quickstart.txtar runs these commands.
func TestQuickStart_HasAtMostEightCommands(t *testing.T) {
	readme, err := codeBlock("README.md", "Quick start")
	require.NoError(t, err)
	manual, err := codeBlock("docs/start.md", "Quick start")
	require.NoError(t, err)
	require.Equal(t, readme, manual)
	require.LessOrEqual(t, strings.Count(readme, "\n")-strings.Count(readme, "\\\n"), 8)
	require.NotRegexp(t, `&&|[;|]`, readme)
}
