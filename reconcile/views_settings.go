package reconcile

import (
	"cmp"

	"github.com/siderolabs/talos/pkg/machinery/config"

	"ichor.maesh.dev/internal/machineconfig/meaning"
	"ichor.maesh.dev/talos"
)

// settingsOf returns the digest of a rendered config without its versions, or "" if there is no config.
func (c *Comparer) settingsOf(rendered *talos.Rendered) string {
	if rendered == nil {
		return ""
	}
	return c.settingsDigest(rendered.Digest, rendered.Config)
}

// settingsDigest caches [meaning.Settings.Digest] by the digest of the whole config.
func (c *Comparer) settingsDigest(digest string, provider config.Provider) string {
	if digest == "" {
		return ""
	}
	c.mu.Lock()
	settings, known := c.settings[digest]
	settings = cmp.Or(settings, c.earlierSettings[digest])
	c.mu.Unlock()
	if known {
		return settings
	}
	if rendered := c.shared.origin(provider); rendered != nil {
		settings = rendered.SettingsDigest()
	} else if settings == "" {
		settings = meaning.Of(provider).Digest()
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.settings[digest] = settings
	delete(c.earlierSettings, digest)
	return settings
}
