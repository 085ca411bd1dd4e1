package trial

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"ichor.maesh.dev/internal/noderestriction"
	"ichor.maesh.dev/internal/plural"
	"ichor.maesh.dev/internal/workload"
	"ichor.maesh.dev/internal/xslices"
	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/reconcile/internal/regression"
	"ichor.maesh.dev/reconcile/internal/steps"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
)

// Pods that lose a machine to a wrong label or taint move to the next one, so no comparison fails
// before the last machine. This file predicts that from Git instead.

// relabeling is a pending change to a Node's labels and taints that also evicts its pods.
type relabeling struct {
	gains, loses []string
}

func (r relabeling) none() bool { return len(r.gains)+len(r.loses) == 0 }

func (r relabeling) applyTo(metadata []string) []string {
	return append(without(metadata, r.loses), r.gains...)
}

func relabelingOf(d *steps.Decision, m *schema.TalosMachine) (r relabeling) {
	name := m.Metadata.Name
	if d.In.Observes() || !d.Eligible(name) {
		return r
	}
	view := d.In.Seen[name].Config
	gains := strings.Fields(view.NodeGains)
	if view.NeedsReboot || slices.ContainsFunc(gains, isEvicting) {
		r.gains = gains
		r.loses = strings.Fields(view.NodeLoses)
	}
	// Ichor sets these through Kubernetes, after any reboot.
	wanted := noderestriction.Forbidden(&m.Spec)
	owned := ownedMetadata(d.In.Record(name))
	if slices.ContainsFunc(without(wanted, owned), isEvicting) {
		r.gains = append(r.gains, wanted...)
		r.loses = append(r.loses, without(owned, wanted)...)
	}
	return r
}

func isEvicting(entry string) bool { return strings.HasSuffix(entry, ":NoExecute") }

func without(entries, unwanted []string) []string {
	return xslices.Filter(entries, func(entry string) bool { return !slices.Contains(unwanted, entry) })
}

// relabelings returns the pending ones by machine.
func relabelings(d *steps.Decision) map[string]relabeling {
	pending := map[string]relabeling{}
	for _, m := range d.In.Cluster.Machines {
		if r := relabelingOf(d, m); !r.none() {
			pending[m.Metadata.Name] = r
		}
	}
	return pending
}

// prospect is a Node before and after its relabeling.
type prospect struct {
	machine       string
	before, after workload.Host
}

// prospectsOf omits the Nodes that are down or cordoned, unless that is for their change.
func prospectsOf(scene regression.Scene, pending map[string]relabeling) (prospects []prospect) {
	for _, place := range scene.Places {
		r, relabeled := pending[place.Machine]
		returns := relabeled || place.Standing == regression.Changing
		if absent(place.Node) && !returns {
			continue
		}
		prospects = append(prospects, prospect{
			machine: place.Machine,
			before:  workload.NewHost(place.Name, place.Metadata),
			after:   workload.NewHost(place.Name, r.applyTo(place.Metadata)),
		})
	}
	return prospects
}

// strandedBy returns the machines that accept a workload now, unless one of them will still do so. A
// Node that has yet to gain a label does not count, so its change goes first.
func strandedBy(prospects []prospect, placement workload.Placement) (machines []string) {
	for _, p := range prospects {
		if !placement.Permits(p.before) {
			continue
		}
		if placement.Permits(p.after) {
			return nil
		}
		machines = append(machines, p.machine)
	}
	return machines
}

// predictStranding returns the next value of Trial.Stranding.
func predictStranding(d *steps.Decision, t *statefile.Trial, scene regression.Scene, pending map[string]relabeling) *statefile.Stranding {
	if len(pending) == 0 {
		return nil
	}
	prospects := prospectsOf(scene, pending)
	held := map[string]bool{}
	var stranded []string
	for _, ref := range sortedOwners(scene.Owners) {
		placement, moves := scene.Placements[ref]
		if !moves || scene.Ignores(ref.Name) {
			continue
		}
		if scene.Owners[ref].Desired == 0 {
			continue
		}
		machines := strandedBy(prospects, placement)
		if len(machines) > 0 {
			stranded = append(stranded, ref.Kind+" "+ref.Name)
		}
		for _, name := range machines {
			held[name] = true
		}
	}
	if len(stranded) == 0 {
		return nil
	}
	next := &statefile.Stranding{Since: d.In.Timestamp(), Machines: slices.Sorted(maps.Keys(held))}
	next.Message = fmt.Sprintf("the new labels or taints of %s would leave no available Node for %s",
		plural.List(next.Machines, maxNamed), plural.List(stranded, maxNamed))
	if t.Stranding != nil {
		next.Since = t.Stranding.Since
	}
	return next
}

// StrandingVerdict returns the cluster's status once a stranding change has waited for the timeout, or the zero Verdict.
func StrandingVerdict(d *steps.Decision) core.Verdict {
	t := d.Next.Trial
	if t == nil || t.Stranding == nil {
		return core.Verdict{}
	}
	if t.Phase == statefile.TrialWorking {
		return core.Verdict{} // The machine that is being changed may be gaining the label.
	}
	if min(Age(d, t.Stranding.Since), Age(d, t.Since)) < settings(d).Limit() {
		return core.Verdict{}
	}
	return core.Verdictf("WouldStrandWorkloads", "%s; correct the commit, change the workload's selector or tolerations, "+
		"or add its name to spec.rollout.workloads.ignore", t.Stranding.Message)
}
