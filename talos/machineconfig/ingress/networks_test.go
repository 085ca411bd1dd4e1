package ingress_test

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/siderolabs/talos/pkg/machinery/config/configloader"
	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/talos/machineconfig/ingress"
)

// site is a running cluster of cp-1, cp-2 and w-1. In its addresses, N stands for a machine's number, and S
// for that of its subnet.
type site struct {
	addresses []string
	// external is the address that NAT gives a machine, or "".
	external string
	// machine, cluster and network are further fields of the config, and documents its further documents.
	machine, cluster, network, flannel, documents string
	// rules maps the ports of each rule of the correct firewall to the subnets that it admits.
	rules map[string][]string
	// decoy is a network of the machines that no service of the rules uses.
	decoy string
}

const singleStack = "podSubnets: [10.244.0.0/16], serviceSubnets: [10.96.0.0/12]"

func (s site) host(t *testing.T, role, firewall string) ingress.Host {
	t.Helper()
	if s.network == "" {
		s.network = singleStack
	}
	config, err := configloader.NewFromBytes(fmt.Appendf(nil,
		"{version: v1alpha1, machine: {type: %s, %s}, cluster: {network: {cni: {name: flannel, flannel: {extraArgs: [%s]}}, %s}, %s}}\n%s%s",
		role, s.machine, s.flannel, s.network, s.cluster, s.documents, firewall))
	require.NoError(t, err)
	return ingress.HostOf(config)
}

// machines have one firewall, and are to get another.
func (s site) machines(t *testing.T, active, next string) (all []ingress.Machine) {
	for n, role := range []string{"controlplane", "controlplane", "worker"} {
		numbered := strings.NewReplacer("N", fmt.Sprint(11+n), "S", fmt.Sprint(1+n))
		m := ingress.Machine{Name: []string{"cp-1", "cp-2", "w-1"}[n], ControlPlane: n < 2, Host: new(s.host(t, role, active)), Next: new(s.host(t, role, next))}
		for _, text := range s.addresses {
			m.Addresses = append(m.Addresses, at(numbered.Replace(text))...)
		}
		if s.external != "" {
			m.Addresses = append(m.Addresses, at(numbered.Replace(s.external))...)
			m.Addresses[len(m.Addresses)-1].External = true
		}
		m.Addresses = m.Host.Addressing.Observed(m.Addresses)
		all = append(all, m)
	}
	return all
}

// refusals returns the distinct needed closures of a change of all machines.
func (s site) refusals(t *testing.T, active, next string) (texts []string) {
	machines := s.machines(t, active, next)
	c := ingress.NewCluster(machines)
	for _, m := range machines {
		for _, closure := range ingress.Needed(c.Closes(m.Name, *m.Host, *m.Next)) {
			texts = append(texts, closure.String())
		}
	}
	return slices.Compact(texts)
}

func (s site) firewall(without string) string {
	text := block
	for ports, subnets := range s.rules {
		if ports != without {
			text += open(ports, slices.Clone(subnets)...)
		}
	}
	return text
}

func rulesFor(services string, flannel ...string) map[string][]string {
	return map[string][]string{"tcp 2379-2380": {services}, "tcp 50001": {services}, "tcp 6443": {services, pods}, "tcp 10250": {services}, "udp 4789": flannel}
}

func selecting(subnet string, s site) site {
	s.machine = "kubelet: {nodeIP: {validSubnets: [" + subnet + "]}}"
	s.cluster = "etcd: {advertisedSubnets: [" + subnet + "]}"
	return s
}

const kubeSpan = "---\n{apiVersion: v1alpha1, kind: KubeSpanConfig, enabled: true}\n"

var sites = map[string]site{
	"a VPN for operators": selecting("192.168.1.0/24", site{addresses: []string{"tailscale0 100.64.0.N/32", "eth0 192.168.1.N/24"},
		rules: rulesFor("192.168.1.0/24", "192.168.1.0/24"), decoy: "100.64.0.0/10"}),
	"a VPN whose address Talos prefers": {addresses: []string{"tailscale0 100.64.0.N/32", "eth0 192.168.1.N/24"},
		rules: rulesFor("100.64.0.0/10", "192.168.1.0/24")},
	"a mesh between sites": selecting("10.200.0.0/24", site{addresses: []string{"eth0 10.S.0.5/24", "wg0 10.200.0.N/32"}, flannel: "--iface=wg0",
		rules: rulesFor("10.200.0.0/24", "10.200.0.0/24"), decoy: "10.0.0.0/14"}),
	"a public and a private link": selecting("10.0.0.0/16", site{addresses: []string{"eth1 10.0.0.N/32", "eth0 203.0.113.N/32"}, flannel: "--iface-can-reach, 10.0.0.1",
		rules: rulesFor("10.0.0.0/16", "10.0.0.0/16"), decoy: "203.0.113.0/24"}),
	"a cloud with NAT": {addresses: []string{"eth0 10.0.S.N/24"}, external: "203.0.113.N",
		rules: rulesFor("10.0.0.0/16", "10.0.0.0/16"), decoy: "203.0.113.0/24"},
	"a load balancer's address": {addresses: []string{"eth0 10.0.S.N/24", "eth0 10.0.S.200/32"},
		rules: rulesFor("10.0.0.0/16", "10.0.1.11/32", "10.0.2.12/32", "10.0.3.13/32"), decoy: "10.0.1.200/32"},
	"the kubelet's flag": {addresses: []string{"eth0 10.0.0.N/24", "eth1 10.5.0.N/24"}, flannel: "--iface-regex=h1$",
		machine: "kubelet: {extraArgs: {node-ip: 10.5.0.11}}", cluster: "etcd: {advertisedSubnets: [10.0.0.0/8, '!10.0.0.0/24']}",
		rules: rulesFor("10.5.0.0/24", "10.5.0.0/24"), decoy: "10.0.0.0/24"},
	"dual stack": {addresses: []string{"eth0 10.0.0.N/24", "eth0 2001:db8::N/64"},
		network: "podSubnets: [10.244.0.0/16, 'fd00:1::/56'], serviceSubnets: [10.96.0.0/12, 'fd00:2::/112']",
		rules:   rulesFor("10.0.0.0/24", "10.0.0.0/24", "2001:db8::/64"), decoy: "2001:db8::/64"},
	"KubeSpan": {addresses: []string{"eth0 203.0.113.N/32", "kubespan fd7f:175a:b97c:5602::N/64"}, documents: kubeSpan,
		rules: map[string][]string{"udp 51820": {"203.0.113.0/24"}, "tcp 6443": {pods}}, decoy: "fd00::/8"},
}

var printedPatch = regexp.MustCompile(`add the patch (\{.*\})$`)

func TestCloses_OnSeveralNetworks(t *testing.T) {
	for name, s := range sites {
		t.Run(name, func(t *testing.T) {
			require.Empty(t, s.refusals(t, "", s.firewall("")))
			for ports := range s.rules {
				wrong := s.firewall(ports)
				if s.decoy != "" {
					wrong += open(ports, s.decoy)
				}
				refusals := s.refusals(t, s.firewall(""), wrong)
				require.Len(t, refusals, 1, ports)
				require.Regexp(t, "^closes ", refusals[0])
				patch := printedPatch.FindStringSubmatch(refusals[0])
				require.NotNil(t, patch, refusals[0])
				require.Empty(t, s.refusals(t, s.firewall(""), wrong+"---\n"+patch[1]), ports)
				require.Empty(t, s.refusals(t, wrong, wrong), "an unchanged firewall")
			}
		})
	}
}

func TestCloses_UnknownSourceIsNeitherOpenNorClosed(t *testing.T) {
	// Each machine has two routed networks of its own, and only its routes tell which one reaches the others.
	s := site{addresses: []string{"eth0 10.1.S.N/24", "eth1 10.2.S.N/24"}}
	first, second := open("tcp 2380", "10.1.0.0/16"), open("tcp 2380", "10.2.0.0/16")
	require.Regexp(t, `^may close TCP port 2380 \(etcd\) to cp-2, because Ichor cannot tell .*"10.1.2.12/32".*"10.2.2.12/32"`, s.refusals(t, "", first)[0])
	require.Contains(t, strings.Join(s.refusals(t, first, second), "\n"), "may close TCP port 2380 (etcd) to cp-2")
	require.Empty(t, s.refusals(t, first, first+open("tcp 9100", "10.1.0.0/16")), "the doubt is not new")
	require.Empty(t, s.refusals(t, "", open("tcp 2380", "10.1.0.0/16", "10.2.0.0/16")))

	machines := s.machines(t, first, first)
	c := ingress.NewCluster(machines)
	require.Empty(t, c.Closed("cp-1", *machines[0].Host))
	require.Empty(t, c.ShutOut())
}

func TestCloses_InheritedMistakeInOneFamilyExcusesNoOther(t *testing.T) {
	s := sites["dual stack"]
	neither := s.firewall("udp 4789")
	onlyIPv4 := neither + open("udp 4789", "10.0.0.0/24")
	require.Contains(t, strings.Join(s.refusals(t, onlyIPv4, neither), "\n"), "closes UDP port 4789 (Flannel)")
	require.Empty(t, s.refusals(t, onlyIPv4, onlyIPv4))
	require.Empty(t, s.refusals(t, neither, onlyIPv4))
}

// The source is only inferred, so a rule for another network may be the one that works.
func TestCloses_LastOpenNetwork(t *testing.T) {
	s := sites["a VPN for operators"]
	none := s.firewall("tcp 2379-2380")
	other := none + open("tcp 2379-2380", s.decoy)
	require.Contains(t, strings.Join(s.refusals(t, other, none), "\n"), "(etcd)")
	require.Empty(t, s.refusals(t, none, other))
}

func TestCloses_KubeSpanNeedsOneOpenEnd(t *testing.T) {
	s := sites["KubeSpan"]
	machines := s.machines(t, s.firewall(""), s.firewall(""))
	shut := s.host(t, "worker", block)
	require.Empty(t, ingress.NewCluster(machines).Closes("w-1", *machines[2].Host, shut))

	machines[1].Next = new(s.host(t, "controlplane", block))
	require.Regexp(t, `^closes UDP port 51820 \(KubeSpan\) to cp-2, w-1;`, ingress.Describe(ingress.NewCluster(machines).Closes("w-1", *machines[2].Host, shut)))
}

func TestCloses_KubeSpanDoesNotCarryAnExcludedNetwork(t *testing.T) {
	s := sites["KubeSpan"]
	s.documents = strings.Replace(kubeSpan, "true", "true, filters: {excludeAdvertisedNetworks: [203.0.113.0/24]}", 1)
	require.Contains(t, s.refusals(t, "", s.firewall(""))[0], "(etcd)")
}

// A stored state may record that no port is closed outright. The stricter rule must not turn that record into a failure.
func TestShutOut_OpenPortOnAnotherNetworkIsNotOutright(t *testing.T) {
	s := sites["a VPN for operators"]
	wrong := open("tcp 2380", s.decoy)
	require.Equal(t, ingress.Exclusion{Selected: "the firewall of cp-2 closes TCP port 2380 (etcd) to it"},
		ingress.NewCluster(s.machines(t, wrong, wrong)).ShutOut()["cp-1"])

	shutOut := ingress.NewCluster(sites["KubeSpan"].machines(t, block, block)).ShutOut()
	require.Len(t, shutOut, 3)
	for name, exclusion := range shutOut {
		require.Contains(t, exclusion.Selected, "KubeSpan", name)
		require.Empty(t, exclusion.Outright, name)
	}
}
