package validate_test

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/secret/sealed"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/test/support/fleettest"
	"ichor.maesh.dev/validate"
)

// networkedFleet has cp-1, cp-2 and w-1. In its endpoint and its patch for each machine, # stands for the machine's number.
type networkedFleet struct {
	endpoint, patch, controlPlanePatch string
	// cluster has pairs of old and new texts in the cluster's file.
	cluster []string
	// rules maps the ports of each rule of the correct firewall to its subnets.
	rules map[string][]string
	// decoy is a network of the machines that none of these services uses.
	decoy string
}

func networkRule(ports string, subnets ...string) string {
	protocol, list, _ := strings.Cut(ports, " ")
	return fmt.Sprintf("---\n{apiVersion: v1alpha1, kind: NetworkRuleConfig, name: %s-%s, portSelector: {ports: [%s], protocol: %[1]s}, ingress: [{subnet: '%[4]s'}]}\n",
		protocol, list, list, strings.Join(subnets, "'}, {subnet: '"))
}

func (f networkedFleet) firewall(without string) string {
	text := "{apiVersion: v1alpha1, kind: NetworkDefaultActionConfig, ingress: block}\n"
	for _, ports := range slices.Sorted(maps.Keys(f.rules)) {
		if ports != without {
			text += networkRule(ports, f.rules[ports]...)
		}
	}
	return text
}

// files returns the fleet with a firewall. With a key, each machine's patch is encrypted.
func (f networkedFleet) files(firewall string, key *fleettest.Key) fstest.MapFS {
	cluster := strings.NewReplacer(f.cluster...).Replace(configsCluster)
	files := fstest.MapFS{"cluster.yaml": {Data: []byte(cluster)}, "patch.yaml": {Data: []byte(firewall)}}
	for n, name := range []string{"cp-1", "cp-2", "w-1"} {
		role, patches := "worker", []string{f.patch}
		if n < 2 {
			role, patches = "controlplane", append(patches, f.controlPlanePatch)
		}
		numbered := strings.NewReplacer("#", fmt.Sprint(11+n))
		machine := strings.NewReplacer("NAME.example.com", numbered.Replace(f.endpoint), "NAME", name, "ROLE", role, "3732", fmt.Sprint(3732+n)).Replace(configsMachine)
		var listed []string
		for i, patch := range slices.DeleteFunc(patches, func(patch string) bool { return patch == "" }) {
			file, text := fmt.Sprintf("%s-patch-%d.yaml", name, i), numbered.Replace(patch)
			if key != nil {
				text = key.Encrypt(text)
			}
			files[file] = &fstest.MapFile{Data: []byte(text)}
			listed = append(listed, "{file: "+file+"}")
		}
		files[name+".yaml"] = &fstest.MapFile{Data: []byte(machine + "  patches: [" + strings.Join(listed, ", ") + "]\n")}
	}
	return files
}

func loadedFleet(t *testing.T, files fstest.MapFS) *schema.Fleet {
	t.Helper()
	fleet, problems := schema.Load(files, []string{"."})
	require.Empty(t, problems)
	return fleet
}

// findings returns the messages of all findings for a firewall that the base has too.
func (f networkedFleet) findings(t *testing.T, firewall string, key *fleettest.Key) (messages []string) {
	t.Helper()
	fleet := loadedFleet(t, f.files(firewall, key))
	var identities *sealed.Identities
	if key != nil {
		identities = key.Identities
	}
	got, err := validate.RenderChange(fleet, fleet, identities, nil)
	require.NoError(t, err)
	for _, finding := range got.Findings {
		messages = append(messages, finding.Message)
	}
	return messages
}

func clusterRules(services string, flannel ...string) map[string][]string {
	return map[string][]string{"tcp 2379-2380": {services}, "tcp 50001": {services}, "tcp 6443": {services, fleettest.PodNetwork}, "tcp 10250": {services},
		"tcp 50000": {services}, "udp 4789": flannel}
}

const (
	leasedLink = "{apiVersion: v1alpha1, kind: DHCPv4Config, name: eth0}\n---\n"
	meshLink   = "{apiVersion: v1alpha1, kind: LinkConfig, name: eth1, addresses: [{address: 10.200.0.#/24}]}\n---\n"
	meshNodeIP = "machine: {kubelet: {nodeIP: {validSubnets: [10.200.0.0/24]}}}"
	meshEtcd   = "cluster: {etcd: {advertisedSubnets: [10.200.0.0/24]}, network: {cni: {name: flannel, flannel: {extraArgs: [--iface-can-reach=10.200.0.1]}}}}"
)

var networkedFleets = map[string]networkedFleet{
	"one network": {endpoint: "10.0.1.#", rules: clusterRules("10.0.1.0/24", "10.0.1.0/24"), decoy: "10.0.2.0/24"},
	"a mesh VPN": {endpoint: "100.64.0.#", patch: leasedLink + meshLink + meshNodeIP, controlPlanePatch: meshEtcd,
		rules: clusterRules("10.200.0.0/24", "10.200.0.0/24"), decoy: "100.64.0.0/10"},
	"a public and a private link": {endpoint: "203.0.113.#", controlPlanePatch: "cluster: {etcd: {advertisedSubnets: [10.200.0.0/24]}}",
		patch: "{apiVersion: v1alpha1, kind: LinkConfig, name: eth0, addresses: [{address: 203.0.113.#/24}], routes: [{gateway: 203.0.113.1}]}\n---\n" + meshLink + meshNodeIP,
		rules: clusterRules("10.200.0.0/24", "203.0.113.0/24"), decoy: "203.0.113.0/24"},
	"a private link with DHCP": {endpoint: "203.0.113.#", patch: meshNodeIP, controlPlanePatch: meshEtcd,
		rules: clusterRules("10.200.0.0/24", "10.200.0.0/24"), decoy: "203.0.113.0/24"},
	"dual stack": {endpoint: "10.0.1.#", cluster: []string{"  secrets:", "  network: {podSubnets: ['fd00:1::/56', 10.244.0.0/16], serviceSubnets: ['fd00:2::/112', 10.96.0.0/12]}\n  secrets:"},
		patch: "machine: {network: {interfaces: [{interface: eth0, addresses: [10.0.1.#/24, '2001:db8::#/64'], routes: [{gateway: 10.0.1.1}]}]}}",
		// The Nodes prefer the first service network's family, and etcd prefers IPv4.
		rules: map[string][]string{"tcp 2379-2380": {"10.0.1.0/24"}, "tcp 50001": {"2001:db8::/64"}, "tcp 6443": {"2001:db8::/64", "fd00:1::/56"}, "tcp 10250": {"2001:db8::/64"},
			"tcp 50000": {"10.0.1.0/24"}, "udp 4789": {"10.0.1.0/24", "2001:db8::/64"}}, decoy: "10.0.1.0/24"},
	"KubeSpan": {endpoint: "203.0.113.#", patch: "machine: {network: {kubespan: {enabled: true}}}", rules: map[string][]string{"udp 51820": {"0.0.0.0/0"}, "tcp 6443": {fleettest.PodNetwork}}, decoy: "172.16.0.0/12"},
}

var printedPatch = regexp.MustCompile(`add the patch (\{.*\})$`)

func TestFirewall_PrintedPatchRepairsEachMissingRule(t *testing.T) {
	for name, f := range networkedFleets {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			require.Empty(t, f.findings(t, f.firewall(""), nil))
			for ports, subnets := range f.rules {
				wrong := f.firewall(ports)
				// The clients of trustd and of the Talos API can use any network.
				if !strings.HasPrefix(ports, "tcp 5000") && !slices.Equal(subnets, []string{f.decoy}) {
					wrong += networkRule(ports, f.decoy)
				}
				findings := f.findings(t, wrong, nil)
				require.Len(t, findings, 1, ports)
				patch := printedPatch.FindStringSubmatch(findings[0])
				require.NotNil(t, patch, findings[0])
				require.Empty(t, f.findings(t, f.firewall(ports)+"---\n"+patch[1], nil), ports)
			}
		})
	}
}

func TestFirewall_PatchHasOnlyTheAddressesOfTheService(t *testing.T) {
	for name, want := range map[string]string{
		"a mesh VPN":                  `[{subnet: "10.200.0.11/32"}, {subnet: "10.200.0.12/32"}]`,
		"a public and a private link": `[{subnet: "10.200.0.11/32"}, {subnet: "10.200.0.12/32"}]`,
		"a private link with DHCP":    `[{subnet: "10.200.0.0/24"}]`,
		"dual stack":                  `[{subnet: "10.0.1.11/32"}, {subnet: "10.0.1.12/32"}]`,
	} {
		f := networkedFleets[name]
		require.Contains(t, f.findings(t, f.firewall("tcp 2379-2380"), nil)[0], "ingress: "+want, name)
	}
}

// The endpoints are only for operators, and the files do not show the addresses from DHCP.
func TestFirewall_PrintsNoPatchForAGuess(t *testing.T) {
	for name, f := range map[string]networkedFleet{
		"beside a static link": {endpoint: "192.0.2.#", patch: leasedLink + meshLink + meshNodeIP},
		"in a VPN":             {endpoint: "100.64.0.#"},
		"behind NAT":           {endpoint: "203.0.113.#", cluster: []string{"{disk:", "{image: factory.talos.dev/aws-installer/" + strings.Repeat("a", 64) + ", disk:"}},
		"a name":               {endpoint: "node-#.example.com"},
		"behind a router":      {endpoint: "203.0.113.#"},
		"far from the virtual IP": {endpoint: "10.147.17.#",
			controlPlanePatch: "{apiVersion: v1alpha1, kind: Layer2VIPConfig, name: 10.200.0.10, link: eth0}"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f.rules = clusterRules("10.200.0.0/24", "10.200.0.0/24")
			require.Empty(t, f.findings(t, f.firewall(""), nil))
			findings := f.findings(t, f.firewall("tcp 2379-2380"), nil)
			require.Len(t, findings, 1)
			require.Regexp(t, `\(etcd\) to cp-1, cp-2; add a NetworkRuleConfig that admits the addresses from which they connect$`, findings[0])
		})
	}
}

func TestFirewall_PrintsNoPatchForEndpointsOutsideAllRules(t *testing.T) {
	f := networkedFleet{endpoint: "10.147.17.#", rules: clusterRules("192.168.1.0/24", "192.168.1.0/24")}
	findings := strings.Join(f.findings(t, f.firewall(""), nil), "\n")
	require.Contains(t, findings, "admits the addresses from which they connect")
	require.NotContains(t, findings, "subnet:")
}

func TestFirewall_PatchReplacesNoRule(t *testing.T) {
	f := networkedFleet{endpoint: "192.168.1.#", rules: clusterRules("192.168.1.0/24", "192.168.1.0/24")}
	admins := strings.Replace(networkRule("tcp 6443", "203.0.113.0/24"), "tcp-6443", "cluster-api-server", 1)
	findings := f.findings(t, f.firewall("tcp 6443")+admins, nil)
	require.Len(t, findings, 1)
	require.Contains(t, findings[0], "name: cluster-api-server-2,")
}

func TestFirewall_ShowsNoAddressFromAnEncryptedPatch(t *testing.T) {
	f := networkedFleets["a mesh VPN"]
	findings := f.findings(t, f.firewall("tcp 2379-2380"), new(fleettest.NewKey()))
	require.Len(t, findings, 1)
	require.Contains(t, findings[0], "(etcd)")
	require.NotContains(t, findings[0], "subnet:")
}

func TestFirewall_PrintedPatchesEndWithNoFinding(t *testing.T) {
	for name, f := range networkedFleets {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			firewall := "{apiVersion: v1alpha1, kind: NetworkDefaultActionConfig, ingress: block}\n"
			for range 10 {
				findings := f.findings(t, firewall, nil)
				n := slices.IndexFunc(findings, printedPatch.MatchString)
				if n < 0 {
					require.Empty(t, findings)
					require.Contains(t, firewall, fleettest.PodNetwork)
					return
				}
				firewall += "---\n" + printedPatch.FindStringSubmatch(findings[n])[1] + "\n"
			}
			t.Fatal("the patches do not end:\n" + firewall)
		})
	}
}

func TestFirewall_MissingPatchOfOneMachineBlamesNoOther(t *testing.T) {
	f := networkedFleets["a public and a private link"]
	files := f.files(f.firewall(""), nil)
	delete(files, "cp-2-patch-0.yaml")
	got, err := validate.RenderConfigs(loadedFleet(t, files), nil)
	require.NoError(t, err)
	require.Empty(t, got.Findings)
}

func TestFirewall_ShowsNoPodNetworkFromAnEncryptedPatch(t *testing.T) {
	f := networkedFleets["one network"]
	f.patch = "cluster: {network: {podSubnets: [172.29.0.0/16]}}"
	findings := f.findings(t, f.firewall(""), new(fleettest.NewKey()))
	require.Len(t, findings, 1)
	require.Contains(t, findings[0], "to its own pods")
	require.NotContains(t, findings[0], "172.29")
}

func TestFirewall_RefusesOnlyTheChangeThatClosesAPort(t *testing.T) {
	f := networkedFleets["one network"]
	fleet := func(firewall, annotations string) *schema.Fleet {
		files := f.files(firewall, nil)
		for n, name := range []string{"cp-1.yaml", "cp-2.yaml", "w-1.yaml"} {
			files[name].Data = []byte(strings.Replace(string(files[name].Data), "3732", fmt.Sprintf("373%d\n  approved: true", n), 1))
		}
		files["cluster.yaml"].Data = []byte(strings.Replace(string(files["cluster.yaml"].Data), "{name: prod}", "{name: prod, annotations: {"+annotations+"}}", 1))
		return loadedFleet(t, files)
	}
	open, closed := f.firewall(""), strings.Replace(f.firewall(""), fleettest.PodNetwork, "192.0.2.0/24", 1)
	for name, test := range map[string]struct {
		old, proposed *schema.Fleet
		want          string
	}{
		"newly closed":   {fleet(open, ""), fleet(closed, ""), "error: firewall: .*to its own pods.*to apply it anyway"},
		"allowed":        {fleet(open, ""), fleet(closed, "ichor.maesh.dev/allow-change: lost-path"), `warning: firewall: .*\}$`},
		"closed already": {fleet(closed, ""), fleet(closed+"---\nmachine: {env: {A: b}}\n", ""), `warning: firewall: .*\}$`},
		"imported":       {&schema.Fleet{}, fleet(closed, ""), "warning: firewall"},
		"no base":        {nil, fleet(closed, ""), "warning: firewall: .*the agent refuses a change that closes it"},
	} {
		got, err := validate.RenderChange(test.old, test.proposed, nil, nil)
		require.NoError(t, err)
		require.Len(t, got.Findings, 1, name)
		require.Regexp(t, test.want, got.Findings[0].String(), name)
	}
}
