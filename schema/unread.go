package schema

import (
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"

	"ichor.maesh.dev/internal/text/printable"
)

// maxUnread limits Fleet.Unread.
const maxUnread = 1000

// findUnread returns the skipped files that the user probably expects to take effect.
func (l *loading) findUnread(referred map[string]bool, unreadable map[string][]string) (found []Problem) {
	bundles := map[string]bool{}
	for _, c := range l.fleet.Clusters {
		bundles[path.Join(path.Dir(c.Source.File), c.Spec.NextSecrets().File)] = true
	}
	report := func(name, format string) {
		if len(found) < maxUnread {
			found = append(found, Problem{Position: Position{File: name}, Cluster: l.fleet.ClusterFor(name, ""),
				Message: fmt.Sprintf(format+", or exclude it in %s", printable.Text(path.Base(name)), IgnoreFile)})
		}
	}
	for _, name := range l.walk.encrypted {
		// A document that cannot be read may be the one that lists the file.
		mayBeListed := l.stopped || l.explained(trouble{located: located{at: Position{File: name}}}, unreadable)
		if !referred[name] && !bundles[name] && !mayBeListed && l.mayBePatch(name) {
			report(name, "%s is encrypted, but no document refers to it; if it is a Talos patch, add it to a list of patches; otherwise delete it")
		}
	}
	for _, name := range l.walk.links {
		switch {
		case referred[name]: // Reading the reference fails.
		case isYAML(name):
			report(name, "%s is a symlink, and symlinks are not followed; replace it with the file")
		case l.linksToDocuments(name):
			report(name, "%s is a symlink to a directory, and symlinks are not followed; replace it with the directory")
		}
	}
	return found
}

// The content of an encrypted file is unknown, so its name must tell that it is no patch. These are
// the starts of the names of credentials, and the extensions of backups, archives and keys.
var (
	credentialNames = []string{"secrets", "s3", "credentials", "talosconfig", "kubeconfig"}
	otherExtensions = []string{".snapshot", ".gz", ".tar", ".zip", ".pem", ".crt", ".key", ".agekey", ".txt"}
)

// mayBePatch reports whether an encrypted file is where patches are, and is not named like something else.
func (l *loading) mayBePatch(name string) bool {
	if slices.Contains(strings.Split(path.Dir(name), "/"), "patches") {
		return true
	}
	plain := strings.TrimSuffix(path.Base(name), encryptedExtension)
	first := plain[:strings.IndexAny(plain+".", ".-_")]
	return l.inClusterDirectory(name) && !slices.Contains(credentialNames, first) && !slices.Contains(otherExtensions, path.Ext(plain))
}

func (l *loading) inClusterDirectory(name string) bool {
	return slices.ContainsFunc(parents(name), func(folder string) bool { return len(l.fleet.seats[folder]) > 0 })
}

// fleetDirectories are the usual names of directories with documents.
var fleetDirectories = []string{"clusters", "machines", "policies", "operations"}

// linksToDocuments reports whether a symlink leads to a directory with YAML files that Load has not
// read. If the target is not in the repository, only the link's path can show that.
func (l *loading) linksToDocuments(name string) bool {
	target, info := followLink(l.fleet.Tree, name)
	if info == nil {
		usual := slices.Contains(fleetDirectories, path.Base(name)) || slices.Contains(fleetDirectories, path.Base(path.Dir(name)))
		return usual && path.Ext(name) == ""
	}
	return info.IsDir() && l.walk.hasUnreadYAML(target)
}

// followLink returns the target of a symlink. The info is nil if the repository does not have it.
func followLink(tree fs.FS, name string) (string, fs.FileInfo) {
	const maxLinks = 8
	for range maxLinks {
		target, err := fs.ReadLink(tree, name)
		name = path.Join(path.Dir(name), target)
		if err != nil || path.IsAbs(target) || !fs.ValidPath(name) {
			return "", nil
		}
		info, err := lstatInside(tree, name)
		if err != nil {
			return "", nil
		}
		if info.Mode()&fs.ModeSymlink == 0 {
			return name, info
		}
	}
	return "", nil
}

// lstatInside is lstat, but fails for a name below a symlink, which a checkout would follow and Git would not.
func lstatInside(tree fs.FS, name string) (fs.FileInfo, error) {
	for _, folder := range parents(name) {
		if info, err := lstat(tree, folder); err != nil || !info.IsDir() {
			return nil, fs.ErrNotExist
		}
	}
	return lstat(tree, name)
}

// hasUnreadYAML reports whether a directory that the walk has not entered has a YAML file. It counts
// against the walk's limit of entries.
func (w *walker) hasUnreadYAML(directory string) (found bool) {
	if w.seen[directory] {
		return false
	}
	_ = fs.WalkDir(w.tree, directory, func(name string, entry fs.DirEntry, err error) error { // The function returns no error.
		w.entries++
		found = err == nil && !entry.IsDir() && isYAML(name) && !w.seen[name]
		if found || w.entries > maxEntries {
			return fs.SkipAll
		}
		return nil
	})
	return found
}
