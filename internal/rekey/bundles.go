package rekey

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"ichor.maesh.dev/internal/failure"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos"
)

// checkBundles rejects another cluster's secrets bundle, which would make all backups unreadable.
func (p *Plan) checkBundles() error {
	fleet, _ := schema.Load(p.repo.Tree, []string{"."})
	bundles := map[string]*talos.Bundle{}
	for _, file := range p.Files {
		bundle, err := talos.LoadBundle(file.plain)
		if err != nil {
			continue
		}
		bundles[file.Name] = bundle
		if err := p.compareBundle(file, bundle); err != nil {
			return err
		}
	}
	used := map[string]bool{}
	for _, cluster := range fleet.Clusters {
		name, _, err := fleet.ReadRef(cluster.Source.File, cluster.Spec.Secrets)
		if err != nil || !slices.ContainsFunc(p.Files, func(f *File) bool { return f.Name == name }) {
			continue
		}
		used[name] = true
		bundle := bundles[name]
		if bundle == nil {
			return failure.Refuse(fmt.Errorf("%s is the secrets bundle of %s and doesn't open to one; nothing was changed", name, cluster.Metadata.Name), "take it from Git's history")
		}
		if id := schema.ClusterID(bundle.ClusterID()); id != cluster.Spec.ID {
			return failure.Refuse(fmt.Errorf("%s is of cluster %s, and %s says spec.id: %s; nothing was changed", name, id, cluster.Source.File, cluster.Spec.ID),
				"put the bundle of this cluster there: with another one none of its backups can be opened")
		}
	}
	for name := range bundles {
		if !used[name] {
			p.Notes = append(p.Notes, fmt.Sprintf("%s is a secrets bundle that no cluster here refers to, so its cluster was not compared with a spec.id", name))
		}
	}
	slices.Sort(p.Notes)
	return nil
}

// compareBundle compares a bundle with the committed one, since spec.id does not cover its secrets.
func (p *Plan) compareBundle(file *File, bundle *talos.Bundle) error {
	if p.repo.Checkout == nil {
		return nil
	}
	head, err := p.repo.Checkout.Revision("HEAD")
	if err != nil {
		return nil // nothing is committed yet
	}
	committed, err := fs.ReadFile(head.Tree, file.Name)
	if errors.Is(err, fs.ErrNotExist) || bytes.Equal(committed, file.old) {
		return nil
	}
	var was *talos.Bundle
	if err == nil {
		var plain []byte
		if plain, _, err = p.identities.Open(file.Name, committed); err == nil {
			was, err = talos.LoadBundle(plain)
		}
	}
	if err != nil {
		p.Notes = append(p.Notes, fmt.Sprintf("%s differs from the committed one, which can't be opened to compare the cluster's secret: %s", file.Name, err))
		return nil
	}
	if was.Fingerprint() != bundle.Fingerprint() {
		return failure.Refuse(fmt.Errorf("%s holds another cluster ID, cluster secret or encryption secret than the one that is committed; nothing was changed", file.Name),
			"put the committed one back ('git checkout'): with another one none of the cluster's backups can be opened")
	}
	return nil
}
