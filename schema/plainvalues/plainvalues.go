// Package plainvalues collects the values that are public by their origin: those of a cluster's plain
// files, and Talos's defaults. Messages show them even if an encrypted file has them too.
//
// It never decrypts a file, so no secret can become public through it.
package plainvalues

import (
	"crypto/sha256"
	"encoding/json"
	"maps"
	"slices"

	"ichor.maesh.dev/internal/secret/scrub"
	"ichor.maesh.dev/internal/secret/sealed"
	"ichor.maesh.dev/schema"
)

// Reader opens a file that a document names, as (*schema.Fleet).ReadRef does.
type Reader func(fromFile string, ref schema.FileRef) (path string, data []byte, err error)

// Publish tells a scrubber the public values of every cluster in some fleets, and forgets those of
// an earlier call. A fleet may be nil.
func Publish(scrubber *scrub.Scrubber, fleets ...*schema.Fleet) {
	values := New()
	for _, fleet := range fleets {
		if fleet != nil {
			values.addFleet(fleet, func(string) bool { return true })
		}
	}
	scrubber.SetPublic("fleet", values.List())
}

// OfCluster returns the public values of one cluster.
func OfCluster(fleet *schema.Fleet, name string) []string {
	values := New()
	values.addFleet(fleet, func(cluster string) bool { return cluster == name })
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

func (v *Values) addFleet(fleet *schema.Fleet, includes func(cluster string) bool) {
	for _, cluster := range fleet.Clusters {
		if includes(cluster.Metadata.Name) {
			v.AddCluster(cluster, fleet.ReadRef)
		}
	}
	for _, machine := range fleet.Machines {
		if includes(machine.Spec.ClusterRef.Name) {
			v.AddMachine(machine, fleet.ReadRef)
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
	patches := cluster.Spec.Patches
	v.addFiles(cluster.Source.File, slices.Concat(patches.All, patches.ControlPlane, patches.Worker), read)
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
