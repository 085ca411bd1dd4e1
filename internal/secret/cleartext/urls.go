package cleartext

import (
	"regexp"
	"strings"
)

var (
	// CredentialParameter matches a parameter with a credential, such as a SideroLink token. Its
	// groups are the end of the name with the equals sign, and the value.
	CredentialParameter = regexp.MustCompile(`(?i)((?:token|secret|password)=)([^\s&"']+)`)
	// Userinfo matches a URL up to its host. Its groups are the scheme with ://, and the user with any password.
	Userinfo = regexp.MustCompile(`([a-zA-Z][a-zA-Z0-9+.-]*://)([^/\s"'@]+)@`)
)

// HasURLCredential reports whether a text has a URL with a password, or with a credential in its query.
func HasURLCredential(text string) bool {
	for word := range strings.FieldsSeq(text) {
		_, address, isURL := strings.Cut(word, "://")
		if !isURL {
			continue
		}
		for _, match := range Userinfo.FindAllStringSubmatch(word, maxFound) {
			if _, password, _ := strings.Cut(match[2], ":"); IsLiteral(password) {
				return true
			}
		}
		_, query, _ := strings.Cut(address, "?")
		for _, match := range CredentialParameter.FindAllStringSubmatch(query, maxFound) {
			if IsLiteral(match[2]) {
				return true
			}
		}
	}
	return false
}

// IsLiteral reports whether a credential's value is the secret itself, and no template, placeholder or reference.
func IsLiteral(value string) bool {
	if value == "" || isPlaceholder(value) {
		return false
	}
	return !template.MatchString(value) && !reference.MatchString(value) && !passwordName.MatchString(value)
}
