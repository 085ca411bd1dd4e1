package importer

import (
	"cmp"
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/schema/schematic"
	"ichor.maesh.dev/talos/machineconfig/installation"
	"ichor.maesh.dev/talos/machineconfig/installation/imagename"
	"ichor.maesh.dev/talos/machineconfig/moves"
	"ichor.maesh.dev/talos/machineconfig/talosrelease"
	"ichor.maesh.dev/talos/render"
)

// installer returns the name and tag of the machine's installer. The tag may include a digest.
func (m *machine) installer() (name, tag string) {
	tag = render.VersionsOf(m.Config).Installer
	return strings.TrimRight(strings.TrimSuffix(render.ImagesOf(m.Config).Installer, tag), ":@"), tag
}

// correctInstaller makes the config name what is installed. `talosctl upgrade` does not update the
// config, and a stale installer in Git would be a request to undo that upgrade.
func (b *builder) correctInstaller(m *machine) error {
	name, tag := m.installer()
	old := render.ImagesOf(m.Config).Installer
	if !m.Running {
		if tagged := imagename.ReleaseOf(old); tagged != "" && tagged != m.TalosVersion && (m.TalosVersion == "" || !m.secretAt(installerFields...)) {
			if m.TalosVersion != "" {
				b.Notef("the files specify Talos %s but the installer is tagged %s; the fleet declares %[2]s, so check which version the nodes run", m.TalosVersion, tagged)
			}
			m.TalosVersion = tagged
		}
		if name != "" {
			return nil
		}
	}
	repository, id := schematic.SplitImage(name)
	if name == "" || name == schema.LegacyInstaller {
		repository, id = schema.FactoryInstaller, schema.EmptySchematic
	}
	installed := id
	if m.Installation.Known {
		installed = cmp.Or(m.Installation.Schematic, schema.EmptySchematic)
	}
	fitting := m.fittingRepository(repository, id)
	otherKind := fitting != repository
	repository = fitting
	unpublished := name == schema.LegacyInstaller && talosrelease.AtLeast(m.TalosVersion, "v1.14")
	switch version, _, _ := strings.Cut(tag, "@"); {
	case !m.Running:
		name = repository + "/" + installed
		b.Notef("%s: the config has no installer; the fleet declares %s, which 'ichor cluster adopt' accepts", m.Origin, name)
	case id != "" && installed != id, name == "", unpublished, otherKind:
		name = repository + "/" + installed
		b.Notef("%s: the config's installer is not what the node runs; the fleet declares %s, which 'ichor cluster adopt' accepts", m.Origin, name)
	case version != m.TalosVersion && (id != "" || imagename.ReleaseOf(old) != ""):
		b.Notef("%s: the node runs Talos %s but its installer is tagged %s; the fleet declares the running version", m.Origin, m.TalosVersion, version)
	default:
		return nil
	}
	edited, err := render.SetImage(m.Config, render.Talos, name+":"+m.TalosVersion)
	if err != nil {
		return fmt.Errorf("%w; Ichor needs install settings, so add machine.install to the node's config", err)
	}
	m.Config = edited.Config
	return nil
}

// fittingRepository corrects a factory's repository to the platform and Secure Boot of the node.
func (m *machine) fittingRepository(repository, id string) string {
	installer := render.Installer{Image: repository + "/" + id, Schematic: id, Declared: true}
	declared, fromFactory := imagename.Parse(installer.Image)
	if !fromFactory || !imagename.HasInstaller(declared.Platform) {
		return repository
	}
	install := installation.Install{On: m.Installation, Installer: installer}
	if install.FittingName() == declared {
		return repository
	}
	return install.FittingName().Repository()
}

const installKind, diskSelectorField = "UnattendedInstallConfig", "UnattendedInstallConfig.provisioning.diskSelector.match"

// renderUnfinished renders a machine that still lacks its generated patches. Render drops an install
// document without a disk, and the patches must change or delete that document. So a placeholder
// stands in for the disk that a generated patch will set.
func (b *builder) renderUnfinished(m *machine, options render.Options) (*render.Rendered, error) {
	object := withoutTaints(m.object)
	rendered, err := render.Render(&b.cluster, object, b.Bundle, options)
	hasDocument := m.Config.UnattendedInstallConfig() != nil || talosrelease.AtLeast(b.cluster.Spec.Contract, moves.Contract)
	if err != nil || !hasDocument || render.ImagesOf(rendered.Config).Installer != "" {
		return rendered, err
	}
	object.Spec.Patches = append(slices.Clip(object.Spec.Patches), schema.Patch{Inline: map[string]any{
		"apiVersion": "v1alpha1", "kind": installKind,
		"provisioning": map[string]any{"diskSelector": map[string]any{"match": `disk.dev_path == "/dev/placeholder"`}},
	}})
	return render.Render(&b.cluster, object, b.Bundle, options)
}

var diskByPath = regexp.MustCompile(`^disk\.dev_path == "([^"]+)"$`)

const legacySelectorField = "machine.install.diskSelector"

// disk returns the path of a machine's install disk, or "" if it is secret or a selector chooses it.
func (b *builder) disk(m *machine) string {
	if m.InContainer {
		return noDisk
	}
	if m.target.Find(legacySelectorField) != nil {
		return "" // Talos prefers it to the path.
	}
	disk := b.public(m, "machine.install.disk", diskSelectorField)
	if disk = diskByPath.ReplaceAllString(disk, "$1"); strings.HasPrefix(disk, "/dev/") {
		return disk
	}
	return ""
}

// diskIsPatched reports whether spec.install cannot declare a machine's disk.
func (b *builder) diskIsPatched(m *machine) bool {
	return b.disk(m) == "" && b.publicList(m, legacySelectorField) == nil
}

var installerFields = []string{"machine.install.image", "UnattendedInstallConfig.installer.image"}

// stockInstaller matches the names that Talos and its Image Factory define, which contain no secret.
var stockInstaller = regexp.MustCompile(`^(ghcr\.io/siderolabs/installer|factory\.talos\.dev/([a-z-]+-)?installer(-secureboot)?/[0-9a-f]{64})$`)

func (b *builder) image(m *machine) string {
	if m.InContainer {
		return ""
	}
	name, tag := m.installer()
	if m.secretAt(installerFields...) || !stockInstaller.MatchString(name) && b.Secrets.In(name+":"+tag) {
		return ""
	}
	return name
}

// declareInstall gives the cluster the most common disk and installer, and machines their exceptions.
func (b *builder) declareInstall() error {
	shared := &b.cluster.Spec.Install
	if !slices.ContainsFunc(b.machines, b.diskIsPatched) { // That patch would override the cluster's disk.
		shared.Disk = mostCommon(b.machines, b.disk)
	}
	image := mostCommon(b.machines, b.image)
	for _, m := range b.machines {
		if _, id := schematic.SplitImage(b.image(m)); id == "" && b.image(m) != image {
			image = "" // A machine cannot opt out of the cluster's schematic.
		}
	}
	written := map[string]string{}
	declare := func(image, owner, dir string) (string, *schema.SchematicRef) {
		repository, id := schematic.SplitImage(image)
		text := b.Schematics[id]
		if image == schema.LegacyInstaller {
			return "", nil
		}
		if text == nil {
			return image, nil
		}
		if b.Secrets.In(string(text)) || LooksSecret(text) {
			b.Notef("schematic %.12s contains a secret, so the fleet has only its ID", id)
			return image, nil
		}
		if written[id] == "" {
			written[id] = b.addFile("schematics/"+owner, ".yaml", text)
		}
		if repository == schema.FactoryInstaller && shared.Image == "" {
			repository = ""
		}
		return repository, &schema.SchematicRef{File: dir + written[id], ID: id}
	}
	shared.Image, shared.Schematic = declare(image, "default", "")
	for _, m := range b.machines {
		var own schema.MachineInstall
		if b.image(m) != image {
			own.Image, own.Schematic = declare(b.image(m), m.object.Metadata.Name, "../")
		}
		if selector := m.target.Find(legacySelectorField); b.disk(m) == "" && b.publicList(m, legacySelectorField) != nil {
			if err := selector.Decode(&own.DiskSelector); err != nil {
				return err
			}
		} else if b.disk(m) != shared.Disk {
			own.Disk = b.disk(m)
		}
		if !reflect.ValueOf(own).IsZero() {
			m.object.Spec.Install = &own
		}
	}
	return nil
}
