package reconcile

import (
	"fmt"
	"slices"
	"strings"
	"sync"

	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/internal/machineconfig/meaning"
	"ichor.maesh.dev/internal/machineconfig/noderestriction"
	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/internal/text/printable"
	"ichor.maesh.dev/reconcile/internal/report/settingtext"
	"ichor.maesh.dev/reconcile/internal/report/status"
	"ichor.maesh.dev/reconcile/internal/revisions"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/talos"
)

// The bounds of statefile.ChangedSettings and statefile.Changes.
const (
	maxChangedSettings = 20
	maxSettingLength   = 300
	maxNamedMachines   = 10
	maxSamples         = 5
)

// changedSettings returns what the suspected commits have changed for the machine that shows their
// failure, or nil. It renders two configs for each failure, and none while there is no failure.
func (hk *historyKeeper) changedSettings(c *status.ClusterStatus) *statefile.ChangedSettings {
	machine, commits := status.FailingMachine(c)
	if machine == "" || len(commits) == 0 || hk.machines.comparer() == nil {
		return nil
	}
	if hk.described == nil || hk.described.Machine != machine || !slices.Equal(hk.described.Commits, commits) {
		hk.described = &statefile.ChangedSettings{Commits: commits, Machine: machine}
		hk.described.Settings, hk.described.More = hk.bounded(hk.settingsOfCommits(commits, machine))
	}
	if len(hk.described.Settings) == 0 {
		return nil
	}
	return hk.described
}

// bounded returns the first lines without secrets, and how many are left.
func (hk *historyKeeper) bounded(lines []string) (shown []string, more int) {
	for _, line := range lines[:min(len(lines), maxChangedSettings)] {
		shown = append(shown, printable.Truncate(printable.Text(hk.scrubber.Text(line)), maxSettingLength))
	}
	return shown, len(lines) - len(shown)
}

// describeChanges returns what a commit has changed since the one that was applied before it.
// afterUnchecked is set if that includes the changes of commits that were passed over.
func (hk *historyKeeper) describeChanges(step revisions.Step, afterUnchecked bool) *statefile.Changes {
	base, commit := step.Base, step.Revision
	change := hk.changeBetween(base.Commit, commit.Commit)
	before, after := hk.commits.LoadToCompare(base), hk.commits.Load(commit)
	changes := &statefile.Changes{Machines: plural.List(change.Machines(), maxNamedMachines), Upgrade: hk.describeUpgrade(before, after, change)}
	var lines []string
	for _, machine := range samples(after.Cluster(hk.name), change.Config) {
		lines = append(lines, settingtext.Without(hk.describeSettings(base, commit, machine), lines)...)
	}
	for _, setting := range change.Management {
		lines = append(lines, setting+" is changed")
	}
	if afterUnchecked {
		lines = slices.Insert(lines, 0, fmt.Sprintf("together with the other commits since %.12s:", base.Commit))
	}
	changes.Settings, changes.More = hk.bounded(lines)
	return changes
}

// samples returns the first few of the named machines that differ in their role or their own patches,
// because rendering every machine twice would delay a large cluster.
func samples(cluster Cluster, names []string) (picked []string) {
	seen := map[string]bool{}
	for _, name := range names {
		m := cluster.Machine(name)
		if m == nil || len(picked) == maxSamples {
			continue
		}
		if kind := fmt.Sprint(m.Spec.Role, m.Spec.Patches, m.Spec.Values, m.Spec.Labels, m.Spec.Taints); !seen[kind] {
			seen[kind] = true
			picked = append(picked, name)
		}
	}
	return picked
}

// settingsOfCommits compares a machine's config before some commits and after them. It returns nil if the clone lacks one.
func (hk *historyKeeper) settingsOfCommits(commits []string, machine string) []string {
	newest, err := hk.source.At(commits[0])
	if err != nil {
		return nil
	}
	oldest, err := hk.source.At(commits[len(commits)-1])
	if err != nil {
		return nil
	}
	return hk.describeSettings(hk.parentOf(oldest), newest, machine)
}

// describeSettings compares a machine's config at two commits. It returns nil if parent is nil, or if either
// config cannot be rendered.
func (hk *historyKeeper) describeSettings(parent, newest *gitsource.Revision, machine string) (lines []string) {
	if parent == nil || hk.machines.comparer() == nil {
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
	shown := settingtext.ReadDiff(hk.scrubber.YAML(diff), func(key string) bool { return strings.Contains(whole(), key) })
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
	contents := hk.commits.LoadToCompare(commit)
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
