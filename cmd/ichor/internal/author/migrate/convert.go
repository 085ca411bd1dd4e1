package migrate

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config/configloader"
	"github.com/siderolabs/talos/pkg/machinery/config/container"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	"go.yaml.in/yaml/v4"

	"ichor.maesh.dev/internal/yaml/yamlnode"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos/machineconfig/moves"
	"ichor.maesh.dev/talos/machineconfig/talosrelease"
)

// patch is the documents of one patch while they are converted.
type patch struct {
	documents []*yaml.Node
	// controlPlane has the new documents that must not reach workers, if split is set. They are applied last.
	controlPlane []*yaml.Node
	split        bool
	changed      bool
	// last is the root of the document that was written last.
	last *yaml.Node
	// earlier is updated with what this patch does.
	earlier *earlier
	// containerd names the document for containerd's entry of machine.files, unless keepFiles is set.
	containerd string
	keepFiles  bool
}

// earlier is what a conversion must know of the patches before it. A copy is independent.
type earlier struct {
	scheduling scheduling
	files      []movedFile
	// deleted tells for each document that a patch names whether the last one deleted it.
	deleted map[string]bool
	// movedResolver is set once a DNS setting has moved out of machine.network.
	movedResolver bool
}

// fieldError is a value that cannot be converted.
type fieldError struct {
	at    *yaml.Node
	field string
}

func (e *fieldError) Error() string {
	return fmt.Sprintf("cannot convert %s, because its new form depends on the result of an expression or its value has the wrong type", e.field)
}

// convert moves the fields of the patch's v1alpha1 document, except those for which skip is true.
func (p *patch) convert(spec schema.ClusterSpec, skip func(moves.Move) bool) error {
	if !talosrelease.AtLeast(spec.ContractVersion(), "v1.12") {
		p.fixHostnames()
	}
	p.earlier.scheduling.followDocuments(p.documents)
	defer func() { p.earlier.followDocuments(slices.Concat(p.documents, p.controlPlane)) }()
	n := slices.IndexFunc(p.documents, func(d *yaml.Node) bool { return yamlnode.Child(d.Content[0], "kind") == nil })
	if n < 0 || len(p.documents[n].Content[0].Content) == 0 {
		return nil
	}
	main, root := p.documents[n], p.documents[n].Content[0]
	// A comment above the first key is usually about the whole patch.
	first, title := root.Content[0], root.Content[0].HeadComment
	first.HeadComment = ""
	old, tainted := flatten(root), !p.earlier.scheduling.allowed()
	p.spellOutDeletions(root, skip)
	for _, m := range moves.Table {
		path, key, value := m.In(root)
		if key == nil || skip(m) {
			continue
		}
		p.changed, p.last = true, nil
		if m.Kind() == "ResolverConfig" && path[1] == "network" {
			p.earlier.movedResolver = true
		}
		remove(yamlnode.Child(root, path[:len(path)-1]...), key)
		// A section that is empty or deleted has nothing to move.
		whole, field := strings.Join(path, ".") != m.From, strings.Join(path, ".")
		if isExpression(value) && whole || !whole && value.ShortTag() != "!!null" && !p.move(spec, m, key, value) {
			return &fieldError{key, field}
		}
		p.prune(root, path[:len(path)-1])
	}
	p.extendDeletions(spec, old, skip)
	if p.changed {
		p.dropRepeatedDeletions()
		p.keepRole(old, tainted)
	}
	if !p.keepFiles {
		p.moveFiles(root)
	}
	if len(root.Content) == 0 {
		p.documents = slices.DeleteFunc(p.documents, func(d *yaml.Node) bool { return d == main })
	}
	if rest := slices.Concat(p.documents[min(n, len(p.documents)):], p.controlPlane); len(rest) > 0 {
		above(rest[0].Content[0], title)
	}
	return nil
}

// prune removes the mappings on a path that have become empty. Their comments follow their last field.
func (p *patch) prune(root *yaml.Node, path []string) {
	for ; len(path) > 0; path = path[:len(path)-1] {
		parent := yamlnode.Child(root, path[:len(path)-1]...)
		key, value := moves.Entry(parent, path[len(path)-1])
		if len(value.Content) > 0 || value.Kind != yaml.MappingNode {
			return
		}
		if remove(parent, key); p.last != nil {
			above(p.last, comments(key, value)...)
		}
	}
}

// move writes a field in its new form, and reports whether its value allows that.
func (p *patch) move(spec schema.ClusterSpec, m moves.Move, key, value *yaml.Node) bool {
	var on bool
	isBool, deleted := value.Decode(&on) == nil, yamlnode.Child(value, "$patch") != nil
	switch how := m.How; {
	case how == moves.Copy, deleted && slices.Contains([]moves.How{moves.Negate, moves.Addresses, moves.Hostname, moves.Flags}, how):
		p.put(m.To, key, value)
	case how == moves.Drop, how == moves.DropIfTrue, deleted && how == moves.Documents:
	case how == moves.Scheduling:
		return p.earlier.scheduling.set(m, value)
	case how == moves.False:
		p.put(m.To, key, scalar("false"))
	case how == moves.Flags:
		p.moveFlags(m, key, value)
	case how == moves.Hostname:
		p.put(m.To, key, value)
		p.put("HostnameConfig.auto", scalar(""), quoted("off"))
	case how == moves.Endpoint:
		p.put("KubeServiceAccountConfig.issuer.issuerURL", scalar(""), quoted(value.Value))
		p.put(m.To, key, value)
	case how == moves.Addresses && value.Kind == yaml.SequenceNode:
		for n, item := range value.Content {
			value.Content[n] = mapping(scalar("address"), item)
			value.Content[n].HeadComment, item.HeadComment = item.HeadComment, ""
		}
		p.put(m.To, key, value)
	case how == moves.Documents && value.Kind == yaml.SequenceNode:
		return p.moveItems(m, value)
	case isExpression(value):
		return p.moveExpression(m, key, value)
	case how == moves.CNI:
		if value.Value != constants.FlannelCNI && spec.Network.CNI != constants.NoneCNI {
			p.delete(m.To, key)
		}
	case isBool || deleted:
		return p.moveSwitch(m, key, on)
	default:
		return false
	}
	return true
}

func (p *patch) moveSwitch(m moves.Move, key *yaml.Node, on bool) bool {
	switch m.How {
	case moves.Negate:
		p.put(m.To, key, scalar(strconv.FormatBool(!on)))
	case moves.Prism:
		if !on {
			p.delete(m.To, key)
		} else if root := p.root(m.To, false); yamlnode.Child(root, "port") == nil {
			set(root, scalar("port"), scalar(strconv.Itoa(constants.DefaultKubePrismPort)))
		}
	default:
		return false
	}
	return true
}

func (p *patch) moveFlags(m moves.Move, key, value *yaml.Node) {
	staying := mapping()
	for pair := range slices.Chunk(slices.Clone(value.Content), 2) {
		if moves.FlagStays(pair[0].Value) {
			staying.Content = append(staying.Content, pair...)
			remove(value, pair[0])
		}
	}
	if len(staying.Content) > 0 {
		p.put(m.From, scalar(""), staying)
	}
	p.put(m.To, key, value)
}

func (p *patch) moveItems(m moves.Move, list *yaml.Node) bool {
	for _, item := range list.Content {
		if yamlnode.Text(item, "name") == "" {
			return false
		}
		root := p.root(m.To+"/"+yamlnode.Text(item, "name"), false)
		above(root, item.HeadComment)
		for pair := range slices.Chunk(item.Content, 2) {
			set(root, pair[0], pair[1])
		}
	}
	return true
}

// moveExpression wraps an expression in the conversion, if that needs no choice of document.
func (p *patch) moveExpression(m moves.Move, key, value *yaml.Node) bool {
	format, ok := map[moves.How]string{
		moves.Negate: "${{ !(%s) }}", moves.Addresses: `${{ (%s).map(a, {"address": a}) }}`,
	}[m.How]
	if ok {
		value.Value = fmt.Sprintf(format, strings.TrimSpace(strings.TrimSuffix(strings.TrimPrefix(value.Value, "${{"), "}}")))
		p.put(m.To, key, value)
	}
	return ok
}

func isExpression(value *yaml.Node) bool { return strings.Contains(value.Value, "${{") }

// put sets a field, written as [moves.Move.To]. The key keeps its comments and gets the field's name.
func (p *patch) put(field string, key, value *yaml.Node) {
	id, path := "", strings.Split(field, ".")
	if (moves.Move{To: field}).Kind() != "" {
		id, path = path[0], path[1:]
	}
	key.Value = path[len(path)-1]
	set(ensure(p.root(id, false), path[:len(path)-1]...), key, value)
}

// delete replaces the patch's document with a deletion.
func (p *patch) delete(id string, key *yaml.Node) {
	root := p.root(id, false)
	root.Content = root.Content[:4]
	p.put(id+".$patch", key, scalar("delete"))
}

// root returns the document with a kind and an optional /name. It adds one if there is none.
func (p *patch) root(id string, controlPlane bool) *yaml.Node {
	kind, _, _ := strings.Cut(id, "/")
	if p.split && (controlPlane || controlPlaneOnly(kind)) {
		return p.rootIn(&p.controlPlane, id)
	}
	return p.rootIn(&p.documents, id)
}

func (p *patch) rootIn(documents *[]*yaml.Node, id string) *yaml.Node {
	kind, name, _ := strings.Cut(id, "/")
	n := slices.IndexFunc(*documents, func(d *yaml.Node) bool {
		return yamlnode.Text(d.Content[0], "kind") == kind && yamlnode.Text(d.Content[0], "name") == name
	})
	if n < 0 {
		root := mapping()
		for _, pair := range [][2]string{{"apiVersion", "v1alpha1"}, {"kind", kind}, {"name", name}} {
			if kind != "" && pair[1] != "" {
				set(root, scalar(pair[0]), quoted(pair[1]))
			}
		}
		n, *documents = len(*documents), append(*documents, document(root))
	}
	p.last = (*documents)[n].Content[0]
	return p.last
}

// controlPlaneOnly reports whether Talos refuses a kind on workers. It ignored the old fields there.
func controlPlaneOnly(kind string) bool {
	loaded, err := configloader.NewFromBytes(fmt.Appendf(nil, "{apiVersion: v1alpha1, kind: %q}", kind))
	if err != nil {
		return false
	}
	_, only := loaded.Documents()[0].(container.ControlplaneOnlyConfig)
	return only
}
