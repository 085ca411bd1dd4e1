package userfile

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"iter"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v4"

	"ichor.maesh.dev/internal/text/printable"
	"ichor.maesh.dev/internal/yaml/yamllimit"
)

// Read passes each document of a YAML file to visit, and counts it in usage.
//
// Both results refuse the file. A mistake leaves it readable, and a running cluster may have it, so
// a caller that must not stop a running cluster can report it and continue. After failed, the
// documents are incomplete.
func Read(data []byte, usage *yamllimit.Usage, visit func(document *yaml.Node)) (mistake, failed *yamllimit.Error) {
	if failed, exceeded := errors.AsType[*yamllimit.Error](yamllimit.CheckText(data)); exceeded {
		return nil, failed
	}
	text := CheckText(data)
	mistake = text
	for document, failed := range Documents(data) {
		if failed != nil {
			return mistake, cmp.Or(text, failed)
		}
		if failed, exceeded := errors.AsType[*yamllimit.Error](usage.Add(document)); exceeded {
			return mistake, failed
		}
		if found := slices.Concat(Invisible(document), Mistakes(document)); mistake == nil && len(found) > 0 {
			mistake = found[0]
		}
		visit(document)
	}
	return mistake, nil
}

// Documents yields the documents of a file, or its syntax error. The caller bounds the file's size.
func Documents(data []byte) iter.Seq2[*yaml.Node, *yamllimit.Error] {
	return func(yield func(*yaml.Node, *yamllimit.Error) bool) {
		for document, err := range yamllimit.Documents(data) {
			if err != nil {
				yield(nil, syntaxError(data, err))
			} else if !yield(document, nil) {
				return
			}
		}
	}
}

// quotation matches where the parser quotes the file, such as a password that starts with *.
var quotation = regexp.MustCompile("(?s)(unknown anchor|found character) '.*'(?: referenced)?| `.*`")

var conflictMarker = regexp.MustCompile(`(?m)^(<{7}|>{7}) `)

func syntaxError(data []byte, err error) *yamllimit.Error {
	if exceeded, ok := errors.AsType[*yamllimit.Error](err); ok {
		return exceeded
	}
	if at := conflictMarker.FindIndex(data); at != nil {
		return &yamllimit.Error{Line: bytes.Count(data[:at[0]], []byte("\n")) + 1, Column: 1, Message: "the file contains merge conflict markers; resolve the conflict"}
	}
	e := place(err, data)
	if found := invisibleBefore(data, e.Line); found != nil {
		return found
	}
	e.Message = quotation.ReplaceAllString(e.Message, "$1")
	e.Message = "invalid YAML: " + printable.Truncate(printable.Text(e.Message), 300) + "; indent with spaces, and quote any value that has punctuation"
	// The parser reports an unexpected end on the line after the last.
	if last := bytes.Count(bytes.TrimRight(data, "\n"), []byte("\n")) + 1; e.Line > last {
		e.Line, e.Column = last, 1
	}
	return e
}

// place returns the position and the message of a parser error.
func place(err error, data []byte) *yamllimit.Error {
	failed, ok := errors.AsType[*yaml.LoadError](err)
	if !ok {
		return &yamllimit.Error{Line: 1, Column: 1, Message: strings.TrimPrefix(err.Error(), "yaml: ")}
	}
	e := &yamllimit.Error{Line: max(1, failed.Mark.Line), Column: max(1, failed.Mark.Column), Message: failed.Message}
	switch context := failed.ContextMsg; {
	case failed.Stage == yaml.ReaderStage: // The reader knows only the byte offset.
		e.Line, e.Column = bytes.Count(data[:min(failed.Mark.Index, len(data))], []byte("\n"))+1, 1
	case strings.Contains(failed.Message, "could not find expected ':'"): // The parser notices only at the next key.
		e.Line, e.Column = max(1, failed.ContextMark.Line), max(1, failed.ContextMark.Column)
		e.Message = "expected a key, followed by a colon and a space"
	case context != "" && failed.ContextMark.Line != e.Line:
		e.Message += fmt.Sprintf(", %s that starts on line %d", context, failed.ContextMark.Line)
	case context != "":
		e.Message += ", " + context
	}
	return e
}

const (
	// maxMistakes limits the mistakes of one document, and maxPath the characters of a path in each.
	maxMistakes = 20
	maxPath     = 64
)

// standardTags are understood by the decoders of Talos and Kubernetes.
var standardTags = []string{"!!str", "!!int", "!!float", "!!bool", "!!null", "!!binary", "!!timestamp", "!!map", "!!seq", "!!merge"}

// Mistakes returns the repeated keys and the unknown tags in a document. Decoders drop both
// without an error.
func Mistakes(document *yaml.Node) (found []*yamllimit.Error) {
	report := func(n *yaml.Node, message string) {
		if message != "" && len(found) < maxMistakes {
			found = append(found, &yamllimit.Error{Line: n.Line, Column: n.Column, Message: message})
		}
	}
	var walk func(n *yaml.Node, at string)
	walk = func(n *yaml.Node, at string) {
		if n.Tag == "!" || n.Style&yaml.TaggedStyle != 0 && !slices.Contains(standardTags, n.Tag) {
			report(n, TagMessage(n, at))
		}
		var keys Keys
		values := map[string]*yaml.Node{}
		for i, child := range n.Content {
			switch {
			case n.Kind == yaml.SequenceNode:
				walk(child, below(at, "", "["+strconv.Itoa(i)+"]"))
			case n.Kind != yaml.MappingNode || i%2 == 0:
				walk(child, at)
			default:
				key := n.Content[i-1]
				name := cmp.Or(key.Alias, key)
				// Helm charts often repeat a label with the same value, which loses nothing.
				if name.Kind == yaml.ScalarNode && name.ShortTag() != "!!merge" && (at == "" || !sameScalar(values[name.Value], child)) {
					_, problem := keys.Add(key, at)
					report(key, problem)
					values[name.Value] = child
				}
				walk(child, below(at, ".", name.Value))
			}
		}
	}
	walk(document, "")
	return found
}

func sameScalar(a, b *yaml.Node) bool {
	return a != nil && a.Kind == yaml.ScalarNode && b.Kind == yaml.ScalarNode && a.Value == b.Value && a.Tag == b.Tag
}

// below returns the path of a child, cut to what a message shows.
func below(at, separator, name string) string {
	if at == "" {
		separator = ""
	}
	const longest = 4*maxPath + 1 // in bytes
	path := at + separator + name[:min(len(name), longest)]
	return path[:min(len(path), longest)]
}

func shown(path string) string {
	return printable.Truncate(printable.Text(cmp.Or(path, "the document")), maxPath)
}

// TagMessage returns the message that refuses the tag of the node at a path.
func TagMessage(n *yaml.Node, at string) string {
	switch {
	case slices.Contains(standardTags, n.Tag):
		return fmt.Sprintf("%s has the YAML tag %q, and tags are not supported; remove it", shown(at), n.Tag)
	case n.Kind != yaml.ScalarNode:
		return shown(at) + " has a YAML tag, and tags are not supported; remove it"
	}
	// Removing the ! would invert a condition.
	return shown(at) + " starts with !, which YAML reads as a tag, and tags are not supported; put the whole value in quotes"
}

// Keys finds the repeated keys of one mapping. The zero value is empty.
type Keys struct {
	first map[string]*yaml.Node
	// joined is set once a second document seems to have started, whose keys are not reported.
	joined bool
}

// Add records a key of the mapping at a path. It returns whether the key counts, and any problem.
func (k *Keys) Add(key *yaml.Node, at string) (added bool, problem string) {
	name := cmp.Or(key.Alias, key).Value
	first, twice := k.first[name]
	switch {
	case k.joined && (twice || name == "apiVersion"):
		return false, ""
	case at == "" && (twice && (name == "apiVersion" || name == "kind") || strings.HasPrefix(name, "---")):
		k.joined = true
		return false, "another document seems to start here; add a --- line before it"
	case twice:
		return false, fmt.Sprintf("%s is set twice; the first is on line %d", shown(below(at, ".", name)), first.Line)
	case k.first == nil:
		k.first = map[string]*yaml.Node{}
	}
	k.first[name] = key
	return true, ""
}
