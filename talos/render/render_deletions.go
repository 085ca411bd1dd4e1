package render

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/siderolabs/talos/pkg/machinery/config"
	coreconfig "github.com/siderolabs/talos/pkg/machinery/config/config"
	"github.com/siderolabs/talos/pkg/machinery/config/configloader"
	"github.com/siderolabs/talos/pkg/machinery/config/configpatcher"

	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos/machineconfig/canonical"
	"ichor.maesh.dev/talos/machineconfig/moves"
	"ichor.maesh.dev/talos/machineconfig/talosrelease"
)

// merge applies a patch as Talos does. It also accepts the deletion of a default that a field of the
// spec, or an earlier patch, has already removed.
func (r *renderer) merge(provider, loaded config.Provider) (config.Provider, error) {
	patch := configpatcher.NewStrategicMergePatch(loaded)
	merged, failed := configpatcher.StrategicMerge(provider, patch)
	if !errors.Is(failed, configloader.ErrLookupFailed) {
		return merged, failed
	}
	defaults, err := r.talosDefaults()
	if err != nil {
		return nil, failed
	}
	current, original := documentsByID(provider.Clone()), documentsByID(defaults.Clone())
	needed := slices.DeleteFunc(slices.Clone(loaded.Documents()), func(document coreconfig.Document) bool {
		deletion, isDeletion := document.(configloader.Selector)
		id := deletedID(document)
		if !isDeletion || current[id] == nil || original[id] == nil {
			return false
		}
		return errors.Is(deletion.ApplyTo(current[id]), configloader.ErrLookupFailed) && deletion.ApplyTo(original[id]) == nil
	})
	return configpatcher.StrategicMerge(provider, partOfPatch{patch, needed})
}

// partOfPatch is a patch without some of its documents.
type partOfPatch struct {
	configpatcher.StrategicMergePatch
	documents []coreconfig.Document
}

func (p partOfPatch) Documents() []coreconfig.Document { return p.documents }

// talosDefaults generates the config with the taint that spec.controlPlane.schedulable removes.
func (r *renderer) talosDefaults() (config.Provider, error) {
	cluster := *r.cluster
	cluster.Spec.ControlPlane.Schedulable = new(false)
	return (&renderer{cluster: &cluster, machine: r.machine, bundle: r.bundle, options: r.options}).generate()
}

func documentsByID(provider config.Provider) map[string]coreconfig.Document {
	documents := map[string]coreconfig.Document{}
	for _, document := range provider.Documents() {
		documents[deletedID(document)] = document
	}
	return documents
}

// deletedID is documentID, but is the same for the main document and the deletions in it.
func deletedID(document coreconfig.Document) string {
	if id := canonical.DocumentID(document); id != "" {
		return id
	}
	return document.Kind()
}

// checkDeletions refuses a deletion that Talos would skip, although what it aims at stays in the
// config. Any other deletion of an absent document has its result already.
func (r *renderer) checkDeletions(provider, loaded config.Provider, patch *loadedPatch) error {
	have := documentsByID(provider)
	inOldForm := sync.OnceValue(r.documentsInOldForm)
	for _, document := range loaded.Documents() {
		id := deletedID(document)
		if _, isDeletion := document.(configloader.Selector); !isDeletion {
			have[id] = document
			continue
		}
		if have[id] != nil {
			continue
		}
		if why := r.whyIneffective(provider, document, inOldForm()); why != "" {
			return patch.problem(patch.documentSpot(id), fmt.Errorf("the patch deletes from %s, but %s", id, why))
		}
	}
	return nil
}

// whyIneffective returns the cause and the remedy if the deletion of an absent document misses its aim, or "".
func (r *renderer) whyIneffective(provider config.Provider, deletion coreconfig.Document, inOldForm []string) string {
	id, kind := canonical.DocumentID(deletion), deletion.Kind()
	if typeOfKind(deletion.APIVersion(), kind) == nil {
		return "Talos has no such kind of document; correct its kind or apiVersion"
	}
	for _, document := range provider.Documents() {
		if document.Kind() == kind && (id == kind || strings.EqualFold(canonical.DocumentID(document), id)) {
			return "the config has no such document; correct the name, which is case-sensitive and required"
		}
	}
	if slices.Contains(inOldForm, id) {
		return fmt.Sprintf("contract %s has these settings in the v1alpha1 document; change them there, and remove the '$patch: delete'",
			r.cluster.Spec.ContractVersion())
	}
	return ""
}

// documentsInOldForm returns the IDs of the default documents whose settings the cluster's contract
// keeps in the v1alpha1 document.
func (r *renderer) documentsInOldForm() (ids []string) {
	contract := r.cluster.Spec.ContractVersion()
	if talosrelease.AtLeast(contract, moves.Latest) {
		return nil
	}
	current := r.controlPlaneDocuments(contract)
	for id, document := range r.controlPlaneDocuments(moves.Latest) {
		if current[id] == nil && hasOldForm(document.Kind()) {
			ids = append(ids, id)
		}
	}
	return ids
}

func hasOldForm(kind string) bool {
	return slices.ContainsFunc(moves.Table, func(m moves.Move) bool { return m.Kind() == kind }) ||
		slices.ContainsFunc(moves.Sections, func(s moves.Section) bool { return slices.Contains(s.Kinds, kind) })
}

// controlPlaneDocuments returns what a contract generates for the cluster's control planes, or nil.
func (r *renderer) controlPlaneDocuments(contract string) map[string]coreconfig.Document {
	cluster, machine := *r.cluster, *r.machine
	cluster.Spec.Contract = contract
	machine.Spec.Role = schema.RoleControlPlane
	generated, err := (&renderer{cluster: &cluster, machine: &machine, bundle: r.bundle, options: r.options}).generate()
	if err != nil {
		return nil
	}
	return documentsByID(generated)
}
