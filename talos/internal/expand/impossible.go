package expand

import (
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/types"

	"ichor.maesh.dev/internal/limit/celbound"
)

// Roles are the values of machine.role.
var Roles = []string{"controlplane", "worker"}

// otherType matches the strings that look like a boolean or a number.
var otherType = regexp.MustCompile(`^(?i:true|false|yes|no|on|off|-?[0-9.]+)$`)

// impossible returns why a comparison cannot be true with these variables, or "".
func impossible(c celbound.Comparison, variables map[string]any) string {
	if why := c.Outside(Roles); why != "" && slices.Equal(c.Path, []string{"machine", "role"}) {
		return why
	}
	var value any = variables
	for _, key := range c.Path {
		fields, _ := value.(map[string]any)
		if labels, ok := value.(map[string]string); ok && labels[key] != "" {
			value = labels[key]
		} else {
			value = fields[key]
		}
	}
	is, wanted := typeName(value), typeName(c.Literal)
	// A word such as "auto" may be what other machines have in place of a number.
	if text, isWord := c.Literal.(string); is == "" || wanted == "" || is == wanted || isWord && !otherType.MatchString(text) {
		return ""
	}
	return fmt.Sprintf("%s is a %s, so it never equals the %s %.60s; give both the same type (YAML reads yes, no and quoted values as strings)",
		c.Field(), is, wanted, fmt.Sprint(c.Literal))
}

// typeName returns "" for null, with which anything may be compared.
func typeName(value any) string {
	switch reflect.ValueOf(value).Kind() {
	case reflect.String:
		return "string"
	case reflect.Bool:
		return "boolean"
	case reflect.Int, reflect.Int64, reflect.Uint64, reflect.Float64:
		return "number"
	case reflect.Slice:
		return "list"
	case reflect.Map:
		return "mapping"
	}
	return ""
}

// Possible reports whether a condition can be true for some machine with a role.
func Possible(source, role string) bool {
	c, err := language()
	if err != nil || !strings.Contains(source, "machine") { // A plain false disables a patch on purpose.
		return true
	}
	p, err := c.program(source)
	if err != nil {
		return true // Rendering reports it.
	}
	if known, ok := p.possible.Load(role); ok {
		return known.(bool)
	}
	unknown := []*cel.AttributePatternType{cel.AttributePattern("values"), cel.AttributePattern("cluster")}
	for _, field := range []string{"name", "host", "hostname", "labels"} {
		unknown = append(unknown, cel.AttributePattern("machine").QualString(field))
	}
	variables, _ := cel.PartialVars(map[string]any{"machine": map[string]any{"role": role}}, unknown...) // It accepts any map.
	partial, err := c.env.Program(p.checked, append(slices.Clone(c.options), cel.EvalOptions(cel.OptPartialEval))...)
	if err != nil {
		return true
	}
	value, _, _ := partial.Eval(variables)
	p.possible.Store(role, value != types.False)
	return value != types.False
}
