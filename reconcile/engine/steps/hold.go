package steps

import (
	"cmp"
	"slices"
	"sort"
	"strings"
	"time"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
)

// claimant competes for one of the count+1 control plane slots.
type claimant struct {
	name   string
	member bool
	at     time.Time
}

// Hold returns the control planes beyond the limit of count+1, with a message for each. Two pull
// requests may each be valid and together exceed it. Slots go to etcd members, in Git or not, then
// by approval time and name. A hold is not stored, so it ends with its cause.
func Hold(in *core.Input, etcd core.EtcdView) map[string]diag.Message {
	places := in.Cluster.Object.Spec.ControlPlane.Count + 1
	var claims []claimant
	for _, m := range in.Cluster.Machines {
		name := m.Metadata.Name
		if !core.IsControlPlane(m) || in.Record(name).Removed {
			continue
		}
		member := isMember(in, etcd, name) || leftToRejoin(in, name)
		if m.Spec.Approved || member {
			claims = append(claims, claimant{name: name, member: member, at: ApprovedAt(in, m)})
		}
	}
	for _, stranger := range UnknownMembers(in, etcd) {
		claims = append(claims, claimant{name: stranger, member: true})
	}
	sort.Slice(claims, func(i, j int) bool {
		a, b := claims[i], claims[j]
		if a.member != b.member {
			return a.member
		}
		if !a.at.Equal(b.at) {
			return a.at.Before(b.at)
		}
		return a.name < b.name
	})
	if len(claims) <= places {
		return nil
	}
	held := map[string]diag.Message{}
	first := xslices.Map(claims[:places], func(c claimant) string { return c.name })
	for _, c := range claims[places:] {
		held[c.name] = diag.Newf("%s is held: count is %d, so at most %d control planes can be approved, and %s take precedence",
			c.name, places-1, places, strings.Join(first, ", ")).
			With(remedy.Edit("raise spec.controlPlane.count in %s, or remove one first", FileOr(in.Cluster.Object)))
	}
	return held
}

// leftToRejoin reports whether an unfinished rejoin has taken a machine out of etcd. It keeps its slot.
func leftToRejoin(in *core.Input, name string) bool {
	return slices.ContainsFunc(in.State.Operations, func(op *clusterstate.OperationState) bool {
		if op.Target != name || op.Action != schema.ActionEtcdRejoin {
			return false
		}
		return op.Member != "" && !op.Phase.Over()
	})
}

func FileOr(c *schema.TalosCluster) string {
	return cmp.Or(c.Source.File, "the TalosCluster")
}

// isMember reports whether etcd lists a machine. Without a member list, it reports whether the
// machine has etcd data or was a member when last seen.
func isMember(in *core.Input, etcd core.EtcdView, name string) bool {
	if etcd.Known {
		_, listed := etcd.Member[name]
		return listed
	}
	if core.HasStaleData(in.Record(name)) {
		return false // Its data is stale.
	}
	seen, ok := in.Observed(name)
	return ok && seen.Etcd.Data == fact.Yes || in.Record(name).MemberID != ""
}

// UnknownMembers returns the members without a machine in Git, by recorded name or else member ID.
func UnknownMembers(in *core.Input, etcd core.EtcdView) []string {
	var names []string
	add := func(name string) {
		names = xslices.AppendNew(names, name)
	}
	for _, m := range etcd.Members {
		name := etcd.Machine[m.ID]
		if name == "" {
			add("member " + core.HexID(m.ID))
		} else if in.Cluster.Machine(name) == nil {
			add(name)
		}
	}
	if !etcd.Known {
		for name, m := range in.State.Machines {
			if in.Cluster.Machine(name) == nil && m.MemberID != "" && !m.Removed {
				add(name)
			}
		}
	}
	return names
}

// ApprovedAt returns approvalDecision.at, or else the recorded time of the approving commit. If
// neither is known, it returns a time that sorts last.
func ApprovedAt(in *core.Input, m *schema.TalosMachine) time.Time {
	if m.Spec.ApprovalDecision != nil && !m.Spec.ApprovalDecision.At.IsZero() {
		return m.Spec.ApprovalDecision.At.UTC()
	}
	if at := in.Record(m.Metadata.Name).FirstApproved; !at.IsZero() {
		return at
	}
	return time.Date(9999, 1, 1, 0, 0, 0, 0, time.UTC)
}

// WantedControlPlanes returns the sorted approved control planes, except those that are held,
// removed or being removed.
func WantedControlPlanes(in *core.Input, held map[string]diag.Message) []string {
	var names []string
	for _, m := range in.Cluster.Machines {
		name := m.Metadata.Name
		if _, isHeld := held[name]; isHeld || !core.IsControlPlane(m) || !m.Spec.Approved {
			continue
		}
		if !in.Record(name).Removed && core.Removing(in.State, name) == nil {
			names = append(names, name)
		}
	}
	sort.Strings(names)
	return names
}
