package importer

import (
	"maps"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"ichor.maesh.dev/cmd/ichor/internal/configdiff"
	"ichor.maesh.dev/internal/cleartext"
)

// shortSecret is the length below which a value also occurs by chance.
const shortSecret = 4

// Secrets is a set of secret values. The zero value is empty.
type Secrets struct {
	patterns map[string]*regexp.Regexp
}

// Add adds values. Case is ignored, because Talos normalizes addresses. A short value matches only
// as a whole word, so that "1" does not make every address a secret.
func (s *Secrets) Add(values ...string) {
	if s.patterns == nil {
		s.patterns = map[string]*regexp.Regexp{}
	}
	for _, value := range values {
		value = strings.ToLower(strings.TrimSpace(value))
		if value == "" || s.patterns[value] != nil {
			continue
		}
		pattern := quote(value)
		if len(value) < shortSecret {
			pattern = `(^|[^\w.])` + pattern + `($|[^\w.])`
		}
		s.patterns[value] = regexp.MustCompile("(?i)" + pattern)
	}
}

// AddWords adds the words of a text that contain a secret, which Add would miss if it is short.
func (s *Secrets) AddWords(text, secret string) {
	if len(secret) < shortSecret {
		s.Add(regexp.MustCompile(`[\w.]*`+quote(secret)+`[\w.]*`).FindAllString(text, -1)...)
	}
}

func quote(text string) string { return regexp.QuoteMeta(strings.ToValidUTF8(text, "\uFFFD")) }

// In reports whether a text contains a secret.
func (s *Secrets) In(text string) bool {
	text = strings.ToLower(text)
	for value, pattern := range s.patterns {
		if strings.Contains(text, value) && pattern.MatchString(text) {
			return true
		}
	}
	return false
}

// Redact hides the secrets in a message, longest first because one may contain another.
func (s *Secrets) Redact(text string) string {
	if !s.In(text) {
		return text
	}
	for _, value := range slices.SortedFunc(maps.Keys(s.patterns), func(a, b string) int { return len(b) - len(a) }) {
		text = s.patterns[value].ReplaceAllString(text, "${1}(hidden)${2}")
	}
	return text
}

var (
	// credential matches a password in a URL, or a value assigned to a name that suggests a secret.
	credential = regexp.MustCompile(`(?i)://[^/\s@]+@|(password|passphrase|secret|token|(auth|api|access|private)[_-]?key)"?(=|: +)\S{6}`)
	// freeForm matches the fields whose content Talos does not interpret.
	freeForm = regexp.MustCompile(`^(machine\.(files|pods|kubelet\.credentialProviderConfig|registries\.config)|` +
		`cluster\.(inlineManifests|extraManifestHeaders)|ExtensionService|Environment|EtcFile|CRICustomization|Container|SideroLink|` +
		`Kube(InlineManifest|ExternalManifest|StaticPod|CredentialProvider))|\.env\b`)
)

// isSecret reports whether a change must be encrypted.
func (b *builder) isSecret(m *machine, c configdiff.Change) bool {
	if c.Value == nil {
		return false
	}
	if slices.ContainsFunc(m.Secret, c.Overlaps) || slices.ContainsFunc(m.redacted, c.Overlaps) ||
		b.Unclassified && freeForm.MatchString(c.Field()) || slices.ContainsFunc(append(c.Scalars(), c.Path...), b.Secrets.In) {
		return true
	}
	text, err := configdiff.Values([]configdiff.Change{c})
	return err != nil || looksSecret(text)
}

func looksSecret(text []byte) bool { return credential.Match(text) || len(cleartext.Search(text)) > 0 }

// public returns a value of a machine's config, or "" if it is secret and must stay in a patch.
func (b *builder) public(m *machine, value string) string {
	if b.Secrets.In(value) || slices.ContainsFunc(m.Secret, func(c configdiff.Change) bool { return slices.Contains(c.Scalars(), value) }) {
		return ""
	}
	return value
}

// publicList is public for the scalars within a node. It returns all of them or none.
func (b *builder) publicList(m *machine, node *yaml.Node) []string {
	values := configdiff.Change{Value: node}.Scalars()
	if slices.ContainsFunc(values, func(value string) bool { return b.public(m, value) != value }) {
		return nil
	}
	return values
}
