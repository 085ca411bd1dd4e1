package ops

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/converge"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/recovery"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/exclusion"
	"ichor.maesh.dev/talos"
)

// recordExclusions marks the control planes that a restore leaves out, from the moment at which
// the restored etcd runs. Until then, a cancel could keep the old one.
func recordExclusions(d *steps.Decision, op *clusterstate.OperationState) {
	view := d.In.Restore
	if view == nil || view.Digest != op.Digest || len(view.RestoredOn) == 0 {
		return
	}
	restored := xslices.Map(view.RestoredOn, func(m recovery.Machine) string { return m.UUID })
	without := xslices.Map(view.Excluded, func(m recovery.Machine) string { return m.Name })
	exclusion.Record(d.Next, restored, without, op.StartedAt)
	converge.TrackExclusions(d)
}

// leftBehind returns a refusal if a held, unapproved or undeclared control plane may keep old etcd
// data. Enough of them could form a quorum beside the restored etcd. If etcd responds, Way checks
// its member list instead.
func (s Situation) leftBehind() diag.Message {
	if s.Etcd.Known {
		return diag.None
	}
	for _, m := range s.In.Cluster.Machines {
		name := m.Metadata.Name
		if !core.IsControlPlane(m) || slices.Contains(s.Wanted, name) || s.In.Record(name).Removed {
			continue
		}
		has := s.mayHoldOldData(name)
		uuid, gone := s.Spec.EtcdRestore.Without[name]
		switch {
		case has == "":
		case gone:
			if why := s.isGone(m, uuid); why != diag.None {
				return why
			}
		default:
			return diag.Newf("%s, and the restore does not include it, so the old etcd could keep running there", has).With(
				s.takeIn(m),
				resetByHand(s.In, name).As("wipe it"),
				remedy.Do("power it off permanently").Then(remedy.Do("sign a restore with --without")),
			)
		}
	}
	return cmp.Or(s.forgotten(), s.discovered())
}

// forgotten checks machines dropped from Git, which cannot be removed while etcd is down.
func (s Situation) forgotten() diag.Message {
	for _, name := range core.ControlPlaneNames(s.In) {
		if s.In.Cluster.Machine(name) != nil || s.In.Record(name).Removed {
			continue
		}
		if has := s.mayHoldOldData(name); has != "" {
			first, _, _ := strings.Cut(name, steps.AsideMark)
			return diag.Newf("%s, and %s (%s, UUID %s) is no longer in Git, so the old etcd could keep running there",
				has, first, s.In.Endpoint(name), s.In.UUID(name)).With(
				resetByHand(s.In, name).As("wipe it"),
				remedy.Edit("add its YAML back under an unused name").
					Then(remedy.Do("include it in the restore or, if it is permanently down, use --without")),
			)
		}
	}
	return diag.None
}

// discovered checks for control planes that only discovery knows. Their etcd state is unknown.
func (s Situation) discovered() diag.Message {
	names := core.ControlPlaneNames(s.In)
	for _, name := range s.Wanted {
		seen, _ := s.In.Observed(name)
		for _, found := range seen.Discovery {
			if found.MachineType == "worker" || converge.Explained(s.In, names, found) || s.unseenAs(names, found.Name) {
				continue
			}
			return diag.Newf("discovery lists %s (%s) as a control plane that is not in Git or in the state, so the old etcd could keep running there",
				found.Name, strings.Join(found.Addresses, ", ")).With(
				remedy.Edit("add it to Git"),
				remedy.Do("wipe it or power it off, and wait 30 minutes for its discovery entry to expire"),
			)
		}
	}
	return diag.None
}

// unseenAs matches unreachable control planes by hostname, since their addresses are unknown.
func (s Situation) unseenAs(names []string, hostname string) bool {
	return slices.ContainsFunc(names, func(name string) bool {
		_, answers := s.In.Observed(name)
		return !answers && hostname != "" && strings.EqualFold(s.In.Hostname(name), hostname)
	})
}

// aboutToJoin describes a configured control plane outside the restore that may soon join the old
// etcd and keep its data. That only delays the restore, since the machine may be permanently off.
func (s Situation) aboutToJoin() string {
	for _, name := range core.ControlPlaneNames(s.In) {
		memory := s.In.Record(name)
		_, without := s.Spec.EtcdRestore.Without[name]
		if !s.Etcd.Known || without || slices.Contains(s.Wanted, name) || memory.Removed || memory.MemberID != "" || !memory.Managed && memory.ConfigSentFor == "" {
			continue
		}
		seen, answers := s.In.Observed(name)
		switch {
		case !answers:
			return fmt.Sprintf("%s is configured but unreachable, and may be about to join the old etcd", name)
		case seen.Mode == talos.ModeConfigured && seen.Etcd.Data != fact.Yes:
			return fmt.Sprintf("%s is configured and may be about to join the old etcd (%s)", name, cmp.Or(seen.Problem, "it is "+cmp.Or(seen.Stage, "booting")))
		}
	}
	return ""
}

// mayHoldOldData returns why a machine may hold old etcd data. It returns "" if the machine has
// none, or is unreachable and not a recorded member.
func (s Situation) mayHoldOldData(name string) string {
	seen, answers := s.In.Observed(name)
	member := s.In.Record(name).MemberID
	switch {
	case answers && (seen.Mode == talos.ModeMaintenance || seen.Etcd.Data == fact.No):
		return ""
	case answers && seen.Etcd.Data == fact.Yes:
		return name + " has etcd data"
	case answers:
		return fmt.Sprintf("cannot tell whether %s has etcd data (%s)", name, cmp.Or(seen.Problem, "it is "+cmp.Or(seen.Stage, "booting")))
	case member != "":
		return fmt.Sprintf("%s is unreachable and was last seen as etcd member %s", name, member)
	}
	return ""
}

// takeIn returns advice on including a control plane in the restore, or none if no count suffices.
func (s Situation) takeIn(m *schema.TalosMachine) remedy.Remedy {
	name := m.Metadata.Name
	if op := core.Removing(s.In.State, name); op != nil {
		return remedy.Do("finish or cancel its removal (%s)", op.Name)
	}
	if s.Decision.Held[name] == diag.None {
		return remedy.Edit("approve it until etcd is restored")
	}
	enough := 0
	for _, count := range []int{3, 5} {
		cluster := *s.In.Cluster.Object
		cluster.Spec.ControlPlane.Count = count
		in := *s.In
		in.Cluster.Object = &cluster
		if steps.Hold(&in, s.Etcd)[name] == diag.None {
			enough = count
			break
		}
	}
	if enough == 0 {
		return remedy.Remedy{}
	}
	return remedy.Edit("raise spec.controlPlane.count (now %d, which holds it back) in %s to %d until etcd is restored", s.In.Cluster.Object.Spec.ControlPlane.Count,
		steps.FileOr(s.In.Cluster.Object), enough)
}

// signedAside returns a refusal if a signed control plane is no longer wanted. Held ones are
// exempt: the signer names all approved machines, and earlier checks ruled out old etcd data.
func (s Situation) signedAside() diag.Message {
	for _, name := range slices.Sorted(maps.Keys(s.Spec.EtcdRestore.ControlPlanes)) {
		if slices.Contains(s.Wanted, name) {
			continue
		}
		if op := core.Removing(s.In.State, name); op != nil {
			return diag.Newf("%s is removing %s, which this operation names", op.Name, name).
				With(remedy.Do("let it finish or cancel it").Then(remedy.Cancel).Then(remedy.Do("sign a new operation")))
		}
		if s.Decision.Held[name] != diag.None {
			continue
		}
		return diag.Newf("the operation names %s, but %s is no longer a desired control plane in Git (commit %.12s)", name, name, s.In.Cluster.Commit).
			With(remedy.Cancel.Then(remedy.Do("sign a new operation")))
	}
	return diag.None
}
