package compare

import (
	"cmp"
	"crypto/hmac"
	"crypto/sha256"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config"

	"ichor.maesh.dev/talos/machineconfig/meaning"
	"ichor.maesh.dev/talos/render"
)

// settingsOf returns the digest of a rendered config without its versions, or "" if there is no config.
func (c *Comparer) settingsOf(rendered *render.Rendered) string {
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

// listEntry splits the name of a field in a list's entry, such as machine.files[0].path.
var listEntry = regexp.MustCompile(`^(.*?)(\[\d+\])(\..*)$`)

// editDigests returns ConfigView.Edits. The digests are keyed, because they are stored and a value can be a secret.
// The fields of a list's entry make one edit, whatever its position, because unrelated entries share fields such as op.
func editDigests(changes []meaning.Change, wanted *render.Rendered) string {
	edits := map[string]string{}
	for _, change := range changes {
		if !outsideInstall(change) {
			continue // It has no effect on a running machine.
		}
		edit, name := change.Setting, change.Setting
		if parts := listEntry.FindStringSubmatch(change.Setting); parts != nil {
			edit = parts[1] + parts[2]
			name = parts[1] + parts[3]
		}
		edits[edit] += fmt.Sprintf("%q=%q", name, change.After)
	}
	keyed := func(text string) string {
		mac := hmac.New(sha256.New, []byte(wanted.Config.Machine().Security().Token()))
		mac.Write([]byte(text))
		return fmt.Sprintf("%.4x", mac.Sum(nil))
	}
	var digests []string
	for _, edit := range slices.Sorted(maps.Keys(edits)) {
		digests = append(digests, keyed(edit)+":"+keyed(edits[edit]))
	}
	return strings.Join(digests, " ")
}
