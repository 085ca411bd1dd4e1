package gotemplate

import (
	"errors"
	"regexp"
	"strconv"
	"strings"
	"text/template/parse"
)

// Unknown stands for what [Template.ExecutePartly] could not evaluate. In place of a block, it is
// written as a YAML comment.
const Unknown = "ichor-unknown-value"

// maxGaps bounds the executions of a template, because each finds one gap.
const maxGaps = 100

// Gap is a part of a template that failed.
type Gap struct {
	Line int
	// Cause is the field, variable or function at which it failed. It has no data.
	Cause string
}

var (
	errorLine  = regexp.MustCompile(`^template: :(\d+)`)
	errorCause = regexp.MustCompile(`^template: :[\d:]+ (?:executing "[^"]*" at <(env "\w+"|[\w.$]+)|function "(\w+)" not defined)`)
)

// GapOf locates an error of [Parse] or [Template.Execute].
func GapOf(err error) Gap {
	gap := Gap{Line: 1, Cause: "the template"}
	if match := errorLine.FindStringSubmatch(err.Error()); match != nil {
		gap.Line, _ = strconv.Atoi(match[1]) // It has only digits.
	}
	if match := errorCause.FindStringSubmatch(err.Error()); match != nil {
		gap.Cause = match[1] + match[2]
	}
	return gap
}

// ExecutePartly is like Execute, but writes [Unknown] in place of each action or block that fails.
// A variable whose declaration fails makes its uses fail. All executions share one set of limits.
func (t *Template) ExecutePartly(data any) (out string, gaps []Gap, err error) {
	out, err = t.Execute(data)
	for err != nil && len(gaps) < maxGaps {
		slot := t.slots[t.run.position]
		if _, limit := errors.AsType[*LimitError](err); limit || slot == nil {
			break
		}
		// The use of a variable adds nothing to the gap of its declaration.
		if !strings.Contains(err.Error(), ">: undefined variable: ") {
			gaps = append(gaps, GapOf(err))
		}
		failed := *slot
		*slot = &parse.TextNode{NodeType: parse.NodeText, Text: []byte(standIn(failed))}
		defer func() { *slot = failed }()
		out, err = t.resume(data)
	}
	return out, gaps, err
}

// standIn returns the text that replaces a node.
func standIn(node parse.Node) string {
	if action, ok := node.(*parse.ActionNode); ok && len(action.Pipe.Decl) > 0 {
		return ""
	}
	body := branchOf(node).List
	if body == nil {
		return Unknown
	}
	// The block's outer white space separates it from the lines around it.
	var text strings.Builder
	for _, inner := range body.Nodes {
		if literal, ok := inner.(*parse.TextNode); ok {
			text.Write(literal.Text)
		}
	}
	content := strings.TrimSpace(text.String())
	before, after, _ := strings.Cut(text.String(), content)
	return before + "# " + Unknown + after
}
