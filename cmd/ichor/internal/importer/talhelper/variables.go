package talhelper

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"text/template"

	"github.com/Masterminds/sprig/v3"
	"github.com/a8m/envsubst/parse"
	"github.com/joho/godotenv"
	"go.yaml.in/yaml/v3"
)

type variable struct {
	value  string
	secret bool
}

var (
	documentStart = regexp.MustCompile(`(?m)^---\r?$`)
	reference     = regexp.MustCompile(`\$\$|\$\{?(\w+)`)
	// A plain talenv.yaml is often kept out of Git because it holds such variables.
	secretName = regexp.MustCompile(`(?i)secret|token|pass|key|auth|credential`)
)

func (r *reader) readVariables() {
	names := r.EnvFiles
	if len(names) == 0 {
		names = r.defaultFiles("talenv")
	}
	for _, name := range names {
		f := r.open("variables", name)
		values, err := godotenv.UnmarshalBytes(documentStart.ReplaceAll(f.text, nil))
		if err != nil {
			r.failf(name, "expected one 'NAME: value' per line")
		}
		for key, value := range values {
			r.variables[key] = variable{value, f.secret || secretName.MatchString(key)}
		}
	}
}

// lookup returns a variable, and records its value if it is secret.
func (r *reader) lookup(name string) variable {
	v, known := r.variables[name]
	if !known {
		v = variable{r.Getenv(name), true}
	}
	if v.secret = v.secret && !slices.Contains(r.Public, name); v.secret {
		r.source.Secrets.Add(v.value)
		// Substitution happens before parsing, which may split, fold or unescape the value.
		for _, text := range []string{v.value, `"` + v.value + `"`} {
			var parsed yaml.Node
			if yaml.Unmarshal([]byte(text), &parsed) == nil {
				walk(&parsed, func(node *yaml.Node) { r.source.Secrets.Add(node.Value) })
			}
		}
	}
	return v
}

// expand substitutes variables and removes comments. It works on nodes to keep their line numbers.
func (r *reader) expand(f file, roots []*yaml.Node) []*yaml.Node {
	for _, root := range roots {
		walk(root, func(node *yaml.Node) {
			node.HeadComment, node.LineComment, node.FootComment = "", "", ""
			if node.Kind == yaml.ScalarNode && strings.Contains(node.Value, "$") {
				r.expandScalar(f, node)
			}
		})
	}
	return roots
}

func (r *reader) expandScalar(f file, node *yaml.Node) {
	at := f.at(node.Line)
	block := node.Style&(yaml.LiteralStyle|yaml.FoldedStyle) != 0
	text := node.Value
	if !block {
		text = string(r.encode(at, node))
	}
	var environment, secrets []string
	for _, match := range reference.FindAllStringSubmatch(text, -1) {
		if v := r.lookup(match[1]); v.value != "" {
			environment = append(environment, match[1]+"="+v.value)
			if v.secret {
				secrets = append(secrets, v.value)
			}
		}
	}
	text, err := parse.New(f.name, environment, &parse.Restrictions{NoUnset: true, NoEmpty: true}).Parse(text)
	if err != nil {
		r.failf(at, "cannot substitute: %s; set variables in talenv.yaml, --env-file or the environment", r.cause(file{secret: f.secret}, err))
		return
	}
	for _, secret := range secrets {
		r.source.Secrets.AddWords(text, secret)
	}
	var parsed yaml.Node
	switch {
	case block:
		node.Value = text
	case yaml.Unmarshal([]byte(text), &parsed) != nil:
		r.failf(at, "the value is not valid YAML after variables are substituted")
	case len(parsed.Content) == 0:
		node.Value, node.Tag = "", "!!null"
	default:
		walk(&parsed, func(inner *yaml.Node) { inner.Line = node.Line })
		*node = *parsed.Content[0]
	}
}

// execute runs a Go template. The result is secret if it uses a secret variable, or differs from
// the result for redacted data.
func (r *reader) execute(f file, data, redacted any) file {
	getenv := func(name string) string {
		v := r.lookup(name)
		f.secret = f.secret || v.secret
		return v.value
	}
	functions := sprig.TxtFuncMap()
	functions["env"], functions["expandenv"] = getenv, func(text string) string { return os.Expand(text, getenv) }
	delete(functions, "getHostByName") // Reading files must not use the network.
	var out, public strings.Builder
	parsed, err := template.New("").Funcs(functions).Parse(string(f.text))
	if err == nil {
		err = parsed.Execute(&out, data)
	}
	if err != nil {
		r.failf(f.at(1), "invalid template: %s", r.cause(f, err))
		return f
	}
	if parsed.Execute(&public, redacted) != nil || public.String() != out.String() || r.source.Secrets.In(string(f.text)) {
		f.secret = true
	}
	f.text = []byte(out.String())
	return f
}
