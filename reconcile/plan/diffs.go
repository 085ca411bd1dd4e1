package plan

import (
	"strings"

	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos/render"
)

// configChange describes how a machine's config changes.
type configChange struct {
	diff     string
	settings settingLines
}

// describeConfig returns how a machine's config changes, without what either side has from an
// encrypted patch. It is empty if the configs cannot be compared.
func (c *clusterPlan) describeConfig(m *schema.TalosMachine, seen core.Seen) configChange {
	wanted, err := c.after.compare.Desired(m, seen.Observation)
	if err != nil {
		return configChange{}
	}
	before := c.baseConfig(m)
	key, isShared := wanted.ChangeFrom(before)
	change, known := c.sharedChanges[key]
	if known && c.options.ShareDiffs {
		return change
	}
	var text string
	switch {
	case c.options.ShowUnknown:
		text, err = render.DiffShowingUnknown(seen.Active, wanted, before)
	case c.options.Look == nil && !isShared && seen.Config.Wanted == wanted.Digest:
		text = seen.Config.Diff // An offline view is compared with the base too.
	default:
		text, err = render.DiffSince(seen.Active, wanted, before)
	}
	if err != nil {
		return configChange{}
	}
	c.noteUnknown(text, seen.Active, wanted, before)
	change.diff = c.cleanDiff(text)
	if known {
		return change
	}
	change.settings = c.settings(m.Spec.Host(), seen, wanted, before, change.diff)
	if isShared && !wanted.NamedIn(text) && !wanted.NamedIn(strings.Join(change.settings.full, "\n")) {
		c.sharedChanges[key] = change
	}
	return change
}

// baseConfig returns the config that the base has for a machine's UUID, or nil.
func (c *clusterPlan) baseConfig(m *schema.TalosMachine) *render.Rendered {
	was := c.before.byUUID[strings.ToLower(m.Spec.UUID)]
	if was == nil {
		return nil
	}
	rendered, _ := c.before.compare.Render(was, nil, true) // Without it, the diff hides more.
	return rendered
}
