package diagnose

import (
	"context"

	"ichor.maesh.dev/internal/network/nodeproxy"
	"ichor.maesh.dev/internal/text/printable"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/render"
)

// Config is a machine's config in Git, and how its active one differs. Both are redacted.
type Config struct {
	Desired string
	// Diff leads from the active config to Desired. It is meaningful only if Compared is set.
	Diff     string
	Compared bool
}

// DesiredConfig renders a machine's config without contacting it.
func (c *Cluster) DesiredConfig(m *schema.TalosMachine) (Config, error) {
	return c.config(m, talos.Observation{})
}

// Config renders the machine's config, and compares it with the active one if there is one.
func (n *Node) Config(ctx context.Context) (Config, error) {
	return n.cluster.config(n.machine, n.observe(nodeproxy.Select(ctx, n.cluster.object.Metadata.Name)))
}

// hideUnknown makes the scrubber hide the values that only a machine's config has, because its logs
// and resources can quote them.
func (c *Cluster) hideUnknown(m *schema.TalosMachine, seen talos.Observation) error {
	if seen.Active == nil {
		return nil
	}
	rendered, err := c.render(m, seen)
	if err != nil {
		return c.Scrubber.Error(err)
	}
	unknown, err := render.UnknownSecrets(seen.Active, rendered)
	c.Scrubber.AddPrivate(unknown...)
	return err
}

func (c *Cluster) render(m *schema.TalosMachine, seen talos.Observation) (*render.Rendered, error) {
	options := render.Options{Read: c.fleet.ReadRef, Identities: c.identities}
	if seen.Active != nil {
		options.Running, options.TalosVersion, options.StateAnnotation = render.VersionsOf(seen.Active), seen.TalosVersion, render.StateAnnotationOf(seen.Active)
	}
	rendered, err := render.Render(c.object, m, c.bundle, options)
	if err == nil && seen.InContainer && seen.Active != nil {
		return rendered.WithInstallOf(seen.Active)
	}
	return rendered, err
}

func (c *Cluster) config(m *schema.TalosMachine, seen talos.Observation) (Config, error) {
	rendered, err := c.render(m, seen)
	if err != nil {
		return Config{}, c.Scrubber.Error(err)
	}
	clean := func(text string) string { return c.Scrubber.YAML(printable.Lines(c.Scrubber.YAML(text))) }
	desired, err := rendered.Redacted()
	if err != nil || seen.Active == nil {
		return Config{Desired: clean(desired)}, c.Scrubber.Error(err)
	}
	diff, err := render.Diff(seen.Active, rendered)
	return Config{Desired: clean(desired), Diff: clean(diff), Compared: err == nil}, c.Scrubber.Error(err)
}
