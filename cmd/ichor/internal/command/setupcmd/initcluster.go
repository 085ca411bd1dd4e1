package setupcmd

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"ichor.maesh.dev/cmd/ichor/internal/author/scaffold"
	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/internal/secret/sealed"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos"
)

// preset is a starting point for cluster.yaml. No cluster refers to it afterwards.
type preset struct {
	controlPlanes int
	schedulable   bool
	scaffold.Upkeep
}

const weekly = "0 3 * * 0"

var presets = map[string]preset{
	"single":   {1, true, scaffold.Upkeep{}},
	"standard": {3, false, scaffold.Upkeep{Defragment: weekly}},
	"large":    {5, false, scaffold.Upkeep{Defragment: weekly, ParallelWorkers: "10%", EtcdQuota: 8 << 30}},
}

// initClusterFlags choose what cluster.yaml says beyond its addresses and versions.
type initClusterFlags struct {
	preset, cni string
	patches     []string
}

func (c *initClusterFlags) add(flags *pflag.FlagSet) {
	flags.StringVar(&c.preset, "preset", "", "start from a size: single (1 control plane), standard (3) or large (5); other flags override it")
	flags.StringVar(&c.cni, "cni", "flannel", "pod network: flannel, none (you install one) or cilium (none, and no kube-proxy)")
	flags.StringArrayVar(&c.patches, "patch", nil, "config patch to copy into the cluster, as [controlplane=|worker=]FILE (may be repeated)")
}

// applyPreset sets the flags that were not given.
func (f *initFlags) applyPreset() error {
	if f.shape.cni != "flannel" && f.shape.cni != "none" && f.shape.cni != "cilium" {
		return failure.New(fmt.Errorf("unknown --cni %q", f.shape.cni), "use flannel, none or cilium")
	}
	if f.shape.preset == "" {
		return nil
	}
	p, known := presets[f.shape.preset]
	if !known {
		return failure.New(fmt.Errorf("unknown --preset %q", f.shape.preset), "use single, standard or large")
	}
	f.count = cmp.Or(f.count, p.controlPlanes)
	if !f.setup.flags.Changed("schedulable") {
		f.schedulable = p.schedulable
	}
	return nil
}

// shareInstall declares on the cluster what all machines have booted. An image in a machine's file
// would override a schematic that the cluster gets later.
func (f *initFlags) shareInstall(machines []initMachine) {
	if image := sharedBy(machines, func(m initMachine) string { return m.image }); image != "" {
		f.installImage = image
		for n := range machines {
			machines[n].image = ""
		}
	}
	disk := sharedBy(machines, func(m initMachine) string { return cmp.Or(m.seen.SystemDisk, &talos.Disk{}).Path })
	if disk != "" && !f.setup.flags.Changed("install-disk") {
		f.installDisk = disk
	}
}

// sharedBy returns the value that all machines have, or "".
func sharedBy(machines []initMachine, value func(initMachine) string) string {
	values := slices.Compact(xslices.Map(machines, value))
	if len(values) != 1 {
		return ""
	}
	return values[0]
}

var patchName = regexp.MustCompile(`^\w[\w.-]*$`)

// copyPatches adds the --patch files to the cluster's files, and returns their entries by role.
func (c *initClusterFlags) copyPatches(files map[string][]byte) (listed schema.PatchesSpec, err error) {
	for _, file := range c.patches {
		list := &listed.All
		if rest, is := strings.CutPrefix(file, "controlplane="); is {
			list, file = &listed.ControlPlane, rest
		} else if rest, is := strings.CutPrefix(file, "worker="); is {
			list, file = &listed.Worker, rest
		}
		file = strings.TrimPrefix(file, "@") // as talosctl names a file
		data, err := cli.ReadAtMost(file, cli.MaxSecretFile)
		name := "patches/" + filepath.Base(file)
		switch {
		case err != nil:
			return listed, failure.New(fmt.Errorf("--patch: %w", err), "name a file, as in --patch worker=gpu.yaml")
		case sealed.IsSealed(data):
			return listed, failure.New(fmt.Errorf("--patch %s is encrypted, and the new cluster's key may not decrypt it", file),
				"add it after init, with 'ichor secrets seal'")
		case files[name] != nil || !patchName.MatchString(filepath.Base(file)):
			return listed, failure.New(errors.New("--patch "+file+" has an invalid or repeated file name"), "give each patch its own name of letters, digits, dots and dashes")
		}
		files[name] = data
		*list = append(*list, schema.Patch{File: name, Expand: strings.Contains(string(data), "${{")})
	}
	return listed, nil
}
