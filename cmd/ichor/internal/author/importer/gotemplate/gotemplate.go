// Package gotemplate runs users' Go templates, with the sprig functions, within limits.
package gotemplate

import (
	"errors"
	"fmt"
	"maps"
	"reflect"
	"regexp"
	"strconv"
	"strings"
	"text/template"
	"text/template/parse"
	"time"

	"github.com/Masterminds/sprig/v3"

	"ichor.maesh.dev/internal/yaml/yamllimit"
)

// The limits of one execution of a template. Steps and bytes make the outcome independent of the
// machine's speed; the timeout is for slow functions, such as genPrivateKey.
const (
	maxSteps  = 100_000
	maxOutput = yamllimit.MaxSize
	maxData   = 64 << 20
	timeout   = 10 * time.Second
)

// LimitError reports an exceeded limit. It is safe to print, unlike the other errors of a template.
type LimitError struct {
	Line  int
	cause limitError
}

func (e *LimitError) Error() string { return string(e.cause) }

type limitError string

func (e limitError) Error() string { return string(e) }

var (
	errSteps   = limitError(fmt.Sprintf("the template takes more than %d steps; shorten its loops", maxSteps))
	errOutput  = limitError(fmt.Sprintf("the template produces more than %d MiB; make its output smaller", maxOutput>>20))
	errData    = limitError(fmt.Sprintf("the template handles more than %d MiB of data; use smaller values", maxData>>20))
	errTimeout = limitError(fmt.Sprintf("the template runs for more than %s; call fewer slow functions", timeout))
)

// Template is a parsed template. It is not safe for concurrent use.
type Template struct {
	text   string
	parsed *template.Template
	run    execution
	// slots hold the nodes that can fail, by position.
	slots map[int]*parse.Node
}

// Parse parses a template. functions add to sprig's or replace them, and options are those of text/template.
func Parse(text string, functions template.FuncMap, options ...string) (*Template, error) {
	t := &Template{text: text, slots: map[int]*parse.Node{}}
	parsed, err := t.run.parse(text, functions)
	if err != nil {
		return nil, err
	}
	for _, defined := range parsed.Templates() {
		t.addSteps(defined.Root)
	}
	t.parsed = parsed.Option(options...)
	return t, nil
}

// Execute returns the template's output, a [*LimitError], or an error that may quote the data.
func (t *Template) Execute(data any) (string, error) {
	t.run = execution{deadline: time.Now().Add(timeout)}
	return t.resume(data)
}

// resume executes the template within what is left of the limits.
func (t *Template) resume(data any) (string, error) {
	t.run.out.Reset()
	err := t.parsed.Execute(&t.run, data)
	if limit, ok := errors.AsType[limitError](err); ok {
		return "", &LimitError{1 + strings.Count(t.text[:t.run.position], "\n"), limit}
	}
	return t.run.out.String(), err
}

// Spend counts bytes that a function of the running template is about to allocate.
func (t *Template) Spend(bytes int) { t.run.spend(float64(bytes)) }

// execution enforces the limits. text/template cannot be interrupted, so Parse adds a call before
// each node and wraps each function.
type execution struct {
	out             strings.Builder
	steps, position int
	data            float64
	deadline        time.Time
}

const stepFunction, printFunction = "ichorStep", "ichorPrint"

func (e *execution) parse(text string, own template.FuncMap) (*template.Template, error) {
	functions := sprig.TxtFuncMap()
	maps.Copy(functions, own)
	maps.Copy(functions, template.FuncMap{
		"print": fmt.Sprint, "printf": fmt.Sprintf, "println": fmt.Sprintln,
		"html": template.HTMLEscaper, "js": template.JSEscaper, "urlquery": template.URLQueryEscaper,
	})
	delete(functions, "getHostByName") // Reading files must not use the network.
	for name, function := range functions {
		if strings.Contains(text, name) {
			functions[name] = e.wrap(name, reflect.ValueOf(function))
		}
	}
	parsed, err := template.New("").Funcs(functions).Parse(text)
	if err != nil {
		return nil, err
	}
	return parsed.Funcs(template.FuncMap{stepFunction: e.step, printFunction: func(value reflect.Value) reflect.Value {
		e.measure(value, 0) // Its maps may have grown since a function returned it.
		return value
	}}), nil
}

func (t *Template) addSteps(list *parse.ListNode) {
	if list == nil {
		return
	}
	nodes := []parse.Node{stepAt(list.Pos)}
	for _, node := range list.Nodes {
		if action, ok := node.(*parse.ActionNode); ok && len(action.Pipe.Decl) == 0 {
			action.Pipe.Cmds = append(action.Pipe.Cmds, &parse.CommandNode{NodeType: parse.NodeCommand, Args: []parse.Node{parse.NewIdentifier(printFunction)}})
		}
		t.addSteps(branchOf(node).List)
		t.addSteps(branchOf(node).ElseList)
		nodes = append(nodes, stepAt(node.Position()), node)
	}
	list.Nodes = nodes
	for i := 2; i < len(nodes); i += 2 {
		if nodes[i].Type() != parse.NodeText {
			t.slots[int(nodes[i].Position())] = &nodes[i]
		}
	}
}

// branchOf returns the branches of an if, range or with. Other nodes have none.
func branchOf(node parse.Node) parse.BranchNode {
	switch node := node.(type) {
	case *parse.IfNode:
		return node.BranchNode
	case *parse.RangeNode:
		return node.BranchNode
	case *parse.WithNode:
		return node.BranchNode
	}
	return parse.BranchNode{}
}

func stepAt(at parse.Pos) parse.Node {
	position := &parse.NumberNode{NodeType: parse.NodeNumber, IsInt: true, Int64: int64(at), Text: strconv.Itoa(int(at))}
	call := &parse.CommandNode{NodeType: parse.NodeCommand, Args: []parse.Node{parse.NewIdentifier(stepFunction), position}}
	return &parse.ActionNode{NodeType: parse.NodeAction, Pipe: &parse.PipeNode{NodeType: parse.NodePipe, Cmds: []*parse.CommandNode{call}}}
}

func (e *execution) step(position int) (string, error) {
	e.position = position
	if e.steps++; e.steps > maxSteps {
		return "", errSteps
	}
	return "", nil
}

func (e *execution) Write(text []byte) (int, error) {
	if e.out.Len()+len(text) > maxOutput {
		return 0, errOutput
	}
	return e.out.Write(text)
}

// spend panics past a limit. text/template returns the panic of a function as an error.
func (e *execution) spend(bytes float64) {
	if e.data += bytes; e.data > maxData {
		panic(errData)
	}
}

func (e *execution) wrap(name string, function reflect.Value) any {
	return reflect.MakeFunc(function.Type(), func(args []reflect.Value) []reflect.Value {
		if time.Now().After(e.deadline) {
			panic(errTimeout)
		}
		for _, arg := range args {
			e.measure(arg, 0)
		}
		// A result that cannot fit must not be allocated.
		if e.data+predict(name, args) > maxData {
			panic(errData)
		}
		call := function.Call
		if function.Type().IsVariadic() {
			call = function.CallSlice
		}
		results := call(args)
		e.measure(results[0], 0)
		return results
	}).Interface()
}

// measure spends the size of a value as it would be printed, so shared and cyclic parts count in full.
func (e *execution) measure(value reflect.Value, depth int) {
	if e.spend(16); depth > 2*yamllimit.MaxDepth {
		panic(errData)
	}
	switch value.Kind() {
	case reflect.String:
		e.spend(float64(value.Len()))
	case reflect.Interface:
		e.measure(value.Elem(), depth+1)
	case reflect.Pointer, reflect.Struct: // A part of the config.
		e.spend(4096)
	case reflect.Slice:
		for i := range value.Len() {
			e.measure(value.Index(i), depth+1)
		}
	case reflect.Map:
		for key, entry := range value.Seq2() {
			e.measure(key, depth+1)
			e.measure(entry, depth+1)
		}
	}
}

// predict estimates the bytes that a function allocates, if it multiplies its arguments.
func predict(name string, args []reflect.Value) float64 {
	size := func(i int) float64 {
		switch arg := reflect.ValueOf(args[i].Interface()); arg.Kind() {
		case reflect.Int:
			return float64(arg.Int())
		case reflect.String, reflect.Slice:
			return float64(arg.Len())
		}
		return 1
	}
	count := func(i int, part string) float64 { return float64(strings.Count(args[i].String(), part) + 1) }
	const item = 64
	switch name {
	case "repeat", "join":
		return size(0) * size(1)
	case "indent", "nindent":
		return size(0) * count(1, "\n")
	case "until":
		return item * max(size(0), -size(0))
	case "untilStep":
		return item * max(size(1)-size(0), size(0)-size(1)) / max(size(2), -size(2), 1)
	case "seq":
		span := 0.0
		for _, bound := range args[0].Seq2() {
			span += max(float64(bound.Int()), -float64(bound.Int()))
		}
		return item * span
	case "randAlpha", "randAlphaNum", "randAscii", "randNumeric", "randBytes":
		return item * size(0)
	case "replace":
		return count(2, args[0].String()) * size(1)
	case "regexReplaceAll", "mustRegexReplaceAll", "regexReplaceAllLiteral", "mustRegexReplaceAllLiteral":
		return matches(args[0].String(), args[1].String())*size(2) + size(1)*count(2, "$")
	case "wrapWith":
		return size(2) / max(size(0), 1) * size(1)
	case "split", "splitList":
		return item * count(1, args[0].String())
	case "splitn":
		return item * count(2, args[0].String())
	case "fromJson", "mustFromJson":
		return item * (count(0, ",") + count(0, "{"))
	case "printf":
		longest := 0
		for _, arg := range args[1].Seq2() {
			longest = max(longest, len(fmt.Sprint(arg)))
		}
		// fmt accepts widths up to a million.
		return count(0, "[")*float64(longest) + 1e6*float64(len(wide.FindAllString(args[0].String(), 100)))
	}
	return 0
}

var wide = regexp.MustCompile(`%[^a-zA-Z%]*(\d{3}|\*)`)

// matches returns an upper bound for the matches of a pattern.
func matches(pattern, text string) float64 {
	compiled, err := regexp.Compile(pattern)
	if err != nil {
		return 0 // The function reports it.
	}
	const enough = 100_000
	if count := len(compiled.FindAllStringIndex(text, enough)); count < enough {
		return float64(count)
	}
	return float64(len(text))
}
