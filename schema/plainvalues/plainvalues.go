// Package plainvalues collects the values that are public by their origin: those of a cluster's plain
// files, and Talos's defaults. Messages show them even if an encrypted file has them too.
//
// It never decrypts a file, so no secret can become public through it.
package plainvalues

import (
	"crypto/sha256"
	"encoding/json"
	"maps"
	"path"
	"slices"

	"ichor.maesh.dev/internal/secret/scrub"
	"ichor.maesh.dev/internal/secret/sealed"
	"ichor.maesh.dev/schema"
)

// Reader opens a file that a document names, as (*schema.Fleet).ReadRef does.
type Reader func(fromFile string, ref schema.FileRef) (path string, data []byte, err error)

// Publish tells a scrubber the public values of every cluster in some fleets, and forgets those of
// an earlier call. A fleet may be nil. Most texts have no private value, so the values are collected
// only on demand.
func Publish(scrubber *scrub.Scrubber, fleets ...*schema.Fleet) {
	readers := map[*schema.Fleet]Reader{}
	for _, fleet := range fleets {
		if fleet != nil {
			readers[fleet] = readPatches(fleet)
		}
	}
	scrubber.SetPublicOnDemand("fleet", func() []string {
		values := New()
		for fleet, read := range readers {
			values.addFleet(fleet, read, func(string) bool { return true })
		}
		return values.List()
	})
}

// readPatches returns a Reader for a fleet's patch files that still works after its tree is changed or closed.
func readPatches(fleet *schema.Fleet) Reader {
	type file struct {
		name string
		data []byte
		err  error
	}
	files := map[[2]string]file{}
	read := func(from string, ref schema.FileRef) (string, []byte, error) {
		key := [2]string{path.Dir(from), ref.File}
		f, known := files[key]
		if !known {
			f.name, f.data, f.err = fleet.ReadRef(from, ref)
			files[key] = f
		}
		return f.name, f.data, f.err
	}
	readAll := func(from string, patches []schema.Patch) {
		for _, patch := range patches {
			if patch.File != "" {
				_, _, _ = read(from, schema.FileRef{File: patch.File}) // The result is kept.
			}
		}
	}
	for _, cluster := range fleet.Clusters {
		readAll(cluster.Source.File, patchesOf(cluster))
	}
	for _, machine := range fleet.Machines {
		readAll(machine.Source.File, machine.Spec.Patches)
	}
	return read
}

func patchesOf(cluster *schema.TalosCluster) []schema.Patch {
	patches := cluster.Spec.Patches
	return slices.Concat(patches.All, patches.ControlPlane, patches.Worker)
}

// OfCluster returns the public values of one cluster.
func OfCluster(fleet *schema.Fleet, name string) []string {
	values := New()
	values.addFleet(fleet, fleet.ReadRef, func(cluster string) bool { return cluster == name })
	return values.List()
}

// Values is a set of public values.
type Values struct {
	found map[string]bool
	// patches and defaults have the inputs that were added, because many machines and clusters share them.
	patches  map[[sha256.Size]byte]bool
	defaults map[release]bool
}

// New returns a set that has the names which Talos and Ichor's messages always use.
func New() *Values {
	v := &Values{found: map[string]bool{}, patches: map[[sha256.Size]byte]bool{}, defaults: map[release]bool{}}
	v.add(builtIn...)
	return v
}

// Has reports whether a value is public.
func (v *Values) Has(value string) bool { return v.found[value] }

// List returns the values, sorted.
func (v *Values) List() []string { return slices.Sorted(maps.Keys(v.found)) }

func (v *Values) add(values ...string) {
	for _, value := range values {
		if len(value) >= scrub.MinLength {
			v.found[value] = true
		}
	}
}

func (v *Values) addFleet(fleet *schema.Fleet, read Reader, includes func(cluster string) bool) {
	for _, cluster := range fleet.Clusters {
		if includes(cluster.Metadata.Name) {
			v.AddCluster(cluster, read)
		}
	}
	for _, machine := range fleet.Machines {
		if includes(machine.Spec.ClusterRef.Name) {
			v.AddMachine(machine, read)
		}
	}
	for _, backup := range fleet.Backups {
		if includes(backup.Spec.ClusterRef.Name) {
			v.add(backup.Metadata.Name, backup.Source.File)
			v.addFields(backup.Spec)
		}
	}
}

// AddCluster adds a cluster's fields, its plain patches and the defaults of its contract. If read is
// nil, it skips the patches in files.
func (v *Values) AddCluster(cluster *schema.TalosCluster, read Reader) {
	v.add(cluster.Metadata.Name, cluster.Source.File)
	v.addFields(cluster.Spec)
	v.addDefaults(release{cluster.Spec.ContractVersion(), cluster.Spec.KubernetesVersion})
	v.addFiles(cluster.Source.File, patchesOf(cluster), read)
}

// AddMachine is like AddCluster for a machine.
func (v *Values) AddMachine(machine *schema.TalosMachine, read Reader) {
	v.add(machine.Metadata.Name, machine.Source.File, machine.Spec.Host())
	v.addFields(machine.Spec)
	v.addFiles(machine.Source.File, machine.Spec.Patches, read)
}

// addFields adds the values of a spec, including its inline patches.
func (v *Values) addFields(spec any) {
	if text, err := json.Marshal(spec); err == nil {
		v.AddPatch(text) // Both sides of a change have mostly the same specs.
	}
}

func (v *Values) addFiles(from string, patches []schema.Patch, read Reader) {
	for _, patch := range patches {
		if patch.File == "" || read == nil {
			continue
		}
		name, text, err := read(from, schema.FileRef{File: patch.File})
		if err != nil {
			continue // Validation reports it.
		}
		v.add(name)
		v.AddPatch(text)
	}
}

// AddPatch adds the values of a patch as Git has it. It skips an encrypted one.
func (v *Values) AddPatch(text []byte) {
	digest := sha256.Sum256(text)
	if v.patches[digest] || sealed.IsSealed(text) {
		return
	}
	v.patches[digest] = true
	v.add(sealed.PublicScalars(text)...)
}
