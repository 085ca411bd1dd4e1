package core

import (
	"crypto/sha256"
	"fmt"

	"ichor.maesh.dev/internal/health"
	"ichor.maesh.dev/reconcile/internal/nodeaddress"
)

const addressPrefix = "address/"

// addressProblems returns the services that do not run, and have no address under the active config.
// One that still runs is no failure, because a reboot would stop it instead of repairing it.
func addressProblems(seen Seen) (problems health.Problems) {
	for _, m := range nodeaddress.Mismatches(seen.Active, seen.Addresses) {
		if m.Runs(seen.Observation) {
			continue
		}
		revision := fmt.Sprintf("%.4x", sha256.Sum256([]byte(m.Message)))
		problems = append(problems, health.Problem{Component: addressPrefix + m.Service, Revision: revision, Message: m.Message})
	}
	return problems
}

// StrandedByBoot describes a service that runs now, and would have no address after the machine's next boot, or returns "".
func StrandedByBoot(seen Seen) string {
	if seen.Persistent != nil {
		return nodeaddress.Stranded(seen.Persistent, seen.Observation)
	}
	return nodeaddress.Stranded(seen.Active, seen.Observation)
}
