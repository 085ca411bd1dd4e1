package compare

import (
	"sync"

	"github.com/siderolabs/talos/pkg/machinery/config"

	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/render"
	"ichor.maesh.dev/talos/secretbundle"
)

// sharedWork is what the comparers of an offline plan know of each other's configs. Its methods accept nil.
type sharedWork struct {
	mu       sync.Mutex
	rendered map[config.Provider]*render.Rendered
	views    map[sharedViewKey]core.ConfigView
}

// sharedViewKey has the inputs of Comparer.compare.
type sharedViewKey struct {
	change       render.SharedChange
	talosVersion string
	installation render.Installation
	renames      bool
}

// ShareWork makes comparers render and compare once for all machines that differ only in their
// address and hostname. It is for a plan without a state, whose machines run what base renders, and
// must precede their other methods. A view's diff then shows the public values of base, and its context
// lines can be those of another machine. base may be nil.
func ShareWork(base, proposed *Comparer) {
	shared := &sharedWork{rendered: map[config.Provider]*render.Rendered{}, views: map[sharedViewKey]core.ConfigView{}}
	for _, c := range []*Comparer{base, proposed} {
		if c != nil {
			c.shared = shared
			c.batch = render.NewBatch(c.cluster, render.Options{Read: c.fleet.ReadRef, Identities: c.identities, LargePatches: c.largePatches})
		}
	}
}

func (c *Comparer) renderConfig(m *schema.TalosMachine, bundle *secretbundle.Bundle, options render.Options) (*render.Rendered, error) {
	if c.shared == nil {
		return render.Render(c.cluster, m, bundle, options)
	}
	rendered, err := c.batch.Render(m, bundle, options)
	if err != nil {
		return nil, err
	}
	c.shared.mu.Lock()
	defer c.shared.mu.Unlock()
	c.shared.rendered[rendered.Config] = rendered
	return rendered, nil
}

// origin returns the rendering that a config comes from, or nil.
func (s *sharedWork) origin(provider config.Provider) *render.Rendered {
	if s == nil {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.rendered[provider]
}

// compareOnce is compare, unless a machine with the same change has been compared.
func (c *Comparer) compareOnce(v *core.ConfigView, m *schema.TalosMachine, o talos.Observation, wanted *render.Rendered) {
	change, isShared := wanted.ChangeFrom(c.shared.origin(o.Active))
	if !isShared {
		c.compare(v, m, o, wanted)
		return
	}
	key := sharedViewKey{change, o.TalosVersion, o.Installation, o.RenamesNode(wanted.Config)}
	c.shared.mu.Lock()
	alike, known := c.shared.views[key]
	c.shared.mu.Unlock()
	if known {
		alike.Active, alike.Persistent, alike.Wanted = v.Active, v.Persistent, v.Wanted
		alike.ActiveSettings, alike.WantedSettings = v.ActiveSettings, v.WantedSettings
		*v = alike
		return
	}
	c.compare(v, m, o, wanted)
	if !wanted.NamedIn(v.Diff) && !wanted.NamedIn(v.Unsafe+v.Problem+v.Networks.Refusal) {
		c.shared.mu.Lock()
		defer c.shared.mu.Unlock()
		c.shared.views[key] = *v
	}
}
