package importer

import (
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"

	"ichor.maesh.dev/cmd/ichor/internal/author/configdiff"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos/machineconfig/noderestriction"
)

// topics name the shared patch files. The first match applies.
var topics = []struct {
	name   string
	fields *regexp.Regexp
}{
	{"dns", regexp.MustCompile(`^Resolver|^StaticHost|nameservers|earchDomain|hostDNS|extraHostEntries`)},
	{"firewall", regexp.MustCompile(`^Network(Rule|DefaultAction)`)},
	{"network", regexp.MustCompile(`^(machine\.(network|certSANs)|Hostname|Link|Dummy|Bond|Bridge|VLAN|MacVLAN|VXLAN|NetworkLink|VRF|DHCP|Wireguard|Ethernet|BGP|Routing|\w+VIP)`)},
	{"storage", regexp.MustCompile(`^(machine\.(disks|install|systemDisk)|\w*Volume|StoragePool|UnattendedInstall)`)},
	{"node", regexp.MustCompile(`^(machine\.node|KubeNode)`)},
	{"kubelet", regexp.MustCompile(`^(machine\.kubelet|Kubelet)`)},
	{"kernel", regexp.MustCompile(`^(machine\.(kernel|sys|udev)|Kernel|Sys|Udev)`)},
	{"registries", regexp.MustCompile(`^(machine\.registries|Registry)`)},
	{"files", regexp.MustCompile(`^(machine\.files|EtcFile)`)},
	{"extensions", regexp.MustCompile(`^Extension`)},
	{"manifests", regexp.MustCompile(`Manifest`)},
	{"etcd", regexp.MustCompile(`^(cluster\.etcd|Etcd)`)},
	{"kubernetes", regexp.MustCompile(`^(cluster|Kube)`)},
}

func topic(c change) string {
	for _, t := range topics {
		if t.fields.MatchString(c.Field()) {
			return t.name
		}
	}
	return "machine"
}

var controlPlaneOnly = regexp.MustCompile(`^cluster\.(apiServer|controllerManager|scheduler|proxy|etcd|coreDNS|allowSch|adminKube)|` +
	`^Etcd|^Kube(API|Admission|Au|Controller|Scheduler|Proxy|CoreDNS|Flannel)|Manifest|TalosAPIAccess|VIPConfig`)

// scope places a change, given how many machines of each role have it. If the cluster is too small
// to tell, it chooses the scope that is safe for machines that are added later.
func (b *builder) scope(c change, role schema.Role, users map[schema.Role]int) Scope {
	alone := users[schema.RoleControlPlane]+users[schema.RoleWorker] == 1
	individual := slices.Contains([]string{"network", "storage", "node", "extensions"}, topic(c)) && c.Value != nil
	switch {
	case c.own, users[role] < b.roles[role], alone && individual:
		return Machines
	case !maps.Equal(users, b.roles):
		return Scope(role)
	case b.roles[schema.RoleWorker] == 0 && (c.Remove || controlPlaneOnly.MatchString(c.Field()) || slices.Contains(c.Scalars(), "vip")):
		return ControlPlanes
	}
	return All
}

// factor writes each remaining change once, in the widest scope that shares it.
func (b *builder) factor() error {
	users, total, secret := map[string]map[schema.Role]int{}, map[string]int{}, map[string]bool{}
	for _, m := range b.machines {
		for _, c := range m.changes {
			if users[c.key] == nil {
				users[c.key] = map[schema.Role]int{}
			}
			if !c.own {
				users[c.key][m.role()]++
			}
			total[c.key]++
			secret[c.key] = secret[c.key] || c.secret
		}
	}
	shared, placed := map[Scope][]change{}, map[string]bool{}
	for _, m := range b.machines {
		var own []change
		for _, c := range m.changes {
			c.secret = secret[c.key]
			c.shared = total[c.key] > 1
			switch scope := b.scope(c, m.role(), users[c.key]); {
			case scope == Machines:
				if !m.declareLabel(c) {
					own = append(own, c)
				}
			case !placed[string(scope)+c.key]:
				placed[string(scope)+c.key] = true
				shared[scope] = append(shared[scope], c)
			}
		}
		if err := b.writePatches(Machines, m, own); err != nil {
			return err
		}
	}
	for _, scope := range slices.Sorted(maps.Keys(shared)) {
		if err := b.writePatches(scope, nil, shared[scope]); err != nil {
			return err
		}
	}
	return nil
}

// declareLabel moves a node label into spec.labels, if that renders the same config.
func (m *machine) declareLabel(c change) bool {
	if c.secret || c.own || c.Remove || len(c.Path) == 0 {
		return false
	}
	key, spec := c.Path[len(c.Path)-1], &m.object.Spec
	if c.Field() != "machine.nodeLabels."+key && c.Field() != "KubeNodeConfig.labels."+key ||
		spec.Role == schema.RoleWorker && !noderestriction.AllowsLabel(key) {
		return false
	}
	if spec.Labels == nil {
		spec.Labels = map[string]string{}
	}
	spec.Labels[key] = c.Value.Value
	return true
}

// writePatches writes the patches of a scope. m is set for the scope Machines.
func (b *builder) writePatches(scope Scope, m *machine, changes []change) error {
	removals, values := map[string][]configdiff.Change{}, map[string][]configdiff.Change{}
	for _, c := range changes {
		removal, name := "remove-defaults", topic(c)
		if m != nil {
			removal = m.object.Metadata.Name + "-" + removal
			// A secret of several machines is stored once, so that it can be changed in one place.
			if !c.secret || !c.shared {
				name = m.object.Metadata.Name
			}
		}
		removal += extension(c.secretPath)
		name += extension(c.secret)
		removals[removal] = append(removals[removal], c.Change)
		values[name] = append(values[name], c.Change)
	}
	write := func(files map[string][]configdiff.Change, header string, encode func([]configdiff.Change) ([]byte, error)) error {
		for _, name := range slices.Sorted(maps.Keys(files)) {
			text, err := encode(files[name])
			if err != nil {
				return err
			}
			if text != nil {
				b.reference(scope, m, b.addPatch(scope, name, append([]byte(header), text...)))
			}
		}
		return nil
	}
	if err := write(removals, "# Talos defaults that are not used, or that a later patch replaces.\n", configdiff.Removals); err != nil {
		return err
	}
	return write(values, "", configdiff.Values)
}

const encryptedExtension = ".age"

func extension(secret bool) string {
	if secret {
		return encryptedExtension
	}
	return ".yaml"
}

// namedText is a patch with the name that it has within its scope.
type namedText struct{ name, text string }

// addPatch adds a patch and returns its path. Encrypted patches with equal names and texts share one
// file, because nobody could see that copies of it must be changed together.
func (b *builder) addPatch(scope Scope, name string, text []byte) string {
	key, suffix := namedText{name, string(text)}, path.Ext(name)
	if file, exists := b.encrypted[key]; exists {
		return file
	}
	file := b.addFile(path.Join("patches", string(scope), strings.TrimSuffix(name, suffix)), suffix, text)
	if suffix == encryptedExtension {
		b.encrypted[key] = file
	}
	return file
}

// reference lists a patch in the cluster, or in m for the scope Machines.
func (b *builder) reference(scope Scope, m *machine, file string) {
	b.list(scope, m, schema.Patch{File: file})
}

func (b *builder) list(scope Scope, m *machine, patch schema.Patch) {
	patches := &b.cluster.Spec.Patches
	list := map[Scope]*[]schema.Patch{All: &patches.All, ControlPlanes: &patches.ControlPlane, Workers: &patches.Worker}[scope]
	if scope == Machines {
		list, patch.File = &m.object.Spec.Patches, "../"+patch.File
	}
	*list = append(*list, patch)
}

// bindOrdered keeps the documents of an ordered kind in one file, so that their order survives.
func bindOrdered(changes []change) {
	original := slices.Clone(changes)
	for i, c := range original {
		for j := 0; c.Document.Ordered() && j < len(original); j++ {
			if other := original[j]; other.Document.Kind == c.Document.Kind {
				changes[i].key += other.key
				changes[i].secret = changes[i].secret || other.secret
				changes[i].own = changes[i].own || other.own
			}
		}
	}
}
