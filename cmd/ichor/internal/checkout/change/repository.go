package change

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"ichor.maesh.dev/cmd/ichor/internal/checkout/foldertree"
	"ichor.maesh.dev/cmd/ichor/internal/checkout/locate"
	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/gitsource/relocation"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/validate/plaintext"
)

// Repository is a working tree. Paths are relative to Dir, and references cannot leave it.
type Repository struct {
	Dir      string
	Tree     fs.FS
	Roots    []string
	Around   []string
	Checkout *gitsource.Checkout // nil outside Git
	Close    func() error
	// tracker finds the working tree's clusters in commits.
	tracker *relocation.Tracker
	// decoded has the files that were read last. The working tree and its commits have most files in common.
	decoded schema.LoadCache
}

// OpenRepository opens the checkout that contains path or, outside Git, only its directory.
// The saved paths narrow it as [Roots] describes.
func OpenRepository(path string, saved ...string) (*Repository, error) {
	full, err := filepath.Abs(path)
	if err == nil {
		full, err = filepath.EvalSymlinks(full)
	}
	if err != nil {
		return nil, failure.New(fmt.Errorf("cannot read %s: %w", path, err), "specify the path of a fleet repository")
	}
	folder := full
	if info, err := os.Stat(full); err == nil && !info.IsDir() {
		folder = filepath.Dir(full)
	}
	top := folder
	checkout, err := gitsource.OpenCheckout(folder)
	switch {
	case errors.Is(err, gitsource.ErrNoCheckout):
	case err != nil:
		return nil, failure.New(err, "")
	default:
		if top, err = filepath.EvalSymlinks(checkout.Dir); err != nil {
			return nil, failure.New(fmt.Errorf("cannot read %s: %w", checkout.Dir, err), "")
		}
	}
	below, err := filepath.Rel(top, full)
	if err != nil {
		return nil, failure.New(fmt.Errorf("cannot read %s: %w", path, err), "")
	}
	if checkout == nil {
		if err := checkEntryCount(path, top, locate.MaxEntriesOutsideGit); err != nil {
			return nil, err
		}
	}
	tree, err := foldertree.Open(top)
	if err != nil {
		return nil, failure.New(fmt.Errorf("cannot read %s: %w", top, err), "")
	}
	repo := &Repository{Dir: top, Tree: tree, Checkout: checkout, Close: tree.Close}
	for _, root := range Roots(full, saved) {
		repo.Roots = append(repo.Roots, filepath.ToSlash(filepath.Join(below, root)))
	}
	for _, root := range repo.Roots {
		repo.Around = xslices.AppendNew(repo.Around, plaintext.Around(tree, root)...)
	}
	return repo, nil
}

// checkEntryCount rejects a directory such as $HOME, which would take minutes to read.
func checkEntryCount(path, top string, limit int) error {
	entries := 0
	// The function returns no error, so neither does the walk.
	_ = filepath.WalkDir(top, func(_ string, _ fs.DirEntry, _ error) error {
		if entries++; entries > limit {
			return fs.SkipAll
		}
		return nil // the loader reports unreadable entries
	})
	if entries > limit {
		return failure.New(fmt.Errorf("%s does not look like a fleet repository: it is not in a Git checkout and has "+
			"more than %d files and directories", path, limit),
			"run this in a checkout of the fleet repository, or specify its path")
	}
	return nil
}

// Load reads the working tree's documents under Roots, and those in Around that apply to them.
func (r *Repository) Load(options ...schema.LoadOption) (*schema.Fleet, []schema.Problem) {
	fleet, problems := r.read(r.Tree, r.Roots, options...)
	problems = r.dropIgnored(fleet, problems)
	r.tracker = relocation.Track(fleet, r.Roots)
	return fleet, problems
}

// dropIgnored forgets the files that Git ignores and that have none of Ichor's kinds, such as a rendered config.
// No commit has them, so the agent never sees them.
func (r *Repository) dropIgnored(fleet *schema.Fleet, problems []schema.Problem) []schema.Problem {
	if r.Checkout == nil || len(problems) == 0 {
		return problems
	}
	ignored, err := r.Checkout.LeftOut(xslices.Map(problems, func(p schema.Problem) string { return p.File }))
	if err != nil {
		return problems
	}
	for _, p := range problems {
		if slices.Contains(schema.Kinds(), p.Kind) {
			delete(ignored, p.File)
		}
	}
	fleet.Broken = slices.DeleteFunc(fleet.Broken, func(b schema.Broken) bool { return ignored[b.File] })
	return slices.DeleteFunc(problems, func(p schema.Problem) bool { return ignored[p.File] })
}

// loadCommit reads the same fleet from a commit, wherever its files were. It must follow Load.
func (r *Repository) loadCommit(revision *gitsource.Revision) relocation.Earlier {
	return r.tracker.LoadWith(revision, func(roots []string) (*schema.Fleet, []schema.Problem) {
		return r.read(revision.Tree, roots, schema.Cached(&r.decoded))
	})
}

func (r *Repository) read(tree fs.FS, roots []string, options ...schema.LoadOption) (*schema.Fleet, []schema.Problem) {
	fleet, problems := schema.Load(tree, slices.Concat(roots, relocation.Existing(tree, r.Around)), options...)
	return plaintext.TrimAround(fleet, problems, r.Around)
}
