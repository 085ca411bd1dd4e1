package talos

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"regexp"

	"github.com/siderolabs/talos/pkg/machinery/config"
)

// builtinID matches the manifests that Talos renders itself. The ID of a user's manifest is 99-NAME
// or a priority followed by a URL.
var builtinID = regexp.MustCompile(`^[01]\d-[a-z0-9-]+$`)

// Builtin reports whether the manifest is Talos's own, rather than an inline or downloaded one.
func (m Manifest) Builtin() bool { return builtinID.MatchString(m.ID) }

// ManifestDigests identify the manifests that a control plane has rendered. They are empty if unknown.
type ManifestDigests struct {
	Builtin, User string
}

// DigestManifests hashes the manifests of a config. The hashes are keyed, because a manifest may
// contain a password.
func DigestManifests(all []Manifest, active config.Provider) ManifestDigests {
	if active == nil || active.Machine() == nil {
		return ManifestDigests{}
	}
	key, rendered := []byte(active.Machine().Security().Token()), false
	builtin, user := hmac.New(sha256.New, key), hmac.New(sha256.New, key)
	for _, m := range all {
		sum := user
		if m.Builtin() {
			sum, rendered = builtin, true
		}
		if json.NewEncoder(sum).Encode(m) != nil {
			return ManifestDigests{}
		}
	}
	if !rendered {
		return ManifestDigests{}
	}
	return ManifestDigests{Builtin: fmt.Sprintf("%.8x", builtin.Sum(nil)), User: fmt.Sprintf("%.8x", user.Sum(nil))}
}

// manifests reads a control plane's manifests. A failure is no problem of the machine: the sync reports it.
func (l *look) manifests(ctx context.Context) {
	active := l.observation.Active
	if !l.target.ControlPlane || active == nil {
		return
	}
	l.read(ctx, "reading its manifests", l.client.limits.read, func(ctx context.Context) (func(*Observation), error) {
		var digests ManifestDigests
		if admin, _, err := l.client.observeLink(ctx, l.target, RoleAdmin, false); err == nil {
			all, _ := admin.Manifests(ctx)
			digests = DigestManifests(all, active)
		}
		return func(o *Observation) { o.Manifests = digests }, nil
	})
}
