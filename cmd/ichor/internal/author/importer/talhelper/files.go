package talhelper

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"ichor.maesh.dev/cmd/ichor/internal/author/configdiff"
	"ichor.maesh.dev/cmd/ichor/internal/author/importer"
	"ichor.maesh.dev/internal/yaml/yamllimit"
)

// file is a decrypted input.
type file struct {
	name string
	// offset is the number of lines before an inline text.
	offset int
	text   []byte
	secret bool
	// variables is set for a talenv file.
	variables bool
}

func (f file) at(line int) string { return fmt.Sprintf("%s:%d", f.name, f.offset+line) }

// open reads and decrypts a file once. at is where the file is named.
func (r *reader) open(at, name string) file {
	f, known := r.files[name]
	if known || r.err != nil {
		return f
	}
	text, err := r.ReadFile(name)
	f = file{name: name, text: text, secret: importer.IsSOPS(text)}
	if r.ok(at, err) && f.secret {
		f.text, err = r.Decrypt(name)
		r.ok(name, err)
	} else if r.err == nil {
		f.secret = r.private(f)
	}
	if !r.ok(name, importer.CheckSize(f.text)) {
		f.text = nil
	}
	r.files[name] = f
	r.source.TrackComments(name, f.text)
	return f
}

// private reports whether the user keeps the content of a plain file out of Git.
func (r *reader) private(f file) bool {
	if r.Private == nil || slices.ContainsFunc(r.Public, func(name string) bool { return importer.SameFile(name, f.name) }) {
		return false
	}
	reason, err := r.Private(f.name)
	switch {
	case !r.ok(f.name, err) || reason == "":
		return false
	case importer.IsLocked(f.text):
		r.failf(f.name, "the file is still encrypted; unlock the repository first")
	case f.name == r.File:
		r.failf(f.name, "%s, but a fleet stores its names, addresses and versions in plain text; allow that with --public %s", reason, f.name)
	}
	r.source.Notef("%s: %s, so its values are written only to encrypted files", f.name, reason)
	return true
}

// resolve returns the path of a reference such as "@./patch.yaml".
func (r *reader) resolve(reference string) string {
	name := strings.TrimSpace(strings.TrimPrefix(reference, "@"))
	if filepath.IsAbs(name) {
		return name
	}
	return filepath.Join(filepath.Dir(r.File), name)
}

func (r *reader) defaultFiles(base string) (names []string) {
	for _, suffix := range []string{".yaml", ".sops.yaml", ".yml", ".sops.yml"} {
		name := r.resolve(base + suffix)
		if _, err := r.ReadFile(name); !errors.Is(err, fs.ErrNotExist) {
			names = append(names, name)
		}
	}
	return names
}

// documents returns the root of each YAML document of a text that is within the limits.
func documents(text []byte) (roots []*yaml.Node, err error) {
	if err := yamllimit.Check(text); err != nil {
		return nil, err
	}
	for decoder := yaml.NewDecoder(bytes.NewReader(text)); ; {
		var document yaml.Node
		if err := decoder.Decode(&document); errors.Is(err, io.EOF) {
			return roots, nil
		} else if err != nil {
			return nil, err
		}
		for _, root := range document.Content {
			root.HeadComment = joinComments(document.HeadComment, root.HeadComment)
			root.FootComment = joinComments(root.FootComment, document.FootComment)
			roots = append(roots, root)
		}
	}
}

// parse is documents for a file, and records its error.
func (r *reader) parse(f file) []*yaml.Node {
	if r.err != nil {
		return nil
	}
	roots, err := documents(f.text)
	if r.within(f, err) && err != nil {
		line := 1
		_, _ = fmt.Sscanf(err.Error(), "yaml: line %d", &line)
		r.failf(f.at(line), "invalid YAML: %s", r.cause(f, err))
	}
	// The parsers of the two YAML versions may disagree, so the nodes are checked too.
	if !r.count(new(yamllimit.Usage), f, roots...) {
		return nil
	}
	return roots
}

// encode uses talhelper's YAML version and indent, because the text of included files ends up in configs.
func (r *reader) encode(at string, roots ...*yaml.Node) []byte {
	var out bytes.Buffer
	encoder := yaml.NewEncoder(&out)
	encoder.SetIndent(2)
	for _, root := range roots {
		r.ok(at, encoder.Encode(root))
	}
	if len(roots) > 0 {
		r.ok(at, encoder.Close())
	}
	return out.Bytes()
}

// include returns a text, or the content of the file that it names with "@". It marks target, the
// field that receives the text, if the file has secrets.
func (n *node) include(entry field, target, text string, verbatim bool) string {
	if !strings.HasPrefix(text, "@") {
		return text
	}
	f := n.open(entry.at(), n.resolve(text))
	if !verbatim {
		roots := n.expand(f, n.parse(f))
		f.text = n.encode(entry.at(), roots...)
		n.mark(configdiff.At(target), &yaml.Node{Kind: yaml.SequenceNode, Content: roots})
	}
	if f.secret {
		n.hide(string(f.text))
		n.Secret = append(n.Secret, configdiff.At(target))
	}
	if !n.count(&n.usage, file{name: entry.file}, &yaml.Node{Value: string(f.text), Line: entry.node.Line}) {
		return ""
	}
	return string(f.text)
}
