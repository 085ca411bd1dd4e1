package plan

import (
	"fmt"
	"slices"
	"strings"

	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/validate"
)

// unfinished leads the summary of a plan that omits the remaining work of the applied commit.
const unfinished = "the applied commit is unfinished"

// conclude fills what is said of the plan as a whole.
func (p *planner) conclude() {
	r := p.report
	total := Counts{}
	documents, edits, warnings := 0, countOwnEffects(r.Edits), len(warningLines(r.Warnings))
	r.Changes = edits > 0
	for n := range r.Clusters {
		c := &r.Clusters[n]
		if c.Change != "same" {
			r.Changes = true
		}
		if len(c.Refused) > 0 {
			r.Refused = true
		}
		total = total.plus(c.Counts)
		documents += len(c.Backups) + len(c.Operations)
		edits += countOwnEffects(c.Edits)
		warnings += len(warningLines(c.Warnings))
	}
	errorCount := 0
	for n := range r.Findings {
		f := &r.Findings[n]
		for _, text := range []*string{&f.Message, &f.File, &f.Name, &f.Kind, &f.Cluster} {
			*text = p.clean(*text)
		}
		if f.Severity == validate.Error {
			errorCount++
		}
	}
	r.Refused = r.Refused || errorCount > 0
	if p.change.Base == nil && p.options.Look == nil {
		r.Notes = append(r.Notes, "there is no base, so this plan assumes new clusters with all machines in maintenance mode; "+
			"use --base REVISION to plan a change to running clusters, or --live to compare with the machines")
	}
	r.Summary = total.summary(documents, edits, warnings)
	if slices.ContainsFunc(r.Clusters, func(c Cluster) bool { return c.Unfinished }) {
		if r.Changes {
			r.Summary = unfinished + "; " + r.Summary
		} else {
			r.Summary = unfinished
		}
		r.Changes = true // A live plan would show the remaining work as changes.
	}
	if slices.ContainsFunc(r.Clusters, func(c Cluster) bool { return c.TakesControl }) {
		r.Summary = "observe mode ends; " + r.Summary
	}
	if r.Refused {
		r.Summary = fmt.Sprintf("the change is refused (%s); %s", plural.Count(max(1, errorCount), "error"), r.Summary)
	}
}

func (c Counts) plus(o Counts) Counts {
	return Counts{c.FirstConfig + o.FirstConfig, c.Live + o.Live, c.Reboot + o.Reboot, c.Waiting + o.Waiting, c.Unknown + o.Unknown,
		c.Unmanaged + o.Unmanaged, c.Nothing + o.Nothing, c.Upgrade + o.Upgrade, c.Never + o.Never, c.Upgraded + o.Upgraded, c.Operated + o.Operated}
}

// summary is sentence with the edits and warnings. If only edits have an effect, it does not call the
// machines unchanged, because an edit can release an earlier commit.
func (c Counts) summary(documents, edits, warnings int) string {
	text := c.sentence(documents)
	if edits > 0 && c == (Counts{Nothing: c.Nothing}) {
		text = plural.Count(edits, "change") + " outside the machine configs"
	}
	if warnings > 0 {
		text = plural.Of(warnings, "safeguard is", "safeguards are") + " lifted; " + text
	}
	return text
}

// sentence says the counts in words: "2 machines change without a reboot, 1 needs a reboot, 3 stay as they are".
func (c Counts) sentence(documents int) string {
	var parts []string
	add := func(n int, one, many string) {
		if n == 0 {
			return
		}
		verb := many
		if n == 1 {
			verb = one
		}
		noun := ""
		if len(parts) == 0 {
			noun = map[bool]string{true: " machine", false: " machines"}[n == 1]
		}
		parts = append(parts, fmt.Sprintf("%d%s %s", n, noun, verb))
	}
	add(c.Operated, "is changed by an operation", "are changed by operations")
	add(c.FirstConfig, "gets its first config", "get their first config")
	add(c.Upgraded, "is upgraded", "are upgraded")
	add(c.Live, "changes without a reboot", "change without a reboot")
	add(c.Reboot, "needs a reboot", "need a reboot")
	add(c.Upgrade, "needs an upgrade", "need an upgrade")
	add(c.Never, "gets a change that does not take effect", "get a change that does not take effect")
	add(c.Waiting, "is not changed yet", "are not changed yet")
	add(c.Unknown, "cannot be compared", "cannot be compared")
	add(c.Unmanaged, "is no longer managed", "are no longer managed")
	add(c.Nothing, "is unchanged", "are unchanged")
	if documents > 0 {
		parts = append(parts, plural.Of(documents, "backup or operation", "backups or operations")+" new or changed")
	}
	if len(parts) == 0 {
		return "nothing would change"
	}
	return strings.Join(parts, ", ")
}
