package schema

import (
	"fmt"
	"path"
	"slices"
	"strings"
	"time"
)

const defaultWorkloadsTimeout = 10 * time.Minute

// On reports whether workloads are checked. Like the other methods, it accepts nil.
func (w *WorkloadsSpec) On() bool { return w == nil || w.Enabled == nil || *w.Enabled }

// Limit returns the timeout, or its default.
func (w *WorkloadsSpec) Limit() time.Duration {
	if w == nil || w.Timeout <= 0 {
		return defaultWorkloadsTimeout
	}
	return time.Duration(w.Timeout)
}

// Ignores reports whether a workload, device or CSI driver is left out of the check.
func (w *WorkloadsSpec) Ignores(name string) bool {
	return w != nil && slices.ContainsFunc(w.Ignore, func(pattern string) bool {
		matches, _ := path.Match(pattern, name) // checkWorkloads has refused invalid patterns.
		return matches
	})
}

// Accepts reports whether the hold of a commit is accepted.
func (w *WorkloadsSpec) Accepts(commit string) bool {
	return w != nil && w.Accept != "" && strings.HasPrefix(commit, w.Accept)
}

func (d *decoder) checkWorkloads(w *WorkloadsSpec) {
	if w == nil {
		return
	}
	for n, pattern := range w.Ignore {
		at := fmt.Sprintf("spec.rollout.workloads.ignore[%d]", n)
		if _, err := path.Match(pattern, ""); err != nil || pattern == "" {
			d.problem(d.at(at), "%s is not a valid pattern; write a name such as monitoring/node-exporter, or monitoring/*", at)
		}
	}
}
