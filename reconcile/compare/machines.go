package compare

import (
	"cmp"
	"iter"
	"slices"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/upgrade"
	"ichor.maesh.dev/reconcile/forecast"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/render"
)

// Compare returns Input.Seen for the observed machines. The agent and the live plan both use it, so
// that they decide on the same facts. state is nil if it is unknown. fleets, newest first, are
// searched for the config to which a rollback returns.
//
// It must not be called concurrently with other methods.
func (c *Comparer) Compare(cluster core.Cluster, state *clusterstate.State, observed map[string]talos.Observation, fleets iter.Seq[*schema.Fleet]) map[string]core.Seen {
	c.FollowMembers(observed)
	c.FollowState(state)
	c.versionIsConfig = upgrade.VersionIsConfig(c.cluster, state, observed)
	in := &core.Input{Cluster: cluster, State: state, Seen: make(map[string]core.Seen, len(observed))}
	for name, o := range observed {
		in.Seen[name] = c.seen(cluster.Machine(name), o)
	}
	c.addFirewalls(in)
	c.RefuseClusterWideHarm(in)
	if state != nil {
		known := c.previous
		c.previous = map[string]*previousConfig{}
		c.addPrevious(in, fleets, known)
		c.refuseJoins(in)
		c.addLostConfigs(in, fleets, known)
		c.addReverts(in)
		c.addSettings(in)
	}
	return in.Seen
}

// ConfigFor renders the config that an action sends.
func (c *Comparer) ConfigFor(m *schema.TalosMachine, action core.Action, seen core.Seen) (*render.Rendered, error) {
	if p := c.previous[action.Machine]; (seen.Previous != nil || seen.Config.Earlier) && p.digest == action.Digest {
		return p.compare.Desired(p.machine, seen.Observation)
	}
	return c.Desired(m, seen.Observation)
}

// previousConfig renders a machine's config as of an earlier commit.
type previousConfig struct {
	digest  string
	compare *Comparer
	machine *schema.TalosMachine
}

// addPrevious compares the machines that are being rolled back with their previous configs.
//
// Talos forgets that config at a reboot, and the state holds no secrets, so it is rendered again
// from Git history. The digest proves that it is exactly what the machine ran.
func (c *Comparer) addPrevious(in *core.Input, fleets iter.Seq[*schema.Fleet], known map[string]*previousConfig) {
	for _, f := range core.Rollouts(in.State) {
		b := f.Rollback
		seen, _ := in.Observed(f.Machine())
		if b == nil || seen.Active == nil {
			continue
		}
		p := known[b.Machine]
		if p == nil || p.digest != b.To {
			p = c.findPrevious(fleets, b.Machine, b.To, seen.Observation)
		}
		if p == nil {
			continue
		}
		c.previous[b.Machine] = p
		if view := p.compare.View(p.machine, seen.Observation); view.Wanted == b.To {
			seen.Previous = &view
			in.Seen[b.Machine] = seen
		}
	}
}

// addLostConfigs gives a machine that has lost only its config the one that it ran. Newer changes then reach
// its data through a rollout, with every check. If no earlier config can be rendered or sent, Git's stays.
func (c *Comparer) addLostConfigs(in *core.Input, fleets iter.Seq[*schema.Fleet], known map[string]*previousConfig) {
	for name, seen := range in.Seen {
		if !core.LostOnlyConfig(in.State, name, seen) {
			continue
		}
		digest := cmp.Or(configBeforeChange(in.State, name), in.Record(name).ConfigDigest)
		if digest == seen.Config.Wanted {
			continue
		}
		p := known[name]
		if p == nil || p.digest != digest {
			p = cmp.Or(c.findPrevious(fleets, name, digest, seen.Observation), c.lastSuccessful(name, seen.Observation))
		}
		if p == nil {
			continue
		}
		c.previous[name] = p
		view := p.compare.View(p.machine, seen.Observation)
		if view.Wanted == p.digest && view.Wanted != seen.Config.Wanted && view.Problem == "" && !view.LinkHarm {
			view.Earlier = true
			seen.Config = view
			in.Seen[name] = seen
		}
	}
}

// lastSuccessful returns a machine's config at the last successful commit, or nil. It stands in for a lost
// config that no commit renders any more, as during an upgrade or a CA rotation.
func (c *Comparer) lastSuccessful(machine string, o talos.Observation) *previousConfig {
	p := c.at(c.successful, machine)
	if p == nil {
		return nil
	}
	rendered, err := p.compare.Desired(p.machine, o)
	if err != nil {
		return nil
	}
	p.digest = rendered.Digest
	return p
}

// at returns what renders a machine in another fleet, without a digest. It returns nil if the machine is not there.
func (c *Comparer) at(fleet *schema.Fleet, machine string) *previousConfig {
	if fleet == nil {
		return nil
	}
	cluster := forecast.ClusterOf(fleet, c.cluster.Metadata.Name, "")
	m := cluster.Machine(machine)
	if m == nil {
		return nil
	}
	compare := New(fleet, cluster.Object, c.bundle, c.identities, c.mark)
	compare.FollowState(c.state)
	compare.join = c.join
	return &previousConfig{compare: compare, machine: m}
}

// findPrevious returns the first rendering that has the digest, or nil.
func (c *Comparer) findPrevious(fleets iter.Seq[*schema.Fleet], machine, digest string, o talos.Observation) *previousConfig {
	for fleet := range fleets {
		p := c.at(fleet, machine)
		if p == nil {
			continue
		}
		// The installer tag changes after an upgrade, so the config may have the active config's tag or this commit's.
		declared := p.compare.cluster.Spec.Target(p.machine.Spec).Version
		for _, version := range []*string{nil, new(""), &declared} {
			p.compare.assumedTalos = version
			if rendered, err := p.compare.Desired(p.machine, o); err == nil && rendered.Digest == digest {
				p.digest = digest
				return p
			}
		}
	}
	return nil
}

// addReverts finds the unreachable machines whose failed or staged change Git has reverted. Rendering
// needs the versions that a machine runs, so those of a peer stand in. If they differ, no digest matches.
func (c *Comparer) addReverts(in *core.Input) {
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
			rendered, err := c.Desired(m, o)
			return err == nil && rendered.Digest == before
		})
		in.Seen[name] = seen
	}
}

// configBeforeChange returns the digest of what a machine ran before a change that has failed or is staged, or "".
func configBeforeChange(s *clusterstate.State, name string) string {
	switch f, memory := s.FlightOf(name), s.Machines[name]; {
	case f.Rollback != nil:
		return f.Rollback.To
	case f.Rollout != nil && f.Rollout.Stopped != diag.None && f.Rollout.From != f.Rollout.Digest:
		return f.Rollout.From
	case f.Rollout == nil && memory != nil && memory.StagedDigest != "":
		return memory.ConfigDigest
	}
	return ""
}

// addSettings renders the config in Git for the changed machines that do not respond, so that a
// revert ends their hold too. The digest leaves out the versions, so it needs no observation.
func (c *Comparer) addSettings(in *core.Input) {
	if in.State.Trial == nil {
		return
	}
	for name := range in.State.Trial.Machines {
		m := in.Cluster.Machine(name)
		seen, probed := in.Seen[name]
		if m == nil || !probed || seen.Config.WantedSettings != "" {
			continue
		}
		if rendered, err := c.Render(m, nil, true); err == nil {
			seen.Config.WantedSettings = c.settingsOf(rendered)
			in.Seen[name] = seen
		}
	}
}
