package core

import (
	"slices"

	"ichor.maesh.dev/talos/health"
)

// Failure is what the log of a failed component showed.
type Failure struct {
	// Problem is the key of the problem that it explains.
	Problem string
	// Detail is added to that problem's message, and so reaches the state.
	Detail string
}

// SetFailure explains one of an observed machine's problems.
func (in *Input) SetFailure(name string, f Failure) {
	seen := in.Seen[name]
	seen.outside.failure = f
	in.Seen[name] = seen
}

func (f Failure) explain(problems health.Problems) health.Problems {
	if n := slices.IndexFunc(problems, func(p health.Problem) bool { return p.Key() == f.Problem }); n >= 0 && f.Detail != "" {
		problems[n].Message += ": " + f.Detail
	}
	return problems
}
