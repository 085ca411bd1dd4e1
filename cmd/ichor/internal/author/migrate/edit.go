package migrate

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"go.yaml.in/yaml/v4"

	"ichor.maesh.dev/cmd/ichor/internal/author/rekey"
	"ichor.maesh.dev/cmd/ichor/internal/author/yamledit"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/internal/secret/sealed"
	"ichor.maesh.dev/internal/yaml/yamlnode"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos/render"
	"ichor.maesh.dev/talos/secretbundle"
)

const onControlPlanes = `machine.role == "controlplane"`

// maxCommentStarts bounds the # characters of a line that are tried as the start of its comment.
const maxCommentStarts = 8

// source is a parsed file.
type source struct {
	name      string
	text      []byte
	encrypted bool
	documents []*yaml.Node
	// comments are those that the file had.
	comments []string
	edited   bool
}

// list is the patches of one field of the cluster or a machine.
type list struct {
	file *source
	node *yaml.Node
	// workers is set if a worker can get these patches.
	workers bool
	// scope is the list's field in the cluster's spec.patches, or "" for a machine's list.
	scope string
}

// editor computes the new content of a cluster's files.
type editor struct {
	*Plan
	fleet      *schema.Fleet
	cluster    *schema.TalosCluster
	identities *sealed.Identities
	bundle     *secretbundle.Bundle
	sources    map[string]*source
	lists      []list
	// converted has the patch files by name.
	converted map[string]*patch
	// before has the configs that are valid at the current contract, by machine.
	before map[string]config.Provider
	// invalid is the error of the first other machine.
	invalid error
	// idle has the deletions that take effect once they are converted, by machine.
	idle map[string][]render.IdleDeletion
	// onlyFiles is set if the cluster is valid at the new contract and has no idle deletion, so that only machine.files is converted.
	onlyFiles bool
	// deleted has the kinds of the documents that a patch deletes.
	deleted map[string]bool
	// forWorkers has the files that any list gives to workers. They are split by role.
	forWorkers map[*source]bool
	// containerd is the result of containerdName.
	containerd string
}

func (e *editor) read(from, ref string) (*source, error) {
	name, data, err := e.fleet.ReadRef(from, schema.FileRef{File: ref})
	if err != nil || e.sources[name] != nil {
		return e.sources[name], err
	}
	s := &source{name: name}
	if s.text, s.encrypted, err = e.identities.Open(name, data); err != nil {
		return nil, err
	}
	if s.documents, err = parse(s.text); err != nil {
		return nil, e.syntaxError(name)
	}
	s.comments, e.sources[name] = comments(s.documents...), s
	return s, nil
}

// syntaxError prefers the error of the rendering, which has the position.
func (e *editor) syntaxError(name string) error {
	if failed, ok := errors.AsType[*render.Error](e.invalid); ok && failed.File == name {
		return failed
	}
	return fmt.Errorf("%s is not valid YAML; 'ichor validate' shows the position", name)
}

// spec returns an object's file and the node of its spec.
func (e *editor) spec(object schema.Source) (*source, *yaml.Node, error) {
	file, err := e.read(object.File, path.Base(object.File))
	if err != nil {
		return nil, nil, err
	}
	n := len(file.documents) - 1
	for n > 0 && file.documents[n].Content[0].Line > object.Line {
		n--
	}
	return file, yamlnode.Child(file.documents[n].Content[0], "spec"), nil
}

// edit converts the patches and, if the contract changes, turns off its new defaults.
func (e *editor) edit() error {
	file, spec, err := e.spec(e.cluster.Source)
	if err != nil {
		return err
	}
	for _, role := range []string{"all", "controlPlane", "worker"} {
		e.lists = append(e.lists, list{file, yamlnode.Child(spec, "patches", role), role != "controlPlane", role})
	}
	for _, m := range e.fleet.MachinesOf(e.cluster.Metadata.Name) {
		file, spec, err := e.spec(m.Source)
		if err != nil {
			return err
		}
		e.lists = append(e.lists, list{file, yamlnode.Child(spec, "patches"), m.Spec.Role == schema.RoleWorker, ""})
	}
	e.lists = slices.DeleteFunc(e.lists, func(l list) bool { return l.node == nil })
	if err := e.convertLists(); err != nil {
		return err
	}
	if e.From != e.To {
		if err := e.raiseContract(file, spec); err != nil {
			return err
		}
	}
	for _, s := range e.sources {
		if s.edited {
			if err := e.save(s, s.documents, nil); err != nil {
				return err
			}
		}
	}
	return nil
}

func (e *editor) raiseContract(file *source, spec *yaml.Node) error {
	set(spec, scalar("contract"), scalar(e.To))
	defaults, err := defaultsPatch(e.cluster.Spec, e.To, nodeMasks(e.before))
	if err != nil {
		return err
	}
	// The patches come first, so that the user's own still decide.
	ref := "patches/contract-" + e.From + ".yaml"
	e.Defaults = path.Join(path.Dir(file.name), ref)
	items := []*yaml.Node{mapping(scalar("file"), scalar(ref))}
	if len(defaults.controlPlane) > 0 {
		items = append(items, mapping(scalar("file"), scalar(controlPlaneFile(ref)), scalar("when"), scalar(onControlPlanes)))
	}
	patches := ensure(spec, "patches")
	set(patches, scalar("all"), &yaml.Node{Kind: yaml.SequenceNode})
	all := yamlnode.Child(patches, "all")
	all.Content, file.edited = slices.Concat(items, all.Content), true
	return e.save(&source{name: e.Defaults}, defaults.documents, defaults.controlPlane)
}

// patchOf returns the documents of a list's item, and the file that they are in.
func (e *editor) patchOf(l list, item *yaml.Node) (*source, []*yaml.Node, error) {
	if inline := yamlnode.Child(item, "inline"); inline != nil {
		return l.file, []*yaml.Node{document(flatten(inline))}, nil
	}
	file, err := e.read(l.file.name, yamlnode.Text(item, "file"))
	if err != nil {
		return nil, nil, err
	}
	return file, file.documents, nil
}

func (e *editor) convert(p *patch, file *source, wholeFile bool) error {
	if failed, ok := errors.AsType[*fieldError](p.convert(e.cluster.Spec, e.skip)); ok {
		return failure.Refuse(fmt.Errorf("%s:%d:%d: %w", file.name, failed.at.Line, failed.at.Column, failed),
			"write the value in the patch, and select the patch with 'when'")
	}
	if !wholeFile {
		return nil
	}
	if e.converted[file.name] = p; !p.changed {
		return nil
	}
	if other := e.otherUser(file.name); other != "" {
		return failure.Refuse(fmt.Errorf("%s must change, but cluster %s uses it too", file.name, other),
			"copy the file, list the copy in "+e.cluster.Metadata.Name+" instead, and run the command again")
	}
	if len(p.documents) == 0 {
		return e.save(file, p.controlPlane, nil)
	}
	return e.save(file, p.documents, p.controlPlane)
}

// otherUser returns another cluster that lists a patch file, or "".
func (e *editor) otherUser(name string) string {
	for _, other := range e.fleet.Clusters {
		uses := func(object schema.Source, patches ...[]schema.Patch) bool {
			return other != e.cluster && slices.ContainsFunc(slices.Concat(patches...), func(p schema.Patch) bool { return path.Join(path.Dir(object.File), p.File) == name })
		}
		if uses(other.Source, other.Spec.Patches.All, other.Spec.Patches.ControlPlane, other.Spec.Patches.Worker) ||
			slices.ContainsFunc(e.fleet.MachinesOf(other.Metadata.Name), func(m *schema.TalosMachine) bool { return uses(m.Source, m.Spec.Patches) }) {
			return other.Metadata.Name
		}
	}
	return ""
}

// items returns the list items that replace one after its patch was converted. An inline patch holds one document.
func (p *patch) items(item *yaml.Node, workers bool) (items []*yaml.Node) {
	if !p.changed {
		return []*yaml.Node{item}
	}
	add := func(field string, value *yaml.Node, controlPlane bool) {
		made := flatten(item)
		if len(items) > 0 {
			made = mapping(scalar(field), value)
			for _, name := range []string{"expand", "when"} {
				if old := yamlnode.Child(item, name); old != nil {
					set(made, scalar(name), &yaml.Node{Kind: old.Kind, Tag: old.Tag, Value: old.Value})
				}
			}
		}
		*yamlnode.Child(made, field) = *value
		if controlPlane && workers {
			set(made, scalar("when"), quoted(onlyControlPlanes(yamlnode.Text(item, "when"))))
		}
		items = append(items, made)
	}
	switch file := yamlnode.Child(item, "file"); {
	case file == nil:
		for n, d := range slices.Concat(p.documents, p.controlPlane) {
			add("inline", d.Content[0], n >= len(p.documents))
		}
	case len(p.controlPlane) == 0:
		return []*yaml.Node{item}
	case len(p.documents) == 0:
		add("file", file, true)
	default:
		items = append(items, item)
		add("file", quoted(controlPlaneFile(file.Value)), true)
	}
	return items
}

// onlyControlPlanes narrows a condition, which may be empty.
func onlyControlPlanes(when string) string {
	if when == "" || when == onControlPlanes {
		return onControlPlanes
	}
	return onControlPlanes + " && (" + strings.TrimSpace(when) + ")"
}

// controlPlaneFile names the file that gets a patch's control plane documents.
func controlPlaneFile(name string) string {
	stem := strings.TrimSuffix(name, ".age")
	if extension := path.Ext(stem); extension == ".yaml" || extension == ".yml" {
		stem = strings.TrimSuffix(stem, extension)
	}
	return stem + "-controlplane" + name[len(stem):]
}

// save adds a file to the plan, and a second one if there are controlPlane documents. A comment that
// has lost its place goes to the top.
func (e *editor) save(s *source, documents, controlPlane []*yaml.Node) error {
	text, err := yamledit.Rewrite(s.text, documents)
	second, secondErr := yamledit.Rewrite(s.text, controlPlane)
	if cmp.Or(err, secondErr) != nil {
		return fmt.Errorf("cannot encode %s; convert it by hand", s.name) // The cause may quote a secret.
	}
	kept := map[string]bool{}
	for line := range strings.Lines(string(text) + string(second)) {
		for n, found := 0, 0; n < len(line) && found < maxCommentStarts; n++ {
			if line[n] == '#' {
				kept[strings.TrimSpace(line[n:])], found = true, found+1
			}
		}
	}
	var lost []byte
	for _, line := range s.comments {
		if line = strings.TrimSpace(line); line != "" && !kept[line] {
			kept[line], lost = true, append(lost, line+"\n"...)
		}
	}
	text = append(lost, text...)
	if err := e.add(s, s.name, text); err != nil || second == nil {
		return err
	}
	return e.add(s, controlPlaneFile(s.name), second)
}

// add plans a file that has the content of s, and encrypts it if s is encrypted.
func (e *editor) add(s *source, name string, text []byte) error {
	old, err := fs.ReadFile(e.fleet.Tree, name)
	if (name != s.name || s.text == nil) && !errors.Is(err, fs.ErrNotExist) {
		return failure.Refuse(fmt.Errorf("%s already exists", name), "rename it, and run the command again")
	}
	if s.encrypted {
		list, recipients, err := rekey.RecipientsFor(e.fleet.Tree, name)
		if err != nil {
			return err
		}
		if count, _ := sealed.CountRecipients(old); old != nil && count != len(recipients) {
			return failure.Refuse(fmt.Errorf("%s is not encrypted for the recipients in %s", name, list), "run 'ichor secrets rekey' first")
		}
		if text, err = sealed.Seal(recipients, text); err != nil {
			return fmt.Errorf("%s: %w", list, err)
		}
	}
	e.Files = append(e.Files, File{Name: name, Data: append([]byte{}, text...), Old: old})
	return nil
}
