package talhelper

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/configloader"
	"github.com/siderolabs/talos/pkg/machinery/config/encoder"
	"github.com/siderolabs/talos/pkg/machinery/config/generate"
	"github.com/siderolabs/talos/pkg/machinery/config/generate/secrets"
	"github.com/siderolabs/talos/pkg/machinery/config/machine"
	"github.com/siderolabs/talos/pkg/machinery/config/types/v1alpha1"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	yamlv3 "go.yaml.in/yaml/v3"
	"go.yaml.in/yaml/v4"

	"ichor.maesh.dev/cmd/ichor/internal/importer"
	"ichor.maesh.dev/internal/schematic"
	"ichor.maesh.dev/schema"
)

// node evaluates one entry of nodes.
type node struct {
	*reader
	importer.Node
	at           string
	own, role    section
	controlPlane bool
	contract     *config.VersionContract
}

// get returns a field of the node, which replaces that of its role.
func (n *node) get(key string) field {
	if n.own[key].empty() {
		return n.role[key]
	}
	return n.own[key]
}

// inherited returns a list of the role, unless the node overrides it.
func (n *node) inherited(key, override string) []field {
	if decode[bool](n.reader, n.own[override]) && !n.own[key].empty() {
		return nil
	}
	return n.list(n.role[key])
}

// input returns the generator for the cluster-wide settings.
func (r *reader) input() *generate.Input {
	if r.err != nil {
		return nil
	}
	bundle := &secrets.Bundle{Clock: secrets.NewClock()}
	text, err := r.source.Bundle.Marshal()
	r.ok(r.File, cmp.Or(err, yaml.Unmarshal(text, bundle)))
	contract, err := config.ParseContractFromVersion(r.source.Contract)
	if !r.ok(r.File, err) {
		return nil
	}
	version := strings.TrimPrefix(decode[string](r, r.top["kubernetesVersion"]), "v")
	if version == "" {
		r.failf(r.File+":1", "kubernetesVersion is required")
	}
	input, err := generate.NewInput(decode[string](r, r.top["clusterName"]), decode[string](r, r.top["endpoint"]), version,
		generate.WithSecretsBundle(bundle), generate.WithVersionContract(contract),
		generate.WithDNSDomain(cmp.Or(decode[string](r, r.top["domain"]), constants.DefaultDNSDomain)),
		generate.WithAllowSchedulingOnControlPlanes(decode[bool](r, r.top["allowSchedulingOnMasters"]) || decode[bool](r, r.top["allowSchedulingOnControlPlanes"])))
	if !r.ok(r.top["endpoint"].at(), err) {
		return nil
	}
	networks := func(key, fallback string) []string {
		if list := decode[[]string](r, r.top[key]); len(list) > 0 {
			return list
		}
		return []string{fallback}
	}
	input.PodNet, input.ServiceNet = networks("clusterPodNets", "10.244.0.0/16"), networks("clusterSvcNets", "10.96.0.0/12")
	input.AdditionalMachineCertSANs = slices.Clip(decode[[]string](r, r.top["additionalMachineCertSans"]))
	input.AdditionalSubjectAltNames = decode[[]string](r, r.top["additionalApiServerCertSans"])
	return input
}

// add generates the config and adds a node to the source for each address.
func (n *node) add(input *generate.Input) {
	defer func() {
		if recover() != nil { // The machinery dereferences null list entries.
			n.failf(n.at, "cannot generate the node's config; look for null and empty entries")
		}
	}()
	n.Origin, n.TalosVersion, n.contract = n.at, n.version, input.Options.VersionContract
	if n.Hostname = decode[string](n.reader, n.own["hostname"]); n.Hostname == "" {
		n.failf(n.at, "hostname is required")
	}
	kind := machine.TypeWorker
	if n.controlPlane {
		kind = machine.TypeControlPlane
	}
	var err error
	if n.Config, err = input.Config(kind); !n.ok(n.top["endpoint"].at(), err) {
		return
	}
	main := n.Config.RawV1Alpha1()
	if n.controlPlane {
		main.ClusterConfig.ClusterAESCBCEncryptionSecret = input.Options.SecretsBundle.Secrets.AESCBCEncryptionSecret
	}
	n.install(main.MachineConfig.MachineInstall)
	n.machine(main.MachineConfig)
	n.cluster(main.ClusterConfig)
	n.network()
	n.documents()
	n.patches()
	text, err := n.Config.EncodeBytes(encoder.WithComments(encoder.CommentsDisabled))
	if err == nil {
		n.Config, err = configloader.NewFromBytes(text)
	}
	if err != nil || n.Config.RawV1Alpha1() == nil || n.Config.RawV1Alpha1().MachineConfig == nil {
		n.failf(n.at, "the patches do not produce a valid machine config")
	}
	addresses := strings.Split(cmp.Or(decode[string](n.reader, n.own["ipAddress"]), n.Hostname), ",")
	if len(addresses) > 1 && !decode[bool](n.reader, n.own["ignoreHostname"]) {
		n.source.Notef("%s: only the first address is used; with ignoreHostname, each would be a machine", n.own["ipAddress"].at())
		addresses = addresses[:1]
	}
	for _, address := range addresses {
		n.Endpoint = strings.TrimSpace(address)
		n.source.Nodes = append(n.source.Nodes, new(n.Node))
	}
}

func (n *node) install(install *v1alpha1.InstallConfig) {
	r := n.reader
	install.InstallDisk = decode[string](r, n.own["installDisk"])
	install.InstallDiskSelector = decode[*v1alpha1.InstallDiskSelector](r, n.own["installDiskSelector"])
	spec, id := r.section(n.get("machineSpec"), "mode secureboot useUKI"), schema.EmptySchematic
	if f := n.get("schematic"); !f.empty() {
		content := decode[object](r, f)
		var node yamlv3.Node
		r.ok(f.at(), node.Encode(content))
		text := r.encode(f.at(), &node)
		var err error
		if id, err = schematic.ID(text); err != nil {
			r.failf(f.at(), "invalid schematic: %s", r.cause(file{text: text}, err))
		}
		r.source.Schematics[id] = text
		if !decode[bool](r, spec["useUKI"]) && !n.contract.GrubUseUKICmdlineDefault() {
			customization, _ := content["customization"].(object)
			for _, argument := range takeAs[[]any](customization, "extraKernelArgs") {
				install.InstallExtraKernelArgs = append(install.InstallExtraKernelArgs, fmt.Sprint(argument))
			}
		}
	}
	if name := decode[string](r, n.get("talosImageURL")); name != "" {
		install.InstallImage = name + ":" + r.version
		if f := n.get("schematic"); !f.empty() && !strings.HasSuffix(name, id) {
			r.source.Notef("%s: talosImageURL overrides this schematic", f.at())
		}
		return
	}
	factory := r.section(r.top["imageFactory"], "registryURL installerURLTmpl")
	registry := cmp.Or(decode[string](r, factory["registryURL"]), "factory.talos.dev")
	mode, secure := cmp.Or(decode[string](r, spec["mode"]), "metal"), decode[bool](r, spec["secureboot"])
	name := mode + "-installer"
	if secure {
		name += "-secureboot"
	}
	install.InstallImage = fmt.Sprintf("%s/%s/%s:%s", registry, name, id, r.version)
	if f := factory["installerURLTmpl"]; !f.empty() {
		data := object{"RegistryURL": registry, "Mode": mode, "Secureboot": secure, "ID": id, "Version": r.version}
		install.InstallImage = string(r.execute(f.inline(decode[string](r, f)), data, data).text)
	}
}

func (n *node) machine(m *v1alpha1.MachineConfig) {
	r := n.reader
	m.MachineDisks = decode[[]*v1alpha1.MachineDisk](r, n.get("machineDisks"))
	m.MachineNodeTaints = decode[map[string]string](r, n.get("nodeTaints"))
	if modules := decode[[]*v1alpha1.KernelModuleConfig](r, n.get("kernelModules")); len(modules) > 0 {
		m.MachineKernel = &v1alpha1.KernelConfig{KernelModules: modules}
	}
	for _, f := range append(r.list(n.own["certSANs"]), n.inherited("certSANs", "overrideMachineCertSANs")...) {
		m.MachineCertSANs = append(m.MachineCertSANs, decode[string](r, f))
	}
	for _, f := range r.list(n.get("machineFiles")) {
		entry := decode[struct {
			File     v1alpha1.MachineFile `yaml:",inline"`
			Verbatim bool                 `yaml:"skipEnvsubst"`
		}](r, f)
		entry.File.FileContent = r.include(f.at(), entry.File.FileContent, entry.Verbatim)
		m.MachineFiles = append(m.MachineFiles, &entry.File)
	}
	if !n.contract.MultidocNetworkConfigSupported() {
		m.MachineNetwork = n.legacyNetwork()
	}
	n.metadata(n.get("nodeLabels"), &m.MachineNodeLabels)
	n.metadata(n.get("nodeAnnotations"), &m.MachineNodeAnnotations)
}

// metadata replaces labels or annotations, including those that Talos generates.
func (n *node) metadata(f field, entries *map[string]string) {
	if f.empty() {
		return
	}
	*entries = decode[map[string]string](n.reader, f)
	for _, key := range slices.Sorted(maps.Keys(*entries)) {
		result := n.template(f.find(key).inline((*entries)[key]), n.Config)
		if (*entries)[key] = string(result.text); result.secret {
			n.source.Secrets.Add(string(result.text))
		}
	}
}

func (n *node) cluster(c *v1alpha1.ClusterConfig) {
	c.ClusterNetwork.CNI = decode[*v1alpha1.CNIConfig](n.reader, n.top["cniConfig"])
	for _, f := range n.list(n.top["inlineManifests"]) {
		entry := n.section(f, "name contents skipEnvsubst")
		c.ClusterInlineManifests = append(c.ClusterInlineManifests, v1alpha1.ClusterInlineManifest{
			InlineManifestName:     decode[string](n.reader, entry["name"]),
			InlineManifestContents: n.include(f.at(), decode[string](n.reader, entry["contents"]), decode[bool](n.reader, entry["skipEnvsubst"])),
		})
	}
}
