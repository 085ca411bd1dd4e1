package core

import (
	"slices"

	"ichor.maesh.dev/internal/health"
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

// Changing returns the machines that run a change which is not yet known to work.
func Changing(in *Input) (names []string) {
	for _, f := range in.State.AllFlights() {
		// After a rollback, the failed component lingers for a while with the previous config.
		if b := f.Rollback; b != nil {
			if in.Seen[b.Machine].Config.Active == b.Digest {
				names = append(names, b.Machine)
			}
		} else if r := f.Rollout; r != nil && in.Seen[r.Machine].Config.Active == r.Digest {
			names = append(names, r.Machine)
		}
		if f.Node != nil {
			names = append(names, f.Node.Machine)
		}
		if f.Component != nil {
			names = append(names, f.Component.Machine)
		}
	}
	if i := in.State.Intent; i != nil && i.Action == string(ActBootstrap) {
		names = append(names, i.Machine)
	}
	slices.Sort(names)
	return slices.Compact(names)
}
