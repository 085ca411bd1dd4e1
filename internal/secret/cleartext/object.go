package cleartext

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"ichor.maesh.dev/internal/text/printable"
)

// IsSecret reports whether a Kubernetes object is a Secret with data. It is false for one that a
// controller fills in, such as a service account's token.
func IsSecret(object map[string]any) bool {
	return object["apiVersion"] == "v1" && object["kind"] == "Secret" && slices.ContainsFunc([]any{object["data"], object["stringData"]}, func(value any) bool {
		entries, isMap := value.(map[string]any)
		return len(entries) > 0 || !isMap && value != nil
	})
}

// InObject names the first secret anywhere in a Kubernetes object and its field, or returns "".
func InObject(object map[string]any) string {
	what, path := inValue("", object)
	if what == "" {
		return ""
	}
	return fmt.Sprintf("%s at %s", what, printable.Truncate(printable.Text(strings.TrimPrefix(path, ".")), 100))
}

// inValue searches a value that has a key or, as an environment variable, a name.
func inValue(name string, value any) (what, path string) {
	switch value := value.(type) {
	case string:
		return inString(name, value), ""
	case []any:
		for n, item := range value {
			if what, path := inValue(name, item); what != "" {
				return what, fmt.Sprintf("[%d]%s", n, path)
			}
		}
	case map[string]any:
		for _, key := range slices.Sorted(maps.Keys(value)) {
			name := key
			switch variable, _ := value["name"].(string); {
			case key == "openAPIV3Schema", key == "encryptedData": // documentation, and a SealedSecret
				continue
			case (key == "data" || key == "stringData") && value["kind"] == "Secret" && hasLiteral(value[key]):
				return "a Secret", ""
			case key == "value":
				name = variable
			}
			if what, path := inValue(name, value[key]); what != "" {
				return what, "." + key + path
			}
		}
	}
	return "", ""
}

// hasLiteral is false for the data of a Secret that is a template.
func hasLiteral(data any) bool {
	entries, _ := data.(map[string]any)
	return slices.ContainsFunc(slices.Collect(maps.Values(entries)), func(value any) bool {
		return value != nil && value != "" && !template.MatchString(fmt.Sprint(value))
	})
}

var (
	// template matches what Helm, Flux, Kyverno or the kubelet fills in.
	template    = regexp.MustCompile(`\{\{|\$[{(]|^\$[A-Za-z_][\w.:-]*$|<<.*>>`)
	urlPassword = regexp.MustCompile(`://[^\s/:@"']*:([^\s/@"']+)@`)
	// assignment matches a setting in a config file, a script or a flag.
	assignment = regexp.MustCompile(`([\w.-]+)["']?[ \t]*[:=][ \t]*["']?([^\s"',;&]+)`)
	// secretKind and secretData match a Secret in YAML or JSON text.
	secretKind = regexp.MustCompile(`\bkind"?: *["']?Secret\b`)
	secretData = regexp.MustCompile(`\b(?:stringData|data)"?:\s*\{?\s*"?[\w.-]+"?: *"?([^\s"].*)`)
	// objectName matches what is more likely the name of a Secret, a key or a file than a secret.
	objectName = regexp.MustCompile(`^(?:[A-Za-z_.-]+|[a-z0-9]{1,12}(?:[._/-][a-z0-9]{1,12})+|[A-Z0-9]{1,12}(?:_[A-Z0-9]{1,12})+|\w+://.*)$`)
	// passwordName matches the names whose values are never references.
	passwordName = regexp.MustCompile(`(?i)(passw(or)?d|passphrase)$`)
)

func inString(name, text string) string {
	if isCredential(name, text) {
		return "a credential"
	}
	if len(text) >= minEncoded {
		if found := Search([]byte(text)); len(found) > 0 {
			return string(found[0].What)
		}
	}
	if !strings.ContainsAny(text, ":=") {
		return ""
	}
	if strings.Contains(text, "Secret") {
		for document := range strings.SplitSeq(text, "\n---") {
			if data := secretData.FindStringSubmatch(document); data != nil && secretKind.MatchString(document) && !template.MatchString(data[1]) {
				return "a Secret"
			}
		}
	}
	for line := range strings.Lines(text) {
		if password := urlPassword.FindStringSubmatch(line); password != nil && IsLiteral(password[1]) {
			return "a URL with a password"
		}
		for _, match := range assignment.FindAllStringSubmatch(line, maxFound) {
			if isCredential(match[1], match[2]) {
				return "a credential"
			}
		}
	}
	return ""
}

// isCredential is stricter than [IsSecretVariable], because manifests often refer to Secrets by name.
func isCredential(name, value string) bool {
	name = strings.ReplaceAll(name[max(0, len(name)-32):], "-", "_")
	if !secretName.MatchString(name) || !IsSecretVariable(name, value) {
		return false
	}
	isProse := strings.ContainsAny(value, " \n")
	if isProse || !IsLiteral(value) {
		return false
	}
	return !MayNameObject(name, value)
}

// MayNameObject reports whether the value of a setting is more likely the name of a Secret, a key or a file than a secret.
func MayNameObject(setting, value string) bool {
	return objectName.MatchString(value) && !passwordName.MatchString(setting)
}
