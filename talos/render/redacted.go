package render

import (
	"net/netip"
	"slices"
	"strings"
)

// Redacted returns the config's text with secrets hidden as in [Diff].
func (r *Rendered) Redacted() (string, error) {
	return maskedText(newMasker().fromGit(r))
}

// HasEncryptedPatches reports whether any part of the config comes from an encrypted patch.
func (r *Rendered) HasEncryptedPatches() bool { return r.plain != nil }

// HidesAddress reports whether only an encrypted patch of the config has an address.
func (r *Rendered) HidesAddress(ip netip.Addr) bool {
	text := ip.String()
	// The search is much cheaper than the redaction, and the agent asks on every pass.
	mentioned := slices.ContainsFunc(r.hidden.settings, func(s setting) bool { return strings.Contains(s.value, text) })
	return mentioned && r.hidden.value(text) != text
}
