package talhelper

import (
	"cmp"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/generate"
	"github.com/siderolabs/talos/pkg/machinery/config/generate/secrets"
	"github.com/siderolabs/talos/pkg/machinery/config/machine"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	"go.yaml.in/yaml/v4"

	"ichor.maesh.dev/cmd/ichor/internal/author/configdiff"
)

// generator makes the configs that nodes start from.
type generator struct {
	contract *config.VersionContract
	bundle   *secrets.Bundle
	settings clusterSettings
	// secret lists the fields that secret settings determine, by machine type.
	secret map[machine.Type][]configdiff.Change
}

type clusterSettings struct {
	name, endpoint, domain, kubernetes      string
	pods, services, machineSANs, serverSANs []string
	schedulable                             bool
}

func (r *reader) generator() *generator {
	if r.err != nil {
		return nil
	}
	g := &generator{bundle: &secrets.Bundle{Clock: secrets.NewClock()}, settings: r.settings(false), secret: map[machine.Type][]configdiff.Change{}}
	text, err := r.source.Bundle.Marshal()
	r.ok(r.File, cmp.Or(err, yaml.Unmarshal(text, g.bundle)))
	if r.source.Contract == splitContract && g.bundle.Secrets.AESCBCEncryptionSecret != "" {
		r.source.Contract = legacyContract
		r.source.Notef("the secrets have an AES-CBC key, so the configs use the format of Talos %s; prefer 'ichor import cluster'", legacyContract)
	}
	if g.settings.kubernetes == "" {
		r.failf(r.File+":1", "kubernetesVersion is required")
	}
	g.contract, err = config.ParseContractFromVersion(r.source.Contract)
	if !r.ok(r.File, err) {
		return nil
	}
	r.defaults, err = r.source.Defaults()
	if !r.ok(r.File, err) {
		return nil
	}
	for _, kind := range []machine.Type{machine.TypeControlPlane, machine.TypeWorker} {
		actual, err := g.config(g.settings, kind)
		masked, maskedErr := g.config(r.settings(true), kind)
		if !r.ok(r.top["endpoint"].at(), cmp.Or(err, maskedErr)) {
			return nil
		}
		g.secret[kind], err = configdiff.Between(masked, actual)
		r.ok(r.File, err)
	}
	if names := r.variablesOf(r.top["endpoint"]); names != nil {
		r.source.Notef("%s: to store the endpoint in cluster.yaml, import with %s", r.top["endpoint"].at(), publicFlags(names))
	}
	return g
}

// settings reads the cluster-wide fields. If masked is set, it replaces those that are secret.
func (r *reader) settings(masked bool) clusterSettings {
	text := func(key, standIn string) string {
		if masked && r.isSecret(r.top[key]) {
			return standIn
		}
		return decode[string](r, r.top[key])
	}
	list := func(key, standIn string, fallback ...string) []string {
		if masked && r.isSecret(r.top[key]) {
			return []string{standIn}
		}
		if values := decode[[]string](r, r.top[key]); len(values) > 0 {
			return slices.Clip(values)
		}
		return fallback
	}
	const network = "2001:db8:ffff::/112"
	return clusterSettings{
		name: text("clusterName", mask), endpoint: text("endpoint", "https://"+mask),
		domain:      cmp.Or(text("domain", mask), constants.DefaultDNSDomain),
		kubernetes:  strings.TrimPrefix(decode[string](r, r.top["kubernetesVersion"]), "v"),
		pods:        list("clusterPodNets", network, "10.244.0.0/16"),
		services:    list("clusterSvcNets", network, "10.96.0.0/12"),
		machineSANs: list("additionalMachineCertSans", mask), serverSANs: list("additionalApiServerCertSans", mask),
		schedulable: decode[bool](r, r.top["allowSchedulingOnMasters"]) || decode[bool](r, r.top["allowSchedulingOnControlPlanes"]),
	}
}

func (g *generator) config(s clusterSettings, kind machine.Type) (config.Provider, error) {
	generated, err := g.configFor(g.contract, s, kind)
	if err != nil || !g.contract.MultidocKubernetesConfigSupported() {
		return generated, err
	}
	legacy, err := g.configFor(config.TalosVersion1_13, s, kind)
	if err != nil {
		return nil, err
	}
	return withLegacyFields(generated, legacy)
}

func (g *generator) configFor(contract *config.VersionContract, s clusterSettings, kind machine.Type) (config.Provider, error) {
	input, err := generate.NewInput(s.name, s.endpoint, s.kubernetes, generate.WithSecretsBundle(g.bundle),
		generate.WithVersionContract(contract), generate.WithDNSDomain(s.domain), generate.WithAllowSchedulingOnControlPlanes(s.schedulable))
	if err != nil {
		return nil, err
	}
	input.PodNet, input.ServiceNet = s.pods, s.services
	input.AdditionalMachineCertSANs, input.AdditionalSubjectAltNames = s.machineSANs, s.serverSANs
	return input.Config(kind)
}
