package plan

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"ichor.maesh.dev/internal/machineconfig/transition"
	"ichor.maesh.dev/internal/meaning"
	"ichor.maesh.dev/internal/text/printable"
	"ichor.maesh.dev/talos"

	"ichor.maesh.dev/internal/text/plural"

	"ichor.maesh.dev/internal/xslices"

	"ichor.maesh.dev/reconcile"
)

const (
	// maxSettings bounds the settings that are listed for a group of machines. The diff has all.
	maxSettings = 25
	maxValue    = 80
)

// settingLines describes changes with both values, and with only those that Git has.
type settingLines struct{ full, wanted []string }

var removedLine = regexp.MustCompile(`(?m)^-.*$`)

// settings describes the changes of a machine's settings, and notes their dangers if
// validation has no base to find them with. diff is the redacted diff of the same configs.
func (c *clusterPlan) settings(host string, seen reconcile.Seen, wanted, before *talos.Rendered, diff string) settingLines {
	from, to := meaning.Of(seen.Active), meaning.Of(wanted.Config)
	for _, danger := range transition.Find(from, to) {
		if !c.hasBase && !danger.Irreversible && danger.Harms(host, to) && !danger.AllowedBy(c.after.cluster.Object) {
			c.note("%s", danger.Message)
		}
	}
	c.unchecked.addConfig(from, to, diff)
	whole, _ := talos.DiffSince(nil, wanted, before) // Without it, more names are hidden.
	lines := append(xslices.Map(bootChanges(seen), c.clean), c.schematicChanges(seen)...)
	explained := len(lines) > 0
	wantedLines := slices.Clone(lines)
	added, names := removedLine.ReplaceAllString(diff, ""), diff+whole
	for _, change := range meaning.AsWritten(seen.Active, wanted.Config) {
		if !explained || change.Setting != "machine.install.image" && change.Setting != "UnattendedInstallConfig.installer.image" {
			lines = append(lines, c.clean(describeSetting(change, diff, whole)))
			wantedLines = append(wantedLines, c.clean(describeSetting(change, added, names)))
		}
	}
	return settingLines{lines, wantedLines}
}

// describeSetting shows only what the redacted texts show: values from the changed lines of diff,
// and names from either.
func describeSetting(change meaning.Change, diff, whole string) string {
	name := change.Setting
	for _, key := range change.Keys {
		if !change.Inherent() && !strings.Contains(diff, key) && !strings.Contains(whole, key) {
			name = strings.ReplaceAll(name, key, "(hidden)")
		}
	}
	visible := func(items []string, sign string) bool {
		return !slices.ContainsFunc(items, func(item string) bool {
			line := regexp.MustCompile(`(?m)^\` + sign + `(.*: | *- )["']?` + regexp.QuoteMeta(strings.ToValidUTF8(printable.Truncate(item, maxValue), "")) + `["']?$`)
			return item != "true" && item != "false" && !line.MatchString(diff)
		})
	}
	show := func(value, sign string) (string, bool) {
		return cmp.Or(value, "unset"), len(value) <= maxValue && visible(meaning.Items(value), sign)
	}
	if was, is := meaning.Items(change.Before), meaning.Items(change.After); len(was) > 0 && len(is) > 0 && max(len(was), len(is)) > 1 {
		if added, removed := without(is, was), without(was, is); len(added)+len(removed) > 0 && visible(added, "+") && visible(removed, "-") {
			return itemChanges(name, added, removed)
		}
	}
	was, showsWas := show(change.Before, "-")
	is, showsIs := show(change.After, "+")
	switch {
	case was == is && showsWas && showsIs, !showsIs && change.Before != "":
		return name + " changes"
	case !showsIs:
		return name + " is set"
	case !showsWas || change.Before == "":
		return fmt.Sprintf("%s: %s", name, is)
	}
	return fmt.Sprintf("%s: %s (was %s)", name, is, was)
}

func without(items, others []string) []string {
	return slices.DeleteFunc(slices.Clone(items), func(item string) bool { return slices.Contains(others, item) })
}

// itemChanges describes a list by the items that it gains and loses, or returns "".
func itemChanges(name string, added, removed []string) string {
	var parts []string
	if len(added) > 0 {
		parts = append(parts, "adds "+plural.List(added, maxSettings))
	}
	if len(removed) > 0 {
		parts = append(parts, "removes "+plural.List(removed, maxSettings))
	}
	if parts == nil {
		return ""
	}
	return name + ": " + strings.Join(parts, "; ")
}

// shared groups the parts of each machine by the machines that have them.
func (c *Cluster) shared(parts func(Machine) []string, key func(string) string) (groups []sharedParts) {
	var order []string
	who := map[string][]string{}
	for _, m := range c.Machines {
		count := map[string]int{}
		for _, part := range parts(m) {
			count[key(part)]++
			id := fmt.Sprint(count[key(part)], " ", key(part)) // A machine can have the same part twice.
			if who[id] == nil {
				order = append(order, id, part)
			}
			who[id] = append(who[id], m.Name)
		}
	}
	for pair := range slices.Chunk(order, 2) {
		n := slices.IndexFunc(groups, func(g sharedParts) bool { return slices.Equal(g.machines, who[pair[0]]) })
		if n < 0 {
			n, groups = len(groups), append(groups, sharedParts{machines: who[pair[0]]})
		}
		groups[n].parts = append(groups[n].parts, pair[1])
	}
	slices.SortStableFunc(groups, func(a, b sharedParts) int { return len(b.machines) - len(a.machines) })
	return groups
}

type sharedParts struct{ machines, parts []string }

// settingGroups returns the changed settings, each once.
func (c *Cluster) settingGroups() []sharedParts {
	lines := func(m Machine) []string {
		return strings.FieldsFunc(m.Settings, func(r rune) bool { return r == '\n' })
	}
	groups := c.shared(lines, func(line string) string { return line })
	for n, g := range groups {
		if len(g.parts) > maxSettings {
			groups[n].parts = append(g.parts[:maxSettings], fmt.Sprintf("and %d more", len(g.parts)-maxSettings))
		}
	}
	return groups
}

// configDiff is a part of a diff and the machines that have it.
type configDiff struct{ who, text string }

// unshared matches what differs between two machines' hunks for one change: the position, the
// context, and the numbers of secrets.
var unshared = regexp.MustCompile(`(?m)^(@@ -| ).*\n|\(hidden \d+\)`)

// diffs returns each hunk once, with the line numbers and the context of the first machine that has it.
func (c *Cluster) diffs() (found []configDiff) {
	const header = "--- active\n+++ wanted\n"
	hunks := func(m Machine) (parts []string) {
		text := strings.TrimPrefix(m.Diff, header)
		for text != "" {
			end := cmp.Or(strings.Index(text, "\n@@ ")+1, len(text))
			parts, text = append(parts, text[:end]), text[end:]
		}
		return parts
	}
	changedLines := func(hunk string) string { return unshared.ReplaceAllString(hunk, "") }
	for _, g := range c.shared(hunks, changedLines) {
		found = append(found, configDiff{list(g.machines), header + strings.Join(g.parts, "")})
	}
	return found
}
