package cleartext

import (
	"regexp"
	"slices"
	"strings"
)

// wordOrNumber matches the values of switches and limits, such as "ask_password = disabled".
var wordOrNumber = regexp.MustCompile(`^(?:[A-Za-z]{1,12}|\d+)$`)

// FileCredentials returns the credentials that a file assigns, as in "password = ...", on one line
// each. It returns "" unless keys lead to the content of a file in a machine config.
func FileCredentials(keys []string, content string) string {
	isFile := len(keys) > 0 && keys[len(keys)-1] == "content" || slices.Equal(keys, []string{"contents"})
	if !isFile {
		return ""
	}
	var found []string
	for line := range strings.Lines(content) {
		// Comments often have examples.
		if text := strings.TrimSpace(line); strings.HasPrefix(text, "#") || strings.HasPrefix(text, ";") {
			continue
		}
		for _, match := range assignment.FindAllStringSubmatch(line, maxFound) {
			if isCredential(match[1], match[2]) && !wordOrNumber.MatchString(match[2]) {
				found = append(found, match[2])
			}
		}
	}
	return strings.Join(found, "\n")
}
