package reconcile

import (
	"slices"

	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/talos"
)

// previousConfig renders a machine's config as of an earlier commit.
type previousConfig struct {
	digest  string
	compare *Comparer
	machine *schema.TalosMachine
}

// observePrevious compares the machines that are being rolled back with their previous configs.
//
// Talos forgets that config at a reboot, and the state holds no secrets, so it is rendered again
// from Git history. The digest proves that it is exactly what the machine ran.
func (w *worker) observePrevious(in *core.Input) {
	known := w.compare.previous
	w.compare.previous = map[string]*previousConfig{}
	for _, f := range core.Rollouts(in.State) {
		b := f.Rollback
		seen, _ := in.Observed(f.Machine())
		if b == nil || seen.Active == nil {
			continue
		}
		p := known[b.Machine]
		if p == nil || p.digest != b.To {
			p = w.findPrevious(b.Machine, b.To, seen.Observation)
		}
		if p == nil {
			continue
		}
		w.compare.previous[b.Machine] = p
		if view := p.compare.View(p.machine, seen.Observation); view.Wanted == b.To {
			seen.Previous = &view
			in.Seen[b.Machine] = seen
		}
	}
}

// observeReverts finds the unreachable machines whose failed or staged change Git has reverted. Rendering
// needs the versions that a machine runs, so those of a peer stand in. If they differ, no digest matches.
func (w *worker) observeReverts(in *core.Input) {
	for _, m := range in.Cluster.Machines {
		name := m.Metadata.Name
		before, seen := configBeforeChange(in.State, name), in.Seen[name]
		if before == "" || seen.Mode != talos.ModeUnknown {
			continue
		}
		seen.Reverted = slices.ContainsFunc(in.Cluster.Machines, func(peer *schema.TalosMachine) bool {
			o := in.Seen[peer.Metadata.Name].Observation
			if o.Active == nil || peer.Spec.Role != m.Spec.Role {
				return false
			}
			rendered, err := w.compare.Desired(m, o)
			return err == nil && rendered.Digest == before
		})
		in.Seen[name] = seen
	}
}

// configBeforeChange returns the digest of what a machine ran before a change that has failed or is staged, or "".
func configBeforeChange(s *statefile.State, name string) string {
	switch f, memory := core.FlightOf(s, name), s.Machines[name]; {
	case f.Rollback != nil:
		return f.Rollback.To
	case f.Rollout != nil && f.Rollout.Stopped != "" && f.Rollout.From != f.Rollout.Digest:
		return f.Rollout.From
	case f.Rollout == nil && memory != nil && memory.StagedDigest != "":
		return memory.ConfigDigest
	}
	return ""
}

// rollbackDepth bounds the search, which loads a fleet for each commit.
const rollbackDepth = 200

// findPrevious returns the newest commit's rendering that has the digest, or nil.
func (w *worker) findPrevious(machine, digest string, o talos.Observation) (found *previousConfig) {
	history, depth := w.agent.history, 0
	// An error means that the history ended without a match.
	_, _ = history.Find(w.good.Revision, func(r *gitsource.Revision) bool {
		if depth++; depth > rollbackDepth {
			return true
		}
		if history.Unsigned(r, w.agent.clock.Now()) != "" {
			return false
		}
		at := history.Load(r)
		cluster := at.Cluster(w.name)
		m := cluster.Machine(machine)
		if m == nil {
			return false
		}
		compare := NewComparer(at.Fleet, cluster.Object, w.bundle, w.compare.identities, w.agent.mark)
		compare.FollowState(w.compare.state)
		// A machine that got this commit's config before this commit's Talos had the old installer tag in it.
		for _, keepsInstaller := range []bool{false, true} {
			compare.keepsInstaller = keepsInstaller
			if rendered, err := compare.Desired(m, o); err == nil && rendered.Digest == digest {
				found = &previousConfig{digest: digest, compare: compare, machine: m}
				return true
			}
		}
		return false
	})
	return found
}

// configFor renders the config that an action sends.
func (w *worker) configFor(m *schema.TalosMachine, action Action, seen Seen) (*talos.Rendered, error) {
	if p := w.compare.previous[action.Machine]; seen.Previous != nil && p.digest == action.Digest {
		return p.compare.Desired(p.machine, seen.Observation)
	}
	return w.compare.Desired(m, seen.Observation)
}
