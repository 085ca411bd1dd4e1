package importer

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/generate"
	"github.com/siderolabs/talos/pkg/machinery/config/generate/secrets"
	"go.yaml.in/yaml/v4"

	"ichor.maesh.dev/cmd/ichor/internal/author/configdiff"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos/machineconfig/installation/imagename"
	"ichor.maesh.dev/talos/render"
)

// Defaults generates Talos's default configs for a source.
type Defaults struct {
	options []generate.Option
}

// Known are the inputs of a config that are not secret.
type Known struct {
	ClusterName, Endpoint string
	// Hostname is the name under which the user lists the node, or "".
	Hostname string
	// Factory is the host of an Image Factory.
	Factory string
	Patches [][]byte
}

// Defaults returns the generator for the source's bundle and contract.
func (s *Source) Defaults() (*Defaults, error) {
	contract, err := config.ParseContractFromVersion(s.Contract)
	if err != nil {
		return nil, err
	}
	bundle := &secrets.Bundle{Clock: secrets.NewClock()}
	if text, err := s.Bundle.Marshal(); err != nil || yaml.Unmarshal(text, bundle) != nil {
		return nil, errors.New("cannot read the secrets bundle")
	}
	return &Defaults{[]generate.Option{generate.WithSecretsBundle(bundle), generate.WithVersionContract(contract)}}, nil
}

// generate returns a node's config before its patches.
func (d *Defaults) generate(n *Node, known Known) (config.Provider, error) {
	installer := render.ImagesOf(n.Config).Installer
	name := strings.TrimSuffix(installer, ":"+render.VersionsOf(n.Config).Installer)
	if path, own := strings.CutPrefix(name, known.Factory+"/"); own {
		name, _, _ = strings.Cut(schema.FactoryInstaller, "/")
		name += "/" + path
	}
	if !stockInstaller.MatchString(name) {
		installer = ""
	}
	version := strings.TrimPrefix(imagename.ReleaseOf(n.Config.K8sKubeletConfig().Image()), "v")
	input, err := generate.NewInput(cmp.Or(known.ClusterName, "unknown"), cmp.Or(known.Endpoint, "https://unknown:6443"), version,
		append(d.options, generate.WithInstallImage(installer))...)
	var public config.Provider
	if err == nil {
		public, err = input.Config(n.Config.Machine().Type())
	}
	if err != nil {
		return nil, fmt.Errorf("%s: cannot generate the default config; check the cluster's endpoint and the kubelet's image", n.Origin)
	}
	if edited, err := render.SetImage(public, render.Talos, installer); err == nil {
		public = edited.Config
	} else if patched, err := configdiff.Apply(public, fmt.Appendf(nil, "{apiVersion: v1alpha1, kind: UnattendedInstallConfig, installer: {image: %q}}", installer)); err == nil {
		public = patched
	}
	return public, nil
}

// MarkUnexplained marks as secret every field of a node's config that the known inputs do not produce.
// That also finds secrets whose values Ichor cannot read, or that a template has transformed.
func (d *Defaults) MarkUnexplained(n *Node, known Known) error {
	public, err := d.generate(n, known)
	if err != nil {
		return err
	}
	for _, patch := range known.Patches {
		for _, text := range parsePatchText(patch).files() {
			// A patch that needs a secret one may fail. Its fields then count as secret too.
			if patched, err := configdiff.Apply(public, text); err == nil {
				public = patched
			}
		}
	}
	changes, err := configdiff.Between(withInstallFormOf(n.Config, public), n.Config)
	listed := known.Hostname != "" && known.Hostname == render.StaticHostname(n.Config)
	for _, c := range changes {
		isHostname := c.Document.Kind == "HostnameConfig" || slices.Contains(hostnameFields, c.Field())
		if !listed || !isHostname {
			n.Secret = append(n.Secret, c.Below())
		}
	}
	return err
}

// withInstallFormOf moves the installer of a public config to the field that another config uses. The
// installer would otherwise count as secret, and an encrypted patch would pin its version.
func withInstallFormOf(other, public config.Provider) config.Provider {
	installer := render.ImagesOf(public).Installer
	if installer == "" || other.Has(installKind) == public.Has(installKind) {
		return public
	}
	from, to := installKind, "machine.install.image"
	if other.Has(installKind) {
		from, to = "machine.install", installKind+".installer.image"
	}
	removal, image := configdiff.At(from), configdiff.At(to)
	removal.Remove = true
	image.Value = &yaml.Node{Kind: yaml.ScalarNode, Value: installer}
	if moved, err := applyWithin(public, []configdiff.Change{removal, image}, []string{from, to}); err == nil {
		return moved
	}
	return public
}
