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
	"github.com/siderolabs/talos/pkg/machinery/config/machine"
	"github.com/siderolabs/talos/pkg/machinery/config/types/v1alpha1"
	yamlv3 "go.yaml.in/yaml/v3"

	"ichor.maesh.dev/cmd/ichor/internal/author/configdiff"
	"ichor.maesh.dev/cmd/ichor/internal/author/importer"
	"ichor.maesh.dev/internal/yaml/yamllimit"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/schema/schematic"
	"ichor.maesh.dev/talos/machineconfig/installation/imagename"
	"ichor.maesh.dev/talos/machineconfig/talosrelease"
	"ichor.maesh.dev/talos/render"
)

// node evaluates one entry of nodes.
type node struct {
	*reader
	importer.Node
	at           string
	own, role    section
	controlPlane bool
	contract     *config.VersionContract
	// usage and copies count the node's patches and included files.
	usage  yamllimit.Usage
	copies int
	// emitted holds the documents that were made from fields with secrets.
	emitted map[*yamlv3.Node][]emitted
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

// add generates the config and adds a node to the source for each address.
func (n *node) add(g *generator) {
	defer func() {
		if recover() != nil { // The machinery dereferences null list entries.
			n.failf(n.at, "cannot generate the node's config; look for null and empty entries")
		}
	}()
	n.Origin, n.TalosVersion, n.contract = n.at, n.version, g.contract
	n.usage, n.emitted = *yamllimit.ForPatches(), map[*yamlv3.Node][]emitted{}
	if n.Hostname = decode[string](n.reader, n.own["hostname"]); n.Hostname == "" {
		n.failf(n.at, "hostname is required")
	}
	kind := machine.TypeWorker
	if n.controlPlane {
		kind = machine.TypeControlPlane
	}
	var err error
	if n.Config, err = g.config(g.settings, kind); !n.ok(n.top["endpoint"].at(), err) {
		return
	}
	n.Secret = slices.Clone(g.secret[kind])
	n.markFields()
	main := n.Config.RawV1Alpha1()
	if n.controlPlane {
		main.ClusterConfig.ClusterAESCBCEncryptionSecret = g.bundle.Secrets.AESCBCEncryptionSecret
	}
	n.install(main.MachineConfig.MachineInstall)
	n.machine(main.MachineConfig)
	n.cluster(main.ClusterConfig)
	n.network()
	n.documents()
	n.markEmitted()
	n.patches()
	if n.contract.MultidocKubernetesConfigSupported() && n.err == nil {
		n.split()
	}
	text, err := n.Config.EncodeBytes(encoder.WithComments(encoder.CommentsDisabled))
	if err == nil {
		n.Config, err = configloader.NewFromBytes(text)
	}
	if err != nil || n.Config.RawV1Alpha1() == nil || n.Config.RawV1Alpha1().MachineConfig == nil {
		n.failf(n.at, "the patches do not produce a valid machine config")
		return
	}
	if talosrelease.AtLeast(n.version, splitContract) {
		n.checkConflicts()
	}
	if tagged := imagename.ReleaseOf(render.ImagesOf(n.Config).Of(render.Kubelet)); tagged != "" && tagged != "v"+g.settings.kubernetes {
		n.source.Notef("the files specify Kubernetes v%s but a patch sets the kubelet to %s; the fleet declares the version of most kubelets", g.settings.kubernetes, tagged)
	}
	if address := n.own["ipAddress"]; address.empty() {
		n.requirePlain(n.own["hostname"])
	} else {
		n.requirePlain(address)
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

// markFields marks the fields of the v1alpha1 document that are copied from secret settings.
func (n *node) markFields() {
	for target, key := range map[string]string{
		"disks": "machineDisks", "nodeTaints": "nodeTaints", "nodeLabels": "nodeLabels", "nodeAnnotations": "nodeAnnotations",
		"kernel": "kernelModules", "files": "machineFiles",
	} {
		n.mark(configdiff.At("machine."+target), n.get(key).node)
	}
	n.markIf("machine.certSANs", append(n.inherited("certSANs", "overrideMachineCertSANs"), n.own["certSANs"])...)
	n.markIf("machine.install.disk", n.own["installDisk"])
	n.markIf("machine.install.diskSelector", n.own["installDiskSelector"])
	n.markIf("machine.network.hostname", n.own["hostname"])
	n.markIf("cluster.inlineManifests", n.top["inlineManifests"])
	n.mark(configdiff.At("cluster.network.cni"), n.top["cniConfig"].node)
	if !n.contract.MultidocNetworkConfigSupported() {
		n.markIf("machine.network.nameservers", n.get("nameservers"))
		n.markIf("machine.network.interfaces", n.get("networkInterfaces"))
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
		if r.isSecret(f) {
			r.source.Notef("%s: the schematic contains a secret, so the fleet has only its ID", f.at())
		} else {
			r.source.Schematics[id] = r.commentedSchematic(f, id, text)
		}
		if !decode[bool](r, spec["useUKI"]) && !n.contract.GrubUseUKICmdlineDefault() {
			n.markIf("machine.install.extraKernelArgs", f)
			customization, _ := content["customization"].(object)
			for _, argument := range takeAs[[]any](customization, "extraKernelArgs") {
				install.InstallExtraKernelArgs = append(install.InstallExtraKernelArgs, fmt.Sprint(argument))
			}
		}
	}
	if name := decode[string](r, n.get("talosImageURL")); name != "" {
		install.InstallImage = name + ":" + r.version
		n.markIf("machine.install.image", n.get("talosImageURL"))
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
	n.markIf("machine.install.image", factory["registryURL"], factory["installerURLTmpl"], spec["mode"])
	if f := factory["installerURLTmpl"]; !f.empty() {
		data := object{"RegistryURL": registry, "Mode": mode, "Secureboot": secure, "ID": id, "Version": r.version}
		result := r.execute(f.inline(decode[string](r, f)), data, data)
		if install.InstallImage = string(result.text); result.secret {
			n.Secret = append(n.Secret, configdiff.At("machine.install.image"))
		}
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
		entry.File.FileContent = n.include(f, "machine.files", entry.File.FileContent, entry.Verbatim)
		m.MachineFiles = append(m.MachineFiles, &entry.File)
	}
	if !n.contract.MultidocNetworkConfigSupported() {
		m.MachineNetwork = n.legacyNetwork()
	}
	n.metadata(n.get("nodeLabels"), "machine.nodeLabels", &m.MachineNodeLabels)
	n.metadata(n.get("nodeAnnotations"), "machine.nodeAnnotations", &m.MachineNodeAnnotations)
}

// metadata replaces labels or annotations, including those that Talos generates.
func (n *node) metadata(f field, target string, entries *map[string]string) {
	if f.empty() {
		return
	}
	*entries = decode[map[string]string](n.reader, f)
	for _, key := range slices.Sorted(maps.Keys(*entries)) {
		result := n.template(f.find(key).inline((*entries)[key]), n.Config)
		if (*entries)[key] = string(result.text); result.secret {
			n.hide(string(result.text))
			n.Secret = append(n.Secret, configdiff.At(target).Below(key))
		}
		n.count(&n.usage, file{name: f.file}, &yamlv3.Node{Value: (*entries)[key], Line: f.node.Line})
	}
}

func (n *node) cluster(c *v1alpha1.ClusterConfig) {
	if cni := decode[*v1alpha1.CNIConfig](n.reader, n.top["cniConfig"]); c.ClusterNetwork != nil {
		c.ClusterNetwork.CNI = cni
	} else {
		defer n.splitCNI(n.top["cniConfig"], cni) // It can replace the config that c belongs to.
	}
	for _, f := range n.list(n.top["inlineManifests"]) {
		entry := n.section(f, "name contents skipEnvsubst")
		c.ClusterInlineManifests = append(c.ClusterInlineManifests, v1alpha1.ClusterInlineManifest{
			InlineManifestName:     decode[string](n.reader, entry["name"]),
			InlineManifestContents: n.include(f, "cluster.inlineManifests", decode[string](n.reader, entry["contents"]), decode[bool](n.reader, entry["skipEnvsubst"])),
		})
	}
}
