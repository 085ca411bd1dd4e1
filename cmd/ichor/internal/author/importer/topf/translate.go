package topf

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
	"text/template/parse"

	"go.yaml.in/yaml/v4"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/internal/yaml/yamllimit"
)

// operand is a CEL expression. The zero value stands for what cannot be translated.
type operand struct {
	code string
	// samples are its values for the nodes. Templates and CEL treat types differently, so the
	// translation depends on them.
	samples []any
	// quoted is set by the function quote.
	quoted bool
	// optional is set for a key that index reads, because that function accepts a missing one.
	optional bool
}

// fieldSet translates the fields of topf's template context, and says how many names it used.
type fieldSet func(names []string) (o operand, used int)

// roleField has other values in topf than in Ichor, so it is translated only in comparisons.
const roleField = "machine.role"

// translator translates template pipelines to CEL.
type translator struct {
	fields    fieldSet
	variables map[string]operand
	// item is the value of dot inside a range.
	item *operand
}

func all[T any](samples []any) bool {
	return !slices.ContainsFunc(samples, func(sample any) bool { _, ok := sample.(T); return !ok })
}

func boolean(code string) operand { return operand{code: code, samples: []any{true}} }

// printable reports whether the operand means the same as text in a YAML scalar and as a value.
func (o operand) printable() bool {
	return o.code != "" && o.code != roleField && !slices.ContainsFunc(o.samples, func(sample any) bool {
		switch sample := sample.(type) {
		case string:
			return !o.quoted && (strings.ContainsAny(sample, "\n\\'\"") || strings.Contains(sample, " #"))
		case int, bool:
			return false
		}
		return true
	})
}

func (o operand) asString() string {
	if all[string](o.samples) {
		return o.code
	}
	return "string(" + o.code + ")"
}

// unquoted returns the code for a plain scalar, or "" if YAML would read a string as something else.
func (o operand) unquoted() string {
	for _, sample := range o.samples {
		if text, ok := sample.(string); ok {
			documents, _ := yamllimit.Parse([]byte(text))
			if len(documents) != 1 || !isString(documents[0].Content[0], text) {
				return ""
			}
		}
	}
	return o.code
}

func isString(node *yaml.Node, text string) bool {
	return node.ShortTag() == "!!str" && node.Value == text
}

var identifier = regexp.MustCompile(`^[A-Za-z_]\w*$`)

// selectable reports whether CEL accepts a key after a dot.
func selectable(key string) bool {
	return identifier.MatchString(key) && !slices.Contains([]string{"in", "true", "false", "null"}, key)
}

// at selects a key or an index.
func (o operand) at(key any) operand {
	var next operand
	for _, sample := range o.samples {
		switch sample := sample.(type) {
		case map[string]any:
			if name, ok := key.(string); ok && sample[name] != nil {
				next.samples = append(next.samples, sample[name])
			}
		case []any:
			if i, ok := key.(int); ok && i >= 0 && i < len(sample) {
				next.samples = append(next.samples, sample[i])
			}
		}
	}
	switch name, named := key.(string); {
	case o.code == "" || len(next.samples) == 0 && len(o.samples) > 0:
		return operand{}
	case !named:
		next.code = o.code + "[" + strconv.Itoa(key.(int)) + "]"
	case selectable(name):
		next.code = o.code + "." + name
	default:
		next.code = o.code + "[" + strconv.Quote(name) + "]"
	}
	return next
}

func (o operand) path(names []string) operand {
	for _, name := range names {
		o = o.at(name)
	}
	return o
}

func (t translator) field(names []string) operand {
	o, used := t.fields(names)
	return o.path(names[used:])
}

// condition returns the code that is true when a template takes the operand as true, or "".
func (t translator) condition(o operand) string {
	switch {
	case o.code == "" || len(o.samples) == 0:
		return ""
	case o.optional:
		o.optional = false
		return o.ifPresent(t.condition(o))
	case all[bool](o.samples):
		return o.code
	case all[int](o.samples):
		return o.code + " != 0"
	case all[string](o.samples), all[[]any](o.samples), all[map[string]any](o.samples):
		return "size(" + o.code + ") > 0"
	}
	return ""
}

// ifPresent returns a condition that is false where the operand's key is missing, or "" without a condition.
func (o operand) ifPresent(condition string) string {
	if condition == "" {
		return ""
	}
	return "has(" + o.code + ") && " + condition
}

func (t translator) pipe(pipe *parse.PipeNode) (o operand) {
	for i, command := range pipe.Cmds {
		function, isCall := command.Args[0].(*parse.IdentifierNode)
		switch {
		case !isCall && i == 0 && len(command.Args) == 1:
			o = t.argument(command.Args[0])
		case !isCall:
			return operand{}
		case function.Ident == "hasKey" && i == 0:
			if o = t.dataKey(command.Args[1:]); o.code != "" {
				o = boolean("has(" + o.code + ")")
			}
		case function.Ident == "index" && i == 0 && t.dataKey(command.Args[1:]).code != "":
			o = t.dataKey(command.Args[1:])
			o.optional = true
		default:
			arguments := xslices.Map(command.Args[1:], t.argument)
			if i > 0 {
				arguments = append(arguments, o)
			}
			o = t.call(function.Ident, arguments)
		}
	}
	return o
}

func (t translator) argument(node parse.Node) operand {
	switch node := node.(type) {
	case *parse.PipeNode:
		return t.pipe(node)
	case *parse.DotNode:
		if t.item != nil {
			return *t.item
		}
	case *parse.FieldNode:
		if t.item != nil {
			return t.item.path(node.Ident)
		}
		return t.field(node.Ident)
	case *parse.VariableNode:
		if node.Ident[0] == "$" {
			return t.field(node.Ident[1:])
		}
		return t.variables[node.Ident[0]].path(node.Ident[1:])
	case *parse.StringNode:
		return operand{code: strconv.Quote(node.Text), samples: []any{node.Text}}
	case *parse.BoolNode:
		return boolean(node.String())
	case *parse.NumberNode:
		if n, err := strconv.Atoi(node.Text); err == nil && isLiteral.MatchString(node.Text) {
			return operand{code: node.Text, samples: []any{n}}
		}
	}
	return operand{}
}

// dataKey translates the arguments of a function that looks up a key in .Data or .Node.Data.
func (t translator) dataKey(arguments []parse.Node) operand {
	if len(arguments) != 2 || t.item != nil {
		return operand{}
	}
	data, isField := arguments[0].(*parse.FieldNode)
	key, isText := arguments[1].(*parse.StringNode)
	if !isField || !isText {
		return operand{}
	}
	o, used := t.fields(append(slices.Clone(data.Ident), key.Text))
	if used <= len(data.Ident) || !strings.HasPrefix(o.code, "values.") {
		return operand{}
	}
	return o
}

func (t translator) call(function string, arguments []operand) operand {
	if len(arguments) == 0 || slices.ContainsFunc(arguments, func(o operand) bool { return o.code == "" || o.quoted }) {
		return operand{}
	}
	first := arguments[0]
	switch {
	case function == "quote" && len(arguments) == 1:
		first.quoted = true
		return first
	case function == "index":
		for _, key := range arguments[1:] {
			if !strings.HasPrefix(key.code, `"`) && !isLiteral.MatchString(key.code) || all[bool](key.samples) {
				return operand{}
			}
			first = first.at(key.samples[0])
		}
		return first
	case (function == "eq" || function == "ne") && len(arguments) == 2:
		return compare(first, map[string]string{"eq": " == ", "ne": " != "}[function], arguments[1])
	case function == "not" && len(arguments) == 1 && t.condition(first) != "":
		return boolean("!(" + t.condition(first) + ")")
	case function == "and" || function == "or":
		var terms []string
		for _, o := range arguments {
			if len(o.samples) == 0 || !all[bool](o.samples) {
				return operand{} // The result would be one of the arguments.
			}
			terms = append(terms, t.condition(o))
		}
		return boolean("(" + strings.Join(terms, map[string]string{"and": " && ", "or": " || "}[function]) + ")")
	}
	return operand{}
}

func compare(a operand, operator string, b operand) operand {
	if b.code == roleField {
		a, b = b, a
	}
	if a.code == roleField {
		b.code = map[string]string{`"control-plane"`: `"controlplane"`, `"worker"`: `"worker"`}[b.code]
	}
	if b.code == "" || strings.Contains(a.code+b.code, " ") && all[bool](a.samples) {
		return operand{}
	}
	if !a.optional && !b.optional {
		return boolean(a.code + operator + b.code)
	}
	if b.optional {
		a, b = b, a
	}
	if b.optional {
		return operand{} // Two missing keys would be equal.
	}
	equal := a.ifPresent(a.code + " == " + b.code)
	if operator == " != " {
		return boolean("!(" + equal + ")")
	}
	return boolean("(" + equal + ")")
}
