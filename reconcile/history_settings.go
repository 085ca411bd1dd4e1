package reconcile

import (
	"slices"
	"strings"
	"sync"

	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/internal/machineconfig/meaning"
	"ichor.maesh.dev/internal/machineconfig/noderestriction"
	"ichor.maesh.dev/internal/text/printable"
	"ichor.maesh.dev/reconcile/internal/report/settingtext"
	"ichor.maesh.dev/reconcile/internal/report/status"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/talos"
)

// The bounds of statefile.ChangedSettings.
const (
	maxChangedSettings = 20
	maxSettingLength   = 300
)

// changedSettings returns what the suspected commits have changed for the machine that shows their
// failure, or nil. It renders two configs for each failure, and none while there is no failure.
func (hk *historyKeeper) changedSettings(c *status.ClusterStatus) *statefile.ChangedSettings {
	machine := status.FailingMachine(c)
	commits := hk.suspect.commits
	if c.Sync.Held != nil {
		commits = hk.origins[c.Sync.Held.Hash].changes
	}
	if machine == "" || len(commits) == 0 || hk.machines.comparer() == nil {
		return nil
	}
	if hk.described == nil || hk.described.Machine != machine || !slices.Equal(hk.described.Commits, commits) {
		lines := hk.describeSettings(commits, machine)
		shown := lines[:min(len(lines), maxChangedSettings)]
		for n, line := range shown {
			shown[n] = printable.Truncate(printable.Text(hk.agent.scrubber.Text(line)), maxSettingLength)
		}
		hk.described = &statefile.ChangedSettings{Commits: commits, Machine: machine, Settings: shown, More: len(lines) - len(shown)}
	}
	if len(hk.described.Settings) == 0 {
		return nil
	}
	return hk.described
}

// describeSettings compares a machine's config before some commits and after them. It returns nil
// if the clone lacks a commit, or if either config cannot be rendered.
func (hk *historyKeeper) describeSettings(commits []string, machine string) (lines []string) {
	newest, err := hk.agent.source.At(commits[0])
	if err != nil {
		return nil
	}
	oldest, err := hk.agent.source.At(commits[len(commits)-1])
	if err != nil {
		return nil
	}
	parent, err := hk.agent.source.At(oldest.Parents[0])
	if err != nil {
		return nil
	}
	before, had := hk.declaredAt(parent, machine)
	after, has := hk.declaredAt(newest, machine)
	if before == nil || after == nil {
		return nil
	}
	diff, err := talos.DiffSince(before.Config, after, before)
	if err != nil {
		return nil
	}
	whole := sync.OnceValue(func() string {
		whole, _ := talos.DiffSince(nil, after, before) // Without it, more names are hidden.
		return whole
	})
	// Values are shortened below, and the scrubber would not recognize the start of a secret.
	shown := settingtext.ReadDiff(hk.agent.scrubber.YAML(diff), func(key string) bool { return strings.Contains(whole(), key) })
	for _, change := range meaning.AsWritten(before.Config, after.Config) {
		lines = append(lines, shown.Describe(change))
	}
	onNode := settingtext.ItemChanges("labels and taints", settingtext.Without(has, had), settingtext.Without(had, has))
	if onNode != "" {
		lines = append(lines, onNode)
	}
	return lines
}

// declaredAt returns a machine's config at a commit, or nil, and the labels and taints that no config can set.
func (hk *historyKeeper) declaredAt(commit *gitsource.Revision, machine string) (*talos.Rendered, []string) {
	contents := hk.agent.history.LoadToCompare(commit)
	cluster := contents.Cluster(hk.name)
	m := cluster.Machine(machine)
	if cluster.Object == nil || m == nil {
		return nil, nil
	}
	rendered, err := NewComparer(contents.Fleet, cluster.Object, hk.secrets.bundle(), hk.machines.comparer().identities, "").Render(m, nil, false)
	if err != nil {
		return nil, nil
	}
	return rendered, noderestriction.Forbidden(&m.Spec)
}
