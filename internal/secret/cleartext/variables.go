package cleartext

import (
	"net/url"
	"regexp"
	"strings"
)

var secretName = regexp.MustCompile(`(?i)(token|secret|passw(or)?d|passphrase|_pass|_psk|(auth|api|access|secret|private|setup|license)_?key)$`)

// NamesSecret reports whether the name of a variable, a setting or a header suggests a credential.
func NamesSecret(name string) bool {
	return secretName.MatchString(strings.ReplaceAll(name[max(0, len(name)-32):], "-", "_"))
}

// shortestVariable is the length below which a value is more likely a setting than a credential.
const shortestVariable = 8

// IsSecretVariable reports whether an environment variable holds a credential: its name says so,
// or its value is a URL with a password.
func IsSecretVariable(name, value string) bool {
	if u, err := url.Parse(value); err == nil && u.User != nil {
		value, _ = u.User.Password()
	} else if !secretName.MatchString(name) || strings.HasPrefix(value, "/") || strings.HasPrefix(value, "file:") {
		return false
	}
	return len(value) >= shortestVariable && !isPlaceholder(value) && !reference.MatchString(value)
}
