package migrate

import (
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"go.yaml.in/yaml/v4"

	"ichor.maesh.dev/internal/yaml/yamlnode"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos/machineconfig/meaning"
	"ichor.maesh.dev/talos/machineconfig/moves"
	"ichor.maesh.dev/talos/machineconfig/talosrelease"
)

// newDefaults are what contracts have turned on, each with the patch document that turns it off.
// $HOST is the host of the cluster's endpoint.
var newDefaults = []struct {
	since        string
	controlPlane bool
	document     string
}{
	{"v1.15", false, "# No SMART monitoring of disks.\nkind: DiskSMARTConfig\n$patch: delete"},
	{"v1.15", false, "# Talos reserves the same memory without this document.\nkind: WorkloadResourceConfig\n$patch: delete"},
	{"v1.15", false, "machine:\n  features:\n    trustdCheckExtKeyUsage: false # Workers accept trustd's certificates of any Talos version."},
	{"v1.15", false, "# KubePrism checks only the port of an API server. Checking /readyz needs anonymous access to it.\nkind: KubePrismConfig\nreadinessCheck: false"},
	{"v1.14", false, "# No workload isolation. Enabling it reboots the machine, and breaks in-tree iSCSI volumes.\nkind: SecurityProfileConfig\n$patch: delete"},
	{"v1.14", false, "# No secure mount options for /var.\nkind: VolumeConfig\nname: EPHEMERAL\n$patch: delete"},
	{"v1.14", false, "# No periodic trimming of file systems.\nkind: FilesystemTrimConfig\n$patch: delete"},
	{"v1.14", true, "# No probes of the API server. They need the anonymous access below, so remove both settings together.\nkind: KubeAPIServerConfig\nstartupProbes: false"},
	{"v1.14", true, "# No anonymous access to /livez, /readyz and /healthz.\nkind: KubeAuthenticationConfig\nconfiguration:\n  anonymous:\n    enabled: false"},
	{"v1.12", false, "machine:\n  install:\n    grubUseUKICmdline: false # GRUB keeps its own kernel command line."},
	{"v1.12", false, "machine:\n  features: # These are obsolete, but removing them reboots the machine.\n    rbac: true\n    apidCheckExtKeyUsage: true\n    stableHostname: true"},
	{"v1.12", true, "kind: KubeAPIServerConfig\ncertExtraSANs: ['$HOST']"},
	{"v1.8", true, "# Control planes stay behind external load balancers.\nkind: KubeNodeConfig\nlabels:\n  node.kubernetes.io/exclude-from-external-load-balancers:\n    $patch: delete"},
	{"v1.8", false, "kind: ResolverConfig\nhostDNS:\n  forwardKubeDNSToHost: false # CoreDNS does not use the host's DNS cache."},
	{"v1.7", false, "kind: ResolverConfig\nhostDNS:\n  enabled: false # No DNS cache on the host."},
	{"v1.6", false, "# No KubePrism.\nkind: KubePrismConfig\n$patch: delete"},
	{"v1.5", false, "machine:\n  features:\n    diskQuotaSupport: # No project quotas.\n      $patch: delete"},
}

// defaultsPatch returns the patch that turns off the defaults that the cluster's contract does not have.
// It also sets the node masks, which the new contract validates on every machine.
func defaultsPatch(spec schema.ClusterSpec, to string, masks map[string]string) (*patch, error) {
	contract := spec.ContractVersion()
	endpoint, err := url.Parse(spec.Endpoint)
	if err != nil {
		return nil, err
	}
	p := &patch{split: true, changed: true}
	for _, row := range newDefaults {
		if talosrelease.AtLeast(contract, row.since) || !talosrelease.AtLeast(to, row.since) {
			continue
		}
		var parsed yaml.Node
		if err := yaml.Unmarshal([]byte(strings.ReplaceAll(row.document, "$HOST", endpoint.Hostname())), &parsed); err != nil {
			return nil, err
		}
		from := parsed.Content[0]
		root := p.root(documentID(&parsed), row.controlPlane)
		if isDeletion(from) && yamlnode.Text(from, "name") == "" {
			// It replaces what a later contract has added to the document.
			root.Content = root.Content[:4]
			root.Content[0].HeadComment = ""
		}
		for pair := range slices.Chunk(from.Content, 2) {
			set(root, pair[0], pair[1])
		}
		above(root, from.Content[0].HeadComment)
	}
	if talosrelease.AtLeast(contract, moves.Contract) {
		masks = nil // The contract already has these fields.
	}
	for _, field := range slices.Sorted(maps.Keys(masks)) {
		size := scalar(masks[field])
		size.LineComment = "# As in the flag of kube-controller-manager."
		p.put(field, scalar(""), size)
	}
	for _, documents := range [][]*yaml.Node{p.documents, p.controlPlane} {
		if len(documents) > 0 {
			documents[0].HeadComment = "# Keeps the behavior of contract " + contract + ". Remove a setting to get the new default."
		}
	}
	return p, nil
}

// nodeMasks returns the sizes of the Nodes' pod ranges that flags set, by the field that the new contract has for them.
func nodeMasks(configs map[string]config.Provider) map[string]string {
	masks := map[string]string{}
	for _, machine := range slices.Sorted(maps.Keys(configs)) {
		settings := meaning.Of(configs[machine])
		for _, family := range []string{"IPv4", "IPv6"} {
			size := settings.NodeMaskFlag(family)
			if _, err := strconv.Atoi(size); err == nil {
				masks["KubeNetworkConfig.nodeCIDRMaskSize"+family] = size
			}
		}
	}
	return masks
}
