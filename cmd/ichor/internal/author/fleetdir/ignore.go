package fleetdir

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"ichor.maesh.dev/cmd/ichor/internal/author/importer"
	"ichor.maesh.dev/internal/file/boundedfile"
	"ichor.maesh.dev/internal/text/printable"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/validate"
	"ichor.maesh.dev/validate/plaintext"
)

// Coexist makes a fleet valid in a directory that also has other tools' files, or prints how to.
// It returns the files that it wrote.
func Coexist(ctx context.Context, dir string, notes io.Writer) (written []string) {
	tree, roots := os.DirFS(dir), []string{"."}
	fleet, problems := schema.Load(tree, roots)
	if patterns := foreignPatterns(tree, problems); len(patterns) > 0 {
		name, lines := filepath.Join(dir, schema.IgnoreFile), strings.Join(patterns, "\n")+"\n"
		if writeNew(name, []byte("# YAML of other tools, which Ichor does not read.\n"+lines), 0o644) == nil {
			written = append(written, name)
			fmt.Fprintf(notes, "%s excludes the YAML of other tools; commit it too\n", printable.Text(name))
		} else {
			fmt.Fprintf(notes, "add these lines to %s, so that Ichor does not read the YAML of other tools:\n", printable.Text(name))
			for _, pattern := range patterns {
				fmt.Fprintln(notes, printable.Text(pattern))
			}
		}
	}
	private := importer.GitPrivate(ctx)
	for _, finding := range plaintext.FindSecrets(tree, roots, fleet).Findings {
		if reason, _ := private(filepath.Join(dir, finding.File)); reason == "" && finding.Severity == validate.Error {
			fmt.Fprintf(notes, "'ichor validate' will report a plaintext secret in %s; remove it, or keep the fleet in a directory of its own\n", printable.Text(finding.File))
			break
		}
	}
	return written
}

var patternSyntax = regexp.MustCompile(`[\\*?\[ ]`)

// foreignPatterns returns the ignore patterns for the files that fail to load and are not Ichor's.
// Each names the outermost directory without an Ichor document, so it also covers later files.
func foreignPatterns(tree fs.FS, problems []schema.Problem) []string {
	used := map[string]bool{".": true}
	use := func(name string) {
		for ; !used[name]; name = path.Dir(name) {
			used[name] = true
		}
	}
	_ = fs.WalkDir(tree, ".", func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil || len(problems) == 0:
			return fs.SkipDir
		case entry.IsDir() && name != "." && strings.HasPrefix(entry.Name(), "."):
			return fs.SkipDir
		case entry.Type().IsRegular() && slices.Contains([]string{".yaml", ".yml"}, path.Ext(name)):
			// A document that does not parse must stay visible too.
			if text, _ := boundedfile.ReadFS(tree, name); bytes.Contains(text, []byte(schema.APIVersion)) {
				use(name)
			}
		}
		return nil
	})
	patterns := map[string]bool{}
	for _, problem := range problems {
		name, suffix := problem.File, ""
		if !fs.ValidPath(name) || used[name] || path.Base(name) == schema.IgnoreFile {
			continue
		}
		for !used[path.Dir(name)] {
			name, suffix = path.Dir(name), "/"
		}
		patterns["/"+patternSyntax.ReplaceAllString(name, `\$0`)+suffix] = true
	}
	return slices.Sorted(maps.Keys(patterns))
}
