package manual

import (
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// pages returns the files that match the patterns, with their text.
func pages(t *testing.T, patterns ...string) map[string]string {
	t.Helper()
	found := map[string]string{}
	for _, pattern := range patterns {
		names, err := filepath.Glob(pattern)
		require.NoError(t, err)
		require.NotEmpty(t, names, pattern)
		for _, name := range names {
			text, err := os.ReadFile(name)
			require.NoError(t, err)
			found[filepath.ToSlash(name)] = string(text)
		}
	}
	return found
}

func TestIndex_NamesEveryPage(t *testing.T) {
	for index, pattern := range map[string]string{"README.md": "*.md", "dev/README.md": "dev/*.md"} {
		all := pages(t, pattern)
		for page := range all {
			if page != index {
				assert.Contains(t, all[index], "]("+path.Base(page)+")", index)
			}
		}
	}
}

// The count includes commands, YAML and output, as wc -w does.
func TestManual_StaysUnder34000Words(t *testing.T) {
	generated := []string{"cli.md", "reasons.md", "rules.md"}
	words := 0
	for page, text := range pages(t, "*.md") {
		if !slices.Contains(generated, page) {
			words += len(strings.Fields(text))
		}
	}
	require.Less(t, words, 34000, "leave out what no user needs, or move it to a contributor page")
}

// The architecture page names every top-level package and command. Internal packages have package comments.
func TestTheArchitectureNamesEveryPackage(t *testing.T) {
	page, err := os.ReadFile("dev/architecture.md")
	require.NoError(t, err)
	for _, pattern := range []string{"../*/*.go", "../cmd/*/*.go"} {
		files, err := filepath.Glob(pattern)
		require.NoError(t, err)
		require.NotEmpty(t, files, pattern)
		for _, file := range files {
			folder := strings.TrimPrefix(filepath.ToSlash(filepath.Dir(file)), "../")
			require.Regexp(t, "`"+regexp.QuoteMeta(folder)+"/?`", string(page))
		}
	}
}

var (
	link        = regexp.MustCompile(`\]\(([^)#:\s]*)(?:#([^)]*))?\)`)
	fenced      = regexp.MustCompile("(?ms)^```.*?^```")
	heading     = regexp.MustCompile(`(?m)^#+ (.*)`)
	punctuation = regexp.MustCompile(`[^\w -]`)
)

// anchors returns the anchors that GitHub gives to the headings of a page.
func anchors(text string) []string {
	var all []string
	for _, match := range heading.FindAllStringSubmatch(fenced.ReplaceAllString(text, ""), -1) {
		all = append(all, strings.ReplaceAll(punctuation.ReplaceAllString(strings.ToLower(match[1]), ""), " ", "-"))
	}
	return all
}

func TestLinks_Resolve(t *testing.T) {
	for page, text := range pages(t, "*.md", "*/*.md", "../*.md", "../examples/*.md", "../examples/*/*.md", "../test/*/*.md") {
		for _, match := range link.FindAllStringSubmatch(text, -1) {
			target := page
			if match[1] != "" {
				target = path.Join(path.Dir(page), match[1])
			}
			_, err := os.Stat(target)
			if assert.NoError(t, err, page) && match[2] != "" {
				assert.Contains(t, anchors(pages(t, target)[target]), match[2], "%s links to %s", page, target)
			}
		}
	}
}

// Messages, comments, alerts and the Makefile name pages by their path.
func TestSource_NamesExistingPages(t *testing.T) {
	named := regexp.MustCompile(`\bdocs/([a-z/-]+\.md)(?:#([a-z][a-z0-9-]*))?`)
	count := 0
	require.NoError(t, filepath.WalkDir("..", func(file string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if entry.IsDir() && slices.Contains([]string{".git", "bin", "dist", "testdata"}, entry.Name()) {
			return fs.SkipDir
		}
		if entry.Name() != "Makefile" && !slices.Contains([]string{".go", ".yaml", ".tmpl"}, filepath.Ext(file)) {
			return nil
		}
		text, err := os.ReadFile(file)
		for _, match := range named.FindAllStringSubmatch(string(text), -1) {
			count++
			if assert.FileExists(t, match[1], file) && match[2] != "" {
				assert.Contains(t, anchors(pages(t, match[1])[match[1]]), match[2], file)
			}
		}
		return err
	}))
	require.NotZero(t, count)
}

// The tests compare text blocks with real output, so no section that has one may be left out of them.
func TestManual_ShowsOutputThatATestChecks(t *testing.T) {
	var checks string
	for _, text := range pages(t, "../cmd/ichor/testdata/script/*.txtar", "../test/e2e/*_test.go") {
		checks += strings.Join(regexp.MustCompile(`(?m)^shown .*|\.shown\(.*`).FindAllString(text, -1), "\n") + "\n"
	}
	all := pages(t, "*.md", "../README.md")
	delete(all, "cli.md")
	for page, text := range all {
		name := regexp.QuoteMeta(path.Base(page))
		for section := range strings.SplitSeq(text, "\n## ") {
			title, _, _ := strings.Cut(section, "\n")
			if strings.Contains(section, "```text") {
				assert.Regexp(t, name+`(\s|#`+regexp.QuoteMeta(title)+`['"])`, checks, "%s#%s", page, title)
			}
		}
	}
}
