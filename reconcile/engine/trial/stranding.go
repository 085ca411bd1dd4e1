package trial

import (
	"fmt"
	"maps"
	"slices"

	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/kube/workload"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/regression"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/statefile/clusterstate"
)

// Pods that lose a machine to a wrong label or taint move to the next one, so no comparison fails
// before the last machine. This file predicts that from Git instead.

// availability says whether a Node can take evicted pods.
type availability int

const (
	available availability = iota
	// expected is a machine that is down or cannot be compared with Git. Its own status reports that.
	expected
	// withdrawn is a Node that a user has cordoned, or that is down and not Ichor's concern.
	withdrawn
)

func availabilityOf(d *steps.Decision, place regression.Place) availability {
	switch {
	case place.Unschedulable && place.CordonedBy == "":
		return withdrawn
	case setAside(d, place.Machine) && absent(place.Node):
		return withdrawn
	case setAside(d, place.Machine):
		return available
	case absent(place.Node), !d.Eligible(place.Machine):
		return expected
	}
	return available
}

// prospect is a Node as it is now, after the relabelings that evict its pods, and as Git declares it.
// The config of a machine that does not respond is taken as unchanged.
type prospect struct {
	machine                string
	availability           availability
	now, evicted, declared workload.Host
}

func prospectsOf(d *steps.Decision, scene regression.Scene) (prospects []prospect) {
	for _, name := range slices.Sorted(maps.Keys(scene.Places)) {
		place := scene.Places[name]
		evicted := place.Metadata
		declared := place.Metadata
		if m := d.In.Cluster.Machine(place.Machine); m != nil {
			for _, r := range relabelingsOf(d, m) {
				declared = r.applyTo(declared)
				if r.evicts {
					evicted = r.applyTo(evicted)
				}
			}
		}
		prospects = append(prospects, prospect{
			machine:      place.Machine,
			availability: availabilityOf(d, place),
			now:          workload.NewHost(name, place.Metadata),
			evicted:      workload.NewHost(name, evicted),
			declared:     workload.NewHost(name, declared),
		})
	}
	return prospects
}

// move is a workload that no available Node keeps.
type move struct {
	owner string
	// from has the machines that would evict it for good, and to those that can take it later.
	from, to []string
}

// moveOf returns false for a workload that keeps a Node, or loses none.
func moveOf(prospects []prospect, placement workload.Placement) (m move, needed bool) {
	for _, p := range prospects {
		fits := placement.Permits(p.now)
		switch {
		case fits && !placement.Permits(p.evicted):
			m.from = append(m.from, p.machine)
		case p.availability == withdrawn, !placement.Permits(p.declared):
		case fits && p.availability == available:
			return move{}, false
		default:
			m.to = append(m.to, p.machine)
		}
	}
	return m, len(m.from) > 0
}

// newcomers returns the machines that have yet to register a Node, which may accept any workload.
func newcomers(d *steps.Decision) (names []string) {
	for _, m := range d.In.Cluster.Machines {
		name := m.Metadata.Name
		if _, registered := core.NodeOf(d.In, name); !registered && !setAside(d, name) {
			names = append(names, name)
		}
	}
	return names
}

func movesOf(d *steps.Decision, scene regression.Scene) (moves []move) {
	prospects := prospectsOf(d, scene)
	joining := newcomers(d)
	for _, ref := range sortedOwners(scene.Owners) {
		placement, movable := scene.Placements[ref]
		if !movable || scene.Owners[ref].Desired == 0 || scene.Ignores(ref.Name) {
			continue
		}
		if m, needed := moveOf(prospects, placement); needed {
			m.owner = ref.Kind + " " + ref.Name
			m.to = append(m.to, joining...)
			moves = append(moves, m)
		}
	}
	return moves
}

// canGoFirst reports whether a machine can get its change while the held ones wait.
func canGoFirst(d *steps.Decision, name string, held []string) bool {
	if slices.Contains(held, name) {
		return false
	}
	t := d.Next.Trial
	regressed := slices.ContainsFunc(Holding(t), func(f clusterstate.Finding) bool { return f.Phase.Reported() })
	if regressed && !awaitsRepair(d, name) {
		return false
	}
	if core.IsControlPlane(d.In.Cluster.Machine(name)) {
		return true
	}
	// An upgrade finishes the control planes before it changes a worker.
	return !slices.ContainsFunc(held, func(other string) bool {
		m := d.In.Cluster.Machine(other)
		return core.IsControlPlane(m) && lacks(d, m, TalosPart)
	})
}

// describeMoves returns the record of some moves, without its time and commit.
func describeMoves(d *steps.Decision, moves []move) *clusterstate.Stranding {
	from := map[string]bool{}
	for _, m := range moves {
		for _, name := range m.from {
			from[name] = true
		}
	}
	held := slices.Sorted(maps.Keys(from))
	var stranded []string
	for _, m := range moves {
		// One move that can go ahead may release the machine that another one needs.
		for _, name := range m.to {
			if canGoFirst(d, name, held) {
				message := fmt.Sprintf("%s must first be able to take the pods of %s", name, m.owner)
				return &clusterstate.Stranding{Phase: clusterstate.StrandingAwaitsNode, Machines: held, Message: diag.New(message)}
			}
		}
		stranded = append(stranded, m.owner)
	}
	message := fmt.Sprintf("the new labels or taints of %s would leave no available Node for %s", plural.List(held, maxNamed), plural.List(stranded, maxNamed))
	return &clusterstate.Stranding{Phase: clusterstate.StrandingNoNode, Machines: held, Message: diag.New(message)}
}

// predictStranding returns the next value of Trial.Stranding.
func predictStranding(d *steps.Decision, previous *clusterstate.Stranding, scene regression.Scene) *clusterstate.Stranding {
	if len(scene.Placements) == 0 {
		return nil
	}
	moves := movesOf(d, scene)
	if len(moves) == 0 {
		return nil
	}
	next := describeMoves(d, moves)
	next.Commit = d.In.Cluster.Commit
	next.Since = d.In.Timestamp()
	if previous != nil && previous.Phase == next.Phase {
		next.Since = previous.Since
	}
	return next
}

// Strands reports whether no machine can take the pods that a change would evict. t may be nil.
func Strands(t *clusterstate.Trial) bool {
	return t != nil && t.Stranding != nil && t.Stranding.Phase == clusterstate.StrandingNoNode
}

// WouldStrand reports whether a machine waits because its pods would have no Node. t may be nil.
func WouldStrand(t *clusterstate.Trial, name string) bool {
	return t != nil && t.Stranding != nil && slices.Contains(t.Stranding.Machines, name)
}

// StrandingVerdict fails the commit only after the timeout, because an update of the workload may be on its way.
func StrandingVerdict(d *steps.Decision) core.Verdict {
	t := d.Next.Trial
	if t == nil || t.Stranding == nil {
		return core.Verdict{}
	}
	if t.Stranding.Phase != clusterstate.StrandingNoNode || Age(d, t.Stranding.Since) < settings(d).Limit() {
		return core.Verdict{}
	}
	return core.Verdictf("WouldStrandWorkloads", "%s", t.Stranding.Message).
		With(
			remedy.Revert,
			remedy.Edit("correct it so that a Node which accepts the pods now keeps doing so"),
			remedy.Do("change their selector or tolerations"),
			remedy.Edit("add the workload's name to spec.rollout.workloads.ignore"),
		)
}

// PreviewStranding returns why Git would leave a workload without a Node, or diag.None. Like [Compare], it
// may first request the workloads.
func PreviewStranding(d *steps.Decision) diag.Message {
	if !Checks(d) || !anyRelabelingEvicts(d) {
		return diag.None
	}
	Compare(d)
	if !Compared(d) || !Strands(d.Next.Trial) {
		return diag.None
	}
	return d.Next.Trial.Stranding.Message
}
