package canary

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos/render"
)

// A pool is the machines of one role that get the same change. One of them must survive the change
// before the others get it together, or have it staged. Work on one machine at a time needs no
// record of that, because a failure stops it.

// Change identifies a change to a pool. It is a key of State.Proved.
type Change string

func changeOf(kind string, parts ...string) Change {
	return Change(fmt.Sprintf("%s:%.6x", kind, sha256.Sum256([]byte(strings.Join(parts, "\n")))))
}

// hiddenNumber matches a placeholder, whose number depends on the machine's other secrets.
var hiddenNumber = regexp.MustCompile(`\(hidden \d+\)`)

// ConfigChange identifies what Git changes in a machine's config, by the changed lines of the
// redacted diff, and the running values that those hide.
func ConfigChange(in *core.Input, m *schema.TalosMachine) Change {
	lines := []string{string(m.Spec.Role)}
	for line := range strings.Lines(in.Seen[m.Metadata.Name].Config.Diff) {
		if line[0] == '+' || line[0] == '-' {
			lines = append(lines, hiddenNumber.ReplaceAllString(line, "(hidden)"))
		}
	}
	if replaced := in.Seen[m.Metadata.Name].Config.Replaced; replaced != "" {
		lines = append(lines, replaced)
	}
	return changeOf("config", lines...)
}

// ImageChange identifies the upgrade of workers to an installer or a kubelet image.
func ImageChange(c render.Component, image string) Change { return changeOf(string(c), image) }

// Proved reports whether a machine has survived the change.
func Proved(s *clusterstate.State, c Change) bool { return s.Proved[string(c)] > 0 }

// LessProved returns the change that fewer machines have survived, or a in a tie.
func LessProved(s *clusterstate.State, a, b Change) Change {
	if s.Proved[string(b)] < s.Proved[string(a)] {
		return b
	}
	return a
}

// NeedsProof reports whether several machines can have a change before it is confirmed on each.
func NeedsProof(in *core.Input, m *schema.TalosMachine, staged bool) bool {
	spec := in.Cluster.Object.Spec.Rollout
	return spec.ParallelWorkers != "" && !core.IsControlPlane(m) || staged && spec.RebootPolicy() == schema.RebootsManual
}

// CountedChange returns the value of Action.Change for a call that sends a machine's config.
func CountedChange(d *steps.Decision, m *schema.TalosMachine, staged bool) string {
	if change := ConfigChange(d.In, m); NeedsProof(d.In, m, staged) || Proved(d.Next, change) {
		return string(change)
	}
	return ""
}

// Prove records that a machine is healthy with a change, which lets one more worker join each wave.
func Prove(s *clusterstate.State, c Change) {
	if s.Proved == nil {
		s.Proved = map[string]int{}
	}
	s.Proved[string(c)]++
}

// ProveImage is Prove for a worker that has finished an upgrade.
func ProveImage(d *steps.Decision, name string, c render.Component, image string) {
	if NeedsProof(d.In, d.In.Cluster.Machine(name), false) {
		Prove(d.Next, ImageChange(c, image))
	}
}

// ForgetProof starts again with one machine after a failure, a finished change or a new commit. A
// commit keeps the proof of the configs that are already staged.
func ForgetProof(d *steps.Decision) {
	s := d.Next
	if d.In.Previous() != nil {
		staged := map[string]bool{}
		for _, memory := range s.Machines {
			if memory.Unproved != nil && memory.StagedDigest != "" {
				staged[memory.Unproved.Change] = true
			}
		}
		maps.DeleteFunc(s.Proved, func(change string, _ int) bool { return !staged[change] })
	}
	regressed := s.Trial != nil && slices.ContainsFunc(s.Trial.Findings, func(f clusterstate.Finding) bool {
		return f.Phase == clusterstate.FindingFailed || f.Phase == clusterstate.FindingRetrying
	})
	if len(s.Proved) == 0 || regressed || slices.ContainsFunc(s.Flights, core.Failed) || core.WasReady(s) && s.Upgrade == nil {
		s.Proved = nil
	}
}
