package topf

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"text/template/parse"

	"go.yaml.in/yaml/v4"

	"ichor.maesh.dev/cmd/ichor/internal/author/configdiff"
	"ichor.maesh.dev/cmd/ichor/internal/author/importer"
	"ichor.maesh.dev/internal/yaml/yamllimit"
	"ichor.maesh.dev/internal/yaml/yamlnode"
)

// converter rewrites a Go template as patches with expressions.
//
// A template works on text, but expressions work on parsed YAML. So each action is first replaced
// by a placeholder, and the placeholders are replaced once the text is parsed.
type converter struct {
	translator
	text     strings.Builder
	operands []operand
	loops    []loop
}

// loop is a range action. Its body was written once, on the lines from first to last.
type loop struct {
	list        string
	first, last int
}

const placeholderPrefix = "ichorexpression"

var (
	placeholder = regexp.MustCompile(placeholderPrefix + `(\d+)x`)
	// filler matches the comments and blank lines between documents.
	filler = regexp.MustCompile(`(?m)^\s*(#.*)?$\n?`)
)

// parseTemplate returns the nodes of a template, and its comments as YAML comments.
func parseTemplate(text string) (nodes []parse.Node, header string) {
	tree := parse.New("")
	tree.Mode = parse.ParseComments | parse.SkipFuncCheck
	if _, err := tree.Parse(text, "", "", map[string]*parse.Tree{}); err != nil {
		return nil, ""
	}
	var comments func(list *parse.ListNode)
	comments = func(list *parse.ListNode) {
		for i := 0; list != nil && i < len(list.Nodes); i++ {
			switch node := list.Nodes[i].(type) {
			case *parse.CommentNode:
				for line := range strings.Lines(strings.TrimSpace(node.Text[len("/*") : len(node.Text)-len("*/")])) {
					header += strings.TrimSpace("# "+line) + "\n"
				}
			case *parse.IfNode:
				comments(node.List)
				comments(node.ElseList)
			case *parse.RangeNode:
				comments(node.List)
			}
		}
	}
	comments(tree.Root)
	return tree.Root.Nodes, header
}

// convert returns a template as patches, or nil if expressions cannot say the same.
// Each top-level condition must enclose whole documents, and becomes a patch of its own.
func convert(text string, fields fieldSet) (parts []importer.Part) {
	nodes, pending := parseTemplate(text)
	if strings.Contains(text, "${{") || strings.Contains(text, placeholderPrefix) {
		return nil
	}
	shared := translator{fields: fields, variables: map[string]operand{}}
	open := false // The last document has not been ended with "---".
	for len(nodes) > 0 {
		c, when, n := &converter{translator: shared}, "", 1
		for n < len(nodes) && nodes[n].Type() != parse.NodeIf {
			n++
		}
		body := nodes[:n]
		if branch, ok := nodes[0].(*parse.IfNode); ok {
			if when = shared.condition(shared.pipe(branch.Pipe)); when == "" || branch.ElseList != nil {
				return nil
			}
			body, n = branch.List.Nodes, 1
		}
		nodes = nodes[n:]
		c.text.WriteString(pending)
		if !c.write(body) {
			return nil
		}
		content := strings.TrimSpace(filler.ReplaceAllString(c.text.String(), ""))
		if open && content != "" && !strings.HasPrefix(content, "---") {
			return nil
		}
		if content != "" {
			open = !strings.HasSuffix(content, "---") || open && when != ""
		}
		if pending = ""; strings.Trim(content, "-\n") == "" && len(c.operands) == 0 {
			pending = c.text.String() + "\n" // Comments belong to the next part.
			continue
		}
		patch := c.finish()
		if patch == nil {
			return nil
		}
		parts = append(parts, importer.Part{Text: patch, When: when})
	}
	return parts
}

func (c *converter) write(nodes []parse.Node) bool {
	for _, node := range nodes {
		switch node := node.(type) {
		case *parse.CommentNode:
		case *parse.TextNode:
			c.text.Write(node.Text)
		case *parse.ActionNode:
			if !c.action(node.Pipe) {
				return false
			}
		case *parse.RangeNode:
			if !c.loop(node) {
				return false
			}
		default:
			return false
		}
	}
	return true
}

func (c *converter) action(pipe *parse.PipeNode) bool {
	o := c.pipe(pipe)
	if len(pipe.Decl) == 1 && !pipe.IsAssign && c.item == nil {
		c.variables[pipe.Decl[0].Ident[0]] = o
		return true
	}
	text := fmt.Sprintf("%s%dx", placeholderPrefix, len(c.operands))
	if o.quoted {
		text = strconv.Quote(text)
	}
	c.text.WriteString(text)
	c.operands = append(c.operands, o)
	return len(pipe.Decl) == 0 && o.printable()
}

// loop writes a range whose body is one list item.
func (c *converter) loop(node *parse.RangeNode) bool {
	list, item := c.pipe(node.Pipe), operand{code: "item"}
	for _, sample := range list.samples {
		items, ok := sample.([]any)
		if !ok {
			return false
		}
		item.samples = append(item.samples, items...)
	}
	if list.code == "" || c.item != nil || node.ElseList != nil || len(node.Pipe.Decl) > 1 {
		return false
	}
	for _, variable := range node.Pipe.Decl {
		c.variables[variable.Ident[0]] = item
	}
	start := c.text.Len()
	c.item = &item
	ok := c.write(node.List.Nodes)
	c.item = nil
	text := c.text.String()
	body := strings.TrimLeft(text[start:], " \n")
	first := 1 + strings.Count(text[:len(text)-len(body)], "\n")
	c.loops = append(c.loops, loop{list.code, first, first + strings.Count(strings.TrimSpace(body), "\n")})
	return ok && strings.HasPrefix(body, "- ")
}

// finish replaces the placeholders. It returns nil if one of them cannot be an expression.
func (c *converter) finish() []byte {
	text := strings.TrimSpace(c.text.String()) + "\n"
	if len(c.operands)+len(c.loops) == 0 {
		return []byte(text)
	}
	documents, err := yamllimit.Parse([]byte(c.text.String() + "\n"))
	for _, document := range documents {
		if !c.rewrite(document) {
			return nil
		}
	}
	if err != nil || len(c.loops) > 0 {
		return nil
	}
	encoded, _ := configdiff.Encode(documents...) // It is nil after an error.
	return placeholder.ReplaceAllFunc(encoded, func(inComment []byte) []byte { return []byte(c.operand(string(inComment)).code) })
}

func (c *converter) operand(text string) operand {
	n, err := strconv.Atoi(placeholder.FindStringSubmatch(text)[1])
	if err != nil || n >= len(c.operands) {
		return operand{} // The user's own text spells a placeholder.
	}
	return c.operands[n]
}

func (c *converter) rewrite(node *yaml.Node) bool {
	if node.Kind == yaml.SequenceNode {
		if code, found := c.list(node); found {
			*node = yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: "${{ " + code + " }}"}
			return code != ""
		}
	}
	for _, child := range node.Content {
		if !c.rewrite(child) {
			return false
		}
	}
	if node.Kind != yaml.ScalarNode || !placeholder.MatchString(node.Value) {
		return true
	}
	if placeholder.FindString(node.Value) == node.Value {
		code := c.code(node)
		node.Value = "${{ " + code + " }}"
		return code != ""
	}
	node.Value = placeholder.ReplaceAllStringFunc(node.Value, func(text string) string { return "${{ " + c.operand(text).code + " }}" })
	return true
}

// list returns the expression for a list, if a loop wrote one of its items.
func (c *converter) list(node *yaml.Node) (code string, found bool) {
	lists := map[int]string{}
	for i, item := range node.Content {
		if len(c.loops) == 0 || item.Line != c.loops[0].first {
			continue
		}
		if yamlnode.LastLine(item) != c.loops[0].last {
			return "", true
		}
		lists[i], c.loops = c.loops[0].list, c.loops[1:]
	}
	if len(lists) == 0 {
		return "", false
	}
	var terms []string
	for i, item := range node.Content {
		switch term := c.code(item); {
		case term == "":
			return "", true
		case lists[i] == "":
			terms = append(terms, "["+term+"]")
		case term == "item":
			terms = append(terms, lists[i])
		default:
			terms = append(terms, lists[i]+".map(item, "+term+")")
		}
	}
	return strings.Join(terms, " + "), true
}

// code returns the expression for a node, or "".
func (c *converter) code(node *yaml.Node) string {
	var terms []string
	for _, child := range node.Content {
		if terms = append(terms, c.code(child)); terms[len(terms)-1] == "" {
			return ""
		}
	}
	switch tag := node.ShortTag(); {
	case node.Kind == yaml.AliasNode || node.Anchor != "":
		return ""
	case tag == "!!seq":
		return "[" + strings.Join(terms, ", ") + "]"
	case tag == "!!map":
		var pairs []string
		for i := 0; i < len(terms); i += 2 {
			pairs = append(pairs, terms[i]+": "+terms[i+1])
		}
		return "{" + strings.Join(pairs, ", ") + "}"
	case tag == "!!str":
		return c.stringCode(node)
	case isLiteral.MatchString(node.Value):
		return node.Value
	}
	return ""
}

// isLiteral matches the scalars that YAML and CEL read alike.
var isLiteral = regexp.MustCompile(`^(true|false|0|-?[1-9]\d*)$`)

func (c *converter) stringCode(node *yaml.Node) string {
	if node.Style == 0 && node.Value != "" && placeholder.FindString(node.Value) == node.Value {
		return c.operand(node.Value).unquoted()
	}
	var terms []string
	names := placeholder.FindAllString(node.Value, -1)
	for i, text := range placeholder.Split(node.Value, -1) {
		if text != "" || len(names) == 0 {
			terms = append(terms, strconv.Quote(text))
		}
		if i < len(names) {
			terms = append(terms, c.operand(names[i]).asString())
		}
	}
	return strings.Join(terms, " + ")
}
