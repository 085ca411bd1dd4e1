package change

import (
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"
	"testing/fstest"

	"ichor.maesh.dev/gitsource/relocation"
	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/validate"
)

// CheckCommit refuses a commit of only some files on top of HEAD if it would add an error. The
// working tree may be valid although that commit is not. The files are named from the top of the
// checkout. Errors that HEAD has already are not the commit's.
func (r *Repository) CheckCommit(engine *validate.Engine, files map[string][]byte) error {
	before, after := r.readCommit(files)
	findings, err := addedErrors(engine, before, after)
	if err != nil || len(findings) == 0 {
		return err
	}
	return fmt.Errorf("the commit would be invalid: %s: %s", findings[0].File, findings[0].Message)
}

// readCommit returns the fleet at HEAD, and after a commit of the files.
func (r *Repository) readCommit(files map[string][]byte) (before, after loadedCommit) {
	commit := commitTree{head: fstest.MapFS{}, added: fstest.MapFS{}}
	for name, data := range files {
		commit.added[name] = &fstest.MapFile{Data: data}
	}
	if r.Checkout != nil {
		if head, err := r.Checkout.Revision("HEAD"); err == nil { // A new repository has no commit.
			commit.head = head.Tree
		}
	}
	before.fleet, before.problems = r.read(commit.head, relocation.Existing(commit.head, r.Roots))
	after.fleet, after.problems = r.read(commit, relocation.Existing(commit, r.Roots))
	return before, after
}

// addedErrors returns the errors of a step that its base does not have.
func addedErrors(engine *validate.Engine, from, to loadedCommit, options ...validate.Option) ([]validate.Finding, error) {
	before, broken := from.fleet, from.problems
	after, problems := to.fleet, to.problems
	known := map[[2]string]bool{}
	for _, f := range engine.Check(before, before, validate.WithProblems(broken)) {
		known[[2]string{f.File, f.Message}] = true
	}
	added := xslices.Filter(problems, func(p schema.Problem) bool {
		return !slices.ContainsFunc(broken, func(old schema.Problem) bool { return old.File == p.File })
	})
	findings := slices.Concat(validate.FromProblems(added), engine.Check(before, after, append(options, validate.WithProblems(problems))...))
	for _, name := range slices.Sorted(maps.Keys(validate.ChangedClusters(before, after))) {
		configs, err := validate.NewConfigFindings(before, after, name, nil)
		if err != nil {
			return nil, err
		}
		findings = append(findings, configs...)
	}
	return slices.DeleteFunc(findings, func(f validate.Finding) bool {
		// An imported cluster may already run with a finding, which the agent accepts in its first commit.
		imported := f.Tolerated() && before.Cluster(f.Cluster) == nil
		return f.Severity != validate.Error || imported || known[[2]string{f.File, f.Message}]
	}), nil
}

// commitTree is the tree of HEAD with some files added or replaced.
type commitTree struct {
	head  fs.FS
	added fstest.MapFS
}

// of returns the tree that provides a name. The added files also provide their directories.
func (t commitTree) of(name string) fs.FS {
	if _, err := t.added.Stat(name); err == nil {
		return t.added
	}
	return t.head
}

func (t commitTree) Open(name string) (fs.File, error)      { return t.of(name).Open(name) }
func (t commitTree) Lstat(name string) (fs.FileInfo, error) { return fs.Lstat(t.of(name), name) }
func (t commitTree) ReadLink(name string) (string, error)   { return fs.ReadLink(t.of(name), name) }

func (t commitTree) ReadDir(name string) ([]fs.DirEntry, error) {
	added, err := t.added.ReadDir(name)
	if err != nil {
		return fs.ReadDir(t.head, name)
	}
	committed, _ := fs.ReadDir(t.head, name) // The directory may be new.
	entries := slices.Concat(added, committed)
	slices.SortStableFunc(entries, func(a, b fs.DirEntry) int { return strings.Compare(a.Name(), b.Name()) })
	return slices.CompactFunc(entries, func(a, b fs.DirEntry) bool { return a.Name() == b.Name() }), nil
}
