package migrate

import (
	"errors"
	"slices"

	"github.com/siderolabs/talos/pkg/machinery/config"
	coreconfig "github.com/siderolabs/talos/pkg/machinery/config/config"
	"github.com/siderolabs/talos/pkg/machinery/config/configloader"
	"github.com/siderolabs/talos/pkg/machinery/config/configpatcher"
	"github.com/siderolabs/talos/pkg/machinery/config/container"
	"go.yaml.in/yaml/v4"

	"ichor.maesh.dev/internal/yaml/yamlnode"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos/machineconfig/meaning"
	"ichor.maesh.dev/talos/machineconfig/moves"
	"ichor.maesh.dev/talos/render"
)

// replay finds what a machine's patches mean if no contract accepts them as they are.
//
// It applies their documents one by one. An old-form document means what Talos makes of it when the
// config so far is written in the old form, and its conversion must have the same result.
type replay struct {
	layers  *render.Layers
	spec    schema.ClusterSpec
	skip    func(moves.Move) bool
	earlier earlier
	// config is the result of the documents so far, in the new form.
	config config.Provider
	// differences are the settings for which a conversion had another result.
	differences []meaning.Change
}

// run applies the machine's patches, and compares the result with that of the migrated ones. Its
// errors can quote secrets.
func (r *replay) run(migrated *render.Layers) (err error) {
	defer func() {
		if recover() != nil { // The machinery's accessors expect a validated config.
			err = errors.New("a patch leaves the config incomplete")
		}
	}()
	r.config = r.layers.Generated
	if err := eachDocument(r.layers, r.apply); err != nil {
		return err
	}
	result := migrated.Generated
	err = eachDocument(migrated, func(d *yaml.Node) (err error) {
		result, err = merge(result, d)
		return err
	})
	if err != nil {
		return err
	}
	differences, err := r.compare(r.config, result)
	r.differences = append(r.differences, differences...)
	return err
}

func eachDocument(layers *render.Layers, visit func(*yaml.Node) error) error {
	for _, text := range layers.Patches {
		documents, err := parse(text)
		if err != nil {
			return err
		}
		for _, d := range documents {
			if err := visit(d); err != nil {
				return err
			}
		}
	}
	return nil
}

func (r *replay) apply(d *yaml.Node) (err error) {
	_, tainted := r.config.K8sNodeConfig().Taints()[roleKey]
	r.earlier.scheduling.follow(!tainted)
	scheduling := r.earlier.scheduling

	// Both forms of machine.files are valid, so the comparison at the end covers them.
	p := &patch{documents: []*yaml.Node{flatten(d)}, split: true, earlier: &r.earlier, keepFiles: true}
	if err := p.convert(r.spec, r.skip); err != nil {
		return err
	}
	if !p.changed {
		r.config, err = merge(r.config, d)
		return err
	}
	if r.config.Machine().Type().IsControlPlane() {
		p.documents = append(p.documents, p.controlPlane...)
	}
	old, err := r.withSectionsOf(d)
	if err != nil {
		return err
	}
	if old, err = inOldForm(old, scheduling); err != nil {
		return err
	}
	return r.applyBoth(old, d, p.documents)
}

// applyBoth applies a document to the old form of the config, and its conversion to the new form.
func (r *replay) applyBoth(old config.Provider, d *yaml.Node, converted []*yaml.Node) error {
	inexpressible, err := r.compare(old, r.config)
	if err != nil {
		return err
	}
	meant, err := merge(old, d)
	if err != nil {
		return err
	}
	r.config, err = merge(r.config, converted...)
	if err != nil {
		return err
	}
	differences, err := r.compare(meant, r.config)
	known := map[[3]string]bool{}
	for _, c := range inexpressible {
		known[[3]string{c.Setting, c.Before, c.After}] = true
	}
	r.differences = append(r.differences, slices.DeleteFunc(differences, func(c meaning.Change) bool {
		return known[[3]string{c.Setting, c.Before, c.After}]
	})...)
	return err
}

// withSectionsOf returns the config with those sections in the old form that a document patches and
// that [moves.Table] does not map to their documents.
func (r *replay) withSectionsOf(d *yaml.Node) (config.Provider, error) {
	sections := mapping(scalar("version"), scalar("v1alpha1"))
	for _, path := range [][]string{{"machine", "install"}, {"cluster", "discovery"}} {
		if yamlnode.Child(d.Content[0], path...) != nil {
			ensure(sections, path...)
		}
	}
	merged, err := merge(r.config, document(sections))
	if err != nil {
		return nil, err
	}
	return r.layers.KeepSections(merged)
}

func (r *replay) compare(before, after config.Provider) ([]meaning.Change, error) {
	before, beforeErr := r.layers.KeepSections(before)
	after, afterErr := r.layers.KeepSections(after)
	if err := errors.Join(beforeErr, afterErr); err != nil {
		return nil, err
	}
	return meaning.Of(before).Differences(meaning.Of(after)), nil
}

// merge applies documents as Talos does, except that deleting an absent field changes nothing.
func merge(c config.Provider, documents ...*yaml.Node) (config.Provider, error) {
	var parts []coreconfig.Document
	for _, d := range documents {
		loaded, err := load([]*yaml.Node{d})
		if errors.Is(err, configloader.ErrNoConfig) {
			continue
		}
		if err != nil {
			return nil, err
		}
		parts = append(parts, loaded.Documents()...) // Each deletion is a part of its own.
	}
	for _, part := range parts {
		alone, err := container.New(part)
		if err != nil {
			return nil, err
		}
		merged, err := configpatcher.StrategicMerge(c, configpatcher.NewStrategicMergePatch(alone))
		if errors.Is(err, configloader.ErrLookupFailed) {
			continue
		}
		if err != nil {
			return nil, err
		}
		c = merged
	}
	return c, nil
}

func load(documents []*yaml.Node) (config.Provider, error) {
	var text []byte
	for _, d := range documents {
		encoded, err := yaml.Marshal(d)
		if err != nil {
			return nil, err
		}
		text = append(append(text, "---\n"...), encoded...)
	}
	return configloader.NewFromBytes(text, configloader.WithAllowPatchDelete())
}
