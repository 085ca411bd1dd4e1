package reconcile

import (
	"log/slog"

	"k8s.io/utils/clock"

	"ichor.maesh.dev/internal/secret/scrub"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/contract"
)

// scope is what all parts of a worker share.
type scope struct {
	mode     *runMode
	clock    clock.WithTickerAndDelayedExecution
	clocks   statefile.Clocks
	timing   core.Timing
	scrubber *scrub.Scrubber
	// name is that of the cluster.
	name string
	log  *slog.Logger
	wake chan struct{}
	// contract is nil unless the worker runs a confirmed plan. It is set before the first pass.
	contract *contract.Contract
	// logKeys has the last text of each logOnce key.
	logKeys map[string]string
}

// poke ends the pause before the next pass.
func (s *scope) poke() {
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

// logOnce calls log if text differs from the last text under key.
func (s *scope) logOnce(key, text string, log func()) {
	if s.logKeys[key] != text {
		s.logKeys[key] = text
		log()
	}
}

// resetLog lets logOnce log the same text again, and reports whether it had logged one.
func (s *scope) resetLog(key string) bool {
	logged := s.logKeys[key] != ""
	delete(s.logKeys, key)
	return logged
}
