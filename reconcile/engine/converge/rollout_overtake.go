package converge

import (
	"cmp"
	"slices"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/reconcile/engine/activity"
	"ichor.maesh.dev/reconcile/engine/admit"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/reconcile/engine/trial"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
)

// Work that only waits must not keep out the config that would end its wait. This file finds the
// machines that go first, and starts them beside or instead of the rollout's own waiting flights.

// NextReturn returns the value of Decision.NextReturn. It prefers a machine that needs no reboot.
func NextReturn(d *steps.Decision) string {
	returns := func(m *schema.TalosMachine) bool {
		return admit.Returns(d, m.Metadata.Name) && awaitsTurn(d.Next.FlightOf(m.Metadata.Name))
	}
	if !slices.ContainsFunc(d.In.Cluster.Machines, returns) || d.In.OnlyOperations || activity.Held(d.Next, activity.Rollout) {
		return ""
	}
	f := newRoller(d)
	changed, staged := f.survey()
	queue := xslices.Filter(slices.Concat(changed, staged), returns)
	sortRollout(d, queue)
	for _, m := range queue {
		if f.mayReturnLive(m) {
			return m.Metadata.Name
		}
	}
	for _, m := range queue {
		if f.mayReturnWithReboot(m, staged) {
			return m.Metadata.Name
		}
	}
	return ""
}

// awaitsTurn reports whether a machine has no flight, or only one that will repeat a call which had no effect.
func awaitsTurn(flight clusterstate.Flight) bool {
	if flight.Machine() == "" {
		return true
	}
	hasOtherWork := flight.Intent != nil || flight.Node != nil || flight.Component != nil
	return !hasOtherWork && retries(flight) && phaseOf(flight.Rollout) == awaitingRetry
}

func (f *roller) mayReturnLive(m *schema.TalosMachine) bool {
	name := m.Metadata.Name
	if f.In.Seen[name].Config.NeedsReboot || !f.othersOnlyWait(name) {
		return false
	}
	return admit.Decide(f.Decision, f.request(admit.LiveReturn, name)).Admitted() && admit.Check(f.Decision, f.turnRequest(m)).Admitted()
}

func (f *roller) mayReturnWithReboot(m *schema.TalosMachine, staged []*schema.TalosMachine) bool {
	name := m.Metadata.Name
	if !f.In.Seen[name].Config.NeedsReboot || len(core.Rollouts(f.Next)) > 0 {
		return false
	}
	hasTurn := slices.Contains(staged, m) || len(staged) == 0 && admit.Check(f.Decision, f.turnRequest(m)).Admitted()
	return hasTurn && admit.Decide(f.Decision, f.request(admit.ReturnWithReboot, name)).Admitted()
}

// othersOnlyWait reports whether the flights of all other machines only wait, for the end of a reboot or for a retry.
// A live change that has failed is no such wait: the return may be the same change.
func (f *roller) othersOnlyWait(name string) bool {
	return !slices.ContainsFunc(core.Rollouts(f.Next), func(flight clusterstate.Flight) bool {
		return flight.Machine() != name && !f.onlyWaits(flight)
	})
}

func (f *roller) onlyWaits(flight clusterstate.Flight) bool {
	r := flight.Rollout
	if flight.Rollback != nil {
		return false
	}
	switch phaseOf(r) {
	case returning:
		return f.timeInPhase(r) >= f.In.Timing.Patience && core.RecordedDown(f.Next, r.Machine)
	case awaitingDrain, stoppedAtReboot:
		return true
	}
	return false
}

// overtake starts a machine that need not wait for the flights, none of which has a call.
func (f *roller) overtake(changed, staged []*schema.TalosMachine) []core.Action {
	flights := core.Rollouts(f.Next)
	if len(flights) == 0 || core.WaveWaits(f.Next) {
		return nil
	}
	started := f.Next.FlightOf(f.NextReturn).Rollout != nil // Its retry keeps its delay and its count of failures.
	if m := f.In.Cluster.Machine(f.NextReturn); m != nil && !started && f.mayReturnLive(m) {
		return f.start([]*schema.TalosMachine{m}, nil)
	}
	if len(flights) == 1 && retries(flights[0]) {
		return f.replaceRetry(flights[0].Rollout, changed, staged)
	}
	return nil
}

// replaceRetry returns a retry that is not admitted to the queue, if a config that may repair something
// can start instead. The retry may be waiting for that very repair.
func (f *roller) replaceRetry(r *clusterstate.RolloutState, changed, staged []*schema.TalosMachine) []core.Action {
	repairs := func(step admit.Step, queue []*schema.TalosMachine) []*schema.TalosMachine {
		return xslices.Filter(queue, func(m *schema.TalosMachine) bool {
			name := m.Metadata.Name
			mayRepair := admit.Returns(f.Decision, name) || f.repairs(name) || trial.MayRepair(f.Decision, name, trial.ConfigPart)
			return name != r.Machine && mayRepair && f.ask(step, m).Admitted()
		})
	}
	changed = f.withTurn(repairs(admit.Config, changed), nil)
	staged = repairs(admit.Reboot, staged)
	next := admit.Config
	if rebooting(r) {
		next = admit.Reboot
	}
	if len(changed)+len(staged) == 0 || f.ask(next, f.In.Cluster.Machine(r.Machine)).Admitted() {
		return nil
	}
	endRollout(f.Next, r)
	return f.start(changed, staged)
}

// overtaking returns the rollout of a live change that has started beside flights that reboot, or nil.
func (f *roller) overtaking() *clusterstate.RolloutState {
	var live []*clusterstate.RolloutState
	flights := core.Rollouts(f.Next)
	for _, flight := range flights {
		if flight.Rollback != nil {
			return nil
		}
		if !rebooting(flight.Rollout) {
			live = append(live, flight.Rollout)
		}
	}
	if len(live) != 1 || len(flights) == 1 {
		return nil
	}
	r := live[0]
	switch phaseOf(r) {
	case sendingTry, trying, confirming, settling:
		return r
	case awaitingRetry:
		if admit.Returns(f.Decision, r.Machine) && !f.In.Seen[r.Machine].Config.NeedsReboot {
			return r
		}
	}
	return nil
}

// reportOvertaken sets the status of a flight that rests until a return has finished.
func (f *roller) reportOvertaken(flight clusterstate.Flight, by *clusterstate.RolloutState) {
	rests := core.Verdictf("RollingOut", "the config change of %s continues once %s has its previous config", flight.Machine(), by.Machine)
	f.verdicts[flight.Machine()] = cmp.Or(core.Stopped(flight), rests)
}
