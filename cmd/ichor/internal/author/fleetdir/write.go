package fleetdir

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"

	"ichor.maesh.dev/backup/keeper"
	"ichor.maesh.dev/cmd/ichor/internal/author/scaffold"
	"ichor.maesh.dev/cmd/ichor/internal/checkout/localpath"
	"ichor.maesh.dev/cmd/ichor/internal/checkout/secretfile"
	"ichor.maesh.dev/internal/file/boundedfile"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/internal/text/printable"
)

// Cluster is a new cluster, with what is written beside it.
type Cluster struct {
	Name string
	// Files are the contents of the cluster's directory, by name.
	Files map[string][]byte
	// Patched is set if Files has patches from the user.
	Patched bool
	// Identity, if not nil, is a new age identity for the file IdentityOut.
	Identity    []byte
	IdentityOut string
	// BackupRoot is empty unless the backups are stored in a directory.
	BackupRoot string
	// Common returns the files that a repository has once, given the fleet's path in the repository.
	Common func(fleet string) ([]File, error)
}

// WriteFleet writes everything beside its place, checks it there, and moves it. It gives what it wrote. What fails leaves
// nothing.
func WriteFleet(ctx context.Context, dir string, c Cluster, notes io.Writer) (written []string, err error) {
	undo := &undoing{}
	defer func() {
		if err != nil {
			undo.run()
		}
	}()
	if err := undo.makeFolder(filepath.Join(dir, "clusters")); err != nil {
		return nil, notWritten(err)
	}
	staging, err := os.MkdirTemp(dir, ".ichor-init-") // begins with a dot, so nothing reads it as documents
	if err != nil {
		return nil, notWritten(err)
	}
	defer func() { _ = os.RemoveAll(staging) }()
	staged := filepath.Join(staging, "clusters", c.Name)
	for name, data := range c.Files {
		data = scaffold.WithSchemaComment(path.Join("clusters", c.Name, name), data)
		if err := writeNew(filepath.Join(staged, filepath.FromSlash(name)), data, 0o644); err != nil {
			return nil, notWritten(err)
		}
	}
	if err := checkFleet(staging, c.Patched); err != nil {
		return nil, err
	}
	if err := ctx.Err(); err != nil {
		return nil, failure.New(fmt.Errorf("interrupted: %w", err), "nothing was written")
	}
	if written, err = writeBeside(undo, dir, c, notes); err != nil {
		return nil, notWritten(err)
	}
	place := filepath.Join(dir, "clusters", c.Name)
	// A rename onto a folder that came to be meanwhile fails, unless it is empty.
	if err := os.Rename(staged, place); err != nil {
		return nil, notWritten(err)
	}
	for name := range c.Files {
		written = append(written, filepath.Join(place, filepath.FromSlash(name)))
	}
	slices.Sort(written)
	return written, nil
}

func notWritten(err error) error {
	return failure.New(fmt.Errorf("writing the repository: %w", err), "")
}

// writeBeside writes what stands outside of the cluster's folder: the identity, and what a repository has once.
func writeBeside(undo *undoing, dir string, c Cluster, notes io.Writer) ([]string, error) {
	var written []string
	if c.Identity != nil {
		if err := undo.makeFolder(filepath.Dir(c.IdentityOut)); err != nil {
			return nil, err
		}
		if err := secretfile.Write(c.IdentityOut, false, secretfile.Bytes(c.Identity)); err != nil {
			return nil, err
		}
		undo.made = append(undo.made, c.IdentityOut)
		written = append(written, c.IdentityOut)
	}
	if root := c.BackupRoot; root != "" {
		if err := undo.makeFolder(filepath.Join(root, c.Name)); err != nil {
			return nil, err
		}
		if err := undo.write(filepath.Join(root, c.Name, keeper.PresenceFile), nil, 0o600); err != nil && !errors.Is(err, fs.ErrExist) {
			return nil, err
		}
	}
	fleet, err := filepath.Rel(localpath.Resolved(localpath.RepositoryAround(dir)), localpath.Resolved(dir))
	if err != nil {
		return nil, err
	}
	common, err := c.Common(filepath.ToSlash(fleet))
	if err != nil {
		return nil, err
	}
	switch existing, tracks := scaffold.FindRenovate(os.DirFS(localpath.RepositoryAround(dir))); {
	case existing == "":
		common = append(common, File{Name: scaffold.AtRoot(filepath.ToSlash(fleet), "renovate.json"), Data: scaffold.Renovate})
	case !tracks:
		fmt.Fprintf(notes, "merge this into %s, so that Renovate upgrades the clusters:\n%s", existing, scaffold.Renovate)
	}
	schemas, err := missingSchemas(dir)
	if err != nil {
		return nil, err
	}
	for _, file := range slices.Concat(common, schemas) {
		name := filepath.Join(dir, filepath.FromSlash(file.Name))
		if !filepath.IsLocal(file.Name) {
			name = filepath.Join(localpath.Resolved(dir), filepath.FromSlash(file.Name))
		}
		if err := undo.makeFolder(filepath.Dir(name)); err != nil {
			return nil, err
		}
		err := undo.write(name, file.Data, 0o644)
		switch {
		case errors.Is(err, fs.ErrExist):
			fmt.Fprintf(notes, "%s already exists; left unchanged\n", printable.Text(name))
			if existing, _ := boundedfile.Read(name); file.Name == ".gitattributes" && !bytes.Contains(existing, file.Data) {
				fmt.Fprintf(notes, "add these lines to it, so that Git does not change signed files:\n%s", file.Data)
			}
		case err != nil:
			return nil, err
		default:
			written = append(written, name)
			if file.NeedsVariable {
				fmt.Fprintf(notes, "%s needs the CI variable ICHOR_CI_IMAGE (NAME@sha256:DIGEST) or ICHOR_CI_SOURCE (URL#COMMIT)\n", file.Name)
			}
		}
	}
	return written, nil
}

// File is a file to write. Its name is relative to the fleet.
type File struct {
	Name string
	Data []byte
	// NeedsVariable is set for a workflow that does not know where to get ichor.
	NeedsVariable bool
}
