package render

import (
	"hash/maphash"
	"maps"
	"slices"

	"github.com/siderolabs/talos/pkg/machinery/config"
	coreconfig "github.com/siderolabs/talos/pkg/machinery/config/config"
	"go.yaml.in/yaml/v4"

	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos/machineconfig/canonical"
)

// Deletion is a document of a patch that deletes a document of the config, or something in it.
// Talos skips a deletion whose document does not exist.
type Deletion struct {
	PatchLine
	// Index is the number of the document in its patch.
	Index int
	// Target is the kind and name of the document. It is "a document" if the patch is encrypted.
	Target string
	// Fingerprint identifies the deletion across revisions and machines. It is comparable only within a process.
	Fingerprint uint64
	Outcome     DeletionOutcome
}

// DeletionOutcome is what a deletion finds in one config.
type DeletionOutcome int

// The outcomes of a deletion.
const (
	// KindAbsent means that the config has no document that could be meant.
	KindAbsent DeletionOutcome = iota
	// Matched means that the document is deleted, by this patch or an earlier one, or is replaced.
	Matched
	// Missed means that the config has only documents of that kind with other names.
	Missed
	// TooEarly means that a later patch adds the document.
	TooEarly
)

// Deletions returns the deletions in the machine's patches, except those in the v1alpha1 document.
func (i Inspection) Deletions(m *schema.TalosMachine) []Deletion {
	deletions := slices.Clone(i.deletions)
	for n := range deletions {
		deletions[n].PatchLine = deletions[n].of(m)
	}
	return deletions
}

func (r *renderer) deletions(patched config.Provider) (found []Deletion) {
	existed := maps.Clone(r.unpatched.documents)
	for _, patch := range r.applied {
		for n, document := range patch.nodes {
			root := content(document)
			id := yamlID(root)
			if id != "" && hasDeletion(root) {
				d := Deletion{PatchLine: patch.line(spotOf(root), true), Index: n, Target: id, Outcome: Matched}
				if !existed[id] && !definesAny(patch.nodes[n+1:], id) {
					d.Outcome = outcomeOfSkipped(root, patched)
				}
				d.Fingerprint = maphash.String(fingerprintSeed, patch.writtenID(n))
				if patch.sealed {
					d.Target = "a document"
				}
				found = append(found, d)
			}
			if !isDeletion(root) {
				existed[id] = true
			}
		}
	}
	return found
}

// writtenID returns the ID of a patch's document before expansion, which is the same on all machines.
func (p *loadedPatch) writtenID(n int) string {
	if n < len(p.unexpanded) {
		return yamlID(content(p.unexpanded[n]))
	}
	return yamlID(content(p.nodes[n]))
}

// definesAny reports whether one of a patch's documents adds the document with an ID.
func definesAny(documents []*yaml.Node, id string) bool {
	return slices.ContainsFunc(documents, func(document *yaml.Node) bool {
		return yamlID(content(document)) == id && !isDeletion(content(document))
	})
}

// outcomeOfSkipped classifies a deletion that found no document, by the config after all patches.
func outcomeOfSkipped(deletion *yaml.Node, patched config.Provider) DeletionOutcome {
	id := yamlID(deletion)
	// The deletion of a field leaves the rest of its document, which Talos adds to the config.
	if isDeletion(deletion) && documentsByID(patched)[id] != nil {
		return TooEarly
	}
	hasOtherName := func(document coreconfig.Document) bool {
		return document.Kind() == kindOf(deletion) && canonical.DocumentID(document) != id
	}
	if slices.ContainsFunc(patched.Documents(), hasOtherName) {
		return Missed
	}
	return KindAbsent
}
