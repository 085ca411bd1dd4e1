package render

import (
	"fmt"
	"reflect"
	"slices"
	"strings"

	coreconfig "github.com/siderolabs/talos/pkg/machinery/config/config"
	"github.com/siderolabs/talos/pkg/machinery/config/configloader"
	"go.yaml.in/yaml/v4"

	"ichor.maesh.dev/internal/secret/cleartext"
)

// A value of a config is a secret if the machinery redacts it, or if it is an environment variable,
// a header, a file or a URL with a credential. Diffs hide all of them, and Lint reports them in
// unencrypted patches.

// isRedacted reports whether the machinery replaced a value, or a part of it, with redactedMark.
func isRedacted(value string) bool {
	return value == redactedMark64 || strings.Contains(value, redactedMark)
}

// credentialIn describes the variable, header or file that a value is, if it holds a credential.
// secret is that credential.
func credentialIn(keys []string, value string) (what, secret string) {
	if name, secret := secretVariable(keys, value); name != "" {
		return fmt.Sprintf("the variable %.60q", name), secret
	}
	if secret := cleartext.HeaderCredential(keys, value); secret != "" {
		return fmt.Sprintf("the header %.60q", keys[len(keys)-1]), secret
	}
	if secrets := cleartext.FileCredentials(keys, value); secrets != "" {
		return "a file", secrets
	}
	return "", ""
}

// secretVariable returns the environment variable that a value sets, if it holds a credential.
func secretVariable(keys []string, value string) (name, secret string) {
	switch last := len(keys) - 1; {
	case last < 0:
	case slices.Equal(keys, []string{"environment"}):
		name, secret, _ = strings.Cut(value, "=")
	case slices.Equal(keys[:last], []string{"machine", "env"}), slices.Equal(keys[:last], []string{"variables"}):
		name, secret = keys[last], value
	}
	if name == "" || !cleartext.IsSecretVariable(name, secret) {
		return "", ""
	}
	return name, secret
}

// plainSecrets describes the secrets of an unencrypted patch, by their values.
type plainSecrets map[string]string

// secretsOf searches each text once, because many machines can have the same inline patch.
func (r *renderer) secretsOf(patch *loadedPatch) plainSecrets {
	if patch.sealed {
		return nil
	}
	if known, ok := r.shared.secrets.Load(string(patch.text)); ok {
		return known.(plainSecrets)
	}
	found := plainSecrets{}
	found.addRedacted(patch)
	if len(found) > 0 && len(cleartext.Search(patch.text)) > 0 {
		clear(found) // The search of all files already asks to encrypt this one.
	}
	for _, document := range patch.nodes {
		eachScalar(cleartext.Rejoin(document), nil, func(keys []string, value *yaml.Node) {
			if what, _ := credentialIn(keys, value.Value); what != "" {
				found[value.Value] = what
			} else if cleartext.HasURLCredential(value.Value) {
				found[value.Value] = "a URL"
			}
		})
	}
	r.shared.secrets.Store(string(patch.text), found)
	return found
}

// secretDocuments returns at least those documents of a patch that the machinery can redact. It
// decodes the parsed nodes, because the loader is several times slower.
func secretDocuments(patch *loadedPatch) (documents []coreconfig.Document) {
	for _, node := range patch.nodes {
		t := documentType(content(node))
		if t == nil {
			continue
		}
		if t.Kind() == reflect.Pointer {
			t = t.Elem()
		}
		document := reflect.New(t).Interface()
		if _, hasSecrets := document.(coreconfig.SecretDocument); !hasSecrets {
			continue
		}
		if node.Decode(document) == nil {
			documents = append(documents, document.(coreconfig.Document))
			continue
		}
		// Only the loader understands deletions.
		if loaded, err := configloader.NewFromBytes(patch.text, configloader.WithAllowPatchDelete()); err == nil {
			return loaded.Documents()
		}
		break
	}
	return documents
}

// addRedacted adds the values that the machinery redacts. Rendering reports a patch that the
// machinery rejects or panics on.
func (s plainSecrets) addRedacted(patch *loadedPatch) {
	defer func() { _ = recover() }()
	for _, document := range secretDocuments(patch) {
		if _, hasSecrets := document.(coreconfig.SecretDocument); !hasSecrets {
			continue
		}
		redacted := document.Clone()
		redacted.(coreconfig.SecretDocument).Redact(redactedMark)
		if reflect.DeepEqual(document, redacted) {
			continue
		}
		plain, plainErr := nodeOf(document)
		shadow, shadowErr := nodeOf(redacted)
		if plainErr == nil && shadowErr == nil {
			s.addReplaced("", plain, shadow)
		}
	}
}

// addReplaced adds the values of a field that are redacted in its shadow.
func (s plainSecrets) addReplaced(field string, plain, shadow *yaml.Node) {
	// For a URL, only the credential in it can show that it is a placeholder.
	if isRedacted(shadow.Value) && cleartext.IsLiteral(plain.Value) && !cleartext.CredentialParameter.MatchString(plain.Value) {
		s[plain.Value] = fmt.Sprintf("the field %.60q", field)
	}
	for n := range min(len(plain.Content), len(shadow.Content)) {
		if plain.Kind == yaml.MappingNode && n%2 == 0 {
			field = plain.Content[n].Value
			continue
		}
		s.addReplaced(field, plain.Content[n], shadow.Content[n])
	}
}
