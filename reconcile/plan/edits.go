package plan

import (
	"fmt"
	"slices"
	"strings"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/reconcile/plan/internal/fleetdiff"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
)

// compare returns the edits and warnings of the clusters that include selects. Without a base there are none.
func (p *planner) compare(include func(cluster string) bool) (edits []Edit, warnings []Warning) {
	if p.change.Base == nil {
		return nil, nil
	}
	found := fleetdiff.Compare(p.change.Base, p.change.Proposed, p.options.Identities, include)
	for _, e := range found.Edits {
		edits = append(edits, Edit{Kind: e.Kind, Name: p.clean(e.Name), Field: p.clean(e.Field), Change: string(e.Action),
			Sentence: p.clean(e.Text), configSource: e.ConfigSource, sameContent: e.SameContent})
	}
	for _, w := range found.Warnings {
		warnings = append(warnings, Warning{Kind: w.Kind, Name: p.clean(w.Name), Sentence: p.clean(w.Text)})
	}
	return edits, warnings
}

// compareShared compares the documents that belong to no cluster, such as policies.
func (p *planner) compareShared() {
	p.report.Edits, p.report.Warnings = p.compare(func(cluster string) bool {
		if cluster == "" {
			return true
		}
		undeclared := p.change.Proposed.Cluster(cluster) == nil && p.change.Base.Cluster(cluster) == nil
		return undeclared && p.options.Cluster == ""
	})
}

// describeEdits relates the cluster's edits to its forecast, and notes what comparing documents cannot show.
func (c *clusterPlan) describeEdits() {
	c.out.markDescribed(c.forecastsOperations, c.state)
	switch look := c.options.Look; {
	case look == nil && c.hasBase && len(c.out.Steps)+len(c.out.Warnings) > 0:
		c.note("this plan compares two commits, as if every machine ran the base; --live shows what each machine still needs")
	case look != nil && look.Foreground == nil && c.change.Base == nil:
		c.note("there is no base, so only the machines are compared; --base REVISION also shows changed fields and policies")
	}
}

// markDescribed marks the edits whose effect another part of the plan describes.
func (c *Cluster) markDescribed(forecastsOperations bool, state *clusterstate.State) {
	described := map[[2]string]bool{{schema.KindCluster, c.Name}: c.Change == "new" || c.Change == "removed"}
	configsDiffer := false
	for _, m := range c.Machines {
		described[[2]string{schema.KindMachine, m.Name}] = m.Outcome == OutcomeFirstConfig || m.Outcome == OutcomeUnmanaged
		configsDiffer = configsDiffer || m.Settings != ""
	}
	for _, b := range c.Backups {
		described[[2]string{schema.KindBackup, b.Name}] = b.Change == "new"
	}
	for _, o := range c.Operations {
		described[[2]string{schema.KindOperation, o.Name}] = true
	}
	if state != nil { // An operation can run before its commit is applied.
		for _, o := range state.Operations {
			described[[2]string{schema.KindOperation, o.Name}] = true
		}
	}
	for n := range c.Edits {
		e := &c.Edits[n]
		switch {
		case e.Field != "":
			e.described = e.configSource && configsDiffer
		case e.Kind == schema.KindOperation && e.Change == string(fleetdiff.Added):
			e.described = forecastsOperations || described[[2]string{e.Kind, e.Name}]
		default:
			e.described = e.Kind != schema.KindOperation && described[[2]string{e.Kind, e.Name}]
		}
	}
}

// countOwnEffects counts the edits that have an effect which no other part of the plan describes. A
// patch has none if it leaves every config as it is.
func countOwnEffects(edits []Edit) int {
	return xslices.Count(edits, func(e Edit) bool {
		return !e.configSource && !e.sameContent && !e.overridden && !e.described
	})
}

// nouns name the kinds as the commands do.
var nouns = map[string]string{schema.KindCluster: "cluster", schema.KindMachine: "machine", schema.KindBackup: "backup",
	schema.KindOperation: "operation", schema.KindPolicy: "policy", schema.KindPolicyTest: "policy test"}

// statement is a sentence about some documents of one kind.
type statement struct {
	kind, sentence string
	names          []string
}

func (s statement) subject() string {
	noun, known := nouns[s.kind]
	if !known {
		noun = s.kind
	}
	return noun + " " + nameAll(s.names)
}

// merge joins the statements that say the same of several documents.
func merge(single []statement) (merged []statement) {
	at := map[[2]string]int{}
	for _, s := range single {
		key := [2]string{s.kind, s.sentence}
		if n, seen := at[key]; seen {
			merged[n].names = append(merged[n].names, s.names...)
		} else {
			at[key] = len(merged)
			merged = append(merged, s)
		}
	}
	return merged
}

func warningLines(warnings []Warning) []string {
	single := xslices.Map(warnings, func(w Warning) statement { return statement{w.Kind, w.Sentence, []string{w.Name}} })
	return xslices.Map(merge(single), func(s statement) string { return s.subject() + ": " + s.sentence })
}

// editGroup is a heading and the edits of its documents. It has none if they are added or removed.
type editGroup struct {
	heading string
	lines   []string
}

// editGroups returns each edit once. brief omits those whose effect the plan describes.
func editGroups(edits []Edit, brief bool) (groups []editGroup) {
	var whole, fields []statement
	for _, e := range edits {
		switch {
		case brief && e.described:
		case e.Field == "":
			whole = append(whole, statement{e.Kind, e.Change, []string{e.Name}})
		default:
			fields = append(fields, statement{e.Kind, e.Sentence, []string{e.Name}})
		}
	}
	for _, s := range merge(whole) {
		groups = append(groups, editGroup{heading: s.sentence + ": " + s.subject()})
	}
	for _, s := range merge(fields) {
		heading := "changes to " + s.subject() + ":"
		n := slices.IndexFunc(groups, func(g editGroup) bool { return g.heading == heading })
		if n < 0 {
			n = len(groups)
			groups = append(groups, editGroup{heading: heading})
		}
		groups[n].lines = append(groups[n].lines, s.sentence)
	}
	return groups
}

// writeEdits writes the warnings first, because they are the consequences.
func writeEdits(b *strings.Builder, cluster string, warnings []Warning, edits []Edit, brief bool) {
	for _, line := range warningLines(warnings) {
		fmt.Fprintf(b, "  warning: %s\n", strings.TrimPrefix(line, "cluster "+cluster+": "))
	}
	for _, g := range editGroups(edits, brief) {
		fmt.Fprintf(b, "  %s\n", g.heading)
		for _, line := range g.lines {
			fmt.Fprintf(b, "    %s\n", line)
		}
	}
}

func (m *markdown) edits(edits []Edit) {
	for _, g := range editGroups(edits, true) {
		m.add("\n" + escape(strings.ToUpper(g.heading[:1])+g.heading[1:]) + "\n")
		for n, line := range g.lines {
			if n == 0 {
				m.add("\n")
			}
			m.add("- " + escape(line) + "\n")
		}
	}
}
