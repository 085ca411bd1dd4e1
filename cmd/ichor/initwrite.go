package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"

	"ichor.maesh.dev/backup/keeper"
	"ichor.maesh.dev/cmd/ichor/internal/localpath"
	"ichor.maesh.dev/cmd/ichor/internal/scaffold"
	"ichor.maesh.dev/cmd/ichor/internal/userconfig"
	"ichor.maesh.dev/internal/file/boundedfile"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/validate"
)

// addCluster is what init and import share: it writes the files that build returns, with the
// identity, the backup and the repository's own files. It writes nothing if it fails.
func (a *app) addCluster(ctx context.Context, f *initFlags, dir string, build func(*initKeys) (map[string][]byte, error)) (*initKeys, []string, error) {
	f.setup.addedTo = dir
	keys, err := a.initKeys(f, dir)
	if err != nil {
		return nil, nil, err
	}
	if err := a.prepareSetup(ctx, f, dir, keys); err != nil {
		return nil, nil, err
	}
	files, err := build(keys)
	if err != nil {
		return nil, nil, err
	}
	if err := a.addBackup(f, keys, files); err != nil {
		return nil, nil, err
	}
	written, err := a.writeFleet(ctx, f, dir, keys, files)
	if err != nil {
		return nil, nil, err
	}
	return keys, append(written, a.coexist(ctx, dir)...), nil
}

// writeFleet writes everything beside its place, checks it there, and moves it. It gives what it wrote. What fails leaves
// nothing.
func (a *app) writeFleet(ctx context.Context, f *initFlags, dir string, keys *initKeys, files map[string][]byte) (written []string, err error) {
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
	staged := filepath.Join(staging, "clusters", f.cluster)
	for name, data := range files {
		data = scaffold.WithSchemaComment(path.Join("clusters", f.cluster, name), data)
		if err := writeNew(filepath.Join(staged, filepath.FromSlash(name)), data, 0o644); err != nil {
			return nil, notWritten(err)
		}
	}
	if err := checkFleet(staging, len(f.shape.patches) > 0); err != nil {
		return nil, err
	}
	if err := ctx.Err(); err != nil {
		return nil, cannot(fmt.Errorf("interrupted: %w", err), "nothing was written")
	}
	if written, err = a.writeBeside(undo, f, dir, keys); err != nil {
		return nil, notWritten(err)
	}
	place := filepath.Join(dir, "clusters", f.cluster)
	// A rename onto a folder that came to be meanwhile fails, unless it is empty.
	if err := os.Rename(staged, place); err != nil {
		return nil, notWritten(err)
	}
	for name := range files {
		written = append(written, filepath.Join(place, filepath.FromSlash(name)))
	}
	slices.Sort(written)
	return written, nil
}

func notWritten(err error) error { return cannot(fmt.Errorf("writing the repository: %w", err), "") }

// writeBeside writes what stands outside of the cluster's folder: the identity, and what a repository has once.
func (a *app) writeBeside(undo *undoing, f *initFlags, dir string, keys *initKeys) ([]string, error) {
	var written []string
	if keys.identity != nil {
		if err := undo.makeFolder(filepath.Dir(keys.out)); err != nil {
			return nil, err
		}
		if err := undo.write(keys.out, keys.identity, 0o600); err != nil {
			return nil, err
		}
		written = append(written, keys.out)
	}
	if root := f.backup.where.Folder; root != "" {
		if err := undo.makeFolder(filepath.Join(root, f.cluster)); err != nil {
			return nil, err
		}
		if err := undo.write(filepath.Join(root, f.cluster, keeper.PresenceFile), nil, 0o600); err != nil && !errors.Is(err, fs.ErrExist) {
			return nil, err
		}
	}
	fleet, err := filepath.Rel(localpath.Resolved(localpath.RepositoryAround(dir)), localpath.Resolved(dir))
	if err != nil {
		return nil, err
	}
	common, err := commonFiles(f, keys, filepath.ToSlash(fleet))
	if err != nil {
		return nil, err
	}
	switch existing, tracks := scaffold.FindRenovate(os.DirFS(localpath.RepositoryAround(dir))); {
	case existing == "":
		common = append(common, initFile{name: scaffold.AtRoot(filepath.ToSlash(fleet), "renovate.json"), data: scaffold.Renovate})
	case !tracks:
		fmt.Fprintf(a.err, "merge this into %s, so that Renovate upgrades the clusters:\n%s", existing, scaffold.Renovate)
	}
	schemas, err := missingSchemas(dir)
	if err != nil {
		return nil, err
	}
	for _, file := range slices.Concat(common, schemas) {
		name := filepath.Join(dir, filepath.FromSlash(file.name))
		if !filepath.IsLocal(file.name) {
			name = filepath.Join(localpath.Resolved(dir), filepath.FromSlash(file.name))
		}
		if err := undo.makeFolder(filepath.Dir(name)); err != nil {
			return nil, err
		}
		err := undo.write(name, file.data, 0o644)
		switch {
		case errors.Is(err, fs.ErrExist):
			fmt.Fprintf(a.err, "%s already exists; left unchanged\n", a.clean(name))
			if existing, _ := boundedfile.Read(name); file.name == ".gitattributes" && !bytes.Contains(existing, file.data) {
				fmt.Fprintf(a.err, "add these lines to it, so that Git does not change signed files:\n%s", file.data)
			}
		case err != nil:
			return nil, err
		default:
			written = append(written, name)
			if file.needsVariable {
				fmt.Fprintf(a.err, "%s needs the CI variable ICHOR_CI_IMAGE (NAME@sha256:DIGEST) or ICHOR_CI_SOURCE (URL#COMMIT)\n", file.name)
			}
		}
	}
	return written, nil
}

// checkFleet validates what was written, as ichor validate would. Only patches need rendering and
// a search for secrets.
func checkFleet(dir string, patched bool) error {
	engine, err := validate.NewForOnce()
	if err != nil {
		return cannot(err, "this is a bug in ichor; please report it")
	}
	fleet, problems := schema.Load(os.DirFS(dir), []string{"."})
	findings := append(validate.FromProblems(problems), engine.Check(nil, fleet, validate.WithProblems(problems))...)
	var secrets []string
	if patched {
		configs, err := validate.RenderConfigs(fleet, nil)
		if err != nil {
			return cannot(err, "")
		}
		found := validate.FindSecrets(fleet.Tree, []string{"."}, fleet).Findings
		findings = slices.Concat(findings, configs.Findings, found)
		for _, finding := range findings {
			if finding.Rule == validate.RuleSecret {
				secrets = append(secrets, finding.File)
			}
		}
	}
	for _, finding := range findings {
		if finding.Severity == validate.Error && slices.Contains(secrets, finding.File) {
			return usageError(fmt.Errorf("%s:%d: the patch has a secret, which would be committed unencrypted", finding.File, finding.Line),
				"nothing was written; run init without that patch, then add it and encrypt it with 'ichor secrets seal' before 'ichor approve'")
		}
		if finding.Severity == validate.Error {
			return usageError(fmt.Errorf("the generated files would be invalid: %s:%d: %s", finding.File, finding.Line, finding.Message), "correct the flags; nothing was written")
		}
	}
	return nil
}

type initFile struct {
	name string
	data []byte
	// needsVariable is set for a workflow that does not know where to get ichor.
	needsVariable bool
}

// commonFiles are those that a repository has once.
func commonFiles(f *initFlags, keys *initKeys, fleet string) ([]initFile, error) {
	identity := "FILE"
	if keys.out != "" {
		identity = filepath.Base(keys.out)
	}
	systems, err := f.workflows()
	if err != nil {
		return nil, err
	}
	readme, err := scaffold.Readme(f.cluster, identity, fleet, systems)
	if err != nil {
		return nil, err
	}
	files := []initFile{{name: "README.md", data: readme}, {name: ".gitattributes", data: []byte(scaffold.GitAttributes)}}
	if f.setup.teamFile != nil {
		files = append(files, initFile{name: scaffold.AtRoot(fleet, userconfig.TeamFile), data: f.setup.teamFile})
	}
	for _, system := range systems {
		origin, err := f.workflowOrigin()
		if err != nil {
			return nil, err
		}
		workflow, err := system.Workflow(origin, fleet)
		if err != nil {
			return nil, err
		}
		files = append(files, initFile{name: system.FileFrom(fleet), data: workflow, needsVariable: origin == scaffold.Origin{}})
	}
	return files, nil
}

// undoing remembers what was made, to take it away again.
type undoing struct{ made []string }

func (u *undoing) run() {
	for _, name := range slices.Backward(u.made) {
		_ = os.Remove(name) // a folder goes only if it is empty
	}
}

func (u *undoing) write(name string, data []byte, mode fs.FileMode) error {
	if _, err := os.Lstat(name); err == nil {
		return &fs.PathError{Op: "write", Path: name, Err: fs.ErrExist}
	}
	err := writeNew(name, data, mode)
	if !errors.Is(err, fs.ErrExist) { // who made it meanwhile keeps it
		u.made = append(u.made, name)
	}
	return err
}

// makeFolder makes a folder and those above it.
func (u *undoing) makeFolder(name string) error {
	if info, err := os.Stat(name); err == nil {
		if !info.IsDir() {
			return fmt.Errorf("%s is not a directory", name)
		}
		return nil
	}
	if err := u.makeFolder(filepath.Dir(name)); err != nil {
		return err
	}
	if err := os.Mkdir(name, 0o755); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	u.made = append(u.made, name)
	return nil
}

// writeNew writes a file that isn't there yet, whole.
func writeNew(name string, data []byte, mode fs.FileMode) error {
	if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
		return err
	}
	file, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, mode)
	if err != nil {
		return err
	}
	if _, err := file.Write(data); err != nil {
		_ = file.Close()
		_ = os.Remove(name)
		return err
	}
	return errors.Join(file.Sync(), file.Close())
}
