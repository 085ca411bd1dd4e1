package render

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"slices"
	"strings"
	"sync"

	"github.com/siderolabs/talos/pkg/machinery/config/container"
	"github.com/siderolabs/talos/pkg/machinery/config/types/network"
	"github.com/siderolabs/talos/pkg/machinery/config/types/v1alpha1"
	"go.yaml.in/yaml/v4"

	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos/machineconfig/canonical"
	"ichor.maesh.dev/talos/machineconfig/meaning"
	"ichor.maesh.dev/talos/secretbundle"
)

// Batch renders the configs of many machines of one cluster. For machines that differ only in their
// address and hostname, it renders one template and fills those two in. The configs are those of
// [Render], and share memory. It is safe for concurrent use.
type Batch struct {
	// checker evaluates the expressions of patches, and checks hostnames.
	checker *Checker

	mu        sync.Mutex
	templates map[templateKey]func() *configTemplate
}

// NewBatch returns a Batch for the machines of a cluster. It uses only Read, Identities and
// LargePatches of the options, which must be the same in every call of [Batch.Render].
func NewBatch(cluster *schema.TalosCluster, options Options) *Batch {
	return &Batch{checker: NewChecker(cluster, nil, options), templates: map[templateKey]func() *configTemplate{}}
}

// templateKey has all that a config depends on, apart from the machine's address and hostname.
type templateKey struct {
	machine                                                 [sha256.Size]byte
	bundle                                                  *secretbundle.Bundle
	running, pin                                            Versions
	installerImage, talosVersion, stateAnnotation, platform string
}

// configTemplate is the config of a machine with the stand-in address and hostname.
type configTemplate struct {
	*Rendered
	patches   []*loadedPatch
	canonical string
	settings  func() meaning.Settings
}

// Render is [Render] for a machine of the batch's cluster.
func (b *Batch) Render(machine *schema.TalosMachine, bundle *secretbundle.Bundle, options Options) (*Rendered, error) {
	r := &renderer{cluster: b.checker.cluster, machine: machine, bundle: bundle, options: options}
	if t := b.templateFor(r); t != nil && t.fits(machine.Spec) && b.checker.checkHostname(machine.Spec.Hostname) == nil {
		if rendered, err := t.fill(r); err == nil {
			return rendered, nil
		}
	}
	return Render(r.cluster, machine, bundle, options)
}

// templateFor returns nil for the first machine of its group, which may remain the only one.
func (b *Batch) templateFor(r *renderer) *configTemplate {
	alike := likenessOf(r.machine)
	alike.Installer = r.target().Image
	alike.Expansion = b.checker.expansionKey(r.machine)
	spec := r.machine.Spec
	spec.Endpoint, spec.MaintenanceEndpoint, spec.Hostname = "", "", ""
	spec.UUID, spec.Fingerprint, spec.ApprovalDecision = "", "", nil
	spec.Values = nil // Only expressions read them.
	text, err := json.Marshal([]any{alike, spec})
	if err != nil {
		return nil
	}
	o := r.options
	key := templateKey{sha256.Sum256(text), r.bundle, o.Running, o.Pin, o.InstallerImage, o.TalosVersion, o.StateAnnotation, o.Platform}
	b.mu.Lock()
	get, known := b.templates[key]
	if !known {
		b.templates[key] = sync.OnceValue(func() *configTemplate { return newTemplate(r) })
	}
	b.mu.Unlock()
	if !known {
		return nil
	}
	return get()
}

// newTemplate returns nil if the config has an error, or has a stand-in elsewhere than in its field.
func newTemplate(like *renderer) *configTemplate {
	standIn := *like.machine
	standIn.Spec.Endpoint = standInHost
	hostnames := 0
	if standIn.Spec.Hostname != "" {
		standIn.Spec.Hostname = standInHostname
		hostnames = 1
	}
	r := like.bare()
	r.machine, r.standsFor = &standIn, like.machine
	rendered, err := r.guarded(r.render)
	if err != nil || bytes.Count(rendered.Bytes, []byte(standInHost)) != 1 || bytes.Count(rendered.Bytes, []byte(standInHostname)) != hostnames {
		return nil
	}
	text, err := canonical.Text(rendered.Config)
	if err != nil {
		return nil
	}
	return &configTemplate{rendered, r.applied, string(text), sync.OnceValue(func() meaning.Settings { return meaning.Of(rendered.Config) })}
}

// fits is false for values that YAML quotes, and for an address that a patch also lists.
func (t *configTemplate) fits(spec schema.MachineSpec) bool {
	isPlain := func(value string) bool {
		text, err := yaml.Marshal(value)
		return value == "" || err == nil && string(text) == value+"\n"
	}
	return isPlain(spec.Host()) && isPlain(spec.Hostname) && !slices.Contains(t.Config.Machine().Security().CertSANs(), spec.Host())
}

func ownValuesIn(host, hostname string) *strings.Replacer {
	return strings.NewReplacer(standInHost, host, standInHostname, hostname)
}

// fill returns the config of the renderer's machine.
func (t *configTemplate) fill(r *renderer) (*Rendered, error) {
	filled := *t.Rendered
	filled.template = t
	filled.Host = r.machine.Spec.Host()
	own := ownValuesIn(filled.Host, r.machine.Spec.Hostname)
	filled.hostname = own.Replace(t.hostname)
	filled.Bytes = []byte(own.Replace(string(t.Bytes)))
	sum := sha256.Sum256([]byte(own.Replace(t.canonical)))
	filled.Digest = hex.EncodeToString(sum[:])
	filled.hidden = r.encryptedValuesOf(t.patches)
	filled.plain = r.withoutEncrypted(t.patches)
	filled.defaults = r.generate

	documents := t.Config.Documents()
	for n, document := range documents {
		switch d := document.(type) {
		case *v1alpha1.Config:
			documents[n] = fillMain(*d, own)
		case *network.HostnameConfigV1Alpha1:
			named := *d
			named.ConfigHostname = own.Replace(d.ConfigHostname)
			documents[n] = &named
		}
	}
	var err error
	filled.Config, err = container.NewReadonly(filled.Bytes, documents...)
	return &filled, err
}

// fillMain copies only the parts of the document that it changes.
func fillMain(main v1alpha1.Config, own *strings.Replacer) *v1alpha1.Config {
	machine := *main.MachineConfig
	main.MachineConfig = &machine
	machine.MachineCertSANs = slices.Clone(machine.MachineCertSANs)
	for n, name := range machine.MachineCertSANs {
		machine.MachineCertSANs[n] = own.Replace(name)
	}
	if machine.MachineNetwork != nil {
		legacy := *machine.MachineNetwork
		legacy.NetworkHostname = own.Replace(legacy.NetworkHostname)
		machine.MachineNetwork = &legacy
	}
	return &main
}

// SettingsDigest identifies the config's effective settings, apart from what upgrades and CA rotations change.
func (r *Rendered) SettingsDigest() string {
	if r.template == nil {
		return meaning.Of(r.Config).Digest()
	}
	return r.template.settings().Replace(ownValuesIn(r.Host, r.hostname)).Digest()
}

// SharedChange is equal for machines that get the same change, and have equal configs apart from
// their address and hostname.
type SharedChange struct{ from, to *configTemplate }

// ChangeFrom returns false unless a [Batch] has filled in both configs, with the same address and hostname.
func (r *Rendered) ChangeFrom(before *Rendered) (SharedChange, bool) {
	if before == nil || before.template == nil || r.template == nil {
		return SharedChange{}, false
	}
	if before.Host != r.Host || before.hostname != r.hostname {
		return SharedChange{}, false
	}
	return SharedChange{before.template, r.template}, true
}

// NamedIn reports whether a text has the machine's address or hostname, and so holds for no other
// machine. It skips the context lines of a diff.
func (r *Rendered) NamedIn(text string) bool {
	for line := range strings.Lines(text) {
		named := strings.Contains(line, r.Host) || r.hostname != "" && strings.Contains(line, r.hostname)
		if named && !strings.HasPrefix(line, " ") {
			return true
		}
	}
	return false
}
