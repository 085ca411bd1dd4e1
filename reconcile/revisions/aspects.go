package revisions

import (
	"encoding/json"
	"maps"
	"path"
	"reflect"
	"slices"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos/render"
)

// Change says which aspects of a cluster a commit has changed.
type Change struct {
	// Config, Talos and Kubernetes name the machines whose config, installer or Kubernetes version it has changed.
	// A config includes labels and manifests, and whatever decides that the machine gets one.
	Config, Talos, Kubernetes []string
	// Files are those in which it has changed configs.
	Files []string
	// Management names the other settings, such as backups, pauses, approvals, secrets and those of the rollout.
	Management []string
}

// BundleSetting stands in Change.Management for the files of the secrets bundles.
const BundleSetting = "the secrets bundle"

// WithSecretsOf returns a change in which a cluster's bundle also changes the configs of some machines.
func (c Change) WithSecretsOf(cluster *schema.TalosCluster, machines []string) Change {
	if len(machines) > 0 {
		c.Config = slices.Compact(slices.Sorted(slices.Values(slices.Concat(c.Config, machines))))
		c.Files = append(slices.Clone(c.Files), beside(&cluster.Source, cluster.Spec.Secrets.File))
	}
	return c
}

// Machines returns the machines that the change affects.
func (c Change) Machines() []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(c.Config, c.Talos, c.Kubernetes))))
}

// Upgrades reports whether a machine gets another installer or Kubernetes version.
func (c Change) Upgrades() bool { return len(c.Talos)+len(c.Kubernetes) > 0 }

// Edits identifies what the change edits for machines. Two changes are independent if they share none.
func (c Change) Edits() []string {
	edits := slices.Clone(c.Files)
	if len(c.Talos) > 0 {
		edits = append(edits, "/talos") // No file's name starts with a slash.
	}
	if len(c.Kubernetes) > 0 {
		edits = append(edits, "/kubernetes")
	}
	return edits
}

// ChangeSince compares a cluster with that of an earlier revision.
func (c *Contents) ChangeSince(earlier *Contents, cluster string) Change {
	if c.Declared(cluster) == earlier.Declared(cluster) {
		return Change{}
	}
	now, then := c.aspectsOf(cluster), earlier.aspectsOf(cluster)
	change := Change{
		Config:     differingKeys(now.configs, then.configs),
		Files:      differingKeys(now.files, then.files),
		Management: differingKeys(now.management, then.management),
	}
	for _, name := range differingKeys(now.versions, then.versions) {
		is, was := now.versions[name], then.versions[name]
		if is == (versions{}) || was == (versions{}) {
			continue // A machine that comes or goes is not upgraded.
		}
		if is.installer != was.installer {
			change.Talos = append(change.Talos, name)
		}
		if is.kubernetes != was.kubernetes {
			change.Kubernetes = append(change.Kubernetes, name)
		}
	}
	return change
}

func differingKeys[V any](a, b map[string]V) []string {
	keys := slices.AppendSeq(slices.Collect(maps.Keys(a)), maps.Keys(b))
	slices.Sort(keys)
	return xslices.Filter(slices.Compact(keys), func(key string) bool { return !reflect.DeepEqual(a[key], b[key]) })
}

// aspects has the values of a cluster's documents, and the content IDs of the files that they name.
type aspects struct {
	// configs and versions are by approved machine.
	configs  map[string][]any
	versions map[string]versions
	// files has what each file contributes to configs.
	files map[string][]any
	// management is by the name of the setting.
	management map[string]any
}

type versions struct{ installer, kubernetes string }

func (c *Contents) aspectsOf(cluster string) aspects {
	a := aspects{map[string][]any{}, map[string]versions{}, map[string][]any{}, map[string]any{}}
	p := c.parts[cluster]
	if p == nil {
		return a
	}
	for _, o := range p.fleet.Clusters {
		c.addCluster(a, o)
	}
	for _, m := range p.fleet.Machines {
		c.addMachine(a, m)
		if o := c.Cluster(cluster).Object; o != nil && m.Spec.Approved {
			a.configs[m.Metadata.Name] = c.configOf(o, m)
			a.versions[m.Metadata.Name] = versions{o.Spec.Target(m.Spec).Image, o.Spec.KubernetesVersion}
		}
	}
	for _, o := range p.fleet.Backups {
		a.management["backup "+o.Metadata.Name] = []any{o.Metadata, o.Spec, c.contentIDs(c.Fleet.References(o.Source.File))}
	}
	return a
}

func (c *Contents) addCluster(a aspects, o *schema.TalosCluster) {
	bundles := []string{beside(&o.Source, o.Spec.Secrets.File), beside(&o.Source, o.Spec.NextSecrets().File)}
	a.management["the cluster's metadata"] = o.Metadata
	a.management[BundleSetting] = c.contentIDs(bundles)
	a.management["spec.mode"] = o.Spec.Mode
	a.management["spec.etcd"] = o.Spec.Etcd
	a.management["spec.controlPlane.count"] = o.Spec.ControlPlane.Count
	for field, value := range fieldsOf(o.Spec.Rollout) {
		a.management["spec.rollout."+field] = value
	}
	except := bundles
	if ref := o.Spec.Install.Schematic; ref != nil {
		except = append(except, beside(&o.Source, ref.File))
	}
	c.addFiles(a, o.Source.File, clusterConfig(o.Spec), except)
}

func (c *Contents) addMachine(a aspects, m *schema.TalosMachine) {
	a.management["the metadata of "+m.Metadata.Name] = m.Metadata
	a.management["the approval of "+m.Metadata.Name] = []any{m.Spec.Approved, m.Spec.ApprovalDecision}
	var except []string
	if install := m.Spec.Install; install != nil && install.Schematic != nil {
		except = append(except, beside(&m.Source, install.Schematic.File))
	}
	c.addFiles(a, m.Source.File, machineConfig(m.Spec), except)
}

// addFiles adds the spec of a document, and the files that it names but the excepted ones.
func (c *Contents) addFiles(a aspects, file string, spec any, except []string) {
	a.files[file] = append(a.files[file], spec)
	for _, named := range c.Fleet.References(file) {
		if !slices.Contains(except, named) {
			a.files[named] = []any{contentID(c.Fleet.Tree, named)}
		}
	}
}

// clusterConfig returns a spec without its versions and its management.
func clusterConfig(spec schema.ClusterSpec) schema.ClusterSpec {
	spec.TalosVersion = ""
	spec.KubernetesVersion = ""
	spec.Install.Image = ""
	spec.Install.Schematic = nil
	spec.Mode = ""
	spec.Rollout = schema.RolloutSpec{}
	spec.Etcd = nil
	spec.ControlPlane.Count = 0
	return spec
}

// machineConfig returns a spec without its versions and its management.
func machineConfig(spec schema.MachineSpec) schema.MachineSpec {
	var install schema.MachineInstall
	if spec.Install != nil {
		install = *spec.Install
	}
	install.Image = ""
	install.Schematic = nil
	spec.Install = &install
	spec.TalosVersion = ""
	spec.Approved = false
	spec.ApprovalDecision = nil
	return spec
}

// configOf returns all that decides a machine's config, without the names of the files.
func (c *Contents) configOf(o *schema.TalosCluster, m *schema.TalosMachine) []any {
	cluster, machine := clusterConfig(o.Spec), machineConfig(m.Spec)
	cluster.Patches = schema.PatchesSpec{}
	cluster.InitialManifests = nil
	cluster.Secrets = schema.FileRef{}
	machine.Patches = nil
	inputs := []any{cluster, machine, o.Spec.Observes(), o.Metadata.Labels, m.Metadata.Labels, m.Spec.ApprovalDecision}

	ofRole := o.Spec.Patches.Worker
	if m.Spec.Role == schema.RoleControlPlane {
		ofRole = o.Spec.Patches.ControlPlane
		inputs = append(inputs, o.Spec.ControlPlane.Count)
		for _, manifest := range o.Spec.InitialManifests {
			inputs = append(inputs, contentID(c.Fleet.Tree, beside(&o.Source, manifest.File)))
		}
	}
	addPatches := func(source *schema.Source, patches []schema.Patch) {
		for _, patch := range patches {
			if !render.PatchApplies(o, m, patch) {
				continue
			}
			inputs = append(inputs, patch.Inline, patch.Expand)
			if patch.File != "" {
				inputs = append(inputs, contentID(c.Fleet.Tree, beside(source, patch.File)))
			}
		}
	}
	addPatches(&o.Source, slices.Concat(o.Spec.Patches.All, ofRole))
	addPatches(&m.Source, m.Spec.Patches)
	return inputs
}

// beside returns the path of a file that a document names.
func beside(source *schema.Source, file string) string { return path.Join(path.Dir(source.File), file) }

// fieldsOf returns the fields of a spec by their names in YAML.
func fieldsOf(spec schema.RolloutSpec) (fields map[string]any) {
	data, _ := json.Marshal(spec) // It was decoded from this form.
	_ = json.Unmarshal(data, &fields)
	return fields
}

func (c *Contents) contentIDs(files []string) (ids []string) {
	for _, file := range files {
		ids = append(ids, contentID(c.Fleet.Tree, file))
	}
	return ids
}
