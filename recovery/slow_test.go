package recovery

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/test/model"
)

// showUntil changes a machine's observations for a time, from when its etcd has data.
func (w *world) showUntil(machine string, length time.Duration, edit func(*talos.EtcdObservation)) {
	var since time.Time
	w.edit = func(o *talos.Observation) {
		if o.Hostname != machine || o.Etcd.Data != fact.Yes {
			return
		}
		if since.IsZero() {
			since = w.clock.Now()
		}
		if w.clock.Since(since) < length {
			edit(&o.Etcd)
		}
	}
}

func TestRestore_WaitsForSlowMachines(t *testing.T) {
	silentWhile := func(service string) func(*world) {
		return func(w *world) {
			w.showUntil("cp-1", 20*time.Minute, func(e *talos.EtcdObservation) { *e = talos.EtcdObservation{Data: fact.Yes, Service: service} })
		}
	}
	for name, slow := range map[string]func(*world){
		"the etcd image is pulled":  func(w *world) { w.machines["cp-1"].Delays[model.DelayServicePull] = 10 * time.Minute },
		"the snapshot is restored":  silentWhile("Preparing"),
		"the recovered etcd starts": silentWhile("Running"),
		"a wipe and a start exceed the limit together": func(w *world) {
			w.machines["cp-3"].Delays[model.DelayGoingDown] = 45 * time.Minute
			silentWhile("Preparing")(w)
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := lost()
			slow(w)
			w.machines["cp-1"].ForgetImages()
			s := newStage(t, w, "cp-3")
			m, _, err := s.run(0)
			require.NoError(t, err, s.said)
			s.requireWhole(m)
			require.Equal(t, 1, s.count("recover"), s.accepted)
			require.Zero(t, s.count("reset cp-1"), s.accepted)
		})
	}
}

func TestRestore_WipesRecoveredEtcdThatKeepsExiting(t *testing.T) {
	w := lost()
	w.showUntil("cp-1", 6*time.Minute, func(e *talos.EtcdObservation) {
		*e = talos.EtcdObservation{Data: fact.Yes, Service: "Waiting", ServiceMessage: "going to restart forever"}
	})
	w.machines["cp-2"].Inject(neverJoin)
	w.machines["cp-3"].Inject(neverJoin)
	s := newStage(t, w, "cp-3")
	_, _, err := s.run(0)
	require.ErrorContains(t, err, "cp-2 is joining etcd")
	require.Equal(t, 1, s.count("reset cp-1"), s.accepted)
}
