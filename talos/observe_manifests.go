package talos

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"regexp"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/config"

	"ichor.maesh.dev/talos/secretbundle"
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

// manifestsSettle is how long Talos gets to render and download the manifests of a config.
const manifestsSettle = time.Minute

// knownManifests are the latest digests that were read for a config.
type knownManifests struct {
	config  string
	since   time.Time
	settled bool
	digests ManifestDigests
}

// manifests reads a control plane's manifests, which can be large, until they have settled. A
// failure is no problem of the machine: the sync reports it.
func (l *look) manifests(ctx context.Context) {
	active, cache := l.observation.Active, l.cache()
	if !l.target.ControlPlane || active == nil {
		return
	}
	next := knownManifests{config: l.observation.ActiveDigest, since: l.observation.At}
	if known := cache.manifests.Load(); known != nil && known.config == next.config {
		next.since = known.since
		if known.settled {
			l.observation.Manifests = known.digests
			return
		}
	}
	next.settled = l.observation.At.Sub(next.since) >= manifestsSettle
	l.probe(ctx, "reading its manifests", l.client.limits.read, func(ctx context.Context) (func(*Observation), error) {
		if admin, _, err := l.client.observeLink(ctx, l.target, secretbundle.RoleAdmin, false); err == nil {
			all, _ := admin.Manifests(ctx)
			next.digests = DigestManifests(all, active)
		}
		if next.digests.Builtin != "" {
			cache.manifests.Store(&next)
		}
		return func(o *Observation) { o.Manifests = next.digests }, nil
	})
}
