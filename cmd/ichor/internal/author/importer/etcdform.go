package importer

import (
	"errors"
	"fmt"
	"reflect"
	"slices"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"go.yaml.in/yaml/v4"

	"ichor.maesh.dev/cmd/ichor/internal/author/configdiff"
	"ichor.maesh.dev/schema"
)

// Talos 1.15 accepts etcd's CA and settings in a section or in two documents, but no mixture.
const etcdSection, etcdCAKind, etcdMemberKind = "cluster.etcd", "EtcdCAConfig", "EtcdMemberConfig"

// convertEtcd moves etcd's CA to the form that the contract generates, because a patch may not touch
// it. The settings must move with it.
func (b *builder) convertEtcd(m *machine, base configdiff.Tree) error {
	ca := m.Config.EtcdCAConfig()
	if ca == nil || m.role() != schema.RoleControlPlane {
		return nil
	}
	if !reflect.DeepEqual(ca.AcceptedCAs(), m.base.EtcdCAConfig().AcceptedCAs()) {
		return errors.New("the control planes have different etcd CAs; finish the CA rotation first")
	}
	from, to := etcdMemberKind, etcdSection
	foreign := m.target.Find(etcdCAKind, etcdMemberKind) != nil
	if base.Find(etcdCAKind) != nil {
		from, to = etcdSection, etcdMemberKind
		foreign = m.target.Find(etcdSection) != nil
	}
	if !foreign {
		return nil
	}
	moved, kept := etcdSettings(m.target, from), etcdSettings(m.target, to)
	if len(moved) > 0 && len(kept) > 0 {
		return fmt.Errorf("both %s and %s have settings, which Talos refuses; keep only one of them", etcdMemberKind, etcdSection)
	}
	converted, err := withEtcd(m, base, to, append(moved, kept...))
	if err != nil { // The cause may quote a key.
		return fmt.Errorf("cannot convert %s to the form of contract %s", from, b.cluster.Spec.Contract)
	}
	if m.target.Find(etcdSection) != nil && m.target.Find(etcdCAKind, etcdMemberKind) != nil {
		b.Notef("%s: Talos refuses the etcd documents beside %s, so no node runs this config; the fleet has the settings in %s", m.Origin, etcdSection, to)
	} else {
		b.Notef("contract %s has the settings of %s in %s; they are the same, but running machines need 'ichor cluster adopt'", b.cluster.Spec.Contract, from, to)
	}
	m.moveSecrets(from, to)
	m.Config = converted
	m.target, err = m.tree(converted)
	return err
}

// etcdSettings returns the keys and values of the section or of the member's document, without the CA.
func etcdSettings(tree configdiff.Tree, form string) (pairs [][]*yaml.Node) {
	node := tree.Find(form)
	if node == nil {
		return nil
	}
	for pair := range slices.Chunk(node.Content, 2) {
		if !slices.Contains([]string{"apiVersion", "kind", "ca"}, pair[0].Value) {
			pairs = append(pairs, pair)
		}
	}
	return pairs
}

// withEtcd returns the machine's config with the generated etcd, and with the settings in its form.
func withEtcd(m *machine, base configdiff.Tree, form string, settings [][]*yaml.Node) (config.Provider, error) {
	generated, err := applyWithin(m.Config, configdiff.Diff(m.target, base), []string{etcdSection, etcdCAKind, etcdMemberKind})
	if err != nil {
		return nil, err
	}
	var changes []configdiff.Change
	for _, pair := range settings {
		change := configdiff.At(form).Below(pair[0].Value)
		change.Value = pair[1]
		changes = append(changes, change)
	}
	return applyWithin(generated, changes, []string{form})
}

// moveSecrets marks the new places of the secrets within a field that has moved.
func (m *machine) moveSecrets(from, to string) {
	old := configdiff.At(from)
	m.Secret = slices.Clip(m.Secret)
	for _, secret := range m.Secret {
		if secret.Overlaps(old) {
			below := secret.Path[min(len(secret.Path), len(old.Path)):]
			m.Secret = append(m.Secret, configdiff.At(to).Below(below...))
		}
	}
}
