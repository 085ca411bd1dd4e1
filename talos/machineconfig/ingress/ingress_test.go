package ingress_test

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/siderolabs/talos/pkg/machinery/config/configloader"
	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/talos/machineconfig/addressing"
	"ichor.maesh.dev/talos/machineconfig/ingress"
)

const block = "---\n{apiVersion: v1alpha1, kind: NetworkDefaultActionConfig, ingress: block}\n"

// open returns a rule for ports such as "tcp 2379-2380", with ingress entries or plain subnets.
func open(ports string, sources ...string) string {
	protocol, list, _ := strings.Cut(ports, " ")
	for n, source := range sources {
		if !strings.HasPrefix(source, "{") {
			sources[n] = fmt.Sprintf("{subnet: %q}", source)
		}
	}
	entries := strings.Join(sources, ", ")
	return fmt.Sprintf("---\n{apiVersion: v1alpha1, kind: NetworkRuleConfig, name: %q, portSelector: {ports: [%s], protocol: %s}, ingress: [%s]}\n",
		ports+entries, list, protocol, entries)
}

func host(t *testing.T, role, documents string) ingress.Host {
	t.Helper()
	config, err := configloader.NewFromBytes([]byte("{version: v1alpha1, machine: {type: " + role + "}, cluster: {network: {cni: {name: flannel}, podSubnets: [10.244.0.0/16], serviceSubnets: [10.96.0.0/12]}}}\n" + documents))
	require.NoError(t, err)
	return ingress.HostOf(config)
}

// at returns addresses such as "10.0.0.11", or "eth0 10.0.0.11/24" if the link is known.
func at(texts ...string) (addresses []addressing.Address) {
	for _, text := range texts {
		if link, prefix, found := strings.Cut(text, " "); found {
			addresses = append(addresses, addressing.OnLink(link, netip.MustParsePrefix(prefix)))
		} else {
			addresses = append(addresses, addressing.At(netip.MustParseAddr(text)))
		}
	}
	return addresses
}

// cluster has three control planes from 10.0.0.11, and a worker at 10.0.0.21.
func cluster(controlPlane, worker ingress.Host) *ingress.Cluster {
	return ingress.NewCluster([]ingress.Machine{
		{Name: "cp-1", ControlPlane: true, Addresses: at("10.0.0.11"), Host: &controlPlane},
		{Name: "cp-2", ControlPlane: true, Addresses: at("10.0.0.12"), Host: &controlPlane},
		{Name: "cp-3", ControlPlane: true, Addresses: at("10.0.0.13"), Host: &controlPlane},
		{Name: "w-1", Addresses: at("10.0.0.21"), Host: &worker},
	})
}

const subnet, pods = "10.0.0.0/24", "10.244.0.0/16"

// The rules that Talos's guide recommends, apart from etcd's.
var (
	workerRules  = block + open("tcp 10250", subnet) + open("udp 4789", subnet) + open("tcp 50000", subnet)
	besidesEtcd  = workerRules + open("tcp 50001", subnet) + open("tcp 6443", "0.0.0.0/0", "::/0")
	recommended  = besidesEtcd + open("tcp 2379-2380", "10.0.0.11/32", "10.0.0.12/32", "10.0.0.13/32")
	withKubeSpan = block + open("udp 51820", subnet) + open("tcp 6443", pods) + "---\n{apiVersion: v1alpha1, kind: KubeSpanConfig, enabled: true}\n"
)

func TestClosed(t *testing.T) {
	for name, test := range map[string]struct{ rules, want string }{
		"no firewall":         {},
		"the recommended one": {rules: recommended},
		"only the peers":      {rules: besidesEtcd + open("tcp 2379-2380", "10.0.0.12/31")},
		"KubeSpan":            {rules: withKubeSpan},
		"no rule": {besidesEtcd, `closes TCP ports 2379 and 2380 (etcd) to cp-1, cp-2, cp-3; add the patch {apiVersion: v1alpha1, kind: NetworkRuleConfig, ` +
			`name: cluster-etcd, portSelector: {ports: [2379, 2380], protocol: tcp}, ingress: [{subnet: "10.0.0.11/32"}, {subnet: "10.0.0.12/32"}, {subnet: "10.0.0.13/32"}]}`},
		"another protocol": {besidesEtcd + open("tcp 2379", subnet) + open("udp 2380", subnet), "closes TCP port 2380 (etcd) to cp-1, cp-2, cp-3"},
		"an exception":     {besidesEtcd + open("tcp 2379-2380", "{subnet: 10.0.0.0/24, except: 10.0.0.13/32}"), "(etcd) to cp-3;"},
		"another family":   {besidesEtcd + open("tcp 2379-2380", "::/0"), "(etcd) to cp-1, cp-2, cp-3;"},
		"accepting":        {rules: open("tcp 50001", subnet)},
		"accepting, with two rules": {open("tcp 50001", subnet) + open("tcp 50001", "192.0.2.0/24"),
			`closes TCP port 50001 (trustd) to w-1; add {subnet: "10.0.0.21/32"} to the ingress of each NetworkRuleConfig that selects it`},
	} {
		t.Run(name, func(t *testing.T) {
			controlPlane, worker := host(t, "controlplane", test.rules), host(t, "worker", workerRules)
			if test.rules == withKubeSpan {
				worker = host(t, "worker", withKubeSpan)
			}
			c := cluster(controlPlane, worker)
			require.Empty(t, c.Closed("w-1", worker))
			closed := c.Closed("cp-1", controlPlane)
			if test.want == "" {
				require.Empty(t, closed)
				return
			}
			require.Len(t, closed, 1)
			require.Contains(t, closed[0].String(), test.want)
		})
	}
}

func TestCloses_OmitsWhatWasClosedAlready(t *testing.T) {
	before := host(t, "controlplane", besidesEtcd)
	after := host(t, "controlplane", strings.Replace(besidesEtcd, "[50001]", "[50002]", 1))
	closes := cluster(before, ingress.Host{}).Closes("cp-1", before, after)
	require.Len(t, closes, 1)
	require.Equal(t, ingress.Trustd, closes[0].Service)
}

func TestClosed_UnknownAddressNeedsOnlySomeRule(t *testing.T) {
	c := ingress.NewCluster([]ingress.Machine{{Name: "cp-1", ControlPlane: true}, {Name: "cp-2", ControlPlane: true}})
	require.Empty(t, c.Closed("cp-1", host(t, "controlplane", recommended)))
	require.Equal(t, "closes TCP ports 2379 and 2380 (etcd) to cp-1, cp-2; add a NetworkRuleConfig that admits the addresses from which they connect",
		ingress.Describe(c.Closed("cp-1", host(t, "controlplane", besidesEtcd))))
}

func TestClosed_ManySourcesGetOneSubnet(t *testing.T) {
	advice := func(network string) string {
		machines := []ingress.Machine{{Name: "cp-1", ControlPlane: true, Addresses: at(network + "11")}}
		for n := range 10 {
			machines = append(machines, ingress.Machine{Name: fmt.Sprint("w-", n), Addresses: at(fmt.Sprint(network, 20+n))})
		}
		return ingress.NewCluster(machines).Closed("cp-1", host(t, "controlplane", block))[0].String()
	}
	require.Contains(t, advice("10.0.0."), `ingress: [{subnet: "10.0.0.16/28"}]`)
	require.NotContains(t, advice("203.0.113."), "subnet:", "a public subnet would admit strangers")
}

func TestClosed_RuleHasEveryPortOfItsService(t *testing.T) {
	controlPlane := host(t, "controlplane", besidesEtcd+open("tcp 2379", subnet))
	closed := cluster(controlPlane, ingress.Host{}).Closed("cp-1", controlPlane)
	require.Regexp(t, `closes TCP port 2380 .*ports: \[2379, 2380\]`, closed[0].String())
}

func TestClosed_RuleHasTheSourceOfEveryClient(t *testing.T) {
	c := ingress.NewCluster([]ingress.Machine{
		{Name: "cp-1", ControlPlane: true, Addresses: at("eth0 10.0.0.11/24")},
		{Name: "w-1", Addresses: at("10.0.0.21")},
		{Name: "w-2", Addresses: at("10.9.0.1", "10.0.0.22")},
	})
	closed := c.Closed("cp-1", host(t, "controlplane", block+open("tcp 50001", "10.0.0.21/32", "10.9.0.1/32")))
	require.Regexp(t, `\(trustd\) to w-2; .*ingress: \[{subnet: "10.0.0.21/32"}, {subnet: "10.0.0.22/32"}\]`, closed[0].String())
}

func TestShutOut(t *testing.T) {
	controlPlane := host(t, "controlplane", besidesEtcd+open("tcp 2379-2380", "10.0.0.12/31"))
	const text = "the firewall of cp-2 closes TCP ports 2379 and 2380 (etcd) to it"
	require.Equal(t, map[string]ingress.Exclusion{"cp-1": {Selected: text, Outright: text}}, cluster(controlPlane, ingress.Host{}).ShutOut())
}
