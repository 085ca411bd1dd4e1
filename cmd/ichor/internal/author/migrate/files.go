package migrate

import (
	"fmt"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config/types/cri"
	"go.yaml.in/yaml/v4"

	"ichor.maesh.dev/internal/yaml/yamlnode"
	"ichor.maesh.dev/talos/machineconfig/machinefiles"
	"ichor.maesh.dev/talos/machineconfig/moves"
)

// containerdName returns a name for containerd's entry that no document has. Talos merges the
// documents by name, so it sorts after those of earlier migrations. One name serves the whole
// cluster, because Talos reads only one entry for each machine.
func containerdName(documents []*yaml.Node) string {
	kind, stem := machinefiles.Replacement(machinefiles.Containerd, "")
	last := 0
	for _, d := range documents {
		suffix, similar := strings.CutPrefix(yamlnode.Text(d.Content[0], "name"), stem)
		if similar && yamlnode.Text(d.Content[0], "kind") == kind {
			number := 1
			_, _ = fmt.Sscanf(suffix, "-%d", &number) // The first has no number.
			last = max(last, number)
		}
	}
	if last == 0 {
		return stem
	}
	return fmt.Sprintf("%s-%02d", stem, last+1)
}

// movedFile is an entry of machine.files that has become a document.
type movedFile struct{ path, document string }

// moveFiles converts the entries of machine.files that a document replaces, and their deletions.
func (p *patch) moveFiles(root *yaml.Node) {
	key, files := moves.Entry(yamlnode.Child(root, "machine"), "files")
	if key == nil || len(files.Content) == 0 {
		return
	}
	if isDeletion(files) { // It stays, for the entries that have no document.
		for _, file := range p.earlier.files {
			p.deleteFile(file.path)
		}
	}
	if files.Kind != yaml.SequenceNode {
		return
	}
	// Talos applies a patch's deletions first.
	files.Content = slices.DeleteFunc(files.Content, func(entry *yaml.Node) bool {
		return isDeletion(entry) && p.deleteFile(yamlnode.Text(entry, "path"))
	})
	files.Content = slices.DeleteFunc(files.Content, p.moveFile)
	if len(files.Content) == 0 {
		remove(yamlnode.Child(root, "machine"), key)
		p.prune(root, []string{"machine"})
	}
}

// deleteFile deletes the document that an earlier entry has become, and reports whether there is one.
func (p *patch) deleteFile(path string) bool {
	files := p.earlier.files
	n := slices.IndexFunc(files, func(f movedFile) bool { return f.path == path })
	if n < 0 {
		return false
	}
	set(p.root(files[n].document, false), scalar("$patch"), scalar("delete"))
	p.earlier.files = slices.Concat(files[:n], files[n+1:])
	p.changed = true
	return true
}

// moveFile writes the document that replaces an entry, and reports whether there is one.
func (p *patch) moveFile(entry *yaml.Node) bool {
	path := yamlnode.Text(entry, "path")
	kind, name := machinefiles.Replacement(path, yamlnode.Text(entry, "op"))
	contentKey, content := moves.Entry(entry, "content")
	if kind == "" || contentKey == nil || strings.Contains(name, "${{") {
		return false
	}
	if kind == cri.CRICustomizationConfigKind {
		name = p.containerd
	}
	document := p.root(kind+"/"+name, false)
	if replaced, _ := moves.Entry(document, "$patch"); replaced != nil {
		remove(document, replaced)
	}
	above(document, entry.HeadComment)
	if kind == "EtcFileConfig" {
		if mode := yamlnode.Child(entry, "permissions"); mode != nil {
			set(document, scalar("mode"), mode)
		}
		contentKey.Value = "contents"
	}
	set(document, contentKey, content)
	p.earlier.files = append(slices.Clip(p.earlier.files), movedFile{path, kind + "/" + name})
	p.changed = true
	return true
}
