package setupcmd

import (
	"context"
	"fmt"
	"path/filepath"

	"ichor.maesh.dev/cmd/ichor/internal/author/fleetdir"
	"ichor.maesh.dev/cmd/ichor/internal/author/scaffold"
	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/schema/teamfile"
)

// addCluster is what init and import share: it writes the files that build returns, with the
// identity, the backup and the repository's own files. It writes nothing if it fails.
func addCluster(ctx context.Context, a *cli.App, f *initFlags, dir string, build func(*initKeys) (map[string][]byte, error)) (*initKeys, []string, error) {
	f.setup.addedTo = dir
	keys, err := prepareKeys(a, f, dir)
	if err != nil {
		return nil, nil, err
	}
	if err := chooseBackup(ctx, a, f, dir); err != nil {
		return nil, nil, err
	}
	if err := prepareSetup(ctx, a, f, dir, keys); err != nil {
		return nil, nil, err
	}
	files, err := build(keys)
	if err != nil {
		return nil, nil, err
	}
	if err := addBackup(f, keys, files); err != nil {
		return nil, nil, err
	}
	written, err := fleetdir.WriteFleet(ctx, dir, fleetdir.Cluster{
		Name: f.cluster, Files: files, Patched: len(f.shape.patches) > 0,
		Identity: keys.identity, IdentityOut: keys.out, BackupRoot: f.backup.where.Folder,
		Common: func(fleet string) ([]fleetdir.File, error) { return commonFiles(f, keys, fleet) },
	}, a.Err)
	if err != nil {
		return nil, nil, err
	}
	return keys, append(written, fleetdir.Coexist(ctx, dir, a.Err)...), nil
}

// listFiles prints the path of each file for --verbose.
func listFiles(a *cli.App, written []string) {
	if !a.Verbose {
		return
	}
	for _, name := range written {
		fmt.Fprintln(a.Out, a.Clean(name))
	}
}

// commonFiles are those that a repository has once.
func commonFiles(f *initFlags, keys *initKeys, fleet string) ([]fleetdir.File, error) {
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
	files := []fleetdir.File{{Name: "README.md", Data: readme}, {Name: ".gitattributes", Data: []byte(scaffold.GitAttributes)}}
	if f.setup.teamFile != nil {
		files = append(files, fleetdir.File{Name: scaffold.AtRoot(fleet, teamfile.Name), Data: f.setup.teamFile})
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
		files = append(files, fleetdir.File{Name: system.FileFrom(fleet), Data: workflow, NeedsVariable: origin == scaffold.Origin{}})
	}
	return files, nil
}
