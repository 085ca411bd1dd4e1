package sealed

import (
	"cmp"
	"encoding/base64"
	"regexp"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v4"

	"ichor.maesh.dev/internal/secret/cleartext"
	"ichor.maesh.dev/internal/secret/scrub"
	"ichor.maesh.dev/internal/yaml/yamllimit"
)

// A program logs only the part of a value that it uses, such as the key in TS_AUTHKEY=key. Those
// parts are therefore secrets too.

const (
	// maxEmbedded is how many levels of YAML inside a string are searched.
	maxEmbedded = 3
	// maxInnerParts bounds the parts of one value, because each makes every message slower to search.
	// Each kind of part has its own bound, so that a long file does not crowd out the password at its end.
	maxInnerParts = 2000
)

var (
	// assignment matches a name and its whole value, which may contain the separators of other values.
	assignment = regexp.MustCompile(`([\w.-]+)["']?[ \t]*=[ \t]*("[^"]*"|'[^']*'|[^\s&;]+)`)
	// addresses matches IPv4 addresses, networks and ports. The search for hosts covers them.
	addresses = regexp.MustCompile(`^\d{1,5}(?:[.:/,]\d{1,5})+$`)
	// upsMonitor matches the login of Talos's nut-client extension, whose password has no name.
	upsMonitor = regexp.MustCompile(`^MONITOR\s+\S+\s+\d+\s+\S+\s+("[^"]*"|\S+)`)
	// random matches a part of a token that no name has: a long run of letters and digits.
	random = regexp.MustCompile(`[A-Za-z0-9]{13,}`)
)

// parts are the secrets that have been found in one value.
type parts struct {
	found  map[string]bool
	counts map[partKind]int
	// hasCredential is set once a part has a name that suggests a secret.
	hasCredential bool
}

// partKind is the evidence that a part is a secret.
type partKind struct{ hasSecretName, isAssigned, isHost bool }

func newSearch() innerSearch {
	return innerSearch{parts: &parts{found: map[string]bool{}, counts: map[partKind]int{}}}
}

// innerSearch finds the secrets inside one value.
type innerSearch struct {
	*parts
	// inObject is set in a Kubernetes object, apart from a Secret's data. Most values there are names.
	inObject bool
	// inSecret is set in a Secret's data, which may be in base64.
	inSecret bool
	embedded int
}

// add notes a part of a value if it may be a secret. A phrase counts only if it is assigned to something.
func (s innerSearch) add(name, part string, isAssigned bool) {
	if len(part) < scrub.MinLength || !s.isSecret(name, part, isAssigned) {
		return
	}
	kind := partKind{hasSecretName: SuggestsSecret(name), isAssigned: isAssigned}
	s.hasCredential = s.hasCredential || kind.hasSecretName
	s.keep(part, kind)
}

func (s innerSearch) keep(part string, kind partKind) {
	if !s.found[part] && s.counts[kind] < maxInnerParts {
		s.counts[kind]++
		s.found[part] = true
	}
}

func (s innerSearch) isSecret(name, part string, isAssigned bool) bool {
	if s.inObject {
		isCredential := cleartext.NamesSecret(name) && !cleartext.MayNameObject(name, part)
		return isCredential || strings.ContainsAny(random.FindString(part), "0123456789")
	}
	if SuggestsSecret(name) {
		return true
	}
	if IsOrdinary(part) || addresses.MatchString(part) {
		return false
	}
	return isAssigned || !isPhrase(part)
}

// text searches the value of a setting.
func (s innerSearch) text(name, text string) {
	if s.documents(text) {
		return
	}
	for line := range strings.Lines(text) {
		line = strings.TrimSpace(line)
		s.wholeValues(line)
		s.hosts(line)
		var last piece
		piece{line, 0, len(line)}.split(separators, func(p piece) {
			// A step that finds no separator repeats the piece.
			if p != last && p.isCandidate() {
				s.add(cmp.Or(p.name(), name), p.text(), p.isAssigned() || p.isPassphrase())
			}
			last = p
		})
		name = ""
	}
}

// wholeValues adds the passwords of URLs and the values of assignments, which splitting may cut apart.
func (s innerSearch) wholeValues(line string) {
	if match := upsMonitor.FindStringSubmatch(line); match != nil {
		s.add("password", strings.Trim(match[1], `"`), true)
	}
	if strings.Contains(line, "@") {
		for _, match := range cleartext.Userinfo.FindAllStringSubmatch(line, -1) {
			_, password, _ := strings.Cut(match[2], ":")
			s.add("password", password, true)
		}
	}
	if strings.Contains(strings.TrimRight(line, "="), "=") {
		for _, match := range assignment.FindAllStringSubmatch(line, -1) {
			s.add(match[1], strings.Trim(match[2], `"'`), true)
		}
		if name, rest, _ := strings.Cut(line, "="); SuggestsSecret(strings.TrimSpace(name)) {
			s.add("password", strings.TrimSpace(rest), true) // A passphrase has spaces.
		}
	}
}

// hosts adds the hosts of a line, because logs print them without their port or prefix length.
func (s innerSearch) hosts(line string) {
	if s.inObject {
		return
	}
	for _, host := range hostsIn(line) {
		s.keep(host, partKind{isHost: true})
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
		s.add(name, node.Value, true)
		s.text(name, node.Value)
		if plain, err := base64.StdEncoding.DecodeString(node.Value); s.inSecret && err == nil && utf8.Valid(plain) {
			s.add(name, string(plain), true)
			s.text(name, string(plain))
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
		if fields["kind"] == "Secret" && (name == "data" || name == "stringData") {
			for i := 1; i < len(value.Content); i += 2 {
				innerSearch{parts: s.parts, inSecret: true, embedded: s.embedded}.node(value.Content[i-1].Value, value.Content[i], depth+1)
			}
			continue
		}
		s.node(nameOf(node, n), value, depth+1)
	}
}
