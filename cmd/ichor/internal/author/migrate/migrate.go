// Package migrate converts a cluster's patches to the documents of a newer contract, and verifies that
// each machine's config keeps its meaning.
package migrate

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"ichor.maesh.dev/internal/file/wholefile"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/internal/secret/sealed"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos/bundles"
	"ichor.maesh.dev/talos/machineconfig/talosrelease"
	"ichor.maesh.dev/talos/secretbundle"
)

// Plan is a verified migration that is not yet written.
type Plan struct {
	// From is the cluster's current contract, and To the one after the migration.
	From, To string
	// Files is empty if there is nothing to convert.
	Files []File
	// Defaults is the patch that turns off the new defaults, or "" if the contract stays.
	Defaults string
	// Differences are the changes that no patch can avoid, and the deletions that start to take effect.
	Differences []Note
	// Repaired is set if the patches were invalid at the cluster's contract.
	Repaired bool
	// Kept are the sections that stay in the old form.
	Kept []Note
}

// Note is a fact about some machines.
type Note struct {
	Text     string
	Machines []string
}

// File is the new content of a file. Old is nil if the file is new.
type File struct {
	Name      string
	Data, Old []byte
}

// Prepare plans the migration of a cluster to a contract from v1.14 on, which may be
// its current one. It writes nothing.
func Prepare(fleet *schema.Fleet, cluster *schema.TalosCluster, contract string, identities *sealed.Identities) (*Plan, error) {
	// An unreadable object may be a machine of this cluster, or share one of its patches.
	if len(fleet.Broken) > 0 {
		return nil, failure.Refuse(errors.New("the fleet has objects that cannot be read"), "run 'ichor validate' and fix them")
	}
	if err := checkVersions(fleet, cluster, contract); err != nil {
		return nil, err
	}
	bundle, err := bundles.Open(fleet, cluster, identities)
	if err != nil {
		return nil, err
	}
	e := &editor{fleet: fleet, cluster: cluster, identities: identities, bundle: bundle}
	if err := e.prepare(contract); err != nil {
		return nil, err
	}
	if len(e.Files) == 0 && e.invalid != nil {
		return nil, failure.Refuse(e.invalid, "no conversion fixes this; edit the patch")
	}
	return e.Plan, nil
}

// PrepareNew plans the conversion of the unencrypted patches of a new cluster that has
// contract v1.14 or a later one. If there is nothing to convert, it does not report an invalid config.
func PrepareNew(fleet *schema.Fleet, cluster *schema.TalosCluster, bundle *secretbundle.Bundle) (*Plan, error) {
	e := &editor{fleet: fleet, cluster: cluster, bundle: bundle}
	if err := e.prepare(cluster.Spec.ContractVersion()); err != nil {
		return nil, err
	}
	return e.Plan, nil
}

func (e *editor) prepare(contract string) error {
	e.sources = map[string]*source{}
	e.converted = map[string]*patch{}
	e.before, e.invalid = e.renderAll(e.fleet)
	e.Plan = &Plan{From: e.cluster.Spec.ContractVersion(), To: contract, Repaired: e.invalid != nil}
	if err := e.noteIdleDeletions(); err != nil {
		return err
	}
	e.onlyFiles = !e.Repaired && e.From == e.To && len(e.idle) == 0
	if e.Repaired && e.From != e.To {
		return failure.Refuse(e.invalid, "fix this at the current contract first")
	}
	if err := e.edit(); err != nil || len(e.Files) == 0 {
		return err
	}
	slices.SortFunc(e.Files, func(a, b File) int { return cmp.Compare(a.Name, b.Name) })
	return e.verify()
}

func checkVersions(fleet *schema.Fleet, cluster *schema.TalosCluster, contract string) error {
	versions := [][2]string{{cluster.Metadata.Name, cluster.Spec.TalosVersion}}
	for _, m := range fleet.MachinesOf(cluster.Metadata.Name) {
		versions = append(versions, [2]string{m.Metadata.Name, cluster.Spec.Target(m.Spec).Version})
	}
	for _, v := range versions {
		if !talosrelease.AtLeast(v[1], contract) {
			return failure.Refuse(fmt.Errorf("%s has talosVersion %s, but contract %s needs Talos %[3]s", v[0], v[1], contract),
				"upgrade Talos at the current contract, and migrate once every machine runs it")
		}
	}
	return nil
}

// Write saves the files below dir. If one fails, it restores the others.
func (p *Plan) Write(dir string) error {
	for n, file := range p.Files {
		err := replace(filepath.Join(dir, file.Name), file.Old, file.Data)
		if err == nil {
			continue
		}
		hint := "nothing was changed"
		for _, done := range p.Files[:n] {
			if replace(filepath.Join(dir, done.Name), done.Data, done.Old) != nil {
				hint = "some files were changed; find them with 'git status'"
			}
		}
		return failure.New(fmt.Errorf("cannot write %s: %w", file.Name, err), hint)
	}
	return nil
}

// replace changes a file's content from old to data. Nil stands for no file.
func replace(name string, old, data []byte) error {
	mode := fs.FileMode(0o644)
	if info, err := os.Stat(name); err == nil {
		mode = info.Mode().Perm()
	}
	if now, _ := os.ReadFile(name); !bytes.Equal(now, old) {
		return errors.New("it was modified during the migration")
	}
	if data == nil {
		return os.Remove(name)
	}
	if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
		return err
	}
	return wholefile.Save(name, data, mode, old != nil)
}
