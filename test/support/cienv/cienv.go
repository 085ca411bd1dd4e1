// Package cienv hides a CI system from the programs that tests and the demo run. Ichor would otherwise
// look for the base of its own commit in their fleets, and report to its own pull request.
package cienv

import (
	"os"
	"slices"
	"strings"
)

// prefixes start the variables that Ichor reads. CI itself stays, because it makes a missing program fail a test.
var prefixes = []string{
	"GITHUB_", "GITEA_", "FORGEJO_", "GITLAB_", "CI_", "DRONE", "BUILDKITE", "SYSTEM_PULLREQUEST_", "BITBUCKET_", "CHANGE_TARGET",
}

// Clear removes the variables of CI systems from the process's environment.
func Clear() {
	for _, variable := range os.Environ() {
		name, _, _ := strings.Cut(variable, "=")
		if slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(name, prefix) }) {
			_ = os.Unsetenv(name)
		}
	}
}
