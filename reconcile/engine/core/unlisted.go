package core

import (
	"slices"

	"ichor.maesh.dev/statefile/contract"
)

// Unlisted is what a run of 'ichor apply' needed, and its confirmed plan did not list.
type Unlisted []contract.Disruption

// NextRunContinues is why work does not start in this run.
const NextRunContinues = "the next run continues"

// EndsRun reports whether the run only finishes the work in flight.
func (u Unlisted) EndsRun() bool { return len(u) > 0 }

// Has reports whether a call for a machine was refused. Its work is then withdrawn.
func (u Unlisted) Has(machine string) bool {
	return slices.ContainsFunc(u, func(d contract.Disruption) bool { return d.Machine == machine })
}
