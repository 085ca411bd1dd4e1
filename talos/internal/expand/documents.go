package expand

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/common/types/traits"
	"go.yaml.in/yaml/v4"

	"ichor.maesh.dev/internal/text/printable"
	"ichor.maesh.dev/internal/yaml/yamlnode"
)

const opening, closing = "${{", "}}"

// The limits of what the expressions of one patch produce.
const (
	maxNodes = 100_000
	maxBytes = 4 << 20
	maxDepth = 100
)

// directives are the keys that change how a patch is read or merged.
var directives = []string{"$patch", "<<"}

// Error is a failed expression. Its message can quote the patch.
type Error struct {
	Line, Column int
	Message      string
}

func (e *Error) Error() string { return e.Message }

// Documents returns a copy of a patch's documents with each ${{ expression }} replaced. The copy
// keeps the positions of the original. Errors are of type [*Error].
func Documents(documents []*yaml.Node, v Variables) ([]*yaml.Node, error) {
	x := &expander{evaluator: newEvaluator(v), anchors: map[*yaml.Node]*yaml.Node{}}
	var expanded []*yaml.Node
	for _, document := range documents {
		if len(document.Content) == 0 || document.Content[0].ShortTag() == "!!null" {
			continue
		}
		made, err := x.node(document)
		if err != nil {
			return nil, err
		}
		if err := fixedParts(made.Content[0], x.results); err != nil {
			return nil, err
		}
		expanded = append(expanded, made)
	}
	return expanded, nil
}

type expander struct {
	*evaluator
	anchors map[*yaml.Node]*yaml.Node
	// results are the nodes that expressions produced.
	results      []*yaml.Node
	nodes, bytes int
}

func failed(at *yaml.Node, message string) error { return &Error{at.Line, at.Column, message} }

func (x *expander) node(n *yaml.Node) (*yaml.Node, error) {
	made := *n
	if n.Anchor != "" {
		x.anchors[n] = &made
	}
	if n.Kind == yaml.AliasNode {
		made.Alias = x.anchors[n.Alias]
		if made.Alias == nil {
			return nil, failed(n, "the alias refers to an empty document; remove it")
		}
	}
	if n.Kind == yaml.ScalarNode && strings.Contains(n.Value, opening) {
		result, err := x.scalar(n)
		if err != nil {
			return nil, err
		}
		made, x.results = *result, append(x.results, &made)
		made.Anchor, made.LineComment = n.Anchor, n.LineComment
		return &made, nil
	}
	made.Content = nil
	for _, child := range n.Content {
		expanded, err := x.node(child)
		if err != nil {
			return nil, err
		}
		made.Content = append(made.Content, expanded)
	}
	return &made, nil
}

// fixedParts refuses results that would decide which document a patch is, or how it is merged.
func fixedParts(root *yaml.Node, results []*yaml.Node) error {
	isResult := func(n *yaml.Node) bool { return slices.Contains(results, n) }
	if isResult(root) {
		return failed(root, "an expression cannot be a whole document; write its keys in the patch")
	}
	var check func(n *yaml.Node) error
	check = func(n *yaml.Node) error {
		for i, child := range n.Content {
			if n.Kind == yaml.MappingNode && i%2 == 0 {
				key, value := yamlnode.Resolve(child), yamlnode.Resolve(n.Content[i+1])
				fixed := slices.Contains(directives, key.Value) || n == root && (key.Value == "kind" || key.Value == "apiVersion")
				if fixed && (isResult(key) || isResult(value)) {
					return failed(child, key.Value+" cannot come from an expression; write it in the patch, and select the patch with when")
				}
				if key.Kind != yaml.ScalarNode && isResult(key) {
					return failed(child, "a key cannot be a list or a map")
				}
			}
			if err := check(child); err != nil {
				return err
			}
		}
		return nil
	}
	return check(root)
}

// scalar expands one string. If it is a single expression, the result keeps its type.
func (x *expander) scalar(n *yaml.Node) (*yaml.Node, error) {
	var text strings.Builder
	for rest := n.Value; ; {
		before, after, found := strings.Cut(rest, opening)
		text.WriteString(before)
		if !found {
			return &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Style: yaml.DoubleQuotedStyle, Value: text.String(), Line: n.Line, Column: n.Column}, nil
		}
		at := *n
		if n.Style&yaml.LiteralStyle != 0 { // Its lines are the file's lines.
			at.Line, at.Column = n.Line+1+strings.Count(n.Value[:len(n.Value)-len(after)], "\n"), 0
		}
		end := expressionEnd(after)
		if end < 0 {
			return nil, failed(&at, `${{ has no closing }}; close it, or write ${{ "${{" }} for the text itself`)
		}
		source := strings.TrimSpace(after[:end])
		rest = after[end+len(closing):]
		alone := n.Value == opening+after[:end]+closing
		result, err := x.result(source, n, alone)
		if err != nil {
			return nil, failed(&at, fmt.Sprintf("${{ %s }}: %s", printable.Truncate(printable.Text(source), 80), err))
		}
		if alone {
			return result, nil
		}
		text.WriteString(result.Value)
	}
}

// expressionEnd returns the index of the }} that ends an expression, or -1. It skips the braces
// of CEL's strings and maps.
func expressionEnd(text string) int {
	depth, quote := 0, byte(0)
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case quote != 0 && c == '\\':
			i++
		case quote != 0:
			if c == quote {
				quote = 0
			}
		case c == '"' || c == '\'':
			quote = c
		case c == '{':
			depth++
		case depth == 0 && strings.HasPrefix(text[i:], closing):
			return i
		case c == '}' && depth > 0:
			depth--
		}
	}
	return -1
}

func (x *expander) result(source string, at *yaml.Node, alone bool) (*yaml.Node, error) {
	value, err := x.eval(source)
	if err != nil {
		return nil, err
	}
	result, err := x.toNode(value, at, 0)
	if err == nil && !alone && (result.Kind != yaml.ScalarNode || result.Tag == "!!null") {
		err = fmt.Errorf("a result of type %s cannot be part of a string; make the expression the whole value", value.Type().TypeName())
	}
	return result, err
}

func (x *expander) toNode(value ref.Val, at *yaml.Node, depth int) (*yaml.Node, error) {
	n := &yaml.Node{Kind: yaml.ScalarNode, Line: at.Line, Column: at.Column}
	var children []ref.Val
	switch v := value.(type) {
	case types.String:
		n.Tag, n.Style, n.Value = "!!str", yaml.DoubleQuotedStyle, string(v)
	case types.Bool:
		n.Tag, n.Value = "!!bool", strconv.FormatBool(bool(v))
	case types.Int, types.Uint:
		n.Tag, n.Value = "!!int", fmt.Sprint(v.Value())
	case types.Double:
		if math.IsNaN(float64(v)) || math.IsInf(float64(v), 0) {
			return nil, errors.New("the result is not a finite number")
		}
		n.Value = strconv.FormatFloat(float64(v), 'f', -1, 64)
	case types.Null:
		n.Tag, n.Value = "!!null", "null"
	case *types.Optional:
		return nil, errors.New("the result is optional; give it a default with orValue()")
	case traits.Mapper:
		n.Kind, n.Tag = yaml.MappingNode, "!!map"
		for _, key := range sortedKeys(v) {
			children = append(children, key, v.Get(key))
		}
	case traits.Lister:
		n.Kind, n.Tag = yaml.SequenceNode, "!!seq"
		for it := v.Iterator(); it.HasNext() == types.True; {
			children = append(children, it.Next())
		}
	default:
		return nil, fmt.Errorf("YAML has no type %s; convert the result with string()", value.Type().TypeName())
	}
	if x.nodes, x.bytes = x.nodes+1, x.bytes+len(n.Value); x.nodes > maxNodes || x.bytes > maxBytes || depth > maxDepth {
		return nil, fmt.Errorf("the results of a patch may have %d values, %d MiB and %d levels", maxNodes, maxBytes>>20, maxDepth)
	}
	for _, child := range children {
		made, err := x.toNode(child, at, depth+1)
		if err != nil {
			return nil, err
		}
		if n.Kind == yaml.MappingNode && len(n.Content)%2 == 0 && slices.Contains(directives, made.Value) {
			return nil, fmt.Errorf("the result has the key %s, which only the patch itself may use", made.Value)
		}
		n.Content = append(n.Content, made)
	}
	return n, nil
}
