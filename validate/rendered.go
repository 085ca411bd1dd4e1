package validate

import (
	"cmp"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos/machineconfig/installation/imagename"
	"ichor.maesh.dev/talos/machineconfig/talosrelease"
	"ichor.maesh.dev/talos/render"
)

// Rules about patches and rendered configs.
const (
	ruleUnquotedValue     = "unquoted-value"
	ruleUnfilledVariable  = "unfilled-variable"
	ruleDocumentVersion   = "document-version"
	ruleTalosWarning      = "talos-warning"
	ruleEndpointPort      = "endpoint-port"
	ruleComponentImage    = "component-image"
	rulePinnedImage       = "pinned-image"
	ruleRemoval           = "kubernetes-removal"
	ruleReservedFlag      = "reserved-flag"
	ruleComponentSettings = "component-settings"
	ruleIdleDeletion      = "idle-deletion"
)

// renderedMachine applies the rules to what patches make of a spec. The CEL rules of the same
// names check the spec itself.
type renderedMachine struct {
	*render.Settings
	cluster *schema.TalosCluster
	machine *schema.TalosMachine
	groups  *findingGroups
}

func (r renderedMachine) check(dead deadSet) {
	r.add(ruleTalosWarning, Warning, r.Warnings)
	r.add(RuleMachineFiles, Warning, r.RepeatedFiles)
	r.add(ruleRemoval, Error, r.Removed)
	r.add(ruleRemoval, Warning, r.Unchecked)
	r.add(ruleReservedFlag, Error, r.Reserved)
	r.add(ruleDocumentVersion, Error, r.TooNew)
	r.add(ruleComponentSettings, Error, r.Refused)
	r.add(ruleIdleDeletion, Error, r.IdleDeletions)
	if len(r.Unparsable) > 0 && talosrelease.IsUntested(r.TalosVersion) { // Its kubelet may have newer settings.
		r.add(ruleComponentSettings, Warning, r.Unparsable)
	} else {
		r.add(ruleComponentSettings, Error, r.Unparsable)
	}
	r.checkEndpointPort()
	r.checkSingleEndpoint()
	r.checkAddressFamily()
	r.checkNetworkSizes()
	r.checkInstallerName()
	r.checkInheritedSchematic()
	if len(r.Patched) > 0 {
		r.checkNetworks()
		r.checkVersions(dead)
	}
}

func (r renderedMachine) add(rule string, severity Severity, found []*render.Error) {
	for _, one := range found {
		r.groups.add(r.machine, rule, severity, one.Position, one.Message)
	}
}

// report adds a finding if a patch sets one of the values.
func (r renderedMachine) report(rule string, severity Severity, values []string, format string, args ...any) {
	for _, value := range values {
		if at, patched := r.Patched[value]; patched {
			for n := range args {
				if _, isComponent := args[n].(render.Component); !isComponent {
					args[n] = r.Redact(fmt.Sprint(args[n]))
				}
			}
			r.groups.add(r.machine, rule, severity, at, fmt.Sprintf(format, args...))
			return
		}
	}
}

func (r renderedMachine) checkNetworks() {
	all := slices.Concat(r.PodSubnets, r.ServiceSubnets)
	_, accepted := r.cluster.Metadata.Annotations[schema.AnnotationNetworksOverlap]
	if pair := overlapping(all); pair != nil && !accepted {
		r.report("networks", Error, pair, "the networks %s and %s overlap; give pods and services separate networks", pair[0], pair[1])
	}
	for _, subnets := range [][]string{r.PodSubnets, r.ServiceSubnets} {
		if len(subnets) > 2 || len(subnets) == 2 && strings.Contains(subnets[0], ":") == strings.Contains(subnets[1], ":") {
			r.report("networks", Error, subnets, "Kubernetes accepts one IPv4 and one IPv6 network, but the patch sets %s", strings.Join(subnets, ", "))
		}
	}
	const inside = " is in the pod or service network %s; change it or, until etcd has started, the network"
	if network := networkOf(hostOf(r.machine.Spec.Endpoint), all); network != "" {
		r.report("address-in-network", Warning, []string{network}, "the machine's address"+inside, network)
	}
	if network := networkOf(hostOf(r.Endpoint), all); network != "" {
		r.report("address-in-network", Warning, []string{network, r.Endpoint}, "the cluster's endpoint"+inside, network)
	}
}

func (r renderedMachine) checkVersions(dead deadSet) {
	spec, version, installer := r.cluster.Spec, r.TalosVersion, []string{r.Images.Installer}
	const advice = "; declare versions in the spec, not in a patch"
	overridden := version != spec.Target(r.machine.Spec).Version
	if overridden {
		if !strings.HasPrefix(version, "v1.") || minorVersion(version) > minorVersion(talosrelease.Newest) {
			r.report("talos-version", Error, installer, "the patch installs Talos %s, which this ichor does not support"+advice, version)
			return
		}
		if !talosrelease.AtLeast(version, spec.ContractVersion()) {
			r.report("contract-version", Error, installer, "the patch installs Talos %s, which is older than the contract %s"+advice, version, spec.ContractVersion())
		}
		if skew := minorVersion(version) - minorVersion(spec.TalosVersion); max(skew, -skew) > 1 {
			r.report("talos-skew", Error, installer, "the patch installs Talos %s, more than one minor version from talosVersion"+advice, version)
		} else if !dead.has(r, "spec.talosVersion") {
			r.report(rulePinnedImage, Warning, installer, "the patch pins the installer at %s, so talosVersion %s has no effect"+advice, version, spec.Target(r.machine.Spec).Version)
		}
	}
	for _, component := range []render.Component{render.Kubelet, render.APIServer, render.ControllerManager, render.Scheduler, render.Proxy} {
		image := r.Images.Of(component)
		release := imagename.ReleaseOf(image)
		if image != "" && release == "" { // It is no error, because a running machine keeps its tag.
			r.report(rulePinnedImage, Warning, []string{image}, "the patch sets the image of %s without a version, so it does not follow kubernetesVersion, "+
				"and Talos refuses it in a first config; tag it %s, or remove it and use a registry mirror (docs/upgrades.md#a-private-registry)", component, spec.KubernetesVersion)
		}
		if release != "" && (overridden || release != spec.KubernetesVersion) &&
			talosrelease.CheckKubernetes(version, strings.TrimPrefix(release, "v")) != nil {
			r.report("kubernetes-version", Error, []string{image, r.Images.Installer}, "Talos v1.%v does not support %s %s"+advice, minorVersion(version), component, release)
			return
		}
		if release != "" && release != spec.KubernetesVersion && !dead.has(r, "spec.kubernetesVersion") {
			r.report(rulePinnedImage, Warning, []string{image}, "the patch pins %s at %s, but kubernetesVersion is %s; "+
				"remove the image from the patch, or update it with each upgrade, which stops before it would break the version skew policy", component, release, spec.KubernetesVersion)
		}
	}
}

func minorVersion(version string) (minor int) {
	_, _ = fmt.Sscanf(version, "v1.%d", &minor)
	return minor
}

// checkEndpointPort finds a forgotten port on an address that no load balancer serves.
func (r renderedMachine) checkEndpointPort() {
	if r.APIPort == 0 || r.APIPort == 443 {
		return
	}
	endpoint, err := url.Parse(r.Endpoint)
	if err != nil || cmp.Or(endpoint.Port(), "443") != "443" {
		return
	}
	if host := hostOf(r.Endpoint); host == hostOf(r.machine.Spec.Endpoint) || slices.Contains(r.VirtualIPs, host) {
		r.groups.add(r.machine, ruleEndpointPort, Warning, cmp.Or(r.Patched[r.Endpoint], r.cluster.Source.At("spec.endpoint")),
			fmt.Sprintf("the cluster's endpoint uses port 443 of a control plane, whose API server listens on %d; write https://%s:%[1]d",
				r.APIPort, r.Redact(strings.TrimSuffix(endpoint.Host, ":443"))))
	}
}

// nodeName returns the name of the machine's Kubernetes Node, or "" if the config does not fix it.
func (r renderedMachine) nodeName() string {
	name := strings.ToLower(cmp.Or(r.machine.Spec.Hostname, r.Hostname))
	if !r.RegisterWithFQDN {
		name, _, _ = strings.Cut(name, ".")
	}
	return name
}

// checkNodeNames reports machines that would register as the same Node.
func checkNodeNames(machines []renderedMachine) {
	byName := map[key][]renderedMachine{}
	for _, r := range machines {
		if name := r.nodeName(); name != "" {
			k := key{r.cluster.Metadata.Name, name}
			byName[k] = append(byName[k], r)
		}
	}
	for _, r := range machines {
		same, declared := byName[key{r.cluster.Metadata.Name, r.nodeName()}], r.machine.Spec.Hostname
		// The CEL rule reports equal values of spec.hostname.
		if len(same) > 1 && (declared == "" || slices.ContainsFunc(same, func(other renderedMachine) bool { return other.machine.Spec.Hostname != declared })) {
			last := same[len(same)-1]
			r.groups.add(r.machine, "unique-hostname", Error, cmp.Or(last.Patched[last.Hostname], last.machine.Source.At("spec.hostname")),
				fmt.Sprintf("they would share the Kubernetes Node %q; give each its own hostname (only the first label counts, unless registerWithFQDN is set)", last.Redact(r.Redact(r.nodeName()))))
		}
	}
}
