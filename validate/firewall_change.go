package validate

import (
	"fmt"
	"slices"

	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos/machineconfig/ingress"
	"ichor.maesh.dev/talos/machineconfig/transition"
	"ichor.maesh.dev/talos/render"
)

// refusal says whether the agent refuses a closed port. A higher value is worse.
type refusal int

const (
	notRefused refusal = iota
	// mayBeRefused means that it depends on what the machines run, or on addresses that the files do not show.
	mayBeRefused
	certainlyRefused
)

// refuseClosures turns the warning of a needed port into an error if the configs prove that the change closes it.
// The agent does not apply this to commits. It judges each machine's change by the addresses that it observes.
func refuseClosures(findings []Finding, after *configs, bases map[string]*configs, history History) {
	byCluster := map[string]map[string]refusal{}
	override := fmt.Sprintf("annotate the cluster with '%s: %s'", schema.AnnotationAllowChange, transition.LostPath.Name)
	for n, f := range findings {
		if f.Rule != RuleFirewall {
			continue
		}
		if byCluster[f.Cluster] == nil {
			byCluster[f.Cluster] = closureRefusals(f.Cluster, bases[f.Cluster], after, history)
		}
		switch byCluster[f.Cluster][f.cause] {
		case certainlyRefused:
			findings[n].Severity = Error
			findings[n].existing = false
			findings[n].Message += "; to apply it anyway, " + override
		case mayBeRefused:
			findings[n].Message += "; the agent refuses a change that closes it, unless you " + override
		case notRefused:
		}
	}
}

// closureRefusals judges the firewall findings of a cluster, by their causes. before is nil if the cluster has no base.
func closureRefusals(name string, before, after *configs, history History) map[string]refusal {
	found := map[string]refusal{}
	if transition.LostPath.AllowedBy(after.fleet.Cluster(name)) || before == after {
		return found
	}
	var members, approved []int
	for n, m := range after.fleet.Machines {
		if m.Spec.ClusterRef.Name != name {
			continue
		}
		members = append(members, n)
		if m.Spec.Approved {
			approved = append(approved, n)
		}
	}
	reported := ingress.NewCluster(after.sourcesOf(members))
	change := firewallChange{
		hasBase:  after.depth.compared[name],
		approved: ingress.NewCluster(after.sourcesOf(approved)),
		reverts:  reversions{history: history, name: name, base: before},
	}
	if before != nil {
		change.installed = before.installed()
	}
	for _, n := range approved {
		m, try := after.fleet.Machines[n], &after.tries[n]
		if try.Settings == nil {
			continue
		}
		for _, closure := range ingress.Needed(reported.Closed(m.Metadata.Name, try.Settings.Ingress)) {
			cause := describeClosure(try, closure)
			found[cause] = max(found[cause], change.judge(m, try, closure.Service))
		}
	}
	return found
}

// firewallChange compares the firewalls of one cluster with those of its base.
type firewallChange struct {
	hasBase bool
	// installed has the renderings of the base. It is nil if the cluster is new.
	installed map[string]*renderTry
	// approved has the machines whose connections the agent protects.
	approved *ingress.Cluster
	reverts  reversions
}

func (c *firewallChange) judge(m *schema.TalosMachine, try *renderTry, service ingress.Service) refusal {
	if !c.hasBase {
		return mayBeRefused
	}
	closedSince := func(earlier *render.Settings) []ingress.Closure {
		closures := ingress.Needed(c.approved.Closes(m.Metadata.Name, earlier.Ingress, try.Settings.Ingress))
		return slices.DeleteFunc(closures, func(closure ingress.Closure) bool { return closure.Service != service })
	}
	from := c.installed[installationID(m)]
	if from == nil {
		return notRefused // It may be imported, and run with this firewall already.
	}
	closures := closedSince(from.Settings)
	if len(closures) == 0 {
		return notRefused
	}
	if try.partial || !slices.ContainsFunc(closures, func(closure ingress.Closure) bool { return closure.Proven }) {
		return mayBeRefused
	}
	// The agent lets a machine return to its previous config.
	if c.reverts.had(m, func(earlier *render.Settings) bool { return len(closedSince(earlier)) == 0 }) {
		return mayBeRefused
	}
	return certainlyRefused
}
