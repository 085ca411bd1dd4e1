package render

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config"
	coreconfig "github.com/siderolabs/talos/pkg/machinery/config/config"
	"github.com/siderolabs/talos/pkg/machinery/config/container"
	"github.com/siderolabs/talos/pkg/machinery/config/encoder"
	"github.com/siderolabs/talos/pkg/machinery/config/merge"
	"github.com/siderolabs/talos/pkg/machinery/config/types/v1alpha1"
	"go.yaml.in/yaml/v4"

	"ichor.maesh.dev/talos/machineconfig/moves"
	"ichor.maesh.dev/talos/machineconfig/talosrelease"
)

// conflicts returns the kinds of the documents whose settings are also in the v1alpha1 document.
func (r *renderer) conflicts(provider config.Provider) (kinds []string) {
	d := &draft{provider.Documents()}
	if d.main() == nil || !talosrelease.AtLeast(r.cluster.Spec.ContractVersion(), moves.Contract) {
		return nil
	}
	// If only a patch has the disk, the document still has the installer, which the section must keep.
	if install := d.main().MachineConfig.MachineInstall; install == nil || install.InstallImage != "" || install.InstallDisk == "" && install.InstallDiskSelector == nil {
		dropUnusedInstall(d)
	}
	for _, document := range d.documents {
		if validator, ok := document.(container.V1Alpha1ConflictValidator); ok && validator.V1Alpha1ConflictValidate(d.main()) != nil {
			kinds = append(kinds, document.Kind())
		}
	}
	return kinds
}

// keepSections supports the fields that no document has, such as machine.kubelet.extraMounts. Talos
// refuses a section beside its document, so the document's settings move into the section. This
// changes only configs that would be invalid.
func (r *renderer) keepSections(provider config.Provider) (config.Provider, error) {
	provider, err := r.carryImages(provider)
	if err != nil {
		return nil, err
	}
	conflicts := r.conflicts(provider)
	if len(conflicts) == 0 {
		return provider, nil
	}
	return edit(provider, func(d *draft) error {
		root, err := nodeOf(d.main())
		if err != nil {
			return err
		}
		for _, section := range moves.Sections {
			movable := slices.ContainsFunc(moves.Table, func(m moves.Move) bool {
				_, key, _ := m.In(root)
				return key != nil && strings.HasPrefix(m.From, section.Path+".")
			})
			if movable || !slices.Contains(conflicts, section.Kinds[0]) || lookUp(root, strings.Split(section.Path, ".")) == nil {
				continue
			}
			if err := r.keepSection(d, section); err != nil {
				return err
			}
		}
		return nil
	})
}

// sectionDefaults is what the generated documents imply, in the old form.
var sectionDefaults = map[string]string{
	"machine.kubelet":   "machine: {kubelet: {disableManifestsDirectory: true}}",
	"machine.install":   "machine: {install: {wipe: false, grubUseUKICmdline: true}}",
	"cluster.discovery": "cluster: {discovery: {enabled: true, registries: {kubernetes: {disabled: true}}}}",
}

func (r *renderer) keepSection(d *draft, section moves.Section) error {
	var kept v1alpha1.Config
	if err := yaml.Unmarshal([]byte(sectionDefaults[section.Path]), &kept); err != nil {
		return err
	}
	switch section.Path {
	case "cluster.discovery":
		kept.ClusterConfig.ClusterID, kept.ClusterConfig.ClusterSecret = r.bundle.Secrets().Cluster.ID, r.bundle.Secrets().Cluster.Secret
	case "machine.install":
		kept.MachineConfig.MachineInstall.InstallImage = r.target().Image
		if err := r.installSettings(kept.MachineConfig.MachineInstall); err != nil {
			return err
		}
	}
	for _, document := range d.documents {
		if slices.Contains(section.Kinds, document.Kind()) {
			if err := r.moveBack(document, section, &kept); err != nil {
				return err
			}
		}
	}
	for _, kind := range section.Kinds {
		d.remove(kind)
	}
	if err := merge.Merge(&kept, d.main()); err != nil {
		return fmt.Errorf("cannot merge %s into %s", section.Kinds[0], section.Path)
	}
	*d.main() = kept
	return nil
}

// moveBack copies a document's fields to their old places. It refuses a patch that sets one without such a place.
func (r *renderer) moveBack(document coreconfig.Document, section moves.Section, kept *v1alpha1.Config) error {
	root, err := nodeOf(document)
	if err != nil {
		return err
	}
	for pair := range slices.Chunk(root.Content, 2) {
		name, value := pair[0].Value, pair[1]
		field := document.Kind() + "." + name
		if n := slices.IndexFunc(moves.Table, func(m moves.Move) bool { return m.To == field }); n >= 0 {
			if moves.Table[n].How == moves.Negate {
				value.Value = fmt.Sprint(value.Value != "true")
			}
			path := strings.Split(moves.Table[n].From, ".")
			for _, key := range slices.Backward(path) {
				value = &yaml.Node{Kind: yaml.MappingNode, Content: []*yaml.Node{{Kind: yaml.ScalarNode, Value: key}, value}}
			}
			if value.Decode(kept) != nil {
				return fmt.Errorf("cannot move %s to %s", field, moves.Table[n].From)
			}
			continue
		}
		if isIdentity(name) || likeOldSection(root, field, value) {
			continue
		}
		for _, patch := range r.applied {
			for _, patched := range patch.nodes {
				if key, _ := locate(content(patched), []string{name}); key != nil && kindOf(content(patched)) == document.Kind() {
					return patch.problem(spotOf(key), fmt.Errorf("%s cannot be combined with a patch of %s; remove one of them", field, section.Path))
				}
			}
		}
	}
	return nil
}

// likeOldSection reports whether a field's value asks only for what the old section does anyway.
func likeOldSection(root *yaml.Node, field string, value *yaml.Node) bool {
	switch field {
	case "HostnameConfig.auto":
		return value.Value == "off" && scalarAt(root, "hostname") != ""
	case "KubeAPIServerConfig.startupProbes":
		return value.Value == "false"
	case "KubeAuthenticationConfig.configuration":
		var fields map[string]any
		return value.Decode(&fields) == nil && fmt.Sprint(fields) == "map[anonymous:map[enabled:false]]"
	}
	return false
}

func nodeOf(document coreconfig.Document) (*yaml.Node, error) {
	var node yaml.Node
	text, err := encoder.NewEncoder(document, encoder.WithComments(encoder.CommentsDisabled)).Encode()
	if err != nil || yaml.Unmarshal(text, &node) != nil {
		return nil, errors.New("cannot encode the config") // The cause may quote a secret.
	}
	return content(&node), nil
}
