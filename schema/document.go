package schema

import (
	"fmt"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"ichor.maesh.dev/internal/file/userfile"
	"ichor.maesh.dev/internal/yaml/yamllimit"
	"ichor.maesh.dev/internal/yaml/yamlnode"
	"ichor.maesh.dev/schema/schematic"
)

// document is one YAML document of a file, before it is known what it is.
type document struct {
	root  *yaml.Node
	at    Position
	lines *fileLines
}

// parse returns the documents of a file that are not empty, up to the first error.
func parse(file string, data []byte) ([]document, *located) {
	if err := userfile.CheckText(data); err != nil {
		return nil, locate(file, err)
	}
	var documents []document
	in, count := newLines(data), 0
	for node, err := range userfile.Documents(data) {
		if err != nil {
			return documents, locate(file, err)
		}
		if root := node.Content[0]; !isNull(root) {
			documents = append(documents, document{root, Position{File: file, Line: root.Line, Column: root.Column}, in})
		}
		if count++; count == MaxDocuments {
			return documents, &located{Position{File: file}, fmt.Sprintf("the file has more than %d documents; split it", MaxDocuments)}
		}
	}
	return documents, nil
}

func locate(file string, err *yamllimit.Error) *located {
	return &located{Position{File: file, Line: err.Line, Column: err.Column}, err.Message}
}

// identity is what a document says about itself, as far as it can be made out without reading it whole.
type identity struct {
	apiVersion, kind, name, clusterRef string
	apiVersionAt, kindAt               Position
}

// identify reads a document's identity. It follows aliases and gives empty for what isn't a text.
func identify(doc document) identity {
	var id identity
	id.apiVersion, id.apiVersionAt = textAt(doc, "apiVersion")
	id.kind, id.kindAt = textAt(doc, "kind")
	id.name, _ = textAt(doc, "metadata", "name")
	id.clusterRef, _ = textAt(doc, "spec", "clusterRef", "name")
	return id
}

// textAt gives a text in the document by its path, and where it stands (else where the document begins).
func textAt(doc document, path ...string) (string, Position) {
	node := doc.root
	for _, name := range path {
		node = yamlnode.Resolve(node)
		if node.Kind != yaml.MappingNode {
			return "", doc.at
		}
		var found *yaml.Node
		for i := 0; i+1 < len(node.Content) && found == nil; i += 2 {
			if key := yamlnode.Resolve(node.Content[i]); key.Kind == yaml.ScalarNode && key.Value == name {
				found = node.Content[i+1]
			}
		}
		if found == nil {
			return "", doc.at
		}
		node = found
	}
	if node = yamlnode.Resolve(node); node.Kind != yaml.ScalarNode || isNull(node) {
		return "", doc.at
	}
	return node.Value, Position{File: doc.at.File, Line: node.Line, Column: node.Column}
}

// isOurs says whether a document means to be one of the kinds: it names our group, or one of our kinds without another
// group. Everything else is foreign, and a file that holds only foreign documents may be what a reference points to.
func (id identity) isOurs() bool {
	group, _, hasGroup := strings.Cut(id.apiVersion, "/")
	if hasGroup && (group == "ichor.maesh.dev" || Nearest(group, []string{"ichor.maesh.dev"}) != "") {
		return true
	}
	return isKind(id.kind) && (id.apiVersion == "" || !hasGroup)
}

func isKind(kind string) bool { return slices.Contains(Kinds(), kind) }

// wrongKind says what is wrong with a document's apiVersion or kind, and where; "" when nothing is.
func (id identity) wrongKind(doc document) (string, Position) {
	switch {
	case yamlnode.Resolve(doc.root).Kind != yaml.MappingNode:
		return fmt.Sprintf("the document is %s, not one of Ichor's kinds; %s", described(yamlnode.Resolve(doc.root)), foreignHint), doc.at
	case id.apiVersion == APIVersion && isKind(id.kind):
		return "", Position{}
	case id.apiVersion == APIVersion && id.kind == "":
		return fmt.Sprintf("kind is missing; it must be %s", either(Kinds())), doc.at
	case id.apiVersion == APIVersion:
		return fmt.Sprintf("unknown kind %s%s", shown(id.kind), suggestedKind(id.kind)), id.kindAt
	case id.apiVersion == "" && (isKind(id.kind) || Nearest(id.kind, Kinds()) != ""):
		return fmt.Sprintf("apiVersion is missing; add apiVersion: %s", APIVersion), doc.at
	case id.isOurs():
		return fmt.Sprintf("apiVersion is %s; it must be %s", shown(id.apiVersion), APIVersion), id.apiVersionAt
	case id.kind == "" && isSchematic(yamlnode.Resolve(doc.root)):
		return "the file is an Image Factory schematic that nothing uses; " + schematic.Declare + ", or exclude it in " + IgnoreFile, doc.at
	case id.apiVersion == "" && id.kind == "":
		return "the document has neither apiVersion nor kind, so it is not one of Ichor's kinds; " + foreignHint, doc.at
	default:
		return fmt.Sprintf("apiVersion %s, kind %s is not one of Ichor's kinds; %s", shown(id.apiVersion), shown(id.kind),
			foreignHint), doc.at
	}
}

func isSchematic(mapping *yaml.Node) bool {
	for pair := range slices.Chunk(mapping.Content, 2) {
		if schematic.IsSection(pair[0].Value) {
			return true
		}
	}
	return false
}

const foreignHint = "if it is a Talos patch, add its file to a list of patches; otherwise exclude it in " + IgnoreFile

func suggestedKind(kind string) string {
	if hint := DidYouMean(kind, Kinds()); hint != "" {
		return hint
	}
	return "; the kinds are " + strings.Join(Kinds(), ", ")
}
