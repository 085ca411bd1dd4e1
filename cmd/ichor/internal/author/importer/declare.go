package importer

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"time"

	"golang.org/x/mod/semver"

	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos/machineconfig/installation/imagename"
	"ichor.maesh.dev/talos/machineconfig/talosrelease"
	"ichor.maesh.dev/talos/render"
)

// declare fills in the fields of the cluster and its machines. Whatever it leaves out becomes a patch.
func (b *builder) declare(options Options) error {
	names := map[string]bool{}
	for _, node := range b.Nodes {
		m := &machine{Node: *node}
		b.machines = append(b.machines, m)
		b.roles[m.role()]++
		if b.Secrets.In(m.Endpoint + " " + m.TalosVersion + " " + kubernetesVersion(m)) {
			return fmt.Errorf("%s: the node's address or version contains a secret, but a fleet stores both in plain text; write them in a plain file", m.Origin)
		}
		b.takeRestricted(m)
		var err error
		if m.InContainer {
			err = b.acceptContainer(options)
		} else {
			err = b.correctInstaller(m)
		}
		if err == nil {
			m.target, err = m.tree(m.Config)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", m.Origin, err)
		}
	}
	first := slices.IndexFunc(b.machines, func(m *machine) bool { return m.role() == schema.RoleControlPlane })
	if first < 0 {
		return errors.New("the cluster has no control plane")
	}
	b.declareCluster(b.machines[first], options.Name)
	if options.Observe {
		b.cluster.Spec.Mode = schema.ModeObserve
	}
	if err := b.acceptUntested(options); err != nil {
		return err
	}
	b.declareNetwork(b.machines[first])
	for _, m := range b.machines {
		short, _, _ := strings.Cut(m.Hostname, ".")
		if b.Secrets.In(m.Hostname) || m.secretAt(hostnameFields...) {
			short = ""
		}
		name := unique(cmp.Or(label(short), string(m.role())), func(name string) bool { return names[name] })
		names[name] = true
		b.declareMachine(m, name, options.Now)
	}
	return b.declareInstall()
}

func kubernetesVersion(m *machine) string {
	return imagename.ReleaseOf(m.Config.K8sKubeletConfig().Image())
}

// declareCluster takes the cluster's settings from the control plane m.
func (b *builder) declareCluster(m *machine, name string) {
	name = cmp.Or(name, label(b.public(m, "cluster.clusterName", "KubeClusterConfig.clusterName")))
	if name == "" {
		name = "imported"
		b.Notef("the cluster's name is secret or empty, so Ichor calls it %q; choose another name with --cluster", name)
	}
	spec := schema.ClusterSpec{
		ID:                schema.ClusterID(b.Bundle.ClusterID()),
		Endpoint:          b.public(m, "cluster.controlPlane.endpoint", "KubeClusterConfig.endpoint"),
		TalosVersion:      mostCommon(b.machines, func(m *machine) string { return m.TalosVersion }),
		KubernetesVersion: mostCommon(b.machines, kubernetesVersion),
		Contract:          b.Contract,
		Secrets:           schema.FileRef{File: "secrets.age"},
	}
	if spec.Endpoint == "" {
		spec.Endpoint = "https://" + net.JoinHostPort(m.host(), "6443")
		b.Notef("the Kubernetes endpoint is secret: an encrypted patch sets it, and spec.endpoint names one control plane")
	}
	if m.target.Text("cluster.aescbcEncryptionSecret") != "" {
		spec.Contract = "v1.2" // The last that generates this key, which a patch may not set.
	}
	for _, other := range b.machines {
		if minor := semver.MajorMinor(other.TalosVersion); semver.Compare(minor, spec.Contract) < 0 {
			spec.Contract = minor
		}
	}
	if semver.Compare(spec.Contract, "v1.14") >= 0 && render.ReadsUnencrypted(m.Config) {
		spec.Etcd = &schema.EtcdSpec{ReadUnencrypted: true}
	}
	count := b.roles[schema.RoleControlPlane]
	// Round up: a member beyond the count is an unfinished replacement, which holds rollouts.
	if spec.ControlPlane.Count = min(count|1, 5); spec.ControlPlane.Count != count {
		b.Notef("the cluster has %d control planes, but spec.controlPlane.count must be 1, 3 or 5; it is set to %d", count, spec.ControlPlane.Count)
	}
	if count > spec.ControlPlane.Count {
		b.Notef("control plane rollouts wait until only 5 control planes remain")
	}
	schedulable := m.target.Text("cluster.allowSchedulingOnControlPlanes", "cluster.allowSchedulingOnMasters") == "true"
	taint, tainted := m.Config.K8sNodeConfig().Taints()["node-role.kubernetes.io/control-plane"]
	if m.target.Find("KubeNodeConfig") != nil {
		schedulable = !tainted
	}
	switch admitsPods := !tainted || strings.HasSuffix(taint, "PreferNoSchedule"); {
	case schedulable != admitsPods: // A patch keeps the cluster's own taint, and would cancel the field.
	case !schedulable && b.roles[schema.RoleWorker] == 0:
		b.Notef("'schedulable: false' requires a worker, so a patch keeps workloads off the control planes instead")
	default:
		spec.ControlPlane.Schedulable = &schedulable
	}
	b.cluster = schema.TalosCluster{APIVersion: schema.APIVersion, Kind: schema.KindCluster, Metadata: schema.ObjectMeta{Name: name}, Spec: spec}
}

// acceptUntested requires observe mode for a Talos release that Ichor does not know, so that backups
// work and nothing changes a machine unasked. Validation refuses any later release.
func (b *builder) acceptUntested(options Options) error {
	i := slices.IndexFunc(b.machines, func(m *machine) bool { return semver.MajorMinor(m.TalosVersion) == talosrelease.Untested })
	if i < 0 {
		return nil
	}
	if !options.Observe {
		return fmt.Errorf("%s: the node has Talos %s, and this Ichor supports up to %s; use a newer Ichor, or add --observe to only observe and back up the cluster",
			b.machines[i].Origin, b.machines[i].TalosVersion, talosrelease.Newest)
	}
	b.annotate(schema.AnnotationAllowUntested, talosrelease.Untested)
	b.Notef("this Ichor was not tested with Talos %s; the annotation %s lets it observe the cluster, and taking control accepts that risk",
		talosrelease.Untested, schema.AnnotationAllowUntested)
	return nil
}

func (b *builder) annotate(key, value string) {
	if b.cluster.Metadata.Annotations == nil {
		b.cluster.Metadata.Annotations = map[string]string{}
	}
	b.cluster.Metadata.Annotations[key] = value
}

func (b *builder) declareNetwork(m *machine) {
	setting := func(name string) []string {
		values := b.publicList(m, "cluster.network."+name, "KubeNetworkConfig."+name)
		for _, value := range values {
			if prefix, err := netip.ParsePrefix(value); err == nil && prefix != prefix.Masked() {
				return nil // Talos accepts host bits, but the schema does not.
			}
		}
		return values
	}
	if slices.ContainsFunc(b.machines, networksOverlap) {
		b.annotate(schema.AnnotationNetworksOverlap, "imported with these networks")
	}
	network := &b.cluster.Spec.Network
	// One list alone could overlap with the default of the other.
	if pods, services := setting("podSubnets"), setting("serviceSubnets"); pods != nil && services != nil {
		network.PodSubnets, network.ServiceSubnets = pods, services
	}
	if domain := setting("dnsDomain"); len(domain) == 1 && domain[0] != "cluster.local" && dnsName.MatchString(domain[0]) {
		network.DNSDomain = domain[0]
	}
	if m.target.Text("cluster.network.cni.name") == "none" || m.target.Find("KubeNetworkConfig") != nil && m.target.Find("KubeFlannelCNIConfig") == nil {
		network.CNI = "none"
	}
}

func networksOverlap(m *machine) bool {
	network := m.Config.K8sNetworkConfig()
	return network != nil && slices.ContainsFunc(network.PodCIDRs(), func(pods netip.Prefix) bool {
		return slices.ContainsFunc(network.ServiceCIDRs(), pods.Overlaps)
	})
}

func (b *builder) declareMachine(m *machine, name string, now time.Time) {
	spec := schema.MachineSpec{
		ClusterRef: schema.ClusterRef{Name: b.cluster.Metadata.Name},
		Role:       m.role(), Endpoint: m.Endpoint, UUID: strings.ToLower(m.UUID), Approved: m.Running,
		Labels: m.labels, Taints: m.taints,
	}
	hostname := "HostnameConfig.hostname"
	if semver.Compare(b.cluster.Spec.Contract, "v1.12") < 0 {
		hostname = "machine.network.hostname"
	}
	if hostname = b.public(m, hostname); dnsName.MatchString(hostname) {
		spec.Hostname = hostname
	}
	if m.TalosVersion != b.cluster.Spec.TalosVersion {
		spec.TalosVersion = m.TalosVersion
	}
	if m.Running {
		spec.ApprovalDecision = &schema.ApprovalDecision{At: now.UTC().Truncate(time.Second), By: "ichor import"}
	}
	m.object = schema.TalosMachine{APIVersion: schema.APIVersion, Kind: schema.KindMachine, Metadata: schema.ObjectMeta{Name: name}, Spec: spec}
}

var hostnameFields = []string{"HostnameConfig.hostname", "machine.network.hostname"}

// dnsName matches the names that the schema accepts. Talos accepts more, and those stay in a patch.
var dnsName = regexp.MustCompile(`^[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?(\.[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?)*$`)

var notInLabel = regexp.MustCompile(`[^a-z0-9]+`)

// label converts a text to an RFC 1123 label, with room for a suffix.
func label(text string) string {
	text = notInLabel.ReplaceAllString(strings.ToLower(text), "-")
	return strings.Trim(text[:min(len(text), 58)], "-")
}

// unique numbers a name if it is taken.
func unique(base string, taken func(string) bool) string {
	name := base
	for n := 2; taken(name); n++ {
		name = fmt.Sprintf("%s-%d", base, n)
	}
	return name
}

func mostCommon(machines []*machine, of func(*machine) string) (best string) {
	counts := map[string]int{}
	for _, m := range machines {
		value := of(m)
		if counts[value]++; counts[value] > counts[best] {
			best = value
		}
	}
	return best
}
