package ingress_test

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/siderolabs/talos/pkg/machinery/config/configloader"
	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/machineconfig/ingress"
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
	config, err := configloader.NewFromBytes([]byte("{version: v1alpha1, machine: {type: " + role + "}, cluster: {network: {cni: {name: flannel}}}}\n" + documents))
	require.NoError(t, err)
	return ingress.HostOf(config)
}

// cluster has three control planes from 10.0.0.11, and a worker at 10.0.0.21.
func cluster(controlPlane, worker ingress.Host) *ingress.Cluster {
	at := func(address string) []netip.Addr { return []netip.Addr{netip.MustParseAddr(address)} }
	return ingress.NewCluster([]ingress.Machine{
		{Name: "cp-1", ControlPlane: true, Addresses: at("10.0.0.11"), Host: &controlPlane},
		{Name: "cp-2", ControlPlane: true, Addresses: at("10.0.0.12"), Host: &controlPlane},
		{Name: "cp-3", ControlPlane: true, Addresses: at("10.0.0.13"), Host: &controlPlane},
		{Name: "w-1", Addresses: at("10.0.0.21"), Host: &worker},
	})
}

const subnet = "10.0.0.0/24"

// The rules that Talos's guide recommends, apart from etcd's.
var (
	workerRules  = block + open("tcp 10250", subnet) + open("udp 4789", subnet) + open("tcp 50000", subnet)
	besidesEtcd  = workerRules + open("tcp 50001", subnet) + open("tcp 6443", "0.0.0.0/0", "::/0")
	recommended  = besidesEtcd + open("tcp 2379-2380", "10.0.0.11/32", "10.0.0.12/32", "10.0.0.13/32")
	withKubeSpan = block + "---\n{apiVersion: v1alpha1, kind: KubeSpanConfig, enabled: true}\n"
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
	require.Contains(t, c.Closed("cp-1", host(t, "controlplane", besidesEtcd))[0].String(), "ingress: [{subnet: SUBNET}]")
}

func TestClosed_ManySourcesGetOneSubnet(t *testing.T) {
	var workers []ingress.Machine
	for n := range byte(10) {
		workers = append(workers, ingress.Machine{Name: fmt.Sprint("w-", n), Addresses: []netip.Addr{netip.AddrFrom4([4]byte{10, 0, 0, 20 + n})}})
	}
	closed := ingress.NewCluster(workers).Closed("cp-1", host(t, "controlplane", block))
	require.Contains(t, closed[0].String(), `ingress: [{subnet: "10.0.0.16/28"}]`)

	workers[0].Addresses = append(workers[0].Addresses, netip.MustParseAddr("203.0.113.5"))
	closed = ingress.NewCluster(workers).Closed("cp-1", host(t, "controlplane", block))
	require.Contains(t, closed[0].String(), `ingress: [{subnet: SUBNET}]`, "their common subnet is the whole Internet")
}

func TestClosed_RuleHasEveryPortOfItsService(t *testing.T) {
	controlPlane := host(t, "controlplane", besidesEtcd+open("tcp 2379", subnet))
	closed := cluster(controlPlane, ingress.Host{}).Closed("cp-1", controlPlane)
	require.Regexp(t, `closes TCP port 2380 .*ports: \[2379, 2380\]`, closed[0].String())
}

func TestClosed_RuleHasEveryAddressOfEveryClient(t *testing.T) {
	c := ingress.NewCluster([]ingress.Machine{
		{Name: "w-1", Addresses: []netip.Addr{netip.MustParseAddr("10.0.0.21")}},
		{Name: "w-2", Addresses: []netip.Addr{netip.MustParseAddr("10.9.0.1"), netip.MustParseAddr("10.0.0.22")}},
	})
	closed := c.Closed("cp-1", host(t, "controlplane", block+open("tcp 50001", "10.0.0.21/32")))
	require.Regexp(t, `\(trustd\) to w-2; .*"10.0.0.21/32".*"10.9.0.1/32".*"10.0.0.22/32"`, closed[0].String())
}

func TestShutOut(t *testing.T) {
	controlPlane := host(t, "controlplane", besidesEtcd+open("tcp 2379-2380", "10.0.0.12/31"))
	require.Equal(t, map[string]string{"cp-1": "the firewall of cp-2 closes TCP ports 2379 and 2380 (etcd) to it"}, cluster(controlPlane, ingress.Host{}).ShutOut())
}
