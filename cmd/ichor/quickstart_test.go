package main

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/rogpeppe/go-internal/testscript"

	"ichor.maesh.dev/test/support/shown"
)

// blocks matches a fenced block, with its language and content, or an indented one.
var blocks = regexp.MustCompile("(?m)^```(\\w*)\n((?s).*?)^```\n|(?:^    .*\n)+")

// guideScript turns a page into shell commands, as docs/dev/README.md describes.
func guideScript(page string) string {
	var script strings.Builder
	for _, block := range blocks.FindAllStringSubmatch(page, -1) {
		language, content := block[1], block[2]
		switch {
		case strings.HasPrefix(block[0], "    "):
			script.WriteString(block[0])
		case language == "diff":
			fmt.Fprintf(&script, "git apply <<'EOF'\n%sEOF\n", content)
		case language == "yaml" && strings.HasPrefix(content, "# clusters/"):
			fmt.Fprintf(&script, "cat > %s <<'EOF'\n%sEOF\n", strings.Fields(content)[1], content)
		}
	}
	return script.String()
}

// manualPage returns the path of a page or section of the manual.
func manualPage(page string) string { return filepath.Join("..", "..", "docs", page) }

// excerpt is a script command. "excerpt SECTIONS [OLD NEW]..." writes the commands of the manual's
// comma-separated SECTIONS to $WORK/excerpt.sh, with their example addresses and keys replaced.
// PAGE#HEADING selects a whole section, and PAGE:HEADING only its first block.
func excerpt(ts *testscript.TestScript, _ bool, args []string) {
	var commands string
	for section := range strings.SplitSeq(args[0], ",") {
		text, err := shown.Read(manualPage(strings.Replace(section, ":", "#", 1)))
		ts.Check(err)
		if strings.Contains(section, ":") {
			text = blocks.FindString(text)
		}
		script := guideScript(text)
		if script == "" {
			ts.Fatalf("%s has no commands", section)
		}
		commands += script
	}
	for pair := range slices.Chunk(args[1:], 2) {
		if !strings.Contains(commands, pair[0]) { // The commands would contact some other host.
			ts.Fatalf("%s no longer contains %s", args[0], pair[0])
		}
	}
	script := "trap 'test -z \"$!\" || { kill $!; wait; }' EXIT\n" + strings.NewReplacer(args[1:]...).Replace(commands)
	ts.Check(os.WriteFile(filepath.Join(ts.Getenv("WORK"), "excerpt.sh"), []byte(script), 0o644))
}

// shownIn is a script command. "shown PAGE..." checks the output in the manual against that of the last command.
func shownIn(ts *testscript.TestScript, _ bool, pages []string) {
	for _, page := range pages {
		ts.Check(shown.Check(manualPage(page), ts.ReadFile("stdout")+ts.ReadFile("stderr")))
	}
}
