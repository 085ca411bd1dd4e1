// Package moves lists the settings that contracts v1.14 and v1.15 take out of the v1alpha1 document.
//
// It has only those whose old form conflicts with a document that the contract generates. Others,
// such as machine.sysctls and machine.network.interfaces, work in either form.
package moves

import (
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"ichor.maesh.dev/internal/yaml/yamlnode"
	"ichor.maesh.dev/talos/machineconfig/talosrelease"
)

// Contract is the first contract that generates the new documents.
const Contract = "v1.14"

// Latest is the last contract that moves a setting.
const Latest = "v1.15"

// Move is a field of the v1alpha1 document and its new place.
type Move struct {
	From string
	// To is a kind, an optional /name, and a path. Without a kind, it is in the v1alpha1 document.
	To  string
	How How
}

// How says what happens to a field's value.
type How int

// The conversions of a value.
const (
	Copy       How = iota
	Negate         // disabled becomes enabled.
	Drop           // The field has no effect.
	DropIfTrue     // The document implies true, and cannot express false.
	False          // A deletion becomes the value false.
	Flags          // All flags move but those that the document refuses.
	Addresses      // Each item becomes {address: item}.
	Documents      // Each item becomes a document with the item's name.
	Hostname       // The hostname also turns the automatic one off.
	Endpoint       // The endpoint is also the issuer of service account tokens.
	Prism          // False deletes the document.
	CNI            // Any CNI but Flannel deletes the document.
	Scheduling     // True deletes the control plane's taint, and false sets it.
)

// Table lists the moves, in the order in which they are written.
var Table = []Move{
	{"machine.kubelet.image", "KubeletConfig.image", Copy},
	{"machine.kubelet.clusterDNS", "KubeletConfig.clusterDNS", Copy},
	{"machine.kubelet.extraArgs", "KubeletConfig.extraArgs", Copy},
	{"machine.kubelet.extraConfig", "KubeletConfig.config", Copy},
	{"machine.kubelet.defaultRuntimeSeccompProfileEnabled", "KubeletConfig.defaultRuntimeSeccompProfileEnabled", Copy},
	{"machine.kubelet.disableManifestsDirectory", "KubeletConfig", DropIfTrue},
	{"machine.kubelet.disableManifestsDirectory.$patch", "machine.kubelet.disableManifestsDirectory", False},
	{"machine.kubelet.credentialProviderConfig", "KubeCredentialProviderConfig.configuration", Copy},
	{"machine.kubelet.nodeIP", "KubeNodeConfig.nodeIP", Copy},
	{"machine.kubelet.registerWithFQDN", "KubeNodeConfig.registerWithFQDN", Copy},
	{"machine.kubelet.skipNodeRegistration", "KubeNodeConfig.skipNodeRegistration", Copy},
	{"machine.nodeLabels", "KubeNodeConfig.labels", Copy},
	{"machine.nodeAnnotations", "KubeNodeConfig.annotations", Copy},
	{"machine.nodeTaints", "KubeNodeConfig.taints", Copy},
	{"machine.install.grubUseUKICmdline.$patch", "machine.install.grubUseUKICmdline", False},
	{"machine.network.hostname", "HostnameConfig.hostname", Hostname},
	{"machine.network.nameservers", "ResolverConfig.nameservers", Addresses},
	{"machine.network.searchDomains", "ResolverConfig.searchDomains.domains", Copy},
	{"machine.network.disableSearchDomain", "ResolverConfig.searchDomains.disableDefault", Copy},
	{"machine.features.hostDNS", "ResolverConfig.hostDNS", Copy},
	{"machine.features.kubePrism.$patch", "KubePrismConfig.$patch", Copy},
	{"machine.features.kubePrism.port", "KubePrismConfig.port", Copy},
	{"machine.features.kubePrism.enabled", "KubePrismConfig", Prism},
	{"machine.controlPlane.controllerManager.disabled", "KubeControllerManagerConfig.enabled", Negate},
	{"machine.controlPlane.scheduler.disabled", "KubeSchedulerConfig.enabled", Negate},
	{"cluster.allowSchedulingOnControlPlanes", "KubeNodeConfig.taints", Scheduling},
	{"cluster.allowSchedulingOnMasters", "KubeNodeConfig.taints", Scheduling},
	{"cluster.clusterName", "KubeClusterConfig.clusterName", Copy},
	{"cluster.controlPlane.endpoint", "KubeClusterConfig.endpoint", Endpoint},
	{"cluster.controlPlane.localAPIServerPort", "KubeAPIServerConfig.apiPort", Copy},
	{"cluster.network.dnsDomain", "KubeNetworkConfig.dnsDomain", Copy},
	{"cluster.network.podSubnets", "KubeNetworkConfig.podSubnets", Copy},
	{"cluster.network.serviceSubnets", "KubeNetworkConfig.serviceSubnets", Copy},
	{"cluster.network.cni.name", "KubeFlannelCNIConfig", CNI},
	{"cluster.network.cni.urls", "cluster.extraManifests", Copy},
	{"cluster.network.cni.flannel.extraArgs", "KubeFlannelCNIConfig.extraArgs", Copy},
	{"cluster.network.cni.flannel.kubeNetworkPoliciesEnabled", "KubeFlannelCNIConfig.kubeNetworkPoliciesEnabled", Copy},
	{"cluster.apiServer.image", "KubeAPIServerConfig.image", Copy},
	{"cluster.apiServer.extraArgs", "KubeAPIServerConfig.extraArgs", Flags},
	{"cluster.apiServer.env", "KubeAPIServerConfig.env", Copy},
	{"cluster.apiServer.resources", "KubeAPIServerConfig.resources", Copy},
	{"cluster.apiServer.certSANs", "KubeAPIServerConfig.certExtraSANs", Copy},
	{"cluster.apiServer.disablePodSecurityPolicy", "KubeAPIServerConfig", Drop},
	{"cluster.apiServer.admissionControl.$patch", "KubeAdmissionControlConfig/PodSecurity.$patch", Copy},
	{"cluster.apiServer.admissionControl", "KubeAdmissionControlConfig", Documents},
	{"cluster.apiServer.auditPolicy", "KubeAuditPolicyConfig.configuration", Copy},
	{"cluster.apiServer.authorizationConfig", "KubeAuthorizerConfig", Documents},
	{"cluster.controllerManager.image", "KubeControllerManagerConfig.image", Copy},
	{"cluster.controllerManager.extraArgs", "KubeControllerManagerConfig.extraArgs", Copy},
	{"cluster.controllerManager.env", "KubeControllerManagerConfig.env", Copy},
	{"cluster.controllerManager.resources", "KubeControllerManagerConfig.resources", Copy},
	{"cluster.scheduler.image", "KubeSchedulerConfig.image", Copy},
	{"cluster.scheduler.extraArgs", "KubeSchedulerConfig.extraArgs", Copy},
	{"cluster.scheduler.env", "KubeSchedulerConfig.env", Copy},
	{"cluster.scheduler.resources", "KubeSchedulerConfig.resources", Copy},
	{"cluster.scheduler.config", "KubeSchedulerConfig.config", Copy},
	{"cluster.proxy.disabled", "KubeProxyConfig.enabled", Negate},
	{"cluster.proxy.image", "KubeProxyConfig.image", Copy},
	{"cluster.proxy.mode", "KubeProxyConfig.mode", Copy},
	{"cluster.coreDNS.disabled", "KubeCoreDNSConfig.enabled", Negate},
	{"cluster.coreDNS.image", "KubeCoreDNSConfig.image", Copy},
	{"cluster.discovery.$patch", "DiscoveryServiceConfig/default.$patch", Copy},
	{"cluster.etcd.image", "EtcdMemberConfig.image", Copy},
	{"cluster.etcd.extraArgs", "EtcdMemberConfig.extraArgs", Copy},
	{"cluster.etcd.advertisedSubnets", "EtcdMemberConfig.advertisedSubnets", Copy},
	{"cluster.etcd.listenSubnets", "EtcdMemberConfig.listenSubnets", Copy},
}

// MadeBy reports whether a contract has the field in its new place.
func (m Move) MadeBy(contract string) bool {
	return talosrelease.AtLeast(contract, Contract) && talosrelease.AtLeast(contract, talosrelease.OfKind(m.Kind()))
}

// Section is a part of the v1alpha1 document with fields that do not move. A config that has such a
// field keeps the whole section, in place of the documents.
type Section struct {
	Path  string
	Kinds []string
}

// Sections lists those parts. The flags of cluster.proxy stay because kube-proxy ignores most flags
// once it has a config file, and stableHostname because removing it needs a reboot.
var Sections = []Section{
	{"machine.kubelet", []string{"KubeletConfig", "KubeCredentialProviderConfig"}},
	{"machine.install", []string{"UnattendedInstallConfig"}},
	{"machine.features.stableHostname", []string{"HostnameConfig"}},
	{"cluster.apiServer", []string{"KubeAPIServerConfig", "KubeAuthenticationConfig"}},
	{"cluster.controllerManager", []string{"KubeControllerManagerConfig"}},
	{"cluster.scheduler", []string{"KubeSchedulerConfig"}},
	{"cluster.proxy", []string{"KubeProxyConfig"}},
	{"cluster.discovery", []string{"DiscoveryServiceConfig", "DiscoveryIdentityConfig"}},
}

// Kind returns the kind of the new place, or "" for the v1alpha1 document.
func (m Move) Kind() string {
	if m.To[0] >= 'a' {
		return ""
	}
	return m.To[:strings.IndexAny(m.To+".", "./")]
}

// FlagStays reports whether KubeAPIServerConfig refuses a flag.
func FlagStays(name string) bool {
	prefixes := []string{"anonymous-auth", "oidc-", "authentication-config", "authentication-token-webhook-",
		"authorization-config", "authorization-mode", "authorization-webhook-"}
	return slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(name, prefix) })
}

// In returns the field's key and value in the root of a v1alpha1 document, or nil if nothing needs
// to move. If the section around the field is empty, deleted or an expression, it returns that, and
// path is shorter than From.
func (m Move) In(root *yaml.Node) (path []string, key, value *yaml.Node) {
	path, value = strings.Split(m.From, "."), root
	for n, step := range path {
		if key, value = Entry(value, step); key == nil {
			return nil, nil, nil
		}
		// These two sections also hold fields that stay.
		section := n > 0 && n < len(path)-1 && path[len(path)-1] != "$patch" && (path[0] != "machine" || step != "network" && step != "features")
		if deletion, _ := Entry(value, "$patch"); section && (deletion != nil || len(value.Content) == 0) {
			return path[:n+1], key, value
		}
	}
	if m.stays(value) {
		return nil, nil, nil
	}
	return path, key, value
}

func (m Move) stays(value *yaml.Node) bool {
	var on bool
	switch m.How {
	case DropIfTrue:
		return value.Decode(&on) != nil || !on
	case Flags:
		for pair := range slices.Chunk(value.Content, 2) {
			if !FlagStays(pair[0].Value) {
				return false
			}
		}
		return len(value.Content) > 0
	default:
		return false
	}
}

// Entry returns a key of a mapping and its value, or nil.
func Entry(mapping *yaml.Node, name string) (key, value *yaml.Node) {
	key, value = yamlnode.Entry(mapping, name)
	return key, yamlnode.Resolve(value)
}
