package soak

import (
	"context"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/reconcile/gate"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/objectstore"
	"ichor.maesh.dev/talos/secretbundle"
	"ichor.maesh.dev/test/support/fleettest"
	"ichor.maesh.dev/test/support/s3quirks"
)

// migrationWrites are the parts of the keys that a migration writes, in their order.
var migrationWrites = []string{"/state.format-1.json", "/state.json", "/audit/"}

// TestMigration_AgentKilledAtEachWrite starts from a release's state with a reboot whose outcome is open.
func TestMigration_AgentKilledAtEachWrite(t *testing.T) {
	t.Parallel()
	fixture, keys := readReleaseFixture(t, "../compat/testdata/9f79914e/fixture.json.zst")
	p := fixture.Checkpoints[slices.IndexFunc(fixture.Checkpoints, func(p *checkpoint) bool { return p.Name == "reboot/after-reboot" })]
	for _, conditions := range []string{"conditional", "unconditional"} {
		for _, key := range migrationWrites {
			for _, when := range []string{"before", "after"} {
				t.Run(conditions+" "+when+" "+strings.Trim(key, "/"), func(t *testing.T) {
					t.Parallel()
					synctest.Test(t, func(t *testing.T) {
						r, c := newFixtureRun(t, keys, "current")
						death := &deathAtWrite{key: key, before: when == "before"}
						r.w.spoil = death.configure(conditions == "conditional")
						p.finish(t, r, c)
						require.True(t, death.happened.Load())
						require.Equal(t, storedObject(p, "prod/state.json"), r.w.store.Snapshot()["prod/state.format-1.json"])
					})
				})
			}
		}
	}
}

func storedObject(p *checkpoint, key string) []byte {
	return p.State[slices.IndexFunc(p.State, func(o *objectstore.Object) bool { return o.Key == key })].Data
}

// deathAtWrite kills the first process that writes a key.
type deathAtWrite struct {
	key      string
	before   bool
	happened atomic.Bool
}

func (d *deathAtWrite) configure(conditional bool) func(*process, *reconcile.Config) {
	return func(p *process, config *reconcile.Config) {
		var store objectstore.Store = dyingStore{Store: p.store(), death: d, p: p}
		if !conditional {
			store = objectstore.EmulateConditions(s3quirks.Unconditional{Store: store})
		}
		config.OpenState = func(name string, bundle *secretbundle.Bundle) (gate.StateStore, error) {
			return statefile.OpenCluster(store, statefile.Options{Name: name, Sealer: fleettest.Sealer(bundle), WriterID: p.id, Clock: hostClock{h: p.host}})
		}
	}
}

type dyingStore struct {
	objectstore.Store
	death *deathAtWrite
	p     *process
}

func (s dyingStore) Put(ctx context.Context, key string, data []byte, cond objectstore.If) (string, error) {
	if strings.Contains(key, s.death.key) && !s.death.happened.Swap(true) {
		if s.death.before {
			s.p.kill("before it writes " + key)
		}
		defer s.p.kill("after it has written " + key)
	}
	return s.Store.Put(ctx, key, data, cond)
}
