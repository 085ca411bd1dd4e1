package render

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/configloader"
	"github.com/siderolabs/talos/pkg/machinery/config/container"
	"github.com/siderolabs/talos/pkg/machinery/config/encoder"
	"github.com/siderolabs/talos/pkg/machinery/config/generate"
	"github.com/siderolabs/talos/pkg/machinery/config/machine"
	"github.com/siderolabs/talos/pkg/machinery/config/types/network"

	"ichor.maesh.dev/internal/secret/sealed"
	"ichor.maesh.dev/internal/yaml/yamllimit"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos/machineconfig/canonical"
	"ichor.maesh.dev/talos/machineconfig/talosrelease"
	"ichor.maesh.dev/talos/secretbundle"
)

// AnnotationState is the node annotation that identifies the state backend managing a machine.
const AnnotationState = "ichor.maesh.dev/state"

// Options holds the optional inputs of [Render].
type Options struct {
	// Read opens a file that a patch names, as (*schema.Fleet).ReadRef does. Needed when a patch
	// names a file.
	Read func(fromFile string, ref schema.FileRef) (path string, data []byte, err error)
	// Identities decrypt encrypted patches. If it is nil, such a patch fails with an error that
	// matches sealed.ErrNoIdentity.
	Identities *sealed.Identities
	// Running holds the machine's current versions ([VersionsOf] its active config). The config
	// keeps them, because only upgrades change versions. The zero value uses the versions in the
	// spec, for an initial config.
	Running Versions
	// Pin overrides Running for the components that it names. Each gets that release (v1.37.0),
	// with the repository and suffix of its desired image.
	Pin Versions
	// InstallerImage, if set, replaces the whole installer image.
	InstallerImage string
	// TalosVersion is the version that the machine reports. If it is set, it decides whether an
	// upgrade is pending, and the installer's tag follows the spec once the machine runs that
	// version.
	TalosVersion string
	// StateAnnotation, if set, is the value of [AnnotationState]. It is applied last.
	StateAnnotation string
	// Platform is what the config is validated for: metal (the default), cloud or container.
	Platform string
	// LargePatches allows patches as large as a whole config, which takes up to 1 GiB of memory.
	LargePatches bool
	// OmitEncrypted omits the patches that Identities cannot decrypt, for validation. Only a [Checker] uses it.
	OmitEncrypted bool
	// KeepMeaning makes a [Checker] fill in Settings.Meaning.
	KeepMeaning bool
}

// Rendered is a machine's full config.
type Rendered struct {
	// Config is the parsed, read-only config.
	Config config.Provider
	// Bytes is the encoded config to send. The encoding is deterministic.
	Bytes []byte
	// Digest is Digest(Config).
	Digest string
	// Warnings come from the Talos validator.
	Warnings []string
	// Pending lists the components whose running and desired versions differ, such as "kubelet
	// v1.36.1, wanted v1.36.2".
	Pending []string
	// Installer is what the spec and its patches ask to have installed.
	Installer Installer
	// Desired are the images that the spec and its patches name, before any version is pinned.
	// Components that the machine does not run are empty.
	Desired Images

	hidden encryptedValues
	// plain generates the config from plain files alone. It is nil if all of Config comes from them.
	plain func() (config.Provider, error)
	// declaredInstaller is public even if plain lacks it, as it does if only an encrypted patch selects the disk.
	declaredInstaller string
	// defaults generates the config as it is before the patches. It may be nil.
	defaults func() (config.Provider, error)
	// hostname is what the patches left of it.
	hostname string
	// Host is that of the machine's spec.endpoint.
	Host string
	// diskPatch is InstallDisk.Patch.
	diskPatch schema.Position
	// template is set if a Batch has filled the config in.
	template *configTemplate
}

// Error describes why a config cannot be rendered, with the source position of the cause.
type Error struct {
	schema.Position
	Machine string
	Message string
	Err     error
	// Fingerprint tells the secrets of [Lint] apart. It is comparable only within a process.
	Fingerprint uint64 `json:"-"`

	// source and field are of the object's field that the error was found at, if at one.
	source schema.Position
	field  string
}

func (e *Error) Error() string {
	where := ""
	if e.File != "" {
		where = e.File + ": "
		if e.Line > 0 {
			where = fmt.Sprintf("%s:%d: ", e.File, e.Line)
			if e.Column > 0 {
				where = fmt.Sprintf("%s:%d:%d: ", e.File, e.Line, e.Column)
			}
		}
	}
	return where + e.Message
}

func (e *Error) Unwrap() error { return e.Err }

// Render generates a machine's config from the bundle, cluster and role, applies the patches (all,
// role, machine), pins the versions and runs the Talos validator. Errors are of type
// [*RenderError].
func Render(cluster *schema.TalosCluster, target *schema.TalosMachine, bundle *secretbundle.Bundle, options Options) (*Rendered, error) {
	r := &renderer{cluster: cluster, machine: target, bundle: bundle, options: options}
	rendered, err := r.guarded(r.render)
	if err != nil {
		return nil, r.failure(err)
	}
	rendered.defaults = r.bare().generate
	return rendered, nil
}

// guarded makes an error of a panic: patches are written by many hands, and the machinery does not foresee every shape.
func (r *renderer) guarded(render func() (*Rendered, error)) (rendered *Rendered, err error) {
	defer func() {
		if recover() != nil {
			rendered, err = nil, errors.New("the patched config cannot be processed; check the patches for null and "+
				"empty entries")
		}
	}()
	return render()
}

type renderer struct {
	cluster *schema.TalosCluster
	machine *schema.TalosMachine
	bundle  *secretbundle.Bundle
	options Options
	hidden  encryptedValues
	// unpatched describes the config before the patches. Only a Checker needs it.
	unpatched unpatched
	// applied are the patches of the rendering.
	applied []*loadedPatch
	// large is set if they have so many values that renderings take turns.
	large bool
	// shared keeps the cluster's patches for several renderings; nil for one alone.
	shared *Checker
	// standsFor is the machine that expressions see, if machine is a stand-in.
	standsFor *schema.TalosMachine
	// warn, if set, receives each comparison in an expression that cannot be true.
	warn func(message string)
}

// bare returns a renderer for the same machine that keeps no parsed patch in memory.
func (r *renderer) bare() *renderer {
	return &renderer{cluster: r.cluster, machine: r.machine, bundle: r.bundle, options: r.options}
}

func (r *renderer) render() (*Rendered, error) {
	rendered, err := r.settle()
	if err != nil {
		return nil, err
	}
	if err := r.hostnameProblem(rendered.hostname); err != nil {
		return nil, err
	}
	if rendered.Digest, err = canonical.Digest(rendered.Config); err != nil {
		return nil, err
	}
	return rendered, nil
}

// settle makes the config and has it checked, but for the hostname that patches may have changed.
func (r *renderer) settle() (*Rendered, error) {
	mode, err := platformMode(r.options.Platform)
	if err != nil {
		return nil, err
	}
	base, err := r.generate()
	if err != nil {
		return nil, err
	}
	patches, err := r.patches()
	if err != nil {
		return nil, err
	}
	if r.large {
		yamllimit.Large.Lock()
		defer yamllimit.Large.Unlock()
	}
	r.applied = patches
	r.hidden = r.encryptedValuesOf(patches)
	if r.shared != nil {
		r.shared.count()
		r.unpatched = unpatchedOf(base)
	}
	patched, err := r.lay(base, patches)
	if err != nil {
		return nil, err
	}
	if err := r.checkOwned(base, patched); err != nil {
		return nil, err
	}
	if patched, err = r.keepSections(patched); err != nil {
		return nil, err
	}
	if err := r.checkKubeProxy(patched); err != nil {
		return nil, err
	}
	rendered, err := r.complete(patched)
	if err != nil {
		return nil, err
	}
	text, err := rendered.Config.EncodeBytes(encoder.WithComments(encoder.CommentsDisabled))
	if err != nil {
		return nil, fmt.Errorf("encoding the config: %w", err)
	}
	// What a machine makes of the text is what counts, so the text is read back.
	loaded, err := configloader.NewFromBytes(text)
	if err != nil {
		return nil, fmt.Errorf("cannot decode the rendered config: %s", r.hidden.words(err.Error()))
	}
	warnings, err := r.validate(loaded, mode)
	if err != nil {
		if moved := r.oldStyle(patches, r.conflicts(loaded)); moved != nil {
			return nil, cmp.Or(r.legacyHostnameProblem(loaded), moved)
		}
		return nil, r.blame(err, base, patches, mode)
	}
	rendered.Config = loaded
	rendered.Bytes = text
	rendered.plain = r.bare().withoutEncrypted(patches)
	rendered.declaredInstaller = r.target().Image
	rendered.diskPatch = r.diskPatch()
	rendered.Warnings = r.redact(warnings, base, mode)
	return rendered, nil
}

// complete adds the settings that follow the patches, and pins the versions.
func (r *renderer) complete(patched config.Provider) (*Rendered, error) {
	var pending []string
	desired := enabledImages(patched)
	installer := r.installer(desired.Installer, patched)
	finished, err := edit(patched, func(d *draft) error {
		r.finish(d)
		pending = r.pin(d, desired, installer.Version)
		return nil
	})
	if err != nil {
		return nil, errors.New("the patches deleted the whole machine config")
	}
	return &Rendered{
		Config: finished, Pending: pending, Desired: desired,
		Installer: installer, hidden: r.hidden, hostname: StaticHostname(patched), Host: r.machine.Spec.Host(),
	}, nil
}

// StaticHostname returns the hostname that a config sets, or "".
func StaticHostname(provider config.Provider) string {
	if declared := provider.NetworkHostnameConfig(); declared != nil {
		return declared.Hostname()
	}
	return ""
}

// generate makes the config before patches.
func (r *renderer) generate() (config.Provider, error) {
	spec := r.cluster.Spec
	contract, err := talosrelease.ParseContract(spec.ContractVersion())
	if err != nil {
		return nil, at(r.cluster.Source, "spec.contract", err)
	}
	if contract.MultidocKubernetesConfigSupported() && r.bundle.Secrets().Secrets.AESCBCEncryptionSecret != "" {
		// The machinery would declare the key as a secretbox key, which cannot decrypt existing Secrets.
		return nil, at(r.cluster.Source, "spec.contract", errors.New("a secrets bundle with an AES-CBC key needs the contract that the cluster was created with"))
	}
	if endpoint, err := url.Parse(spec.Endpoint); err != nil || endpoint.Host == "" {
		return nil, at(r.cluster.Source, "spec.endpoint", fmt.Errorf("%q is not a Kubernetes API URL; use a value "+
			"such as https://10.0.0.10:6443", spec.Endpoint))
	}
	kind, err := machineType(r.machine.Spec.Role)
	if err != nil {
		return nil, at(r.machine.Source, "spec.role", err)
	}
	options := []generate.Option{
		generate.WithSecretsBundle(r.bundle.Secrets()),
		generate.WithVersionContract(contract),
		generate.WithInstallImage(r.target().Image),
		generate.WithAllowSchedulingOnControlPlanes(kind == machine.TypeControlPlane && spec.ControlPlanesSchedulable()),
	}
	if spec.Network.DNSDomain != "" {
		options = append(options, generate.WithDNSDomain(spec.Network.DNSDomain))
	}
	switch spec.Network.CNI {
	case "", "flannel", "none":
	default:
		return nil, at(r.cluster.Source, "spec.network.cni", fmt.Errorf("unknown cni %q; use flannel, or use none "+
			"and list another CNI's manifests in spec.initialManifests", spec.Network.CNI))
	}
	input, err := generate.NewInput(r.cluster.Metadata.Name, spec.Endpoint, strings.TrimPrefix(spec.KubernetesVersion, "v"), options...)
	if err != nil {
		return nil, fmt.Errorf("generating the config: %w", err)
	}
	input.AdditionalMachineCertSANs = []string{r.machine.Spec.Host()}
	if len(spec.Network.PodSubnets) > 0 {
		input.PodNet = spec.Network.PodSubnets
	}
	if len(spec.Network.ServiceSubnets) > 0 {
		input.ServiceNet = spec.Network.ServiceSubnets
	}
	generated, err := input.Config(kind)
	if err == nil && spec.Etcd != nil && spec.Etcd.ReadUnencrypted {
		generated, err = edit(generated, addIdentityProvider)
	}
	if err != nil {
		return nil, fmt.Errorf("generating the config: %w", err)
	}
	return r.declare(generated)
}

// declare puts what the TalosMachine says into the generated config.
func (r *renderer) declare(generated config.Provider) (config.Provider, error) {
	declared, err := edit(generated, func(d *draft) error {
		r.declareNetwork(d)
		return errors.Join(r.declareInstall(d), r.declareNode(d))
	})
	if err != nil {
		return nil, err
	}
	return r.declareHostname(declared)
}

// declareHostname sets the static hostname where the machine has one, in the form that the contract uses.
func (r *renderer) declareHostname(provider config.Provider) (config.Provider, error) {
	if r.machine.Spec.Hostname == "" {
		return provider, nil
	}
	documents := slices.Clone(provider.Documents())
	for n, document := range documents {
		if generated, ok := document.(*network.HostnameConfigV1Alpha1); ok {
			static := generated.Clone().(*network.HostnameConfigV1Alpha1)
			static.ConfigAuto, static.ConfigHostname = nil, r.machine.Spec.Hostname
			documents[n] = static
			return container.New(documents...)
		}
	}
	return legacyHostname(provider, r.machine.Spec.Hostname)
}

// finish is applied after the patches, because no patch may take it away.
func (r *renderer) finish(d *draft) {
	r.registerWithTaints(d)
	dropUnusedInstall(d)
	if len(r.bundle.TrustedCAs()) > 1 {
		writeCAs(d, r.bundle)
	}
	c := d.main()
	if host := r.machine.Spec.Host(); !slices.Contains(c.MachineConfig.MachineCertSANs, host) {
		c.MachineConfig.MachineCertSANs = append(c.MachineConfig.MachineCertSANs, host)
	}
	if r.options.StateAnnotation != "" {
		setEntry(d.node().annotations, AnnotationState, r.options.StateAnnotation)
	}
}

func machineType(role schema.Role) (machine.Type, error) {
	switch role {
	case schema.RoleControlPlane:
		return machine.TypeControlPlane, nil
	case schema.RoleWorker:
		return machine.TypeWorker, nil
	}
	return machine.TypeUnknown, fmt.Errorf("unknown role %q; use controlplane or worker", role)
}
