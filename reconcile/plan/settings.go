package plan

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/siderolabs/talos/pkg/machinery/config"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/internal/text/printable"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/report/settingtext"
	"ichor.maesh.dev/talos/machineconfig/meaning"
	"ichor.maesh.dev/talos/machineconfig/transition"
	"ichor.maesh.dev/talos/render"
)

// maxSettings bounds the settings that are listed for a group of machines. The diff has all.
const maxSettings = 25

// settingLines describes changes with both values, and with only those that Git has.
type settingLines struct{ full, wanted []string }

// settings describes the changes of a machine's settings, and notes their dangers if
// validation has no base to find them with. diff is the redacted diff of the same configs.
func (c *clusterPlan) settings(host string, seen core.Seen, wanted, before *render.Rendered, diff string) settingLines {
	if !c.hasBase {
		c.noteDangers(host, meaning.Of(seen.Active), meaning.Of(wanted.Config))
	}
	// Only a name outside the diff's context needs the whole config. Without it, more names are hidden.
	whole := sync.OnceValue(func() string {
		text, _ := render.DiffSince(nil, wanted, before)
		return text
	})
	inConfig := func(key settingtext.Key) bool {
		if wanted.HasEncryptedPatches() {
			return key.In(whole())
		}
		c.plainKeys[key] = c.plainKeys[key] || key.In(whole())
		return c.plainKeys[key]
	}
	lines := append(xslices.Map(bootChanges(seen), c.clean), c.schematicChanges(seen)...)
	explained := len(lines) > 0
	wantedLines := slices.Clone(lines)
	shown := settingtext.ReadDiff(diff, inConfig)
	onlyWanted := shown.OnlyWanted()
	for _, change := range meaning.AsWritten(seen.Active, wanted.Config) {
		if !explained || change.Setting != "machine.install.image" && change.Setting != "UnattendedInstallConfig.installer.image" {
			lines = append(lines, printable.Text(shown.Describe(change)))
			wantedLines = append(wantedLines, printable.Text(onlyWanted.Describe(change)))
		}
	}
	return settingLines{lines, wantedLines}
}

func (c *clusterPlan) noteDangers(host string, from, to meaning.Settings) {
	for _, danger := range transition.Find(from, to) {
		if !danger.Irreversible && danger.Harms(host, to) && !danger.AllowedBy(c.after.cluster.Object) {
			c.note("%s", danger.Message)
		}
	}
}

var removesHidden = regexp.MustCompile(`(?m)^-.*\(hidden \d+\)`)

// noteUnknown names the flag that shows a running value, if it would show one that the diff replaces.
func (c *clusterPlan) noteUnknown(diff string, active config.Provider, wanted, before *render.Rendered) {
	const note = "running values that no plain file in Git has are hidden; 'ichor plan --live --show-unknown' shows them"
	if c.options.Look == nil || c.options.ShowUnknown || slices.Contains(c.out.Notes, note) {
		return
	}
	if !removesHidden.MatchString(diff) {
		return
	}
	if shown, err := render.DiffShowingUnknown(active, wanted, before); err == nil && shown != diff {
		c.note(note)
	}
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
