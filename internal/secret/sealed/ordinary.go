package sealed

import (
	"maps"
	"regexp"
	"slices"
	"strings"

	"ichor.maesh.dev/internal/secret/cleartext"
)

// A secret is hidden in every log and message. Hiding an ordinary word there would damage unrelated
// text, and the gaps would let a reader guess the word.

// maxWord is the length of the longest ordinary word.
const maxWord = 12

var (
	// word matches lower case, upper case and camel case, but few random strings of letters.
	word = regexp.MustCompile(`^(?:[A-Z]+|[A-Za-z][a-z]*(?:[A-Z][a-z]{2,})*)$`)
	// quantity matches a number, a size, a duration or a version.
	quantity = regexp.MustCompile(`^(?:v?\d{1,10}(?:\.\d{1,4}){0,2}[a-zA-Z%]{0,3}|(?:\d{1,4}[hms])+)$`)
	// flagName matches a flag without a value of its own, such as those of the commands in messages.
	flagName = regexp.MustCompile(`^-(?:-[a-z]{1,12})+(?:=(?:true|false))?$`)
	// shortName matches the names that are too vague to report a plain file for, but suggest a
	// secret in an encrypted one.
	shortName = regexp.MustCompile(`(?:^|[^A-Za-z])(?i:pass|pwd?|pin|psk|key|auth|bearer|credentials?)$|[a-z](?:Key|Pass)$`)
	// longName matches the names that go on after the word that suggests a secret.
	longName = regexp.MustCompile(`PASS|TOKEN|SECRET|(?i:pass(?:w|code|phrase)|secret[_-]?key|(?:secret|token)s?[_-]?\d*$)`)
)

// publicHosts are the registries and forges that encrypted credentials and URLs name. Hiding them
// would damage the name of every image.
var publicHosts = []string{
	"docker.io", "registry-1.docker.io", "ghcr.io", "gcr.io", "quay.io", "registry.k8s.io", "factory.talos.dev",
	"github.com", "raw.githubusercontent.com", "gitlab.com",
}

// IsOrdinary reports whether a value is a word, a quantity, a flag or a public host.
func IsOrdinary(value string) bool {
	return isWord(value) || quantity.MatchString(value) || flagName.MatchString(value) || slices.Contains(publicHosts, value)
}

func isWord(value string) bool { return len(value) <= maxWord && word.MatchString(value) }

// SuggestsSecret reports whether the name of a setting makes even an ordinary value a secret.
func SuggestsSecret(name string) bool {
	return cleartext.NamesSecret(name) || shortName.MatchString(name) || longName.MatchString(name)
}

// Secrets returns what logs and messages must hide of a setting's value: the value, unless it is
// ordinary, and those of its parts that may be secrets by themselves.
func Secrets(name, value string) []string {
	if strings.TrimSpace(value) == "" {
		return nil
	}
	// A value without a name, or a file that has only one word, is probably a password.
	isWholeFile := name == "" || name == "content"
	if IsOrdinary(value) {
		if isWholeFile || SuggestsSecret(name) {
			return []string{value}
		}
		return nil
	}
	search := newSearch()
	search.text(name, value)
	search.found[value] = true
	return slices.Sorted(maps.Keys(search.found))
}
