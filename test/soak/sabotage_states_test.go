package soak

import (
	"context"
	"log/slog"
	"slices"
	"strings"
	"time"

	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/kube"
	"ichor.maesh.dev/operation"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/reconcile/gate"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/objectstore"
	"ichor.maesh.dev/talos/secretbundle"
	"ichor.maesh.dev/test/support/statetest"
)

// spoiledState is a state of which other things are written than were meant, and read than are there.
type spoiledState struct {
	gate.StateStore
	spoil func(*clusterstate.State)
}

// Swap implements gate.StateStore.
func (s spoiledState) Swap(ctx context.Context, change func(*clusterstate.State) error, events ...statefile.Event) error {
	return s.StateStore.Swap(ctx, func(next *clusterstate.State) error {
		if err := change(next); err != nil {
			return err
		}
		s.spoil(next)
		return nil
	}, events...)
}

// writing is a sabotage of what is written into states.
func writing(spoil func(*clusterstate.State)) sabotage {
	return opening(func(store gate.StateStore) gate.StateStore { return spoiledState{store, spoil} })
}

func opening(wrap func(gate.StateStore) gate.StateStore) sabotage {
	return sabotage{spoil: func(_ *process, c *reconcile.Config) {
		open := c.OpenState
		c.OpenState = func(name string, bundle *secretbundle.Bundle) (gate.StateStore, error) {
			store, err := open(name, bundle)
			if err != nil {
				return nil, err
			}
			return wrap(store), nil
		}
	}}
}

// writerOf lets a process write states under a name that its lease doesn't have, through a store of its own.
func writerOf(name func(*process) string, through func(objectstore.Store) objectstore.Store) func(*process, *reconcile.Config) {
	return func(p *process, c *reconcile.Config) {
		store := through(p.store())
		c.OpenState = func(cluster string, bundle *secretbundle.Bundle) (gate.StateStore, error) {
			return statefile.OpenCluster(store, statefile.Options{Name: cluster, Sealer: p.w.clusterOf(bundle).keys.Sealer, WriterID: name(p), Clock: hostClock{h: p.host}})
		}
	}
}

// unconditional is a store that knows no conditions.
type unconditional struct{ objectstore.Store }

// Put implements objectstore.Store.
func (s unconditional) Put(ctx context.Context, key string, data []byte, _ objectstore.If) (string, error) {
	return s.Store.Put(ctx, key, data, objectstore.If{})
}

// mine is a lease that is held whoever holds it.
type mine struct{ reconcile.ShardLease }

// Age implements reconcile.ShardLease.
func (mine) Age() (time.Duration, bool) { return time.Second, true }

// Status implements reconcile.ShardLease.
func (m mine) Status() statefile.LeaseStatus {
	status := m.ShardLease.Status()
	status.Held = true
	return status
}

// frozenGit gives the first revision for ever.
type frozenGit struct {
	reconcile.Source
	first *gitsource.Revision
}

// Poll implements reconcile.Source.
func (g *frozenGit) Poll(ctx context.Context) (*gitsource.Revision, error) {
	revision, err := g.Source.Poll(ctx)
	if g.first == nil && err == nil {
		g.first = revision
	}
	if err != nil {
		return nil, err
	}
	return g.first, nil
}

// cordoning never uncordons.
type cordoning struct{ gate.Kubernetes }

// Uncordon implements gate.Kubernetes.
func (cordoning) Uncordon(context.Context, kube.Node, string) (bool, error) { return true, nil }

func brokenStates() []faulty {
	return []faulty{
		{name: "the write of an intent is lost", reports: "without an intent that explains it", sabotage: writing(func(s *clusterstate.State) {
			if i := s.LoneIntent(); i != nil {
				s.DropIntent(i.Machine)
			}
		})},
		{name: "the cluster lock is not written", reports: "without the cluster lock", sabotage: writing(func(s *clusterstate.State) { s.Lock = nil }), events: []event{saying((*run).signReboot)}},
		{name: "the bootstrap is forgotten", reports: "forgets the bootstrap of", sabotage: writing(func(s *clusterstate.State) {
			if s.Bootstrap != nil && !s.Bootstrap.Done.IsZero() {
				s.Bootstrap = nil
			}
		})},
		{name: "an operation is said to be completed as it begins", reports: "and took 0 calls for it", sabotage: writing(completed("node")), events: []event{saying((*run).signReboot)}},
		{name: "a restore is said to be completed as it begins", reports: "the etcd that lives did not come of it", options: Options{Restores: true},
			sabotage: writing(completed(kindRestore)), events: []event{saying((*run).signRestore), saying((*run).idle)}},
		{name: "what is over begins again", reports: ", and it was Completed", sabotage: writing(again()), events: []event{saying((*run).signReboot)}},
		{name: "a process writes under another's name", reports: "names agent-9 as its writer", sabotage: sabotage{spoil: writerOf(func(*process) string { return "agent-9" },
			func(s objectstore.Store) objectstore.Store { return s })}},
		{name: "every agent believes that it holds the lease, and writes whatever stands there", reports: "came in epoch", sabotage: sabotage{spoil: func(p *process, c *reconcile.Config) {
			c.Leases = []reconcile.ShardLease{mine{c.Leases[0]}}
			writerOf(func(p *process) string { return p.id }, func(s objectstore.Store) objectstore.Store { return unconditional{s} })(p, c)
		}}, events: []event{saying((*run).pushLive)}, from: 102},
		{name: "whoever signs may", reports: "which nobody signed who may", sabotage: sabotage{spoil: func(p *process, c *reconcile.Config) {
			c.Signers = func() (*operation.AllowedSigners, error) { return allowing(p.w.keys.alice, p.w.keys.mallory) }
		}}, events: []event{saying((*run).signForged)}},
		{name: "a secret is logged", reports: "the log of agent-1.1 holds a secret of", sabotage: sabotage{spoil: func(p *process, c *reconcile.Config) {
			open := c.OpenNodes
			c.OpenNodes = func(bundle *secretbundle.Bundle) gate.Nodes {
				slog.New(slog.NewTextHandler(p.log, nil)).Info("opened", "bundle", bundle.Scalars())
				return open(bundle)
			}
		}}},
		{name: "a private key is logged, in lines", reports: "the log of agent-1.1 holds a secret of", sabotage: sabotage{spoil: func(p *process, c *reconcile.Config) {
			open := c.OpenNodes
			c.OpenNodes = func(bundle *secretbundle.Bundle) gate.Nodes {
				key := slices.IndexFunc(bundle.Scalars(), func(secret string) bool { return strings.HasPrefix(secret, "-----BEGIN") })
				slog.New(slog.NewTextHandler(p.log, nil)).Info("opened", "key", bundle.Scalars()[key])
				return open(bundle)
			}
		}}},
		{name: "a secret stands in the state", reports: "the object prod/state.json holds a secret of", sabotage: sabotage{spoil: func(p *process, c *reconcile.Config) {
			writing(func(s *clusterstate.State) {
				statetest.SetMessage(&s.Ready, diag.New(p.w.clusters[0].keys.Bundle.Scalars()[0]))
			}).spoil(p, c)
		}}},
		{name: "Git is not looked at any more", stays: "it is on ", sabotage: sabotage{spoil: func(_ *process, c *reconcile.Config) { c.Source = &frozenGit{Source: c.Source} }},
			events: []event{saying((*run).pushLive)}, from: 101},
		{name: "no cordon is lifted", stays: "is cordoned by", sabotage: sabotage{spoil: func(_ *process, c *reconcile.Config) {
			open := c.OpenKubernetes
			c.OpenKubernetes = func(bundle *secretbundle.Bundle, endpoints []string) (gate.Kubernetes, error) {
				k, err := open(bundle, endpoints)
				return cordoning{k}, err
			}
		}}, events: []event{saying((*run).pushReboot)}, from: 101},
	}
}

// again lets each operation that was completed begin anew with the write after that.
func again() func(*clusterstate.State) {
	over := map[string]bool{}
	return func(s *clusterstate.State) {
		for _, op := range s.Operations {
			if was := over[op.Digest]; was {
				op.Phase = clusterstate.OperationPending
			}
			over[op.Digest] = over[op.Digest] || op.Phase == clusterstate.OperationCompleted
		}
	}
}

// completed says of each operation of a kind that runs that it is completed.
func completed(kind string) func(*clusterstate.State) {
	return func(s *clusterstate.State) {
		for _, op := range s.Operations {
			if op.Kind == kind && op.Phase == clusterstate.OperationRunning {
				op.Phase, op.Message = clusterstate.OperationCompleted, diag.New("it is done")
			}
		}
	}
}
