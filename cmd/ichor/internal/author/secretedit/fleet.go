package secretedit

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"testing/fstest"

	"ichor.maesh.dev/cmd/ichor/internal/checkout/change"
	"ichor.maesh.dev/cmd/ichor/internal/checkout/locate"
	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/internal/secret/sealed"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/validate"
)

// surroundings are the working tree and the documents around a file.
type surroundings struct {
	repo  *change.Repository
	fleet *schema.Fleet
	// name is the file's path in the tree.
	name string
}

// openSurroundings returns nil for a file that is in neither a checkout nor a fleet.
func openSurroundings(file string, options Options) (*surroundings, error) {
	root := rootAround(file, options.Home)
	if root == "" {
		return nil, nil
	}
	repo, err := change.OpenRepository(root, options.Paths...)
	if err != nil {
		return nil, err
	}
	name, err := filepath.Rel(repo.Dir, file)
	if err != nil {
		return nil, errors.Join(err, repo.Close())
	}
	s := &surroundings{repo: repo, fleet: &schema.Fleet{}, name: filepath.ToSlash(name)}
	if root != file {
		s.fleet, _ = repo.Load() // A broken document must not keep the user from editing a secret.
	}
	return s, nil
}

// rootAround returns the nearest directory with a cluster. If a checkout has none, it returns the file.
func rootAround(file, home string) string {
	dir := filepath.Dir(file)
	if _, err := gitsource.OpenCheckout(dir); err == nil {
		if found := (locate.Search{Dir: dir, Home: home}).Find(); found.Source == locate.Here {
			return found.Dir
		}
		return file
	}
	// Nothing marks the top of a plain directory, apart from the layout of 'ichor init'.
	for ; dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if clusters, _ := fs.Glob(os.DirFS(dir), "clusters/*/cluster.yaml"); len(clusters) > 0 {
			return dir
		}
	}
	return ""
}

// isBundle reports whether the file is the current or next secrets bundle of a cluster.
func (s *surroundings) isBundle() bool {
	for _, cluster := range s.fleet.Clusters {
		for _, ref := range []schema.FileRef{cluster.Spec.Secrets, cluster.Spec.NextSecrets()} {
			if name, _, _ := s.fleet.ReadRef(cluster.Source.File, ref); name == s.name {
				return true
			}
		}
	}
	return false
}

// newErrors returns the errors that validation reports only if the file has the given content.
func (s *surroundings) newErrors(encrypted []byte, identities *sealed.Identities) []error {
	edited := *s.fleet
	edited.Tree = replaced{FS: s.fleet.Tree, name: s.name, data: encrypted}
	after, err := errorsOf(&edited, identities)
	if err != nil || len(after) == 0 {
		return asList(err)
	}
	before, err := errorsOf(s.fleet, identities)
	if err != nil {
		return []error{err}
	}
	var problems []error
	for _, found := range after {
		if !slices.ContainsFunc(before, func(old validate.Finding) bool { return s.accountsFor(old, found) }) {
			problems = append(problems, errors.New(found.String()))
		}
	}
	return problems
}

// accountsFor reports whether an earlier error shows that the edit has not caused a finding.
func (s *surroundings) accountsFor(old, found validate.Finding) bool {
	if found.File == s.name {
		return found.Tolerated() && old.Rule == found.Rule && old.Message == found.Message
	}
	// A config that did not render has hidden the errors of its other files.
	hidOthers := old.Rule == validate.RuleConfig && old.Cluster == found.Cluster
	return hidOthers || old.Position == found.Position && old.Message == found.Message
}

// errorsOf runs the checks of 'ichor validate' that read encrypted files.
func errorsOf(fleet *schema.Fleet, identities *sealed.Identities) ([]validate.Finding, error) {
	configs, err := validate.RenderConfigs(fleet, identities)
	if err != nil {
		return nil, err
	}
	findings := slices.Concat(configs.Findings, validate.CheckCredentials(fleet, identities), validate.CheckEncryptedManifests(fleet, identities))
	return slices.DeleteFunc(findings, func(f validate.Finding) bool { return f.Severity != validate.Error }), nil
}

// replaced is a tree in which one file has other content.
type replaced struct {
	fs.FS
	name string
	data []byte
}

func (r replaced) treeOf(name string) fs.FS {
	if name == r.name {
		return fstest.MapFS{name: {Data: r.data}}
	}
	return r.FS
}

// Open implements fs.FS.
func (r replaced) Open(name string) (fs.File, error) { return r.treeOf(name).Open(name) }

// Lstat implements fs.ReadLinkFS.
func (r replaced) Lstat(name string) (fs.FileInfo, error) { return fs.Lstat(r.treeOf(name), name) }

// ReadLink implements fs.ReadLinkFS.
func (r replaced) ReadLink(name string) (string, error) { return fs.ReadLink(r.treeOf(name), name) }
