package importer

import (
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"ichor.maesh.dev/cmd/ichor/internal/author/configdiff"
	"ichor.maesh.dev/internal/secret/cleartext"
)

// shortSecret is the length below which a value also occurs by chance.
const shortSecret = 4

// Secrets is a set of secret values. The zero value is empty. Case is ignored, because Talos
// normalizes addresses. A short value matches only as a whole word, so that "1" does not make every
// address a secret.
type Secrets struct {
	// values are true if every text that contains them must be encrypted.
	values map[string]bool
}

// Add adds values that are secret wherever they occur.
func (s *Secrets) Add(values ...string) { s.add(values, true) }

// Hide adds values that are only kept out of messages. It is for a reader that knows which fields
// they went to, and lists those in [Node.Secret].
func (s *Secrets) Hide(values ...string) { s.add(values, false) }

func (s *Secrets) add(values []string, everywhere bool) {
	if s.values == nil {
		s.values = map[string]bool{}
	}
	for _, value := range values {
		if value = strings.ToLower(strings.TrimSpace(value)); value != "" {
			s.values[value] = s.values[value] || everywhere
		}
	}
}

// HideWords hides the words of a text that contain a secret, which Hide would miss if it is short.
func (s *Secrets) HideWords(text, secret string) {
	if len(secret) < shortSecret {
		s.Hide(regexp.MustCompile(`[\w.]*`+quote(secret)+`[\w.]*`).FindAllString(text, -1)...)
	}
}

func quote(text string) string { return regexp.QuoteMeta(strings.ToValidUTF8(text, "\uFFFD")) }

func pattern(value string) *regexp.Regexp {
	if len(value) < shortSecret {
		return regexp.MustCompile(`(?i)(^|[^\w.])` + quote(value) + `($|[^\w.])`)
	}
	return regexp.MustCompile("(?i)" + quote(value))
}

// find returns the values that a text contains.
func (s *Secrets) find(text string, hidden bool) (found []string) {
	text = strings.ToLower(text)
	for value, everywhere := range s.values {
		if (hidden || everywhere) && strings.Contains(text, value) && (len(value) >= shortSecret || pattern(value).MatchString(text)) {
			found = append(found, value)
		}
	}
	return found
}

// In reports whether a text contains a value that is secret wherever it occurs.
func (s *Secrets) In(text string) bool { return s.find(text, false) != nil }

// Mentioned reports whether a text contains any of the values.
func (s *Secrets) Mentioned(text string) bool { return s.find(text, true) != nil }

// Redact hides the secrets in a message, longest first because one may contain another.
func (s *Secrets) Redact(text string) string {
	for _, value := range slices.SortedFunc(slices.Values(s.find(text, true)), func(a, b string) int { return len(b) - len(a) }) {
		text = pattern(value).ReplaceAllString(text, "${1}(hidden)${2}")
	}
	return text
}

var (
	// credential matches a password in a URL, or a value assigned to a name that suggests a secret.
	credential = regexp.MustCompile(`(?i)://[^/\s@]+@|(password|passphrase|secret|token|(auth|api|access|private)[_-]?key)"?(=|: +)\S{6}`)
	// urlWithQuery matches a URL that may be signed, or carry a token under any name.
	urlWithQuery = regexp.MustCompile(`://[^\s"'?]*\?[^\s"']`)
	// oftenSecret matches, outside of comments, the settings that commonly carry a credential in no fixed format.
	oftenSecret = regexp.MustCompile(`(?m)^[^#\n]*\b(extraManifests|extraTags|KubeExternalManifestConfig)\b`)
	// freeForm matches the fields whose content Talos does not interpret.
	freeForm = regexp.MustCompile(`^(machine\.(files|pods|kubelet\.credentialProviderConfig|registries\.config)|` +
		`cluster\.(inlineManifests|extraManifestHeaders)|ExtensionService|Environment|EtcFile|CRICustomization|Container|SideroLink|` +
		`InlineDataVolume|VirtualMachineConfig|Kube(InlineManifest|ExternalManifest|StaticPod|CredentialProvider))|\.env\b`)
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
	return err != nil || LooksSecret(text) || hasCredential(c.Path, c.Value)
}

// hasCredential reports whether validation would refuse a header or a file below a node in a plain patch.
func hasCredential(keys []string, node *yaml.Node) bool {
	switch node.Kind {
	case yaml.ScalarNode:
		return cleartext.HeaderCredential(keys, node.Value) != "" || cleartext.FileCredentials(keys, node.Value) != ""
	case yaml.MappingNode:
		for pair := range slices.Chunk(node.Content, 2) {
			if hasCredential(append(slices.Clip(keys), pair[0].Value), pair[1]) {
				return true
			}
		}
		return false
	}
	return slices.ContainsFunc(node.Content, func(item *yaml.Node) bool { return hasCredential(keys, item) })
}

// LooksSecret reports whether a text may have a key or a credential, judging by its names and formats.
func LooksSecret(text []byte) bool {
	return credential.Match(text) || urlWithQuery.Match(text) || oftenSecret.Match(text) || len(cleartext.Search(text)) > 0
}

// secretAt reports whether any of the fields, or a part of one, came from a secret.
func (m *machine) secretAt(fields ...string) bool {
	return slices.ContainsFunc(fields, func(field string) bool { return slices.ContainsFunc(m.Secret, configdiff.At(field).Overlaps) })
}

// publicList returns the scalars within the first of the fields that exists, or nil if any is
// secret and must stay in a patch.
func (b *builder) publicList(m *machine, fields ...string) []string {
	values := configdiff.Change{Value: m.target.Find(fields...)}.Scalars()
	if m.secretAt(fields...) || slices.ContainsFunc(values, b.Secrets.In) || slices.ContainsFunc(values, urlWithQuery.MatchString) {
		return nil
	}
	return values
}

// public is publicList for a scalar. It returns "" for a secret.
func (b *builder) public(m *machine, fields ...string) string {
	if b.publicList(m, fields...) == nil {
		return ""
	}
	return m.target.Text(fields...)
}
