package render

import (
	"encoding/base64"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"go.yaml.in/yaml/v4"

	"ichor.maesh.dev/internal/file/userfile"
	"ichor.maesh.dev/internal/secret/cleartext"
	"ichor.maesh.dev/internal/secret/sealed"
	"ichor.maesh.dev/internal/yaml/yamlnode"
	"ichor.maesh.dev/talos/machineconfig/canonical"
)

// redactedMark is what the machinery puts in the place of a secret; no config holds it by chance.
const redactedMark = "ichor-redacted-6f0a1c"

var redactedMark64 = base64.StdEncoding.EncodeToString([]byte(redactedMark))

// origin says where a config comes from, and so which of its values are public.
type origin int

const (
	// plainFiles have only public values.
	plainFiles origin = iota
	// mixedFiles include encrypted ones. A setting is public if the plain files alone produce it.
	mixedFiles
	// runningMachine can have the values of any earlier commit, and manual changes.
	runningMachine
)

// masker shows the values of a config that plain files in Git, or Talos's defaults, have. It
// numbers the others, equal values alike.
type masker struct {
	parsed  parsedDocuments
	numbers map[string]int
	// document is the type of the document that walk is in.
	document reflect.Type
	// shown has the settings of the configs from Git so far, and whether each is public.
	shown map[setting]bool
	// public and secrets have the values that those configs show and hide.
	public, secrets map[string]bool
	// defaults generates the config without patches. It is nil once defaultSettings has its result.
	defaults        func() (config.Provider, error)
	defaultSettings map[setting]bool
	// unknown collects the settings of the active config that Git has neither in plain text nor encrypted.
	unknown []setting
	// mayShow, if set, selects the unknown values that are shown.
	mayShow func(value string) bool
}

func newMasker() *masker {
	return &masker{parsed: parsedDocuments{}, numbers: map[string]int{}, shown: map[setting]bool{}, public: map[string]bool{}, secrets: map[string]bool{}}
}

// fromGit masks a rendered config, and notes its public values.
func (m *masker) fromGit(r *Rendered) ([]*yaml.Node, error) {
	if r.plain == nil {
		return m.mask(r.Config, plainFiles)
	}
	maps.Copy(m.shown, m.learn(r.plain))
	m.shown[setting{"image", r.declaredInstaller}] = true
	return m.mask(r.Config, mixedFiles)
}

// learn makes the values of a config without encrypted patches public, and returns its settings. If
// it cannot be generated, more values stay hidden.
func (m *masker) learn(generate func() (config.Provider, error)) map[setting]bool {
	generated, err := generate()
	if err != nil {
		return nil
	}
	plain := newMasker()
	plain.parsed = m.parsed
	if _, err := plain.mask(generated, plainFiles); err != nil {
		return nil
	}
	maps.Copy(m.public, plain.public)
	return plain.shown
}

// mask returns the documents of a config with their secrets hidden.
func (m *masker) mask(provider config.Provider, from origin) ([]*yaml.Node, error) {
	plain, err := canonical.Ordered(provider)
	if err != nil {
		return nil, err
	}
	var masked []*yaml.Node
	for _, document := range plain.Documents() {
		root, shadow, err := m.parsed.nodesOf(document)
		if err != nil {
			return nil, err
		}
		if root != nil {
			m.document = reflect.TypeOf(document)
			m.walk(root, shadow, nil, from)
			masked = append(masked, root)
		}
	}
	return masked, nil
}

// maskedText encodes the results of mask.
func maskedText(documents []*yaml.Node, err error) (string, error) {
	if err != nil {
		return "", err
	}
	texts := make([]string, len(documents))
	for n, root := range documents {
		text, err := yaml.Marshal(root)
		if err != nil {
			return "", errors.New("cannot encode the config")
		}
		texts[n] = string(text)
	}
	return strings.Join(texts, "---\n"), nil
}

// walk hides values of node in place. shadow is the same node as the machinery redacted it.
func (m *masker) walk(node, shadow *yaml.Node, keys []string, from origin) {
	if shadow == nil || shadow.Kind != node.Kind || len(shadow.Content) != len(node.Content) {
		m.hideSecret(node, from) // the machinery changed its shape, so it held a secret
		return
	}
	switch node.Kind {
	case yaml.MappingNode:
		besideSecret := from != plainFiles && sealed.MayHaveCutSecret(node, true)
		for n := 0; n+1 < len(node.Content); n += 2 {
			key := node.Content[n].Value
			if isRedacted(shadow.Content[n].Value) { // The paths of a secret volume are secret too.
				m.hideSecret(node.Content[n], from)
			} else {
				m.key(node.Content[n], node.Content[n+1], keys, from, besideSecret)
			}
			if len(keys) == 0 && (key == "apiVersion" || key == "kind") {
				continue
			}
			m.walk(node.Content[n+1], shadow.Content[n+1], append(keys, key), from)
		}
	case yaml.SequenceNode:
		for n := range node.Content {
			m.walk(node.Content[n], shadow.Content[n], keys, from)
		}
	case yaml.ScalarNode:
		m.scalar(node, shadow, keys, from)
	default:
		m.hide(node)
	}
}

// key treats a key like a value if it may be part of one. In a config, a missing value has become an empty one.
func (m *masker) key(key, value *yaml.Node, above []string, from origin, besideSecret bool) {
	name, rest, _ := strings.Cut(key.Value, ":")
	if rest != "" && cleartext.IsSecretVariable(name, rest) {
		m.hideSecret(key, from)
		return
	}
	hasValue := value.Kind != yaml.ScalarNode || value.Value != "" && userfile.HasValue(value)
	mayEndSecret := besideSecret && !sealed.SuggestsSecret(key.Value)
	mayBeValue := mayEndSecret || userfile.MayBeValue(key.Value, hasValue)
	if len(value.Content) == 0 && mayBeValue && !isField(m.document, append(above, key.Value)) {
		m.scalar(key, key, []string{sealed.KeyName}, from)
		return
	}
	if from != runningMachine {
		m.shown[setting{sealed.KeyName, key.Value}] = true
	}
	key.Value = m.withoutCredentials(key.Value)
}

// isField reports whether the last key is a field of Talos, and not a name that the user chose.
func isField(t reflect.Type, keys []string) bool {
	switch {
	case t == nil:
		return false
	case len(keys) == 0:
		return true
	case t.Kind() == reflect.Pointer, t.Kind() == reflect.Slice:
		return isField(t.Elem(), keys)
	case t.Kind() == reflect.Map:
		return len(keys) > 1 && isField(t.Elem(), keys[1:])
	}
	return t.Kind() == reflect.Struct && isField(yamlnode.FieldTypes(t)[keys[0]], keys[1:])
}

// isIdentity says whether a top-level field names the document.
func isIdentity(key string) bool { return key == "apiVersion" || key == "kind" || key == "name" }

func lastKey(keys []string) string {
	if len(keys) == 0 {
		return ""
	}
	return keys[len(keys)-1]
}

func (m *masker) scalar(node, shadow *yaml.Node, keys []string, from origin) {
	if shadow.Value != node.Value || isRedacted(shadow.Value) || cleartext.HoldsKey(node.Value) {
		m.hideSecret(node, from)
		return
	}
	s := setting{lastKey(keys), node.Value}
	switch from {
	case plainFiles:
		m.shown[s] = true
		m.public[s.value] = true
	case mixedFiles:
		if !m.shown[s] {
			m.shown[s] = false
			m.hideSecret(node, from)
			return
		}
	case runningMachine:
		if !m.isPublic(s, node.ShortTag()) {
			m.hideRunning(node, s, keys)
			return
		}
	}
	m.hideCredentials(node, keys)
}

// hideRunning hides a value of the active config that is not public, unless the user asked for it.
func (m *masker) hideRunning(node *yaml.Node, s setting, keys []string) {
	if m.secrets[s.value] {
		m.hide(node)
		return
	}
	m.unknown = append(m.unknown, s)
	if m.mayShow == nil || !m.mayShow(s.value) {
		m.hide(node)
		return
	}
	m.hideCredentials(node, keys)
}

// hideSecret hides a value that is known to be a secret, and notes whether Git has it.
func (m *masker) hideSecret(node *yaml.Node, from origin) {
	eachScalar(node, nil, func(_ []string, value *yaml.Node) {
		if from != runningMachine {
			m.secrets[value.Value] = true
		} else if !m.secrets[value.Value] && !m.public[value.Value] {
			m.unknown = append(m.unknown, setting{"secret", value.Value})
		}
	})
	m.hide(node)
}

// isPublic reports whether a plain file in Git, or a default of Talos, has a running value.
func (m *masker) isPublic(s setting, tag string) bool {
	if shown, inGit := m.shown[s]; inGit {
		return shown
	}
	if s.value == "" || tag == "!!bool" || tag == "!!null" {
		return true
	}
	// Most changes replace no value, so the defaults are generated only now.
	if m.defaults != nil {
		m.defaultSettings = m.learn(m.defaults)
		m.defaults = nil
	}
	if m.defaultSettings[s] {
		return true
	}
	// Another setting may have the value of a password by chance.
	return m.public[s.value] && !m.secrets[s.value] && !sealed.SuggestsSecret(s.name)
}

// hideCredentials hides the secret part of a value, such as a URL's password or a variable's text.
func (m *masker) hideCredentials(node *yaml.Node, keys []string) {
	if _, secret := credentialIn(keys, node.Value); secret != "" && !cleartext.Userinfo.MatchString(secret) {
		if start, isEnd := strings.CutSuffix(node.Value, secret); isEnd {
			node.SetString(start + m.placeholder(secret))
		} else {
			m.hide(node)
		}
		return
	}
	node.Value = m.withoutCredentials(node.Value)
}

// withoutCredentials hides the parts of a value that redactLine hides in logs.
func (m *masker) withoutCredentials(value string) string {
	if !strings.ContainsAny(value, "@=") {
		return value
	}
	if strings.Contains(value, "@") { // The expression is slow on a certificate, which may end in "=".
		value = cleartext.Userinfo.ReplaceAllString(value, "${1}(hidden)@")
	}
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
