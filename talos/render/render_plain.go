package render

import (
	"slices"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/configloader"
)

// withoutEncrypted returns the value of Rendered.plain. It keeps only the texts of the plain patches.
func (r *renderer) withoutEncrypted(patches []*loadedPatch) func() (config.Provider, error) {
	if !slices.ContainsFunc(patches, (*loadedPatch).isEncrypted) {
		return nil
	}
	var texts [][]byte
	for _, patch := range patches {
		if !patch.sealed {
			texts = append(texts, patch.text)
		}
	}
	return func() (config.Provider, error) {
		rendered, err := r.guarded(func() (*Rendered, error) { return r.renderPlain(texts) })
		if err != nil {
			return nil, err
		}
		return rendered.Config, nil
	}
}

// renderPlain does not validate, because the config may be incomplete. It skips a step that fails
// without the encrypted patches, so the values of that step stay hidden.
func (r *renderer) renderPlain(patches [][]byte) (*Rendered, error) {
	provider, err := r.generate()
	if err != nil {
		return nil, err
	}
	for _, text := range patches {
		loaded, err := configloader.NewFromBytes(text, configloader.WithAllowPatchDelete())
		if err != nil {
			continue
		}
		if patched, err := r.merge(provider, loaded); err == nil {
			provider = patched
		}
	}
	if kept, err := r.keepSections(provider); err == nil {
		provider = kept
	}
	return r.complete(provider)
}
