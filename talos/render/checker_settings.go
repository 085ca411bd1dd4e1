package render

import (
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos/machineconfig/addressing"
	"ichor.maesh.dev/talos/machineconfig/ingress"
	"ichor.maesh.dev/talos/machineconfig/meaning"
	"ichor.maesh.dev/talos/machineconfig/talosrelease"
)

// Settings are the values of a rendered config that validation rules check.
type Settings struct {
	// Hostname is the static hostname that a patch gives a machine without spec.hostname.
	Hostname         string
	RegisterWithFQDN bool
	// Endpoint is the URL of the Kubernetes API. APIPort is the port of a control plane's own
	// server.
	Endpoint                   string
	APIPort                    int
	VirtualIPs                 []string
	PodSubnets, ServiceSubnets []string
	TalosVersion               string
	Images                     Images
	Installer                  Installer
	// PatchedDisk is nil unless a patch selects the install disk. Use its For method for each machine.
	PatchedDisk *InstallDisk
	// WrongSizes has a control plane's pod and service networks that are too small or too large, and why.
	WrongSizes map[string]string
	// SelectsNodeIP is set if the service networks do not decide the family of the kubelet's address.
	SelectsNodeIP bool
	// Meaning has all effective settings, including secrets, if RenderOptions.KeepMeaning is set.
	Meaning meaning.Settings
	// Patched holds the position of each hostname, endpoint, subnet and image that a patch sets.
	Patched map[string]schema.Position
	// Warnings are from Talos's validator.
	Warnings []*Error
	// RepeatedFiles are the paths for which an entry of machine.files has no effect.
	RepeatedFiles []*Error
	// Removed are the flags, feature gates and admission plugins that Kubernetes no longer accepts.
	// Unchecked are the components for whose version those are not known.
	Removed, Unchecked []*Error
	// Reserved are the flags that TalosVersion refuses, and TooNew the fields that it does not have.
	Reserved, TooNew []*Error
	// Unparsable are the settings of containerd and the kubelet that Talos cannot read.
	Unparsable []*Error
	// Refused are the repeated entries and malformed flags with which a component does not start.
	Refused []*Error
	// IdleDeletions are the deletions in patches that have no effect.
	IdleDeletions []*Error
	// NeedsTalos is the oldest release that can store the config.
	NeedsTalos string
	// ExtensionServices are the names of the config's ExtensionServiceConfig documents.
	ExtensionServices []string
	// Ingress is the firewall, and FirewallAt the position of its last document in a patch.
	Ingress    ingress.Host
	FirewallAt schema.Position
	// ProbesReadyz is set if KubePrism asks for /readyz, and RefusesReadyz if the machine's API server needs credentials for it.
	ProbesReadyz, RefusesReadyz bool
	// ChecksTrustd is set if a worker accepts only the trustd certificates of Talos 1.15 and later.
	ChecksTrustd bool

	flags  []talosrelease.Flag
	hidden encryptedValues
}

// Redact hides the parts of a setting that come from an encrypted patch.
func (s *Settings) Redact(value string) string { return s.hidden.value(value) }

var settingKeys = []string{"hostname", "endpoint", "podSubnets", "serviceSubnets", "image"}

var firewallKinds = []string{"NetworkDefaultActionConfig", "NetworkRuleConfig"}

func (r *renderer) settings(rendered *Rendered) *Settings {
	provider := rendered.Config
	s := &Settings{TalosVersion: rendered.Installer.Version, Images: rendered.Desired, Patched: map[string]schema.Position{}, hidden: r.hidden}
	s.Installer = rendered.Installer
	if disk := rendered.InstallDisk(r.cluster, r.machine); disk.Patched() {
		s.PatchedDisk = &disk
	}
	s.RepeatedFiles = r.repeatedFiles(provider)
	s.Ingress = ingress.HostOf(provider)
	if r.options.KeepMeaning {
		s.Meaning = meaning.Of(provider)
	}
	s.Removed, s.Unchecked = r.removals(rendered)
	s.flags, s.NeedsTalos = talosrelease.Flags(provider), talosrelease.OldestRelease(provider)
	s.Reserved, s.TooNew = r.reserved(s.flags, s.TalosVersion), r.tooNew(provider, s.TalosVersion)
	s.Unparsable = append(r.containerdProblems(provider), r.kubeletProblems(provider)...)
	s.Refused = append(r.repeatedEntries(provider), r.dashedFlags(s.flags)...)
	s.IdleDeletions = slices.Concat(r.idleDeletionWarnings(), r.deletionsInOtherForm(), r.unknownDirectives())
	for _, service := range provider.ExtensionServiceConfigs() {
		s.ExtensionServices = append(s.ExtensionServices, service.Name())
	}
	if r.machine.Spec.Hostname == "" {
		s.Hostname = rendered.hostname
	}
	if node := provider.K8sNodeConfig(); node != nil {
		s.RegisterWithFQDN = node.RegisterWithFQDN()
	}
	if cluster := provider.K8sClusterConfig(); cluster != nil && cluster.ClusterEndpoint() != nil {
		s.Endpoint = cluster.ClusterEndpoint().String()
	}
	if server := provider.K8sAPIServerConfig(); server != nil && r.machine.Spec.Role == schema.RoleControlPlane {
		s.APIPort, s.VirtualIPs = server.APIPort(), addressing.VirtualIPs(provider)
		s.WrongSizes = wrongSizes(provider)
		s.RefusesReadyz = refusesReadyz(provider)
	}
	if prism := provider.K8sKubePrismConfig(); prism != nil {
		s.ProbesReadyz = prism.ReadinessCheckEnabled()
	}
	s.ChecksTrustd = r.machine.Spec.Role == schema.RoleWorker && provider.Machine().Features().TrustdCheckExtKeyUsageEnabled()
	s.SelectsNodeIP = selectsNodeIP(provider)
	if network := provider.K8sNetworkConfig(); network != nil {
		for _, subnet := range network.PodCIDRs() {
			s.PodSubnets = append(s.PodSubnets, subnet.String())
		}
		for _, subnet := range network.ServiceCIDRs() {
			s.ServiceSubnets = append(s.ServiceSubnets, subnet.String())
		}
	}
	for _, patch := range r.applied {
		for _, document := range patch.nodes {
			if root := content(document); slices.Contains(firewallKinds, kindOf(root)) {
				s.FirewallAt = patch.position(spotOf(root))
			}
			eachScalar(document, nil, func(keys []string, value *yaml.Node) {
				if len(keys) > 0 && slices.Contains(settingKeys, keys[len(keys)-1]) {
					s.Patched[value.Value] = patch.position(spotOf(value))
				}
			})
		}
	}
	for _, warning := range rendered.Warnings {
		if warning = r.explainFiles(provider, r.explainExtensions(warning)); warning != "" {
			s.Warnings = append(s.Warnings, &Error{Position: r.warningPosition(warning), Message: warning})
		}
	}
	return s
}

// warningPosition finds the field or document that a warning names.
func (r *renderer) warningPosition(warning string) schema.Position {
	first, _, _ := strings.Cut(warning, " ")
	for _, patch := range slices.Backward(r.applied) {
		for _, document := range patch.nodes {
			root := content(document)
			if key, _ := locate(root, strings.Split(strings.Trim(first, "."), ".")); key != nil {
				return patch.position(spotOf(key))
			}
			if id := yamlID(root); id != "" && strings.Contains(warning, id) {
				return patch.position(spotOf(root))
			}
		}
	}
	return positionOf(r.cluster.Source, "spec.patches")
}
