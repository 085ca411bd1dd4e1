package sealed

import (
	"encoding/base64"
	"regexp"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v4"

	"ichor.maesh.dev/internal/cleartext"
	"ichor.maesh.dev/internal/yaml/yamllimit"
)

// A program logs only the part of a value that it uses, such as the key in TS_AUTHKEY=key. Those
// parts are therefore secrets too. Names, addresses and words are left out where possible, because
// hiding them in every message would make the messages useless.

const (
	// maxEmbedded is how many levels of YAML inside a string are searched.
	maxEmbedded = 3
	// maxInnerParts bounds the parts of one value, because each makes every message slower to search.
	maxInnerParts = 2000
)

var (
	assigned = regexp.MustCompile(`([\w.-]+)["']?[ \t]*=[ \t]*("[^"]*"|'[^']*'|[^\s&;]+)`)
	bearer   = regexp.MustCompile(`(?i)\b(?:bearer|basic)[ \t]+([\w.~+/=-]+)`)
	// ordinary matches a word, a number, a duration, a version, or an IPv4 address or network.
	ordinary = regexp.MustCompile(`^(?:[A-Za-z]{1,12}|v?[\d.:/,]+[a-zA-Z]{0,3})$`)
	// random matches a part of a token that no name has: a long run of letters and digits.
	random = regexp.MustCompile(`[A-Za-z0-9]{13,}`)
)

// innerSearch finds the secrets inside one value.
type innerSearch struct {
	found *[]string
	// inObject is set in a Kubernetes object, apart from a Secret's data. Most values there are names.
	inObject bool
	// inSecret is set in a Secret's data, which may be in base64.
	inSecret bool
	embedded int
}

// Parts returns the parts of a value that may be secrets by themselves, up to maxInnerParts.
func Parts(value string) (found []string) {
	innerSearch{found: &found}.text(value)
	return found
}

// add notes a value that is assigned to a name, if it may be a secret.
func (s innerSearch) add(name, value string) {
	mayBeSecret := !ordinary.MatchString(value)
	if s.inObject {
		mayBeSecret = strings.ContainsAny(random.FindString(value), "0123456789")
	}
	isReference := s.inObject && cleartext.MayNameObject(name, value)
	if (mayBeSecret || cleartext.NamesSecret(name) && !isReference) && len(*s.found) < maxInnerParts {
		*s.found = append(*s.found, value)
	}
}

func (s innerSearch) text(text string) {
	if s.documents(text) {
		return
	}
	for line := range strings.Lines(text) {
		for _, match := range cleartext.Userinfo.FindAllStringSubmatch(line, -1) {
			_, password, _ := strings.Cut(match[2], ":")
			s.add("password", password)
		}
		if !strings.ContainsAny(strings.TrimRight(line, "=\n"), "= \t") {
			continue // It is one word, or base64.
		}
		for _, match := range assigned.FindAllStringSubmatch(line, -1) {
			s.add(match[1], strings.Trim(match[2], `"'`))
		}
		if name, rest, isAssignment := strings.Cut(line, "="); isAssignment {
			s.add(strings.TrimSpace(name), strings.TrimSpace(rest)) // A variable's value can have spaces.
		}
		for _, match := range bearer.FindAllStringSubmatch(line, -1) {
			s.add("", match[1])
		}
	}
}

// documents searches a text that is a YAML or JSON mapping or list, and reports whether it is one.
func (s innerSearch) documents(text string) (isYAML bool) {
	if s.embedded == maxEmbedded || !strings.Contains(text, ": ") && !strings.Contains(text, `":`) {
		return false
	}
	documents, err := yamllimit.Parse([]byte(text))
	if err != nil {
		return false
	}
	s.embedded++
	for _, document := range documents {
		for _, root := range document.Content {
			if root.Kind == yaml.ScalarNode && root.Value != "" {
				return false
			}
			s.node("", root, 0)
		}
	}
	return true
}

func (s innerSearch) node(name string, node *yaml.Node, depth int) {
	if depth > maxDepth {
		return
	}
	switch node.Kind {
	case yaml.ScalarNode:
		s.add(name, node.Value)
		s.text(node.Value)
		if plain, err := base64.StdEncoding.DecodeString(node.Value); s.inSecret && err == nil && utf8.Valid(plain) {
			s.add(name, string(plain))
			s.text(string(plain))
		}
	case yaml.SequenceNode:
		for _, item := range node.Content {
			s.node(name, item, depth+1)
		}
	case yaml.MappingNode:
		s.mapping(node, depth)
	}
}

func (s innerSearch) mapping(node *yaml.Node, depth int) {
	fields := map[string]string{}
	for n := 0; n+1 < len(node.Content); n += 2 {
		fields[node.Content[n].Value] = node.Content[n+1].Value
	}
	s.inObject = s.inObject || fields["apiVersion"] != "" && fields["kind"] != ""
	for n := 0; n+1 < len(node.Content); n += 2 {
		name, value := node.Content[n].Value, node.Content[n+1]
		switch {
		case fields["kind"] == "Secret" && (name == "data" || name == "stringData"):
			for i := 1; i < len(value.Content); i += 2 {
				innerSearch{found: s.found, inSecret: true, embedded: s.embedded}.node(value.Content[i-1].Value, value.Content[i], depth+1)
			}
		case name == "value":
			s.node(fields["name"], value, depth+1) // It is an environment variable.
		default:
			s.node(name, value, depth+1)
		}
	}
}
