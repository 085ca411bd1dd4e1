package cleartext

import (
	"regexp"
	"slices"
	"strings"
)

// authorization matches the value of an Authorization header. Its group is the credential.
var authorization = regexp.MustCompile(`^(?i:bearer|basic|token) +(\S+)$`)

// HeaderCredential returns the credential in the value of an HTTP header, or "". keys lead to the
// value in a config, and the last is the header's name.
func HeaderCredential(keys []string, value string) string {
	const shortest = 8
	if len(keys) == 0 || len(value) < shortest || !carriesCredential(keys) {
		return ""
	}
	if match := authorization.FindStringSubmatch(value); match != nil {
		value = match[1]
	}
	if len(value) < shortest || !IsLiteral(value) {
		return ""
	}
	return value
}

func carriesCredential(keys []string) bool {
	inHeaders := slices.ContainsFunc(keys[:len(keys)-1], func(key string) bool {
		return strings.HasSuffix(key, "eaders") || strings.HasSuffix(key, "eader")
	})
	if !inHeaders {
		return false
	}
	name := strings.ToLower(keys[len(keys)-1])
	return strings.HasSuffix(name, "authorization") || name == "cookie" || NamesSecret(name)
}
