package transition

import (
	"maps"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config/types/block"

	"ichor.maesh.dev/talos/machineconfig/meaning"
	"ichor.maesh.dev/talos/machineconfig/talosrelease"
)

// EncryptionKeys is the name of the transition that locks Talos out of a volume.
const EncryptionKeys = "encryption-keys"

// SecureMount is the name of the transition that restricts what a volume's files may do.
const SecureMount = "secure-mount"

const (
	defaultDHCP = "default-dhcp"
	secondCNI   = "second-cni"
)

// clusterWide has the names of the transitions whose harm the first control plane does to the whole cluster.
var clusterWide = []string{Issuer, secondCNI}

// Network has the names of the transitions that spec.network can cause.
var Network = []string{"pod-network", "service-network", "dns-domain", "node-mask"}

// finder returns the names of the settings or volumes that make a transition.
type finder func(before, after meaning.Settings) []string

// table lists the dangerous transitions. A consequence has one %s for the finder's result.
var table = []struct {
	name                   string
	irreversible           bool
	find                   finder
	consequence, procedure string
}{
	{EncryptionKeys, true, volumes(losesEveryKey),
		"every encryption key of %s is replaced, so Talos could not open the volume at the next boot",
		"add the new key in another slot, wait until every machine has rebooted with both, then remove the old key"},
	{"pod-network", true, changesPodNetwork,
		"%s changes, but existing Nodes keep their pod ranges, and kube-controller-manager or Flannel can refuse to start",
		"keep the existing subnets, or build a new cluster"},
	{"service-network", true, losesSubnet("KubeNetworkConfig.serviceSubnets"),
		"%s changes, but existing Services keep their addresses, so pods lose DNS and the Kubernetes API",
		"keep the existing subnets, and add a ServiceCIDR object for more addresses"},
	{"dns-domain", true, changes("KubeNetworkConfig.dnsDomain"),
		"%s changes, and the manifest sync leaves CoreDNS with the new domain alone, so running pods cannot resolve Services",
		"keep the domain, or set spec.rollout.manifests to none and make CoreDNS serve both until every pod has restarted"},
	{Issuer, true, changesIssuer, issuerConsequence, issuerProcedure},
	{secondCNI, true, turnsOn("KubeFlannelCNIConfig.backendType"),
		"Flannel (%s) is turned on, so Talos installs it on every Node next to the running CNI, and a revert does not remove it",
		"set spec.network.cni to none unless the cluster has no CNI"},

	{"node-mask", false, changesNodeMask,
		"%s changes, but existing Nodes keep their pod ranges",
		"remove and add each machine to give it a range of the new size"},
	{"workload-isolation", false, turnsOn("SecurityProfileConfig.workloadIsolation"),
		"%s is turned on, which reboots every machine and breaks in-tree iSCSI volumes",
		"try it on one worker first, or keep it off with a patch"},
	{SecureMount, false, securesMount,
		"%s is now mounted with nosuid and nodev, and a user volume with noexec too, which breaks workloads that rely on those",
		"try it on one worker first, or set mount.secure to false"},
	{"volume-format", false, volumes(changesFormat),
		"the type, filesystem or encryption provider of %s changes, but Talos does not convert a volume, and can fail to mount it",
		"declare a new volume and copy the data"},
	{"volume-backing", false, changesBacking,
		"%s moves to or from its own partition, which Talos refuses on an installed machine",
		"remove the machine, then add it again with this setting"},
	{"etcd-partition-size", false, growsEtcdPartition,
		"%s grows, but the partition keeps its size, and may not fit on the disk when a restore or a rejoin creates it again",
		"remove the machine, then add it again with this setting"},
	{"disk-array", false, changesArray,
		"the layout of %s changes, but Talos does not rebuild an existing array or logical volume",
		"declare a new one and copy the data"},
	{defaultDHCP, false, leaves("network.defaultDHCP"),
		"%s is turned off by the first link document, and the config has no DHCP document, nor the machine's address",
		"add a DHCPv4Config for the link that has the machine's address"},
	{"link-ingress", false, filtersFirstLink,
		"%s drops packets to addresses that are not the machine's, such as those of load balancers and directly routed pods",
		"list those addresses in destinationAddresses, or try it on one worker first"},
	{"kubeprism", false, leaves("KubePrismConfig.port"),
		"%s is changed or turned off, so pods that use it, such as Cilium's, lose the Kubernetes API",
		"first point them at the cluster's endpoint"},
	{"kubespan", false, leaves("KubeSpanConfig.enabled"),
		"%s is turned off, so machines in different networks lose each other",
		"first check that every machine can reach the others directly"},
	{"api-port", false, changes("KubeAPIServerConfig.apiPort"),
		"%s changes, so clients of the old port lose each API server in turn",
		"first put a load balancer in front that tries both ports"},
	{"authorizers", false, losesAuthorizer,
		"the %s authorizer is removed, so kubelets or controllers lose their permissions",
		"keep a KubeAuthorizerConfig for each of Node and RBAC"},
}

func changes(names ...string) finder {
	return func(before, after meaning.Settings) []string {
		return slices.DeleteFunc(slices.Clone(names), func(name string) bool {
			return before.Get(name) == "" || after.Get(name) == "" || before.Get(name) == after.Get(name)
		})
	}
}

func turnsOn(name string) finder {
	return func(before, after meaning.Settings) []string {
		return when(before.Get(name) == "" && after.Get(name) != "", name)
	}
}

// leaves finds a value that is changed or unset.
func leaves(name string) finder {
	return func(before, after meaning.Settings) []string {
		return when(before.Get(name) != "" && before.Get(name) != after.Get(name), name)
	}
}

func when(condition bool, subject string) []string {
	if !condition {
		return nil
	}
	return []string{subject}
}

func filtersFirstLink(before, after meaning.Settings) []string {
	const kind = "NetworkLinkIngressConfig"
	return when(len(documents(before, kind)) == 0 && len(documents(after, kind)) > 0, kind)
}

func losesAuthorizer(before, after meaning.Settings) []string {
	const order = "KubeAuthorizerConfig.order"
	return slices.DeleteFunc([]string{"Node", "RBAC"}, func(name string) bool {
		return !slices.Contains(before.List(order), name) || slices.Contains(after.List(order), name)
	})
}

// documents returns the names of the documents of some kinds, such as UserVolumeConfig/data. Their
// own names contain no dot.
func documents(s meaning.Settings, kinds ...string) []string {
	names := map[string]bool{}
	for setting := range s {
		if kind, _, _ := strings.Cut(setting, "/"); slices.Contains(kinds, kind) {
			name, _, _ := strings.Cut(setting, ".")
			names[name] = true
		}
	}
	return slices.Collect(maps.Keys(names))
}

// volumes finds the volumes in both configs whose settings make a transition.
func volumes(dangerous func(was, is map[string]string) bool) finder {
	return func(before, after meaning.Settings) []string {
		kinds := []string{"VolumeConfig", "UserVolumeConfig", "RawVolumeConfig", "SwapVolumeConfig"}
		kept := documents(after, kinds...)
		return slices.DeleteFunc(documents(before, kinds...), func(name string) bool {
			return !slices.Contains(kept, name) || !dangerous(before.Under(name+"."), after.Under(name+"."))
		})
	}
}

// losesEveryKey compares what Talos derives each slot's key from. A TPM key's PCRs are only read when it is enrolled.
func losesEveryKey(was, is map[string]string) bool {
	keys := func(volume map[string]string) (found []string) {
		for _, name := range slices.Collect(maps.Keys(volume)) {
			if _, kind, _ := strings.Cut(strings.TrimPrefix(name, "encryption.keys/"), "."); slices.Contains([]string{"static", "nodeID", "kms", "tpm"}, kind) {
				slot := strings.TrimSuffix(name, kind)
				found = append(found, strings.Join([]string{name, volume[name+".key"], volume[name+".endpoint"], volume[slot+"lockToSTATE"]}, "\x00"))
			}
		}
		return found
	}
	old, now := keys(was), keys(is)
	return len(old) > 0 && len(now) > 0 && !slices.ContainsFunc(old, func(key string) bool { return slices.Contains(now, key) })
}

// changesFormat leaves the provider of a system volume, which has no name, to effect.BreaksBoot and its rule.
func changesFormat(was, is map[string]string) bool {
	return was["name"] != "" && slices.ContainsFunc([]string{"type", "filesystem.type", "encryption.provider"}, func(name string) bool {
		return was[name] != is[name] && (name != "type" || was[name]+is[name] != "partition")
	})
}

// securesMount also finds the first VolumeConfig of EPHEMERAL, whose default is secure from Talos 1.14.
func securesMount(before, after meaning.Settings) []string {
	installer := after.Get("UnattendedInstallConfig.installer.image")
	if _, version, tagged := strings.Cut(installer, ":v"); tagged && !talosrelease.AtLeast("v"+strings.Split(version, "@")[0], "v1.14") {
		return nil
	}
	return volumes(func(was, is map[string]string) bool { return was["mount.secure"] == "" && is["mount.secure"] != "" })(before, after)
}

func changesBacking(before, after meaning.Settings) []string {
	return slices.DeleteFunc([]string{"ETCD", "CRI", "KUBELET", "LOG"}, func(name string) bool {
		prefix := "VolumeConfig/" + name + ".provisioning."
		return (len(before.Under(prefix)) > 0) == (len(after.Under(prefix)) > 0)
	})
}

func growsEtcdPartition(before, after meaning.Settings) []string {
	const name = "VolumeConfig/ETCD.provisioning.minSize"
	if len(before.Under("VolumeConfig/ETCD.provisioning.")) == 0 || byteSize(after.Get(name)) <= byteSize(before.Get(name)) {
		return nil
	}
	return []string{name}
}

// byteSize returns zero for a size that is not set.
func byteSize(text string) uint64 {
	var size block.ByteSize
	if size.UnmarshalText([]byte(text)) != nil {
		return 0
	}
	return size.Value()
}

func changesArray(before, after meaning.Settings) []string {
	kinds := []string{"RAIDArrayConfig", "LVMLogicalVolumeConfig"}
	kept := documents(after, kinds...)
	return slices.DeleteFunc(documents(before, kinds...), func(name string) bool {
		return !slices.Contains(kept, name) || !slices.ContainsFunc([]string{".level", ".metadata", ".type", ".mirrors", ".stripes"},
			func(field string) bool { return before.Get(name+field) != after.Get(name+field) })
	})
}
