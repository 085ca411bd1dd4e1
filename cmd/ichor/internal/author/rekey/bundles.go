package rekey

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos/secretbundle"
)

// checkBundles rejects another cluster's secrets bundle, which would make all backups unreadable.
func (p *Plan) checkBundles() error {
	fleet, _ := schema.Load(p.repo.Tree, []string{"."})
	bundles := map[string]*secretbundle.Bundle{}
	for _, file := range p.Files {
		bundle, err := secretbundle.Load(file.plain)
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
		next, _, _ := fleet.ReadRef(cluster.Source.File, cluster.Spec.NextSecrets())
		used[name], used[next] = true, true
		bundle := bundles[name]
		if bundle == nil {
			return failure.Refuse(fmt.Errorf("%s is not a valid secrets bundle for %s; nothing was changed", name, cluster.Metadata.Name), "restore it from Git history")
		}
		if id := schema.ClusterID(bundle.ClusterID()); id != cluster.Spec.ID {
			return failure.Refuse(fmt.Errorf("%s belongs to cluster %s, but %s has spec.id: %s; nothing was changed", name, id, cluster.Source.File, cluster.Spec.ID),
				"restore this cluster's bundle; no other bundle can decrypt its backups")
		}
	}
	for name := range bundles {
		if !used[name] {
			p.Notes = append(p.Notes, fmt.Sprintf("%s is a secrets bundle that no cluster refers to, so its ID was "+
				"not checked", name))
		}
	}
	slices.Sort(p.Notes)
	return nil
}

// compareBundle compares a bundle with the committed one, since spec.id does not cover its secrets.
func (p *Plan) compareBundle(file *File, bundle *secretbundle.Bundle) error {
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
	var was *secretbundle.Bundle
	if err == nil {
		var plain []byte
		if plain, _, err = p.identities.Open(file.Name, committed); err == nil {
			was, err = secretbundle.Load(plain)
		}
	}
	if err != nil {
		p.Notes = append(p.Notes, fmt.Sprintf("%s differs from the committed version, which cannot be decrypted to "+
			"compare the cluster secret: %s", file.Name, err))
		return nil
	}
	if was.Fingerprint() != bundle.Fingerprint() {
		return failure.Refuse(fmt.Errorf("%s has a different cluster ID, cluster secret or encryption secret than "+
			"the committed version; nothing was changed", file.Name),
			"restore the committed version with 'git checkout'; no other bundle can decrypt the cluster's backups")
	}
	return nil
}
