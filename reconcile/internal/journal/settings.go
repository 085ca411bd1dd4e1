package journal

import (
	"fmt"
	"slices"
	"sync"

	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/internal/text/printable"
	"ichor.maesh.dev/reconcile/compare"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/report/settingtext"
	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/reconcile/revisions"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos/machineconfig/meaning"
	"ichor.maesh.dev/talos/machineconfig/noderestriction"
	"ichor.maesh.dev/talos/render"
)

// The bounds of statefile.ChangedSettings and clusterstate.Changes.
const (
	maxChangedSettings = 20
	maxSettingLength   = 300
	maxNamedMachines   = 10
	maxSamples         = 5
)

// ChangedSettings returns what the suspected commits have changed for the machine that shows their
// failure, or nil. It renders two configs for each failure, and none while there is no failure.
func (t *Tracer) ChangedSettings(c *status.ClusterStatus) *statefile.ChangedSettings {
	machine, commits := status.FailingMachine(c)
	if machine == "" || len(commits) == 0 || t.Identities() == nil {
		return nil
	}
	if t.described == nil || t.described.Machine != machine || !slices.Equal(t.described.Commits, commits) {
		t.described = &statefile.ChangedSettings{Commits: commits, Machine: machine}
		t.described.Settings, t.described.More = t.bounded(t.settingsOfCommits(commits, machine))
	}
	if len(t.described.Settings) == 0 {
		return nil
	}
	return t.described
}

// bounded returns the first lines without secrets, and how many are left.
func (t *Tracer) bounded(lines []string) (shown []string, more int) {
	for _, line := range lines[:min(len(lines), maxChangedSettings)] {
		shown = append(shown, printable.Truncate(printable.Text(t.Scrubber.Text(line)), maxSettingLength))
	}
	return shown, len(lines) - len(shown)
}

// describeChanges returns what a commit has changed since the one that was applied before it.
// It leaves out the settings, which need a rendering.
func (t *Tracer) describeChanges(step revisions.Step) *clusterstate.Changes {
	change := t.changeBetween(step.Base.Commit, step.Revision.Commit)
	before, after := t.Commits.LoadToCompare(step.Base), t.Commits.Load(step.Revision)
	return &clusterstate.Changes{Machines: plural.List(change.Machines(), maxNamedMachines), Upgrade: t.describeUpgrade(before, after, change)}
}

// settingsOfStep returns the settings for describeChanges. summarizes is set if they include those of other commits.
func (t *Tracer) settingsOfStep(step revisions.Step, summarizes bool) (lines []string) {
	base, commit := step.Base, step.Revision
	change := t.changeBetween(base.Commit, commit.Commit)
	for _, machine := range samples(t.Commits.Load(commit).Cluster(t.Cluster), change.Config) {
		lines = append(lines, xslices.Without(t.describeSettings(base, commit, machine), lines)...)
	}
	for _, setting := range change.Management {
		lines = append(lines, setting+" is changed")
	}
	if summarizes {
		lines = slices.Insert(lines, 0, fmt.Sprintf("together with the other commits since %.12s:", base.Commit))
	}
	return lines
}

// samples returns the first few of the named machines that differ in their role or their own patches,
// because rendering every machine twice would delay a large cluster.
func samples(cluster core.Cluster, names []string) (picked []string) {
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
func (t *Tracer) settingsOfCommits(commits []string, machine string) []string {
	newest, err := t.Source.At(commits[0])
	if err != nil {
		return nil
	}
	oldest, err := t.Source.At(commits[len(commits)-1])
	if err != nil {
		return nil
	}
	return t.describeSettings(t.parentOf(oldest), newest, machine)
}

// describeSettings compares a machine's config at two commits. It returns nil if parent is nil, or if either
// config cannot be rendered.
func (t *Tracer) describeSettings(parent, newest *gitsource.Revision, machine string) (lines []string) {
	if parent == nil || t.Identities() == nil {
		return nil
	}
	before, had := t.declaredAt(parent, machine)
	after, has := t.declaredAt(newest, machine)
	if before == nil || after == nil {
		return nil
	}
	diff, err := render.DiffSince(before.Config, after, before)
	if err != nil {
		return nil
	}
	whole := sync.OnceValue(func() string {
		whole, _ := render.DiffSince(nil, after, before) // Without it, more names are hidden.
		return whole
	})
	// Values are shortened below, and the scrubber would not recognize the start of a secret.
	shown := settingtext.ReadDiff(t.Scrubber.YAML(diff), func(key settingtext.Key) bool { return key.In(whole()) })
	lines = xslices.Map(meaning.AsWritten(before.Config, after.Config), shown.Describe)
	onNode := settingtext.ItemChanges("labels and taints", xslices.Without(has, had), xslices.Without(had, has))
	if onNode != "" {
		lines = append(lines, onNode)
	}
	return lines
}

// declaredAt returns a machine's config at a commit, or nil, and the labels and taints that no config can set.
func (t *Tracer) declaredAt(commit *gitsource.Revision, machine string) (*render.Rendered, []string) {
	contents := t.Commits.LoadToCompare(commit)
	cluster := contents.Cluster(t.Cluster)
	m := cluster.Machine(machine)
	if cluster.Object == nil || m == nil {
		return nil, nil
	}
	rendered, err := compare.New(contents.Fleet, cluster.Object, t.Bundle(), t.Identities(), "").Render(m, nil, false)
	if err != nil {
		return nil, nil
	}
	return rendered, noderestriction.Forbidden(&m.Spec)
}
