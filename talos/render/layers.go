package render

import (
	"errors"

	"github.com/siderolabs/talos/pkg/machinery/config"

	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos/secretbundle"
)

// Layers are the parts of a machine's config before they are merged and validated. They include secrets.
type Layers struct {
	// Generated is the config before any patch.
	Generated config.Provider
	// Patches are those that apply to the machine, in order, decrypted and expanded.
	Patches [][]byte

	renderer *renderer
	loaded   []*loadedPatch
}

// LayersOf returns what [Render] would merge. Errors are of type [*RenderError].
func LayersOf(cluster *schema.TalosCluster, target *schema.TalosMachine, bundle *secretbundle.Bundle, options Options) (*Layers, error) {
	r := &renderer{cluster: cluster, machine: target, bundle: bundle, options: options}
	generated, err := r.generate()
	if err != nil {
		return nil, r.failure(err)
	}
	patches, err := r.patches()
	if err != nil {
		return nil, r.failure(err)
	}
	layers := &Layers{Generated: generated, renderer: r, loaded: patches}
	for _, patch := range patches {
		layers.Patches = append(layers.Patches, patch.text)
	}
	return layers, nil
}

// IdleDeletions returns the deletions of which validation warns, even if the config is not valid.
func (l *Layers) IdleDeletions() []IdleDeletion {
	return l.renderer.idleDeletions(l.loaded)
}

// Misplaced takes the error of rendering another form of the patches. If the cause is a setting that
// only control planes accept, it returns the error with the position and edit for these patches.
// Otherwise it returns nil.
func (l *Layers) Misplaced(err error) error {
	cause, ok := errors.AsType[*misplacedError](err)
	if !ok {
		return nil
	}
	if found := misplacedSetting(cause.complaints, l.loaded); found != nil {
		return l.renderer.failure(found)
	}
	return nil
}

// KeepSections moves a document's settings into the v1alpha1 section that a merged config has beside
// it, as [Render] does.
func (l *Layers) KeepSections(merged config.Provider) (config.Provider, error) {
	return l.renderer.keepSections(merged)
}
