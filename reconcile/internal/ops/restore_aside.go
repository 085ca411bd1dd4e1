package ops

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"ichor.maesh.dev/reconcile/internal/converge"
	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/reconcile/internal/steps"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos"
)

// leftBehind returns a refusal if a held, unapproved or undeclared control plane may keep old etcd
// data. Enough of them could form a quorum beside the restored etcd. If etcd responds, Way checks
// its member list instead.
func (s Situation) leftBehind() string {
	if s.Etcd.Known {
		return ""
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
			if why := s.isGone(m, uuid); why != "" {
				return why
			}
		default:
			return fmt.Sprintf("%s, and the restore would leave it that: the old etcd could live on there, beside the restored one; %sor wipe it (talosctl reset), or power it off "+
				"for good and sign it into without", has, s.takeIn(m))
		}
	}
	return cmp.Or(s.forgotten(), s.discovered())
}

// forgotten checks machines dropped from Git, which cannot be removed while etcd is down.
func (s Situation) forgotten() string {
	for _, name := range core.ControlPlaneNames(s.In) {
		if s.In.Cluster.Machine(name) != nil || s.In.Record(name).Removed {
			continue
		}
		if has := s.mayHoldOldData(name); has != "" {
			first, _, _ := strings.Cut(name, steps.AsideMark)
			return fmt.Sprintf("%s, and Git has %s (%s, UUID %s) no more: the old etcd could live on there, beside the restored one; put its YAML back, under a name that no other "+
				"has, and it is restored with the others, or, if it is off for good, signed into without; or wipe it (talosctl reset)", has, first, s.In.Endpoint(name), s.In.UUID(name))
		}
	}
	return ""
}

// discovered checks for control planes that only discovery knows. Their etcd state is unknown.
func (s Situation) discovered() string {
	names := core.ControlPlaneNames(s.In)
	for _, name := range s.Wanted {
		seen, _ := s.In.Observed(name)
		for _, found := range seen.Discovery {
			if found.MachineType == "worker" || converge.Explained(s.In, names, found) || s.unseenAs(names, found.Name) {
				continue
			}
			return fmt.Sprintf("discovery lists %s (%s) as a control plane, and neither Git nor the state knows it: the old etcd could live on there, beside the restored one; put it "+
				"into Git, or wipe it (talosctl reset) or power it off, and wait 30 minutes for discovery to forget it", found.Name, strings.Join(found.Addresses, ", "))
		}
	}
	return ""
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
			return fmt.Sprintf("%s has its config, gives no answer, and may be about to join the old etcd", name)
		case seen.Mode == talos.ModeConfigured && seen.Etcd.Data != talos.Yes:
			return fmt.Sprintf("%s has its config and may be about to join the old etcd (%s)", name, cmp.Or(seen.Problem, "it is "+cmp.Or(seen.Stage, "booting")))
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
	case answers && (seen.Mode == talos.ModeMaintenance || seen.Etcd.Data == talos.No):
		return ""
	case answers && seen.Etcd.Data == talos.Yes:
		return name + " holds etcd data"
	case answers:
		return fmt.Sprintf("whether %s holds etcd data is not known (%s)", name, cmp.Or(seen.Problem, "it is "+cmp.Or(seen.Stage, "booting")))
	case member != "":
		return fmt.Sprintf("%s was etcd's member %s when it was last seen and gives no answer", name, member)
	}
	return ""
}

// takeIn returns advice on including a control plane in the restore, or "" if no count suffices.
func (s Situation) takeIn(m *schema.TalosMachine) string {
	name := m.Metadata.Name
	if op := core.Removing(s.In.State, name); op != nil {
		return fmt.Sprintf("let %s, which removes it, end or cancel it first, ", op.Name)
	}
	if s.Decision.Held[name] == "" {
		return "approve it until etcd is restored, "
	}
	enough := 0
	for _, count := range []int{3, 5} {
		cluster := *s.In.Cluster.Object
		cluster.Spec.ControlPlane.Count = count
		in := *s.In
		in.Cluster.Object = &cluster
		if steps.Hold(&in, s.Etcd)[name] == "" {
			enough = count
			break
		}
	}
	if enough == 0 {
		return ""
	}
	return fmt.Sprintf("it is held, because count is %d: raise spec.controlPlane.count in %s to %d until etcd is restored, ", s.In.Cluster.Object.Spec.ControlPlane.Count,
		steps.FileOr(s.In.Cluster.Object), enough)
}

// signedAside returns a refusal if a signed control plane is no longer wanted. Held ones are
// exempt: the signer names all approved machines, and earlier checks ruled out old etcd data.
func (s Situation) signedAside() string {
	for _, name := range slices.Sorted(maps.Keys(s.Spec.EtcdRestore.ControlPlanes)) {
		if slices.Contains(s.Wanted, name) {
			continue
		}
		if op := core.Removing(s.In.State, name); op != nil {
			return fmt.Sprintf("%s removes %s, which what was signed names; let that end, or cancel it, and sign anew", op.Name, name)
		}
		if s.Decision.Held[name] != "" {
			continue
		}
		return fmt.Sprintf("what was signed names the control plane %s, and %s is not wanted by Git (commit %.12s) any more; sign anew", name, name, s.In.Cluster.Commit)
	}
	return ""
}
