package talos

import (
	"bytes"
	"encoding/base64"
	"errors"
	"fmt"
	"maps"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/encoder"
	"go.yaml.in/yaml/v4"

	"ichor.maesh.dev/internal/cleartext"
	"ichor.maesh.dev/internal/yaml/yamllimit"
)

// redactedMark is what the machinery puts in the place of a secret; no config holds it by chance.
const redactedMark = "ichor-redacted-6f0a1c"

var redactedMark64 = base64.StdEncoding.EncodeToString([]byte(redactedMark))

// masker decides which values of a config may be shown. It numbers the others, equal values alike.
type masker struct {
	hidden  hiddenPaths
	numbers map[string]int
	// public has the values that the configs from Git have shown so far.
	public map[string]bool
	// defaults generates the config without patches. It is nil once its values are in public.
	defaults func() (config.Provider, error)
	// secrets are the hidden values of the configs from Git.
	secrets map[string]bool
	// unknown collects the values of the active config that Git has neither in plain text nor encrypted.
	unknown      []string
	showsUnknown bool
}

func (m *masker) text(provider config.Provider, isActive bool) (string, error) {
	if m.public == nil {
		m.public = map[string]bool{}
		m.secrets = map[string]bool{}
		m.numbers = map[string]int{}
	}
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
		m.hideSecret(node, isActive) // the machinery changed its shape, so it held a secret
		return
	}
	switch node.Kind {
	case yaml.MappingNode:
		for n := 0; n+1 < len(node.Content); n += 2 {
			key := node.Content[n].Value
			node.Content[n].Value = m.withoutCredentials(key)
			if isTop := !strings.Contains(path, pathSeparator); isTop && (key == "apiVersion" || key == "kind") {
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
	isSecret := shadow.Value != node.Value || isRedacted(shadow.Value) || m.hidden.covers(path, node.Value) || holdsKey(node.Value)
	if isSecret {
		m.hideSecret(node, isActive)
		return
	}
	if !isActive {
		m.public[node.Value] = true
	} else if !m.isPublic(node) {
		m.unknown = append(m.unknown, node.Value)
		if !m.showsUnknown {
			m.hide(node)
			return
		}
	}
	m.hideCredentials(node, path)
}

// hideSecret hides a value that is known to be a secret, and notes whether Git has it.
func (m *masker) hideSecret(node *yaml.Node, isActive bool) {
	eachScalar(node, nil, func(_ []string, value *yaml.Node) {
		if !isActive {
			m.secrets[value.Value] = true
		} else if !m.secrets[value.Value] && !m.public[value.Value] {
			m.unknown = append(m.unknown, value.Value)
		}
	})
	m.hide(node)
}

// isPublic reports whether a plain file in Git, or a default of Talos, has a value.
func (m *masker) isPublic(value *yaml.Node) bool {
	if value.Value == "" || value.ShortTag() == "!!bool" || value.ShortTag() == "!!null" {
		return true
	}
	if !m.public[value.Value] {
		m.addDefaults()
	}
	return m.public[value.Value]
}

// addDefaults runs only when it is needed, because most changes replace no value. If the defaults
// cannot be generated, more values stay hidden.
func (m *masker) addDefaults() {
	if m.defaults == nil {
		return
	}
	generated, err := m.defaults()
	m.defaults = nil
	if err != nil {
		return
	}
	var plain masker
	if _, err := plain.text(generated, false); err == nil {
		maps.Copy(m.public, plain.public)
	}
}

// hideCredentials hides the secret part of a value, such as a URL's password or a variable's text.
func (m *masker) hideCredentials(node *yaml.Node, path string) {
	keys := strings.Split(strings.ReplaceAll(path, pathSeparator+anyItem, ""), pathSeparator)[1:]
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
