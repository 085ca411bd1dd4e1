package fleettest

import "fmt"

// The reference cluster is shaped like those that people run: Talos 1.14 at its own contract, a
// virtual IP, signed kubelet serving certificates, a user volume, and a CNI that Talos does not
// install. The patches are for that contract.
const (
	ReferenceTalos    = "v1.14.1"
	ReferenceContract = "v1.14"

	// SignedKubeletPatch is for all machines.
	SignedKubeletPatch = `apiVersion: v1alpha1
kind: KubeletConfig
extraArgs: {rotate-server-certificates: "true"}
`

	// NoFlannelPatch is for control planes. Nodes are not Ready until a CNI is installed.
	NoFlannelPatch = `apiVersion: v1alpha1
kind: KubeFlannelCNIConfig
$patch: delete
`

	// CNIManifest is a stand-in that the simulator recognizes by its host path.
	CNIManifest = `apiVersion: apps/v1
kind: DaemonSet
metadata: {name: cilium, namespace: kube-system}
spec:
  selector: {matchLabels: {k8s-app: cilium}}
  template:
    metadata: {labels: {k8s-app: cilium}}
    spec:
      hostNetwork: true
      tolerations: [{operator: Exists}]
      containers: [{name: agent, image: example.com/cni:v1}]
      volumes: [{name: config, hostPath: {path: /etc/cni/net.d}}]
`
)

// VIPPatch is for control planes.
func VIPPatch(address, link string) string {
	return fmt.Sprintf("apiVersion: v1alpha1\nkind: Layer2VIPConfig\nname: %s\nlink: %s\n", address, link)
}

// SmallEphemeralPatch leaves room for volumes on the system disk, if it is in the first config.
const SmallEphemeralPatch = `apiVersion: v1alpha1
kind: VolumeConfig
name: EPHEMERAL
provisioning: {maxSize: 10GiB}
`

// VolumePatch declares a user volume of 1 GiB on a disk that the CEL selector matches.
func VolumePatch(name, selector string) string {
	return fmt.Sprintf(`apiVersion: v1alpha1
kind: UserVolumeConfig
name: %s
provisioning:
  diskSelector: {match: %q}
  minSize: 1GiB
  maxSize: 1GiB
`, name, selector)
}

// BlackholePatch drops a machine's packets to a network, such as 10.0.0.0/29.
func BlackholePatch(network string) string {
	return fmt.Sprintf("apiVersion: v1alpha1\nkind: BlackholeRouteConfig\nname: %s\n", network)
}

// GatewayPatch gives eth0 a default route, and keeps its DHCP address.
func GatewayPatch(gateway string) string {
	return fmt.Sprintf("apiVersion: v1alpha1\nkind: LinkConfig\nname: eth0\nroutes: [{gateway: %s}]\n---\n"+
		"apiVersion: v1alpha1\nkind: DHCPv4Config\nname: eth0\n", gateway)
}

// NameServerPatch sets the only DNS server.
func NameServerPatch(address string) string {
	return fmt.Sprintf("apiVersion: v1alpha1\nkind: ResolverConfig\nnameservers: [{address: %s}]\n", address)
}

// TimeServerPatch sets the only time server.
func TimeServerPatch(server string) string {
	return fmt.Sprintf("apiVersion: v1alpha1\nkind: TimeSyncConfig\nntp: {servers: [%s]}\n", server)
}
