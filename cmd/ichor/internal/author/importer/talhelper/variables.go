package talhelper

import (
	"bytes"
	"regexp"
	"slices"
	"strings"

	"github.com/a8m/envsubst/parse"
	"github.com/joho/godotenv"
	"go.yaml.in/yaml/v3"

	"ichor.maesh.dev/internal/yaml/yamllimit"
)

type variable struct {
	value  string
	secret bool
}

var (
	documentStart = regexp.MustCompile(`(?m)^---\r?$`)
	reference     = regexp.MustCompile(`\$\$|\$\{?(\w+)`)
	// secretName finds the secrets of a plain talenv.yaml that Git does not mark as private.
	secretName = regexp.MustCompile(`(?i)secret|token|pass|key|auth|credential`)
)

func (r *reader) readVariables() {
	names := r.EnvFiles
	if len(names) == 0 {
		names = r.defaultFiles("talenv")
	}
	for _, name := range names {
		f := r.open("variables", name)
		f.variables = true
		r.files[name] = f
		if f.text = documentStart.ReplaceAll(f.text, nil); r.boundVariables(f) {
			r.define(f)
		}
	}
}

// define adds the variables of a file. One that is made from a secret variable is secret too.
func (r *reader) define(f file) {
	values, err := godotenv.UnmarshalBytes(f.text)
	if err != nil {
		r.failf(f.name, "expected one 'NAME: value' per line")
	}
	isSecret := func(name string) bool {
		return (f.secret || secretName.MatchString(name)) && !slices.Contains(r.Public, name)
	}
	var referenced []string
	for _, match := range reference.FindAllStringSubmatch(string(f.text), -1) {
		if value := values[match[1]]; value != "" && isSecret(match[1]) && !slices.Contains(referenced, value) {
			referenced = append(referenced, value)
		}
	}
	unexpanded, _ := godotenv.UnmarshalBytes(bytes.ReplaceAll(f.text, []byte("$"), []byte("%")))
	for name, value := range values {
		derived := strings.ReplaceAll(value, "$", "%") != unexpanded[name] && !slices.Contains(r.Public, name) &&
			slices.ContainsFunc(referenced, func(secret string) bool { return strings.Contains(value, secret) })
		r.variables[name] = variable{value, isSecret(name) || derived}
	}
}

// lookup returns a variable, and hides its value in messages if it is secret.
func (r *reader) lookup(name string) variable {
	v, known := r.variables[name]
	if !known {
		v = variable{r.Getenv(name), !slices.Contains(r.Public, name)}
	}
	if v.secret && !r.hidden[name] {
		r.hidden[name] = true
		r.hide(v.value)
		// Substitution happens before parsing, which may split, fold or unescape the value.
		for _, text := range []string{v.value, `"` + v.value + `"`} {
			roots, _ := documents([]byte(text))
			walk(&yaml.Node{Content: roots}, func(node *yaml.Node) { r.source.Secrets.Hide(node.Value) })
		}
	}
	return v
}

// expand substitutes variables and removes comments. It works on nodes to keep their line numbers.
func (r *reader) expand(f file, roots []*yaml.Node) []*yaml.Node {
	var substituted yamllimit.Usage
	for _, root := range roots {
		walk(root, func(node *yaml.Node) {
			node.HeadComment, node.LineComment, node.FootComment = "", "", ""
			if node.Kind == yaml.ScalarNode && strings.Contains(node.Value, "$") && r.err == nil {
				r.expandScalar(f, node, &substituted)
			}
		})
	}
	if !r.count(new(yamllimit.Usage), f, roots...) {
		return nil
	}
	return roots
}

func (r *reader) expandScalar(f file, node *yaml.Node, usage *yamllimit.Usage) {
	at := f.at(node.Line)
	block := node.Style&(yaml.LiteralStyle|yaml.FoldedStyle) != 0
	text := node.Value
	if !block {
		text = string(r.encode(at, node))
	}
	text, secret := r.substitute(f, at, text, usage)
	if block {
		if node.Value = text; secret.variables != nil {
			r.taintDifferences(node, &yaml.Node{Kind: yaml.ScalarNode, Value: secret.masked}, secret.variables)
		}
		return
	}
	roots, err := documents([]byte(text))
	switch line := node.Line; {
	case !r.within(file{name: f.name, offset: f.offset + line - 1}, err):
	case err != nil:
		r.failf(at, "the value is not valid YAML after variables are substituted")
	case len(roots) == 0:
		node.Value, node.Tag = "", "!!null"
	default:
		walk(roots[0], func(inner *yaml.Node) { inner.Line = line; usage.Values++ })
		if secret.variables != nil {
			r.taintDocuments(roots[:1], secret)
		}
		*node = *roots[0]
		r.count(usage, f, &yaml.Node{Line: line})
	}
}

// substitute replaces the variables in a text. The taint has no variables if none is secret.
func (r *reader) substitute(f file, at, text string, usage *yamllimit.Usage) (string, taint) {
	var actual, masked []string
	var secret taint
	seen := map[string]bool{}
	for _, match := range reference.FindAllStringSubmatch(text, -1) {
		name := match[1]
		v := r.lookup(name)
		if usage.Size += len(v.value); usage.Size > yamllimit.MaxSize {
			r.ok(at, errVariableSize)
			return "", secret
		}
		if v.value == "" || seen[name] {
			continue
		}
		seen[name], actual = true, append(actual, name+"="+v.value)
		if v.secret {
			v.value, secret.variables = mask, append(secret.variables, name)
		}
		masked = append(masked, name+"="+v.value)
	}
	restrictions := &parse.Restrictions{NoUnset: true, NoEmpty: true}
	result, err := parse.New(f.name, actual, restrictions).Parse(text)
	if err != nil {
		r.failf(at, "cannot substitute: %s; set variables in talenv.yaml, --env-file or the environment", r.cause(file{secret: f.secret}, err))
	}
	if secret.variables != nil {
		secret.masked, _ = parse.New(f.name, masked, restrictions).Parse(text) // Without a result, all of it is secret.
	}
	for _, name := range secret.variables {
		r.source.Secrets.HideWords(result, r.lookup(name).value)
	}
	return result, secret
}
