package disaster

import (
	"bytes"
	"cmp"
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"k8s.io/utils/clock"
	testclock "k8s.io/utils/clock/testing"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/cmd/ichor/internal/checkout/snapshots"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/recovery"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/objectstore"
	"ichor.maesh.dev/talos/secretbundle"
	"ichor.maesh.dev/test/support/storetest"
)

func TestANameThatWithoutMistypedIsSaidAndOneThatWipeMistypedIsRefused(t *testing.T) {
	declared := map[string]*schema.TalosMachine{}
	for _, name := range []string{"cp-1", "cp-2", "cp-3"} {
		m := &schema.TalosMachine{Metadata: schema.ObjectMeta{Name: name}}
		m.Spec.Approved, m.Spec.Endpoint = name != "cp-3", name+".example.com"
		declared[name] = m
	}
	for name, test := range map[string]struct {
		declared                map[string]*schema.TalosMachine
		given                   []string
		without, wipe, underWay []string
		says, notes             string
	}{
		"one that is declared is left out":                {declared: declared, without: []string{"cp-2"}},
		"one that is not approved is left out":            {declared: declared, without: []string{"cp-3"}},
		"one that is given is left out":                   {given: []string{"cp-1=a", "cp-2=b"}, without: []string{"cp-2"}},
		"one that only the recovery under way knows":      {declared: declared, without: []string{"cp-9"}, underWay: []string{"cp-1", "cp-9"}},
		"one that the recovery under way left out before": {declared: declared, without: []string{"cp-2"}, underWay: []string{"cp-1"}},
		"nobody bears the name that is left out":          {declared: declared, without: []string{"cp2"}, notes: "--without cp2 matches no control plane"},
		"nor is it given":                                 {given: []string{"cp-1=a", "cp-2=b"}, without: []string{"cp-"}, notes: "--without cp- matches no control plane"},
		"nor is it in the recovery under way":             {declared: declared, without: []string{"cp-22"}, underWay: []string{"cp-1"}, notes: "--without cp-22 matches no"},
		"one that is wiped":                               {declared: declared, wipe: []string{"cp-2"}},
		"nobody bears the name that is wiped":             {declared: declared, wipe: []string{"cp2"}, says: "--wipe cp2 matches no control plane"},
		"one that is wiped and left out":                  {declared: declared, without: []string{"cp-2"}, wipe: []string{"cp-2"}, underWay: []string{"cp-1", "cp-2"}, says: "--wipe cp-2 matches no"},
	} {
		t.Run(name, func(t *testing.T) {
			var notes []string
			f := &Recovery{declared: test.declared, Options: Options{ControlPlanes: test.given, Without: test.without, Wipe: test.wipe}, source: &snapshots.Source{}}
			f.source.Notice = func(line string) { notes = append(notes, line) }
			require.NoError(t, f.chooseMachines())
			machines := f.machines
			if test.underWay != nil {
				machines = nil
				for _, one := range test.underWay {
					machines = append(machines, recovery.Machine{Name: one})
				}
			}
			err := f.checkNames(machines)
			if test.says != "" {
				require.ErrorContains(t, err, test.says)
				return
			}
			require.NoError(t, err)
			if test.notes == "" {
				require.Empty(t, notes)
				return
			}
			require.Len(t, notes, 1)
			require.Contains(t, notes[0], test.notes)
		})
	}
}

func TestAClustersNameThatWasMistypedMakesNoStateThatNoAgentLooksAt(t *testing.T) {
	owner, err := backup.NewOwner("id of prod", "secret", "encryption")
	require.NoError(t, err)
	stranger, err := backup.NewOwner("id of staging", "other secret", "other encryption")
	require.NoError(t, err)
	store := storetest.NewMemory()
	open := func(name string, of backup.Owner) *statefile.Cluster {
		cluster, err := statefile.OpenCluster(store, statefile.Options{Name: name, Sealer: of.Sealer, WriterID: objectstore.NewNonce(), Clock: clock.RealClock{}})
		require.NoError(t, err)
		return cluster
	}
	for name, of := range map[string]backup.Owner{"prod": owner, "staging": stranger} {
		require.NoError(t, open(name, of).Create(t.Context(), &clusterstate.State{SchemaVersion: clusterstate.SchemaVersion,
			Cluster: clusterstate.ClusterIdentity{Name: name, ID: of.ClusterID}}))
	}
	r := func(name string, of backup.Owner, fleeted bool) *Recovery {
		return &Recovery{Name: name, Options: Options{UseFleet: fleeted, Clock: clock.RealClock{}}, source: &snapshots.Source{Owner: of}, store: store, state: open(name, of)}
	}
	require.NoError(t, r("prod", owner, false).checkClusterName(t.Context()))
	require.ErrorContains(t, r("prdo", owner, false).checkClusterName(t.Context()), "--state has no state for prdo, but prod uses the same secrets bundle")
	require.NoError(t, r("prdo", owner, true).checkClusterName(t.Context()), "a checkout says which clusters there are")
	other, err := backup.NewOwner("id of a third", "third secret", "third encryption")
	require.NoError(t, err)
	require.NoError(t, r("third", other, false).checkClusterName(t.Context()), "its state is lost")
}

func TestARecoveryAsksTheControlPlanesOfTheCheckoutThatItDoesNotRecoverOn(t *testing.T) {
	declared := map[string]*schema.TalosMachine{}
	for _, name := range []string{"cp-1", "cp-2", "cp-3", "cp-4"} {
		m := &schema.TalosMachine{Metadata: schema.ObjectMeta{Name: name}}
		m.Spec.Approved, m.Spec.Endpoint = name != "cp-4", name+".example.com"
		declared[name] = m
	}
	for name, test := range map[string]struct {
		named, without []string
		want           []string
	}{
		"one that is not approved": {nil, nil, []string{"cp-4"}},
		"one that is left out":     {nil, []string{"cp-2"}, []string{"cp-2", "cp-4"}},
		"those that are not named": {[]string{"cp-4", "new=10.0.0.9"}, nil, []string{"cp-1", "cp-2", "cp-3"}},
	} {
		t.Run(name, func(t *testing.T) {
			f := &Recovery{declared: declared, Options: Options{ControlPlanes: test.named, Without: test.without}}
			require.NoError(t, f.chooseMachines())
			var got []string
			for _, one := range f.others() {
				got = append(got, one.Name)
				require.Equal(t, one.Name+".example.com", one.Endpoint)
			}
			require.Equal(t, test.want, got)
		})
	}
}

func TestTheCopyIsLeftToAnAgentOnlyWhereOneKnowsOfIt(t *testing.T) {
	for name, test := range map[string]struct {
		r      Recovery
		marker recovery.Marker
		agent  bool
	}{
		"the checkout names the backup":       {Recovery{state: &statefile.Cluster{}, source: &snapshots.Source{Options: snapshots.Options{Backup: "hourly"}}}, recovery.Marker{}, true},
		"no state remembers it":               {Recovery{source: &snapshots.Source{Options: snapshots.Options{Backup: "hourly"}}}, recovery.Marker{}, false},
		"--from says which bucket":            {Recovery{state: &statefile.Cluster{}, source: &snapshots.Source{Options: snapshots.Options{Backup: "hourly", From: "s3://a/b"}}}, recovery.Marker{}, false},
		"it is of an agent's own operation":   {Recovery{source: &snapshots.Source{}}, recovery.Marker{Operation: "0123"}, true},
		"nobody named a backup in a checkout": {Recovery{state: &statefile.Cluster{}, source: &snapshots.Source{}}, recovery.Marker{}, false},
	} {
		t.Run(name, func(t *testing.T) {
			require.Equal(t, test.agent, test.r.agentUnpins(&test.marker))
		})
	}
}

// between is a store in which an agent writes just before the first write of who holds it.
type between struct {
	*storetest.Memory
	agent func()
}

func (b *between) Put(ctx context.Context, key string, data []byte, cond objectstore.If) (string, error) {
	if act := b.agent; act != nil {
		b.agent = nil
		act()
	}
	return b.Memory.Put(ctx, key, data, cond)
}

// TestWhatAnAgentHadBegunIsWaitedOut: nothing but its age says that a call of another process can't arrive any more.
func TestWhatAnAgentHadBegunIsWaitedOut(t *testing.T) {
	bundle, err := secretbundle.Generate("v1.6") // no RSA key to generate
	require.NoError(t, err)
	owner, err := backup.NewOwner("id of prod", "secret", "encryption")
	require.NoError(t, err)
	for name, test := range map[string]struct {
		action string
		age    time.Duration
		late   bool // begun while the command was taking the lock
		waited time.Duration
	}{
		"three minutes ago":                  {age: 3 * time.Minute, waited: 7 * time.Minute},
		"just as the command takes the lock": {late: true, waited: 10 * time.Minute},
		"by a machine whose clock is ahead":  {age: -time.Hour, waited: 10 * time.Minute},
		"ten minutes ago":                    {age: 10 * time.Minute},
		"a first config":                     {action: "first-config", waited: time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			action := cmp.Or(test.action, "reboot")
			memory := storetest.NewMemory()
			clock := testclock.NewFakeClock(time.Date(2026, 11, 30, 3, 0, 0, 0, time.UTC))
			open := func(store objectstore.Store) *statefile.Cluster {
				c, err := statefile.OpenCluster(store, statefile.Options{Name: "prod", Sealer: owner.Sealer, WriterID: objectstore.NewNonce(), Clock: clock})
				require.NoError(t, err)
				return c
			}
			agent, store := open(memory), &between{Memory: memory}
			require.NoError(t, agent.Create(t.Context(), &clusterstate.State{SchemaVersion: clusterstate.SchemaVersion, Cluster: clusterstate.ClusterIdentity{Name: "prod"}}))
			begin := func() {
				require.NoError(t, agent.Swap(t.Context(), func(s *clusterstate.State) error {
					s.AddIntent(&clusterstate.Intent{Nonce: objectstore.NewNonce(), Action: action, Machine: "cp-2", At: clock.Now().Add(-test.age)})
					return nil
				}))
			}
			if store.agent = begin; !test.late {
				store.agent = nil
				begin()
			}
			var said bytes.Buffer
			r := &Recovery{Options: Options{Clock: clock, Timing: recovery.DefaultTiming(), Progress: func(line string) { said.WriteString(line) }}, state: open(store),
				Name: "prod", source: &snapshots.Source{Bundle: bundle, Owner: owner}}
			m, ended := &recovery.Marker{}, make(chan error, 1)
			go func() {
				_, err := r.takeFence(t.Context(), m)
				ended <- err
			}()
			if test.waited > 0 {
				require.Eventually(t, clock.HasWaiters, 5*time.Minute, time.Millisecond)
				clock.Step(test.waited - time.Second)
				require.True(t, clock.HasWaiters(), "it went on too soon")
				clock.Step(time.Second)
			}
			require.NoError(t, <-ended)
			require.Equal(t, test.waited > 0, bytes.Contains(said.Bytes(), []byte("an agent started "+action+" on cp-2 at ")), said.String())
			state, err := agent.Load(t.Context())
			require.NoError(t, err)
			require.Equal(t, m.ID, state.Lock.Holder)
			require.ErrorIs(t, agent.Swap(t.Context(), func(s *clusterstate.State) error { s.RefusedMore++; return nil }), statefile.ErrOtherWriter)
		})
	}
}

func TestInterrupted(t *testing.T) {
	r := &Recovery{Name: "prod", Options: Options{ResumeCommand: "ichor restore"}}
	for name, test := range map[string]struct {
		err     error
		refused bool
		says    string
	}{
		"it stopped":            {&recovery.StoppedError{Why: "cp-1 was reset 5 times"}, true, "the recovery of prod did not finish: cp-1 was reset 5 times"},
		"the lock is another's": {&recovery.FenceError{Why: "the lock is gone"}, true, "the recovery of prod did not finish: the lock is gone"},
		"another one drives it": {recovery.ErrOtherDriver, true, "the recovery of prod did not finish: another process has taken over this recovery"},
		"a person broke it off": {context.Canceled, false, "the recovery of prod was interrupted: context canceled"},
	} {
		t.Run(name, func(t *testing.T) {
			var failed *failure.Error
			require.ErrorAs(t, r.interrupted(test.err), &failed)
			require.Equal(t, test.refused, failed.Refused)
			require.Equal(t, test.says, failed.Error())
			require.Equal(t, "resume with: ichor restore", failed.Hint)
		})
	}
}
