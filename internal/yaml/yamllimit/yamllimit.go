// Package yamllimit bounds YAML from users before anything expands it.
//
// Call [Parse] to get nodes, or [Check] before handing a text to another decoder. Errors never
// quote the input, so they are safe for decrypted files. docs/dev/sizes.md states the main limits.
package yamllimit

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"iter"
	"strings"
	"sync"

	"go.yaml.in/yaml/v4"
)

// The limits of one text, over all its documents.
const (
	// MaxSize limits the bytes of the text, and of its keys and values with aliases expanded.
	MaxSize = 8 << 20
	// MaxDepth limits the nesting of mappings and lists, with aliases expanded.
	MaxDepth = 100
	// MaxValues limits the keys and values, with aliases expanded.
	MaxValues = 300_000
	// MaxPatchValues replaces MaxValues for the patches of a machine. Rendering copies each value
	// many times.
	MaxPatchValues = 50_000
	// MaxAliased limits the keys and values that aliases add.
	MaxAliased = 100_000
	// MaxKeys limits the keys of one mapping. Decoders compare every pair of them.
	MaxKeys = 10_000
	// MaxMarks limits the characters that can start a value. The parser allocates a node for each
	// before any other limit can be checked.
	MaxMarks = 300_000
)

// Large is held while a large input is decoded, which takes many times its size in memory. The
// peak then does not grow with the number of processors.
var Large sync.Mutex

// freeDepth is the depth up to which the indentation of a multi-line string is not counted.
const freeDepth = 10

// Error reports an exceeded limit. The caller adds the file name.
type Error struct {
	// Line and Column start at 1. They are 0 if unknown.
	Line, Column int
	Message      string
}

func (e *Error) Error() string {
	if e.Line == 0 {
		return e.Message
	}
	return fmt.Sprintf("line %d: %s", e.Line, e.Message)
}

// Usage is the expanded size of the YAML counted so far. The zero value is empty.
type Usage struct {
	Values, Aliased, Size int

	patches bool
}

// ForPatches returns an empty Usage that is limited to [MaxPatchValues].
func ForPatches() *Usage { return &Usage{patches: true} }

// Parse returns the documents of a text. The error is an [*Error], or the parser's own, which
// comes with the documents before it.
func Parse(text []byte) ([]*yaml.Node, error) {
	return new(Usage).Parse(text)
}

// Check returns an [*Error] if a text exceeds a limit. It leaves syntax errors to the caller's decoder.
func Check(text []byte) error {
	_, err := Parse(text)
	if exceeded, ok := errors.AsType[*Error](err); ok {
		return exceeded
	}
	return nil
}

// Parse is like the function [Parse], for texts that share the limits.
func (u *Usage) Parse(text []byte) ([]*yaml.Node, error) {
	if err := CheckText(text); err != nil {
		return nil, err
	}
	var documents []*yaml.Node
	for document, err := range Documents(text) {
		if err != nil {
			return documents, err
		}
		if err := u.Add(document); err != nil {
			return nil, err
		}
		documents = append(documents, document)
	}
	return documents, nil
}

// Documents yields the documents of a text, and ends after an error. It checks no limit but the
// parser's own on nesting.
func Documents(text []byte) iter.Seq2[*yaml.Node, error] {
	return func(yield func(*yaml.Node, error) bool) {
		for decoder := yaml.NewDecoder(bytes.NewReader(text)); ; {
			document, err := decode(decoder)
			if failed, ok := errors.AsType[*yaml.LoadError](err); ok && strings.Contains(failed.Message, "exceeded max depth") {
				err = &Error{failed.Mark.Line, failed.Mark.Column, tooDeep}
			}
			if errors.Is(err, io.EOF) || !yield(document, err) || err != nil {
				return
			}
		}
	}
}

// decode turns a panic of the parser into an error, so that a file cannot stop the agent.
func decode(decoder *yaml.Decoder) (document *yaml.Node, err error) {
	defer func() {
		if thrown := recover(); thrown != nil {
			err = fmt.Errorf("the parser panicked: %v", thrown)
		}
	}()
	document = &yaml.Node{}
	return document, decoder.Decode(document)
}

// Add counts a node with its aliases expanded, and returns an [*Error] once a limit is exceeded.
func (u *Usage) Add(node *yaml.Node) error {
	return u.add(node, nil, 0)
}

var tooDeep = fmt.Sprintf("the YAML is nested more than %d levels deep; reduce the nesting", MaxDepth)

// add counts a node. alias is the outermost alias that led to it, where an error is reported.
func (u *Usage) add(node, alias *yaml.Node, depth int) error {
	if node.Kind == yaml.AliasNode && node.Alias != nil {
		alias = cmp.Or(alias, node)
		node = node.Alias
	}
	at := node
	if alias != nil {
		at = alias
		u.Aliased++
	}
	u.Values++
	u.Size += len(node.Value) + len(node.HeadComment) + len(node.LineComment) + len(node.FootComment)
	if depth > freeDepth { // An encoder indents every line of a string.
		u.Size += strings.Count(node.Value, "\n") * 4 * (depth - freeDepth)
	}
	if message := u.exceeded(node, depth); message != "" {
		return &Error{at.Line, at.Column, message}
	}
	if node.Kind != yaml.DocumentNode {
		depth++
	}
	for _, child := range node.Content {
		if err := u.add(child, alias, depth); err != nil {
			return err
		}
	}
	return nil
}

func (u *Usage) exceeded(node *yaml.Node, depth int) string {
	switch {
	case depth > MaxDepth:
		return tooDeep
	case u.Aliased > MaxAliased:
		return fmt.Sprintf("aliases expand to more than %d keys and values; use fewer aliases", MaxAliased)
	case u.patches && u.Values > MaxPatchValues:
		return fmt.Sprintf("the YAML expands to more than %d keys and values; make it smaller, or use fewer aliases", MaxPatchValues)
	case u.Values > MaxValues:
		return fmt.Sprintf("the YAML has more than %d keys and values; make it smaller", MaxValues)
	case u.Size > MaxSize:
		return fmt.Sprintf("the YAML expands to more than %d MiB; make it smaller, or use fewer aliases", MaxSize>>20)
	case node.Kind == yaml.MappingNode && len(node.Content) > 2*MaxKeys:
		return fmt.Sprintf("the mapping has more than %d keys; make it smaller", MaxKeys)
	}
	return ""
}

// CheckText bounds what the parser can allocate for a text.
func CheckText(text []byte) error {
	line, marks := 1, 0
	for at, c := range text {
		switch c {
		case '\n':
			line++
		case ',', ':', '[', '{', '?':
			marks++
		case '-':
			if at+1 == len(text) || text[at+1] <= ' ' || text[at+1] >= 0x80 {
				marks++
			}
		}
		switch {
		case at == MaxSize:
			return &Error{Line: line, Message: fmt.Sprintf("the YAML is larger than %d MiB; make it smaller", MaxSize>>20)}
		case marks > MaxMarks:
			return &Error{Line: line, Message: fmt.Sprintf("the YAML has more than %d commas, colons, brackets and "+
				"list items; make it smaller", MaxMarks)}
		}
	}
	return nil
}
