package secretedit

import (
	"cmp"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing/fstest"

	"ichor.maesh.dev/cmd/ichor/internal/checkout/change"
	"ichor.maesh.dev/cmd/ichor/internal/checkout/localpath"
	"ichor.maesh.dev/cmd/ichor/internal/checkout/locate"
	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/internal/secret/sealed"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos/render"
	"ichor.maesh.dev/validate"
)

// surroundings are the working tree and the documents around a file.
type surroundings struct {
	repo  *change.Repository
	fleet *schema.Fleet
	// problems are the errors of the documents that did not load.
	problems []schema.Problem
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
		s.fleet, s.problems = repo.Load()
	}
	return s, nil
}

// Find returns the path of a file that is named from the working directory, or else from the top of
// the checkout or fleet, as validation names it.
func Find(name string) string {
	dir, err := os.Getwd()
	if err != nil || filepath.IsAbs(name) || localpath.Exists(name) {
		return name
	}
	top := layoutAround(dir, "")
	if checkout, err := gitsource.OpenCheckout(dir); err == nil {
		top = checkout.Dir
	}
	if path := filepath.Join(top, name); localpath.Exists(path) {
		return path
	}
	return name
}

// rootAround returns the nearest directory with a cluster. If a checkout has none, it returns the file.
func rootAround(file, home string) string {
	dir := filepath.Dir(file)
	checkout, err := gitsource.OpenCheckout(dir)
	if err != nil {
		return layoutAround(dir, "")
	}
	if found := (locate.Search{Dir: dir, Home: home}).Find(); found.Source == locate.Here {
		return found.Dir
	}
	return cmp.Or(layoutAround(dir, checkout.Dir), file) // The only cluster may be too broken to be found.
}

// layoutAround returns the nearest directory up to top that has the layout of 'ichor init', or "".
func layoutAround(dir, top string) string {
	for ; dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if clusters, _ := fs.Glob(os.DirFS(dir), "clusters/*/cluster.yaml"); len(clusters) > 0 {
			return dir
		}
		if dir == top {
			break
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

// patchUse says how a fleet uses a file as a patch.
type patchUse struct {
	clusters map[string]bool
	expanded bool
	// unread has the errors of the patches that cannot be read, by cluster.
	unread map[string][]error
}

func (s *surroundings) patchUse() patchUse {
	use := patchUse{clusters: map[string]bool{}, unread: map[string][]error{}}
	add := func(cluster, from string, patches []schema.Patch) {
		for _, patch := range patches {
			if patch.File == "" {
				continue
			}
			name, _, err := s.fleet.ReadRef(from, schema.FileRef{File: patch.File})
			if err != nil {
				use.unread[cluster] = append(use.unread[cluster], err)
			} else if name == s.name {
				use.clusters[cluster] = true
				use.expanded = use.expanded || patch.Expand
			}
		}
	}
	for _, c := range s.fleet.Clusters {
		add(c.Metadata.Name, c.Source.File, slices.Concat(c.Spec.Patches.All, c.Spec.Patches.ControlPlane, c.Spec.Patches.Worker))
	}
	for _, m := range s.fleet.Machines {
		add(m.Spec.ClusterRef.Name, m.Source.File, m.Spec.Patches)
	}
	return use
}

// unloaded returns the errors of the files without which the edit cannot be validated.
func (s *surroundings) unloaded(use patchUse) (broken []error) {
	for _, found := range validate.FromProblems(s.problems) {
		// If no document is known to use the file, any broken one may.
		if len(use.clusters) == 0 || found.Cluster == "" || use.clusters[found.Cluster] {
			broken = append(broken, s.errorOf(found))
		}
	}
	for _, cluster := range slices.Sorted(maps.Keys(use.clusters)) {
		broken = append(broken, use.unread[cluster]...)
	}
	return broken
}

// check validates the fleet with the given content of the file, and compares the errors with the present ones.
func (s *surroundings) check(encrypted []byte, identities *sealed.Identities) Verdict {
	use := s.patchUse()
	verdict := Verdict{Broken: s.unloaded(use)}
	if len(verdict.Broken) > 0 {
		return verdict
	}
	edited := *s.fleet
	edited.Tree = replaced{FS: s.fleet.Tree, name: s.name, data: encrypted}
	after, err := errorsOf(&edited, identities)
	if err != nil || len(after) == 0 {
		return refuse(err)
	}
	before, err := errorsOf(s.fleet, identities)
	if err != nil {
		return refuse(err)
	}
	verdict.Repairs = slices.ContainsFunc(before, func(old validate.Finding) bool { return old.Rule == validate.RuleConfig && old.File == s.name })
	for _, found := range after {
		switch {
		case !slices.ContainsFunc(before, func(old validate.Finding) bool { return s.accountsFor(old, found) }):
			verdict.Problems = append(verdict.Problems, s.errorOf(found))
		case found.Rule == validate.RuleConfig && use.clusters[found.Cluster]:
			verdict.Broken = append(verdict.Broken, s.errorOf(found))
		}
	}
	return verdict
}

// errorOf omits the advice to open the file that is already open.
func (s *surroundings) errorOf(found validate.Finding) error {
	return errors.New(strings.ReplaceAll(found.String(), render.HiddenDetails(s.name), ""))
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
