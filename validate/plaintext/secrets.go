// Package plaintext finds secrets that a repository holds unencrypted, and encrypted files whose recipients are outdated.
package plaintext

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"runtime"
	"slices"
	"strings"
	"sync"

	"ichor.maesh.dev/internal/file/filecache"
	"ichor.maesh.dev/internal/secret/cleartext"
	"ichor.maesh.dev/internal/text/printable"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/validate"
)

// Bounds of the search for secrets: a Git tree of a few hundred bytes can name billions of files.
const (
	maxSecretFiles   = 1_000_000
	maxSecretFolders = 64
)

// Secrets is the result of a search for plaintext secrets.
type Secrets struct {
	Findings []validate.Finding
	// Partly lists the large files of which only the start was searched, and Unread the unreadable
	// ones. Both are sorted.
	Partly, Unread []string
}

// FindSecrets searches all files under roots for plaintext secrets, including dotfiles and those in
// .ichorignore. It skips .git directories and symlinks. Findings are attributed to the nearest
// cluster up the directory tree.
func FindSecrets(tree fs.FS, roots []string, fleet *schema.Fleet) Secrets {
	return NewSecretSearch().Finish(tree, roots, fleet)
}

// SecretCache holds the results of the last search. The zero value is empty. It is safe for
// concurrent use.
type SecretCache struct{ files filecache.Cache[searchedFile] }

// Find is [FindSecrets], but does not read the files of a Git revision that are unchanged since the
// last call.
func (c *SecretCache) Find(tree fs.FS, roots []string, fleet *schema.Fleet) Secrets {
	defer c.files.Sweep()
	search := NewSecretSearch()
	search.cache = &c.files
	return search.Finish(tree, roots, fleet)
}

// SecretSearch is an incremental [FindSecrets]. It accepts files that were already read, to avoid
// reading them twice.
type SecretSearch struct {
	mu    sync.Mutex
	found map[string][]cleartext.Found // of each file that was searched
	// partly and unread are as in Secrets.
	partly, unread []string
	// cache may be nil.
	cache *filecache.Cache[searchedFile]
}

// NewSecretSearch returns an empty search.
func NewSecretSearch() *SecretSearch { return &SecretSearch{found: map[string][]cleartext.Found{}} }

// File searches the complete content of a file and does not retain data. It may be called
// concurrently, before Finish.
func (s *SecretSearch) File(name string, data []byte) { s.add(name, cleartext.Search(data)) }

func (s *SecretSearch) add(name string, found []cleartext.Found) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.found[name] = found
}

// Finish searches the remaining files under roots, as [FindSecrets] does, and returns all results.
func (s *SecretSearch) Finish(tree fs.FS, roots []string, fleet *schema.Fleet) Secrets {
	w := &secretWalk{search: s, tree: tree, seen: map[string]bool{}, left: maxSecretFiles}
	names := make(chan string)
	var group sync.WaitGroup
	for range runtime.GOMAXPROCS(0) {
		group.Go(func() {
			for name := range names {
				s.read(tree, name)
			}
		})
	}
	w.each = func(name string) {
		if !w.done(name) {
			names <- name
		}
	}
	for _, root := range roots {
		if name := path.Clean(root); fs.ValidPath(name) { // another is a problem of the reading of kinds
			w.walk(name, 0)
		}
	}
	close(names)
	group.Wait()
	return s.secrets(fleet)
}

// secrets turns what was found into findings.
func (s *SecretSearch) secrets(fleet *schema.Fleet) Secrets {
	result := Secrets{Partly: s.partly, Unread: s.unread}
	documents := documentsOf(fleet)
	for name, found := range s.found {
		for _, secret := range found {
			result.Findings = append(result.Findings, validate.Finding{
				Rule: validate.RuleSecret, Severity: validate.Error, Cluster: fleet.ClusterFor(name, ""),
				Position: schema.Position{File: name, Line: secret.Line, Column: secret.Column}, Message: secretMessage(name, secret, documents[name]),
			})
		}
	}
	validate.Sort(result.Findings)
	slices.Sort(result.Partly)
	slices.Sort(result.Unread)
	return result
}

// secretWalk lists the files under the roots.
type secretWalk struct {
	search *SecretSearch
	tree   fs.FS
	seen   map[string]bool
	left   int
	each   func(name string)
}

// done says whether a file was searched already.
func (w *secretWalk) done(name string) bool {
	w.search.mu.Lock()
	defer w.search.mu.Unlock()
	_, done := w.search.found[name]
	return done
}

// walk takes the files at or under a name.
func (w *secretWalk) walk(name string, depth int) {
	if w.seen[name] {
		return
	}
	w.seen[name] = true
	info, err := validate.Lstat(w.tree, name)
	switch {
	case err != nil:
		if depth > 0 || !errors.Is(err, fs.ErrNotExist) {
			w.search.cannotRead(name)
		}
	case info.IsDir():
		w.folder(name, depth)
	case info.Mode().IsRegular():
		w.each(name)
	}
}

func (w *secretWalk) folder(name string, depth int) {
	entries, err := fs.ReadDir(w.tree, name)
	if w.left -= len(entries); err != nil || w.left < 0 || depth > maxSecretFolders {
		w.search.cannotRead(name)
		return
	}
	for _, entry := range entries {
		here := path.Join(name, entry.Name())
		switch {
		case strings.EqualFold(entry.Name(), ".git"):
		case entry.IsDir():
			if !w.seen[here] {
				w.seen[here] = true
				w.folder(here, depth+1)
			}
		case entry.Type().IsRegular() && !w.seen[here]:
			w.each(here)
		}
	}
}

// documentsOf gives the files of a fleet that hold documents of Ichor's kinds, those that can't be read included.
func documentsOf(fleet *schema.Fleet) map[string]bool {
	files := map[string]bool{}
	for _, c := range fleet.Clusters {
		files[c.Source.File] = true
	}
	for _, m := range fleet.Machines {
		files[m.Source.File] = true
	}
	for _, b := range fleet.Backups {
		files[b.Source.File] = true
	}
	for _, o := range fleet.Operations {
		files[o.Source.File] = true
	}
	for _, p := range fleet.Policies {
		files[p.Source.File] = true
	}
	for _, p := range fleet.PolicyTests {
		files[p.Source.File] = true
	}
	for _, b := range fleet.Broken {
		files[b.File] = files[b.File] || b.Kind != ""
	}
	return files
}

func (s *SecretSearch) cannotRead(name string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.unread = append(s.unread, name)
}

// read searches a file of the tree.
func (s *SecretSearch) read(tree fs.FS, name string) {
	result := s.cache.Get(tree, name, func() (searchedFile, bool) {
		result := searchFile(tree, name)
		return result, result.err == nil
	})
	if result.err != nil {
		s.cannotRead(name)
		return
	}
	s.add(name, result.found)
	if !result.whole {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.partly = append(s.partly, name)
	}
}

// searchedFile is the result of cleartext.Read.
type searchedFile struct {
	found []cleartext.Found
	whole bool
	err   error
}

func searchFile(tree fs.FS, name string) searchedFile {
	file, err := tree.Open(name)
	if err != nil {
		return searchedFile{err: err}
	}
	defer func() { _ = file.Close() }()
	found, whole, err := cleartext.Read(file)
	return searchedFile{found, whole, err}
}

// secretMessage says what stands there and the way out, and nothing of the secret.
func secretMessage(name string, secret cleartext.Found, isDocument bool) string {
	what := string(secret.What)
	if secret.More > 0 && secret.What != cleartext.Bundle && secret.What != cleartext.MachineConfig {
		what = fmt.Sprintf("%s, and %d more", what, secret.More)
	}
	shown := printable.Text(name)
	if isDocument {
		return fmt.Sprintf("%s in plaintext, in a file with Ichor documents: move it to its own file, encrypt that "+
			"with 'ichor secrets seal FILE', and reference the encrypted file here; if it was pushed, treat it "+
			"as leaked and replace it", what)
	}
	return fmt.Sprintf("%s in plaintext: %s; if it was pushed, treat it as leaked and replace it", what, secretWayOut(shown, secret.What))
}

func secretWayOut(name string, what cleartext.What) string {
	switch what {
	case cleartext.Bundle, cleartext.S3Credentials:
		return fmt.Sprintf("encrypt it with 'ichor secrets seal %s', reference the encrypted file, and delete this one", name)
	case cleartext.MachineConfig:
		return fmt.Sprintf("if it is a patch, encrypt it with 'ichor secrets seal %s' and reference the encrypted "+
			"file; if it is a full config, extract its secrets with 'ichor secrets import', because Ichor "+
			"renders configs itself; then delete this file", name)
	case cleartext.AgeIdentity:
		return "move it out of the repository, generate a new one, and re-encrypt the files with 'ichor secrets rekey'"
	case cleartext.Talosconfig:
		return "delete it; 'ichor talosconfig' issues a short-lived one"
	case cleartext.Kubeconfig:
		return "move it out of the repository"
	}
	return "move it out of the repository, or encrypt the file with 'ichor secrets seal'"
}
