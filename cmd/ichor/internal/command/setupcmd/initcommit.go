package setupcmd

import (
	"path/filepath"

	"ichor.maesh.dev/cmd/ichor/internal/checkout/change"
	"ichor.maesh.dev/cmd/ichor/internal/checkout/localpath"
	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/internal/file/boundedfile"
	"ichor.maesh.dev/internal/helper/failure"
)

// checkNewCluster validates the commit that adds files to the fleet in dir. A cluster that is valid
// alone may conflict with those that are committed. It checks nothing if dir is empty.
func checkNewCluster(a *cli.App, dir string, written []string) error {
	if dir == "" {
		return nil
	}
	repo, err := change.OpenRepository(dir)
	if err != nil {
		return err
	}
	defer func() { _ = repo.Close() }()
	files := map[string][]byte{}
	for _, file := range written {
		name, err := filepath.Rel(repo.Dir, localpath.Resolved(file))
		if err == nil {
			files[filepath.ToSlash(name)], err = boundedfile.Read(file)
		}
		if err != nil {
			return failure.New(err, "the files are written; commit them")
		}
	}
	engine, err := a.Engine()
	if err != nil {
		return err
	}
	if err := repo.CheckCommit(engine, files); err != nil {
		return failure.Refuse(err, "the files are written; correct them until 'ichor validate' passes, and commit them")
	}
	return nil
}
