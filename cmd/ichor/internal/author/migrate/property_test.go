package migrate

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v4"

	"ichor.maesh.dev/internal/yaml/yamlnode"
	"ichor.maesh.dev/talos/machineconfig/moves"
)

// sample is an old field with a value, and where a control plane's config must have it afterwards.
// @ stands for a random number. An empty want is the value, and ~ is absent and * is anything.
type sample struct{ field, value, at, want string }

const (
	flags     = "{flag-@: '@'}"
	resources = "{requests: {cpu: @m}}"
	volumes   = "[{hostPath: /var/@, mountPath: /@}]"
	deleted   = "{$patch: delete}"
)

// samples is written from Talos's reference, and must not be derived from the table that it tests.
var samples = []sample{
	{"machine.kubelet.image", "r.example/@/kubelet:v1.36.2", "KubeletConfig.image", ""},
	{"machine.kubelet.clusterDNS", "[10.96.0.@]", "KubeletConfig.clusterDNS", ""},
	{"machine.kubelet.extraArgs", flags, "KubeletConfig.extraArgs", ""},
	{"machine.kubelet.extraConfig", "{maxPods: @}", "KubeletConfig.config", ""},
	{"machine.kubelet.defaultRuntimeSeccompProfileEnabled", "false", "KubeletConfig.defaultRuntimeSeccompProfileEnabled", ""},
	{"machine.kubelet.disableManifestsDirectory", "true", "machine.kubelet", "~"},
	{"machine.kubelet.disableManifestsDirectory", deleted, "machine.kubelet.disableManifestsDirectory", "false"},
	{"machine.kubelet.credentialProviderConfig", "{providers: [{name: p@}]}", "KubeCredentialProviderConfig.configuration", ""},
	{"machine.kubelet.nodeIP", "{validSubnets: [10.@.0.0/16]}", "KubeNodeConfig.nodeIP", ""},
	{"machine.kubelet.registerWithFQDN", "true", "KubeNodeConfig.registerWithFQDN", ""},
	{"machine.kubelet.skipNodeRegistration", "true", "KubeNodeConfig.skipNodeRegistration", ""},
	{"machine.kubelet.extraMounts", "[{destination: /var/@, type: bind, source: /var/@, options: [bind]}]", "machine.kubelet.extraMounts", ""},
	{"machine.nodeLabels.rack", "r@", "KubeNodeConfig.labels.rack", ""},
	{"machine.nodeAnnotations.owner", "o@", "KubeNodeConfig.annotations.owner", ""},
	{"machine.nodeTaints.gpu", "g@:PreferNoSchedule", "KubeNodeConfig.taints.gpu", ""},
	{"machine.install.grubUseUKICmdline", deleted, "machine.install.grubUseUKICmdline", "false"},
	{"machine.install.diskSelector", "{serial: s@}", "machine.install.diskSelector", ""},
	{"machine", "{network: {hostname: host@}, features: {stableHostname: false}}", "HostnameConfig.hostname", "host@"},
	{"machine.network.nameservers", "[10.0.0.@]", "ResolverConfig.nameservers", "[{address: 10.0.0.@}]"},
	{"machine.network.searchDomains", "[d@.example]", "ResolverConfig.searchDomains.domains", ""},
	{"machine.network.disableSearchDomain", "true", "ResolverConfig.searchDomains.disableDefault", ""},
	{"machine.features.hostDNS.resolveMemberNames", "true", "ResolverConfig.hostDNS.resolveMemberNames", ""},
	{"machine.features.kubePrism", deleted, "KubePrismConfig", "~"},
	{"machine.features.kubePrism", "{enabled: false, port: 7@}", "KubePrismConfig", "~"},
	{"machine.features.kubePrism", "{port: 7@}", "KubePrismConfig.port", "7@"},
	{"machine.controlPlane.controllerManager.disabled", "true", "KubeControllerManagerConfig.enabled", "false"},
	{"machine.controlPlane.scheduler.disabled", "true", "KubeSchedulerConfig.enabled", "false"},
	{"machine.sysctls", "{a: '@'}", "machine.sysctls", ""},
	{"cluster.allowSchedulingOnControlPlanes", "false", "KubeNodeConfig.taints", "*"},
	{"cluster.allowSchedulingOnMasters", "true", "cluster.allowSchedulingOnMasters", "~"},
	{"cluster.clusterName", "c@", "KubeClusterConfig.clusterName", ""},
	{"cluster.controlPlane.endpoint", "https://k@.example:6443", "KubeServiceAccountConfig.issuer.issuerURL", ""},
	{"cluster.controlPlane.localAPIServerPort", "6@", "KubeAPIServerConfig.apiPort", ""},
	{"cluster.network.dnsDomain", "d@.local", "KubeNetworkConfig.dnsDomain", ""},
	{"cluster.network.podSubnets", "[10.@.0.0/16]", "KubeNetworkConfig.podSubnets", ""},
	{"cluster.network.serviceSubnets", "[172.16.@.0/24]", "KubeNetworkConfig.serviceSubnets", ""},
	{"cluster.network.cni", "{name: none}", "KubeFlannelCNIConfig", "~"},
	{"cluster.network.cni", "{name: custom, urls: [https://e.example/@]}", "cluster.extraManifests", "[https://e.example/@]"},
	{"cluster.network.cni", "{name: flannel, flannel: {extraArgs: [--iface=eth@]}}", "KubeFlannelCNIConfig.extraArgs", "[--iface=eth@]"},
	{"cluster.network.cni", "{name: flannel, flannel: {kubeNetworkPoliciesEnabled: true}}", "KubeFlannelCNIConfig.kubeNetworkPoliciesEnabled", "true"},
	{"cluster.apiServer.image", "r.example/@/api:v1.36.2", "KubeAPIServerConfig.image", ""},
	{"cluster.apiServer.extraArgs.event-ttl", "@h", "KubeAPIServerConfig.extraArgs.event-ttl", ""},
	{"cluster.apiServer.extraArgs.oidc-client-id", "c@", "cluster.apiServer.extraArgs.oidc-client-id", ""},
	{"cluster.apiServer.env", "{A: a@}", "KubeAPIServerConfig.env", ""},
	{"cluster.apiServer.resources", resources, "KubeAPIServerConfig.resources", ""},
	{"cluster.apiServer.certSANs", "[s@.example]", "KubeAPIServerConfig.certExtraSANs", ""},
	{"cluster.apiServer.disablePodSecurityPolicy", "true", "cluster.apiServer", "~"},
	{"cluster.apiServer.admissionControl", deleted, "KubeAdmissionControlConfig/PodSecurity", "~"},
	{"cluster.apiServer.admissionControl", "[{name: PodSecurity, $patch: delete}]", "KubeAdmissionControlConfig/PodSecurity", "~"},
	{"cluster.apiServer.admissionControl", "[{name: PodSecurity, configuration: {exemptions: {namespaces: [n@]}}}]",
		"KubeAdmissionControlConfig/PodSecurity.configuration.exemptions.namespaces", "[kube-system, n@]"},
	{"cluster.apiServer.auditPolicy", "{rules: [{level: Request, users: [u@]}]}", "KubeAuditPolicyConfig.configuration", ""},
	{"cluster.apiServer.authorizationConfig", "[{type: Webhook, name: hook, webhook: {timeout: @s}}]", "KubeAuthorizerConfig/hook.webhook", "{timeout: @s}"},
	{"cluster.controllerManager.image", "r.example/@/manager:v1.36.2", "KubeControllerManagerConfig.image", ""},
	{"cluster.controllerManager.extraArgs", flags, "KubeControllerManagerConfig.extraArgs", ""},
	{"cluster.controllerManager.env", "{A: a@}", "KubeControllerManagerConfig.env", ""},
	{"cluster.controllerManager.resources", resources, "KubeControllerManagerConfig.resources", ""},
	{"cluster.controllerManager.extraVolumes", volumes, "cluster.controllerManager.extraVolumes", ""},
	{"cluster.scheduler.image", "r.example/@/scheduler:v1.36.2", "KubeSchedulerConfig.image", ""},
	{"cluster.scheduler.extraArgs", flags, "KubeSchedulerConfig.extraArgs", ""},
	{"cluster.scheduler.env", "{A: a@}", "KubeSchedulerConfig.env", ""},
	{"cluster.scheduler.resources", resources, "KubeSchedulerConfig.resources", ""},
	{"cluster.scheduler.config", "{parallelism: @}", "KubeSchedulerConfig.config", ""},
	{"cluster.scheduler.extraVolumes", volumes, "cluster.scheduler.extraVolumes", ""},
	{"cluster.proxy.disabled", "true", "KubeProxyConfig.enabled", "false"},
	{"cluster.proxy.image", "r.example/@/proxy:v1.36.2", "KubeProxyConfig.image", ""},
	{"cluster.proxy.mode", "ipvs", "KubeProxyConfig.mode", ""},
	{"cluster.proxy.extraArgs", flags, "cluster.proxy.extraArgs", ""},
	{"cluster.coreDNS.disabled", "true", "KubeCoreDNSConfig.enabled", "false"},
	{"cluster.coreDNS.image", "r.example/@/coredns:v1.14.2", "KubeCoreDNSConfig.image", ""},
	{"cluster.discovery", deleted, "DiscoveryServiceConfig/default", "~"},
	{"cluster.discovery", "{registries: {kubernetes: {disabled: false}}}", "cluster.discovery.registries.kubernetes.disabled", "false"},
}

// keptSection returns the section that a sample forces to keep its old form, or "".
func (s sample) keptSection() string {
	if path := strings.Split(s.at, "."); s.want != "~" && len(path) > 2 && (path[0] == "machine" || path[0] == "cluster") {
		return path[0] + "." + path[1]
	}
	return ""
}

// declare returns a fleet that has each sample in a patch of a random shape and scope.
func declare(random *rand.Rand, chosen []sample) files {
	// Only the contracts before v1.12 accept the old fields for the hostname.
	contract := "v1.13"
	if slices.ContainsFunc(chosen, func(s sample) bool { return strings.HasPrefix(s.at, "HostnameConfig") }) {
		contract = "v1.11"
	}
	f, lists, values := newFleet(contract, "").replace("cp-1.yaml", "  hostname: cp-1\n", "").replace("w-1.yaml", "  hostname: w-1\n", ""), map[string]string{}, ""
	for n, s := range chosen {
		scope := []string{"all", "controlPlane", "machine"}[random.IntN(3)]
		if strings.Contains(s.value, "$patch") && strings.HasPrefix(s.field, "cluster.apiServer") {
			scope = "controlPlane" // Workers have nothing to delete.
		}
		if strings.HasPrefix(s.field, "machine.nodeTaints") {
			scope = "controlPlane" // Workers may not taint their Nodes.
		}
		value, item := s.value, "    - expand: true\n      "
		if s.want == "" && s.keptSection() == "" && random.IntN(3) == 0 {
			values += fmt.Sprintf("    v%d: %s\n", n, value)
			value = fmt.Sprintf("${{ values.v%d }}", n)
		}
		text, path := "", strings.Split(s.field, ".")
		for depth, name := range path {
			text += fmt.Sprintf("\n%s# above %d.%d\n%[1]s%[4]s:", strings.Repeat("  ", depth), n, depth, name)
		}
		text += fmt.Sprintf(" %s # beside %d.", value, n)
		switch name := fmt.Sprintf("p%d.yaml", n); random.IntN(3) {
		case 0:
			f[name], item = text, item+"file: "+name
		case 1:
			f[name+".age"], item = key.Encrypt(text), item+"file: "+name+".age"
		default:
			item += "inline:" + strings.ReplaceAll(text, "\n", "\n        ")
		}
		lists[scope] += item + "\n"
	}
	f["cluster.yaml"] += "  values:\n    unused: 0\n" + values + "  patches:\n    worker: []\n"
	for _, scope := range []string{"all", "controlPlane"} {
		if lists[scope] != "" {
			f["cluster.yaml"] += "    " + scope + ":\n" + lists[scope]
		}
	}
	if lists["machine"] != "" {
		f["cp-1.yaml"] += "  patches:\n" + lists["machine"]
	}
	return f
}

// findAgain migrates a fleet with the samples, and looks for each value, comment and expression.
func findAgain(t *testing.T, random *rand.Rand, chosen []sample) error {
	kept := map[string]bool{}
	chosen = slices.Clone(chosen)
	for n, s := range chosen {
		number := strconv.Itoa(100 + random.IntN(150))
		chosen[n].value, chosen[n].want = strings.ReplaceAll(s.value, "@", number), strings.ReplaceAll(s.want, "@", number)
		kept[s.keptSection()] = true
	}
	f := declare(random, chosen)
	all := func() (text string) {
		for name := range f {
			text += f.plain(t, name)
		}
		return text
	}
	before := all()
	if _, err := f.migrate(t); err != nil {
		return err
	}
	after, fleet := all(), f.load(t)
	configs, err := renderAll(fleet)
	require.NoError(t, err)
	text, err := configs["cp-1"].Bytes()
	require.NoError(t, err)
	documents, err := parse(text)
	require.NoError(t, err)
	for n, s := range chosen {
		for _, part := range []string{"# above %d.0", "# above %d.1", "# beside %d.", "values.v%d "} {
			if part = fmt.Sprintf(part, n); strings.Contains(before, part) && !strings.Contains(strings.ReplaceAll(after, ")", " "), part) {
				return fmt.Errorf("%s lost %q", s.field, part)
			}
		}
		at, want := s.at, s.want
		for _, section := range moves.Sections {
			if kind, _, _ := strings.Cut(s.at, "."); kept[section.Path] && (slices.Contains(section.Kinds, kind) || s.at == section.Path) {
				at, want = s.field, map[bool]string{true: "*"}[s.want == "~"]
			}
		}
		if got := valueAt(t, documents, at); want == "*" && at != s.at {
			continue // The setting has no effect in either form.
		} else if want == "*" && got == nil || want != "*" && !reflect.DeepEqual(got, decoded(t, want, s.value)) {
			return fmt.Errorf("%s: %s became %s: %v", s.field, s.value, at, got)
		}
	}
	return nil
}

func decoded(t *testing.T, text, otherwise string) (value any) {
	if text == "" {
		text = otherwise
	}
	require.NoError(t, yaml.Unmarshal([]byte(text), &value))
	return value
}

func valueAt(t *testing.T, documents []*yaml.Node, field string) (value any) {
	id, path := "", strings.Split(field, ".")
	if field[0] < 'a' {
		id, path = path[0], path[1:]
	}
	for _, d := range documents {
		root := d.Content[0]
		if node := yamlnode.Child(root, path...); node != nil && strings.TrimSuffix(yamlnode.Text(root, "kind")+"/"+yamlnode.Text(root, "name"), "/") == id {
			require.NoError(t, node.Decode(&value))
		}
	}
	return value
}

// exclusive reports whether two samples cannot be in one valid config.
func exclusive(a, b sample) bool {
	// The hostname needs contract v1.11, which has other defaults for these fields.
	changed := func(s sample) bool {
		return strings.HasSuffix(s.field, "grubUseUKICmdline") || strings.HasSuffix(s.field, "certSANs")
	}
	return a.field == b.field || a.field == "machine" && changed(b) || b.field == "machine" && changed(a)
}

func TestLong_Prepare_FindsRandomSettingsAgain(t *testing.T) {
	used := map[sample]bool{}
	for seed := range uint64(40) {
		random := rand.New(rand.NewPCG(seed, 14))
		var chosen []sample
		for _, n := range random.Perm(len(samples))[:15] {
			if s := samples[n]; !slices.ContainsFunc(chosen, func(other sample) bool { return exclusive(s, other) }) {
				chosen, used[s] = append(chosen, s), true
			}
		}
		require.NoError(t, findAgain(t, random, chosen), "seed %d", seed)
	}
	require.Len(t, used, len(samples), "some samples were never chosen")
}

func TestLong_Prepare_NeedsEveryRowOfTheTable(t *testing.T) {
	table := moves.Table
	t.Cleanup(func() { moves.Table = table })
	for n, row := range table {
		if !row.MadeBy("v1.14") {
			continue // TestPrepare_ToContract115 has each of these.
		}
		noticed := slices.ContainsFunc(samples, func(s sample) bool {
			if !strings.HasPrefix(row.From, s.field) && !strings.HasPrefix(s.field, row.From) || s.field == "machine" && s.at != row.To {
				return false
			}
			moves.Table = table
			require.NoError(t, findAgain(t, rand.New(rand.NewPCG(1, 14)), []sample{s}))
			moves.Table = slices.Delete(slices.Clone(table), n, n+1)
			return findAgain(t, rand.New(rand.NewPCG(1, 14)), []sample{s}) != nil
		})
		require.True(t, noticed, "no sample fails without %s", row.From)
	}
}
