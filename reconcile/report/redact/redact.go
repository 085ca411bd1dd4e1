// Package redact removes secrets from the messages in a state.
package redact

import (
	"ichor.maesh.dev/internal/secret/scrub"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/statefile/clusterstate"
)

// Messages removes secrets from the state's messages. Its strings are identifiers that later decisions
// compare, such as hostnames and volume IDs, and stay unchanged; reconcile/state_fields_test.go lists them.
func Messages(s *clusterstate.State, scrubber *scrub.Scrubber) {
	s.RewriteMessages(func(m diag.Message) diag.Message { return display.Rewrite(m, scrubber.String) })
}
