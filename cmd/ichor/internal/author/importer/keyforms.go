package importer

import (
	"fmt"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config"

	"ichor.maesh.dev/cmd/ichor/internal/author/configdiff"
	"ichor.maesh.dev/talos/machineconfig/meaning"
)

// keyForms are the documents of Talos 1.14 that hold the bundle's keys, each with the fields that it replaces.
var keyForms = [][]string{
	{"DiscoveryIdentityConfig", "cluster.id", "cluster.secret"},
	{"KubeAPIServerCAConfig", "cluster.ca"},
	{"KubeAggregatorCAConfig", "cluster.aggregatorCA"},
	{"KubeEtcdEncryptionConfig", "cluster.secretboxEncryptionSecret"},
	{"KubeServiceAccountConfig", "cluster.serviceAccount"},
}

// convertKeys moves keys to the form that the contract generates. Talos accepts either form, but
// a patch may not touch them.
func (b *builder) convertKeys(m *machine, base configdiff.Tree) error {
	var fields []string
	for _, forms := range keyForms {
		if m.target.Find(forms...) != nil && (base.Find(forms[0]) == nil) != (m.target.Find(forms[0]) == nil) {
			fields = append(fields, forms...)
		}
	}
	if fields == nil {
		return nil
	}
	converted, err := applyWithin(m.Config, configdiff.Diff(m.target, base), fields)
	old := strings.Join(slices.DeleteFunc(fields, func(field string) bool { return m.target.Find(field) == nil }), ", ")
	if err != nil { // The cause may quote a key.
		return fmt.Errorf("cannot convert %s to the form of contract %s", old, b.cluster.Spec.Contract)
	}
	for _, c := range meaning.Compare(m.Config, converted) {
		if !c.Inherent() {
			return fmt.Errorf("converting %s to the form of contract %s would change %s", old, b.cluster.Spec.Contract, c.Setting)
		}
	}
	b.Notef("contract %s has the keys of %s in another form; the keys are the same, but running machines need 'ichor cluster adopt'", b.cluster.Spec.Contract, old)
	m.Config = converted
	m.target, err = m.tree(converted)
	return err
}

// applyWithin applies the changes that concern the fields.
func applyWithin(provider config.Provider, changes []configdiff.Change, fields []string) (config.Provider, error) {
	changes = slices.DeleteFunc(changes, func(c configdiff.Change) bool {
		return !slices.ContainsFunc(fields, func(field string) bool { return configdiff.At(field).Overlaps(c) })
	})
	for _, encode := range []func([]configdiff.Change) ([]byte, error){configdiff.Removals, configdiff.Values} {
		patch, err := encode(changes)
		if err == nil {
			provider, err = configdiff.Apply(provider, patch)
		}
		if err != nil {
			return nil, err
		}
	}
	return provider, nil
}
