package setupcmd

import (
	"errors"
	"slices"

	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos/render"
)

// installDisks is where init declares the install disk. It declares none that a --patch would override.
type installDisks struct {
	cluster string
	// machines has the disk for the machines of each role, if the cluster has none.
	machines map[schema.Role]string
}

func (f *initFlags) chooseDisks(patches schema.PatchesSpec, files map[string][]byte) (installDisks, error) {
	selectsAnother := func(patch schema.Patch) bool {
		disk := render.DiskChoiceOfPatch(files[patch.File]).Name
		return disk != "" && disk != f.installDisk
	}
	own := map[schema.Role][]schema.Patch{schema.RoleControlPlane: patches.ControlPlane, schema.RoleWorker: patches.Worker}
	unpatched := map[schema.Role]string{}
	for role, list := range own {
		if !slices.ContainsFunc(slices.Concat(patches.All, list), selectsAnother) {
			unpatched[role] = f.installDisk
		}
	}
	if len(unpatched) == len(own) {
		return installDisks{cluster: f.installDisk}, nil
	}
	if len(unpatched) == 0 && f.setup.flags.Changed("install-disk") {
		return installDisks{}, failure.New(errors.New("--install-disk would have no effect, because a --patch selects another disk"),
			"omit --install-disk, or remove the disk from the patch")
	}
	return installDisks{machines: unpatched}, nil
}
