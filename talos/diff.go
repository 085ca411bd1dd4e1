package talos

import (
	"bytes"
	"encoding/base64"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/encoder"
	"github.com/siderolabs/talos/pkg/machinery/textdiff"
	"go.yaml.in/yaml/v4"

	"ichor.maesh.dev/internal/cleartext"
	"ichor.maesh.dev/internal/text/printable"
	"ichor.maesh.dev/internal/yaml/yamllimit"
)

// Diff returns a unified diff between the canonical forms of the active and desired configs, or ""
// if they are equal. It redacts:
//   - everything that the Talos machinery redacts;
//   - every value from an encrypted patch, in both configs;
//   - private keys, passwords in URLs, secret variables, and what follows token=, secret= or password=;
//   - parts of the active config that often hold secrets (file contents, environment, inline
//     manifests, headers, typed documents), unless the desired config has the same value in
//     plaintext.
//
// Redacted values are numbered so that changes remain visible.
func Diff(active config.Provider, wanted *Rendered) (string, error) {
	return DiffSince(active, wanted, nil)
}

// DiffSince is like [Diff] but also redacts values from the encrypted patches of before, the
// machine's previously rendered config. Plaintext values in the typed documents of before are
// shown, because they are already in Git.
func DiffSince(active config.Provider, wanted, before *Rendered) (string, error) {
	if wanted == nil || wanted.Config == nil {
		return "", errors.New("there is no desired config to compare with")
	}
	mask := newMasker(&wanted.hidden)
	if before != nil {
		mask.hidden = new(before.hidden.with(wanted.hidden))
	}
	if before != nil && before.Config != nil {
		if _, err := mask.text(before.Config, false); err != nil {
			return "", err
		}
		maps.DeleteFunc(mask.clear, func(place string, _ bool) bool { return !inTypedDocument(place) })
		clear(mask.numbers)
	}
	// The wanted config goes first: what it says in the clear stands in Git and needs no hiding in the active one.
	after, err := mask.text(wanted.Config, false)
	if err != nil {
		return "", err
	}
	current := ""
	if active != nil {
		if current, err = mask.text(active, true); err != nil {
			return "", err
		}
	}
	text, err := textdiff.DiffWithCustomPaths(current, after, "active", "wanted")
	if err != nil {
		return "", errors.New("cannot compare the configs")
	}
	return printable.Lines(text), nil
}

// redactedMark is what the machinery puts in the place of a secret; no config holds it by chance.
const redactedMark = "ichor-redacted-6f0a1c"

var redactedMark64 = base64.StdEncoding.EncodeToString([]byte(redactedMark))

// masker hides values and numbers them, equal values alike.
type masker struct {
	hidden  *hiddenPaths
	numbers map[string]int
	// clear are the values that the wanted config shows, by place.
	clear map[string]bool
}

func newMasker(hidden *hiddenPaths) *masker {
	return &masker{hidden: hidden, numbers: map[string]int{}, clear: map[string]bool{}}
}

func (m *masker) text(provider config.Provider, isActive bool) (string, error) {
	plain, err := ordered(provider)
	if err != nil {
		return "", err
	}
	real, err := documentsOf(plain)
	if err != nil {
		return "", err
	}
	redacted, err := documentsOf(plain.RedactSecrets(redactedMark))
	if err != nil {
		return "", err
	}
	if len(real) != len(redacted) {
		return "", errors.New("the config is not shown because it cannot be redacted")
	}
	var out bytes.Buffer
	for n, document := range real {
		root, shadow := content(document), content(redacted[n])
		if root == nil {
			continue
		}
		m.walk(root, shadow, yamlID(root), isActive)
		text, err := yaml.Marshal(document)
		if err != nil {
			return "", errors.New("cannot encode the config")
		}
		if out.Len() > 0 {
			out.WriteString("---\n")
		}
		out.Write(text)
	}
	return out.String(), nil
}

func documentsOf(provider config.Provider) ([]*yaml.Node, error) {
	text, err := provider.EncodeBytes(encoder.WithComments(encoder.CommentsDisabled))
	if err != nil {
		return nil, errors.New("cannot encode the config")
	}
	documents, err := yamllimit.Parse(text)
	if err != nil {
		return nil, errors.New("cannot decode the encoded config")
	}
	return documents, nil
}

// walk hides values of node in place. shadow is the same node as the machinery redacted it.
func (m *masker) walk(node, shadow *yaml.Node, path string, isActive bool) {
	if shadow == nil || shadow.Kind != node.Kind || len(shadow.Content) != len(node.Content) {
		m.hide(node) // the machinery changed its shape, so it held a secret
		return
	}
	switch node.Kind {
	case yaml.MappingNode:
		for n := 0; n+1 < len(node.Content); n += 2 {
			key := node.Content[n].Value
			node.Content[n].Value = m.withoutCredentials(key)
			if path == yamlID(node) && isIdentity(key) && path != "" {
				continue
			}
			m.walk(node.Content[n+1], shadow.Content[n+1], join(path, key), isActive)
		}
	case yaml.SequenceNode:
		for n := range node.Content {
			m.walk(node.Content[n], shadow.Content[n], join(path, anyItem), isActive)
		}
	case yaml.ScalarNode:
		m.scalar(node, shadow, path, isActive)
	default:
		m.hide(node)
	}
}

// isIdentity says whether a top-level field names the document.
func isIdentity(key string) bool { return key == "apiVersion" || key == "kind" || key == "name" }

func (m *masker) scalar(node, shadow *yaml.Node, path string, isActive bool) {
	place := join(path, node.Value)
	switch {
	case shadow.Value != node.Value, isRedacted(shadow.Value):
		m.hide(node)
	case m.hidden.covers(path, node.Value), holdsKey(node.Value):
		m.hide(node)
	// The active config can have an encrypted value in its other form, at a path that no patch names.
	case isActive && !m.clear[place] && (oftenSecret(path) || slices.Contains(m.hidden.all, strings.ToLower(node.Value))):
		m.hide(node)
	default:
		if !isActive {
			m.clear[place] = true
		}
		m.hideCredentials(node, path)
	}
}

// hideCredentials hides the secret part of a value, such as a URL's password or a variable's text.
func (m *masker) hideCredentials(node *yaml.Node, path string) {
	keys := strings.Split(strings.TrimSuffix(path, pathSeparator+anyItem), pathSeparator)[1:]
	if name, secret := secretVariable(keys, node.Value); name != "" && !cleartext.Userinfo.MatchString(secret) {
		node.SetString(strings.TrimSuffix(node.Value, secret) + m.placeholder(secret))
		return
	}
	node.Value = m.withoutCredentials(node.Value)
}

// withoutCredentials hides the parts of a value that redactLine hides in logs.
func (m *masker) withoutCredentials(value string) string {
	value = cleartext.Userinfo.ReplaceAllString(value, "${1}(hidden)@")
	return cleartext.CredentialParameter.ReplaceAllStringFunc(value, func(parameter string) string {
		name, secret, _ := strings.Cut(parameter, "=")
		return name + "=" + m.placeholder(secret)
	})
}

// hide puts a number in the place of a value.
func (m *masker) hide(node *yaml.Node) {
	key := node.Value
	if node.Kind != yaml.ScalarNode {
		text, _ := yaml.Marshal(node)
		key = string(text)
	}
	*node = yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: m.placeholder(key)}
}

// placeholder returns the text that stands for a secret. Equal secrets get the same number.
func (m *masker) placeholder(secret string) string {
	number, known := m.numbers[secret]
	if !known {
		number = len(m.numbers) + 1
		m.numbers[secret] = number
	}
	return fmt.Sprintf("(hidden %d)", number)
}

// holdsKey says whether a value holds a private key or an age identity, as it is or in base64.
func holdsKey(value string) bool {
	if isKey(value) {
		return true
	}
	if len(value) < 32 {
		return false
	}
	decoded, err := base64.StdEncoding.DecodeString(strings.TrimSpace(value))
	return err == nil && isKey(string(decoded))
}

func isKey(value string) bool {
	return strings.Contains(value, "PRIVATE KEY-----") || strings.Contains(strings.ToUpper(value), "AGE-SECRET-KEY-1")
}

// secretPlaces are fields that often hold secrets and that the machinery does not redact.
var secretPlaces = [][]string{
	{"", "machine", "files", anyItem, "content"},
	{"", "machine", "env"},
	{"", "machine", "logging", "destinations", anyItem, "extraTags"},
	{"", "machine", "pods"},
	{"", "machine", "kubelet", "credentialProviderConfig"},
	{"", "machine", "network"},
	{"", "machine", "registries", "config"},
	{"", "cluster", "inlineManifests", anyItem, "contents"},
	{"", "cluster", "extraManifestHeaders"},
	{"", "cluster", "apiServer", "env"},
	{"", "cluster", "controllerManager", "env"},
	{"", "cluster", "scheduler", "env"},
	{"", "cluster", "apiServer", "authorizationConfig"},
}

// inTypedDocument reports whether a path is outside the v1alpha1 document.
func inTypedDocument(path string) bool { return !strings.HasPrefix(path, pathSeparator) }

// oftenSecret includes all typed documents, so that a new kind cannot leak a secret.
func oftenSecret(path string) bool {
	if inTypedDocument(path) {
		return true
	}
	for _, place := range secretPlaces {
		prefix := strings.Join(place, pathSeparator)
		if path == prefix || strings.HasPrefix(path, prefix+pathSeparator) {
			return true
		}
	}
	return false
}
