package soak

import (
	"context"
	"encoding/json"
	"time"

	"ichor.maesh.dev/reconcile/gate"
	"ichor.maesh.dev/reconcile/plan"
	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/objectstore"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/secretbundle"
	"ichor.maesh.dev/test/model"
)

// readCluster runs 'ichor status', and 'ichor plan --live' for an uncommitted change that needs a reboot.
func (r *run) readCluster(c *wantedCluster, _ *model.Machine) func() {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	r.w.say("someone reads the status and a live plan of %s", c.c.Name)
	store := readerStore{r.w.store, r.w}
	reader := status.StatusReader{Store: store, History: true, Sealer: func(string) (*statefile.Sealer, error) { return c.c.keys.Sealer, nil }}
	_, _ = reader.Read(ctx, []string{c.c.Name}) // The report rules check the result.

	base, _ := schema.Load(r.fleet.tree(), []string{"."})
	c.reboot += 100
	proposed, _ := schema.Load(r.fleet.tree(), []string{"."})
	c.reboot -= 100
	_, err := plan.Of(ctx, plan.Change{Base: base, Proposed: proposed}, plan.Options{Now: time.Now(), Identities: r.keys.Identities, Cluster: c.c.Name, Look: r.w.planAccess(c.c)})
	if err != nil {
		r.w.say("the plan fails: %v", err)
		return nil
	}
	r.locked(func() { r.w.monitor.reports.checked["live plan"]++ })
	return nil
}

// planAccess gives a live plan its access to a cluster.
func (w *World) planAccess(c *cluster) *plan.Look {
	return &plan.Look{
		Mark:  w.stateID(),
		Nodes: func(bundle *secretbundle.Bundle) plan.Nodes { return readerNodes{w.reader(c, bundle)} },
		Kubernetes: func(bundle *secretbundle.Bundle, servers []string) (gate.Kubernetes, error) {
			return model.Kubernetes{Client: w.reader(c, bundle), Servers: servers}, nil
		},
		State: func(context.Context, string, *secretbundle.Bundle) (state *clusterstate.State, err error) {
			w.mu.Lock()
			defer w.mu.Unlock()
			data, err := json.Marshal(w.stateOf(c.Name)) // The plan changes its copy.
			if err != nil {
				return nil, err
			}
			return state, json.Unmarshal(data, &state)
		},
	}
}

// reader is the client of a command that only reads. Any effect of it breaks a rule.
func (w *World) reader(c *cluster, bundle *secretbundle.Bundle) model.Client {
	return model.Client{Cluster: c.Cluster, Bundle: bundle, Accepted: func(call model.Call, effect func()) {
		w.monitor.violate(ruleReadOnly, "a command that only reads changed %s/%s: %s %s", c.Name, call.Machine.Name, call.Method, call.Note)
		effect()
	}}
}

// readerNodes sends every dry run that the plan asks for. One that ends a try counts as an effect.
type readerNodes struct{ model.Client }

func (n readerNodes) DryRun(ctx context.Context, target talos.Target, _ string, config []byte, staged bool) error {
	session, err := n.Connect(ctx, target, "")
	if err != nil {
		return err
	}
	request := talos.ApplyRequest{Config: config, Mode: talos.ApplyTry}
	if staged {
		request.Mode = talos.ApplyStaged
	}
	n.Cluster.Lock()
	m, trying := session.Machine, session.Machine.BeforeTry != nil
	n.Cluster.Unlock()
	err = session.DryRun(ctx, request)
	n.Cluster.Lock()
	defer n.Cluster.Unlock()
	if trying && staged && m.BeforeTry == nil {
		n.Accepted(model.Call{Machine: m, Method: "DryRun", Note: "stops the timer of a try"}, func() {})
	}
	return err
}

// readerStore is the store of a command that only reads.
type readerStore struct {
	objectstore.Store
	w *World
}

func (s readerStore) changed(key string) error {
	s.w.mu.Lock()
	defer s.w.mu.Unlock()
	s.w.monitor.violate(ruleReadOnly, "a command that only reads changed the object %s", key)
	return objectstore.ErrUnavailable
}

func (s readerStore) Put(_ context.Context, key string, _ []byte, _ objectstore.If) (string, error) {
	return "", s.changed(key)
}

func (s readerStore) Delete(_ context.Context, key string) error { return s.changed(key) }
