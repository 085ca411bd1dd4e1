package converge

import (
	"cmp"
	"slices"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/reconcile/engine/activity"
	"ichor.maesh.dev/reconcile/engine/admit"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/health"
)

// verifyTry confirms a tried config once the machine is healthy with it. Talos rolls back a config
// that is not confirmed in time.
func (f *roller) verifyTry(m *schema.TalosMachine, r *clusterstate.RolloutState, seen core.Seen, tried core.Wait) *core.Action {
	name := m.Metadata.Name
	if memory := f.Next.Machines[name]; memory.ConfigSentTo != "" && memory.LastReconciled.IsZero() && core.NodeIsNew(r, seen) {
		r.WasReady, r.Failing = false, []string{health.Node} // A new cluster may not have its CNI yet.
	}
	why, caused := core.Unhealthy(f.In, f.Next, name), newProblems(r, seen)
	if !core.Bootstrapped(f.Next) { // The try may have begun before Talos listed etcd, which cannot run yet.
		caused = slices.DeleteFunc(caused, func(p health.Problem) bool { return p.Component == health.Etcd })
	}
	// Without a quorum, etcd fails before and after the try. Only its process shows the difference.
	stoppedEtcd := r.RestartsEtcd && etcdIsDown(f.In, seen) && !slices.Contains(r.Failing, etcdDown.Key())
	if stoppedEtcd && !r.WasReady && len(caused) == 0 {
		caused = health.Problems{etcdDown}
	}
	stillFails := !r.WasReady && len(caused) == 0 && !core.RunsReady(seen) && tried.Age >= tried.Limit/2
	noWorse := stillFails && f.awaitsCluster(m, seen)
	if r.RestartsEtcd && f.Etcd.Holds(name) && !f.Etcd.Joined[name] {
		why = cmp.Or(why, "its etcd member has not caught up")
		noWorse = false // The others have a quorum, so only the member itself can be at fault.
	}
	lost, blame := core.LostCheck(f.In, r)
	if lost == "" && (why == "" || noWorse) {
		if f.Queued(activity.Rollout) != diag.None || admit.HeldByAlarm(f.Decision, name) {
			return nil
		}
		return configAction(f.In, core.ActConfirm, name, seen)
	}
	otherwiseHealthy := why == "" || core.AwaitsLease(f.In, f.Next, name)
	why = cmp.Or(why, lost)
	switch {
	case r.LockedOut:
	case len(caused) <= 1 && core.LocksOut(f.In, name): // Other problems would be named too.
		BlameTry(f.Next, name)
	case len(caused) > 0:
		r.Cause = diag.New(caused.String())
	case stillFails && !noWorse:
		r.Cause = diag.Newf("the machine was not healthy before it either, and needs a repair (%s)", why)
	case blame:
		r.Cause = diag.New(lost)
	case lost != "" && otherwiseHealthy:
		r.Cause = diag.None // The try is repeated, with the checks that pass then.
	}
	// A member that restarts reports no alarm, which may be why its API server crashes.
	mayHideAlarm := r.RestartsEtcd && !f.Etcd.Joined[name]
	brokeAPIServer := apiServerCrashes(r, seen) && !mayHideAlarm
	brokeEtcd := etcdCrashes(r, seen) && tried.Age >= f.In.Timing.Quiet
	// If From was only staged, or was edited by hand, leave the rollback to Talos.
	crashes := brokeAPIServer || brokeEtcd
	if crashes && r.From == f.Next.Machines[name].ConfigDigest && startRollback(f.Next, r, r.Cause) {
		return nil
	}
	f.verdicts[name] = core.Verdictf("RollingOut", "%s is trying a new config: %s; it rolls back unless it is healthy within %s", name, why, tried.Limit)
	return nil
}

// awaitsCluster reports whether a machine cannot be healthy before the rest of the cluster works. The
// change may be what the cluster needs, such as its CNI or the repair of its quorum.
func (f *roller) awaitsCluster(m *schema.TalosMachine, seen core.Seen) bool {
	if seen.Refused != "" {
		return false
	}
	if !f.Etcd.Known || f.Etcd.ReadOnly() || core.IsControlPlane(m) && !f.Etcd.Joined[m.Metadata.Name] {
		return true
	}
	return !slices.ContainsFunc(core.Problems(seen), func(p health.Problem) bool { return p.Component != health.Node })
}

// BlameTry records that a machine refuses new connections while it tries a config, as behind a
// firewall that keeps established ones. If the try then expires, it is not repeated.
func BlameTry(s *clusterstate.State, machine string) {
	if r := s.FlightOf(machine).Rollout; r != nil && r.Phase == clusterstate.PhaseTried {
		r.LockedOut = true
		r.Cause = diag.New(core.NoNewConnection)
	}
}

// problemKeys lists a machine's problems in the form of RolloutState.Failing.
func problemKeys(seen core.Seen) (keys []string) {
	for _, p := range core.Problems(seen) {
		keys = append(keys, p.Key())
	}
	return keys
}

// newProblems returns the problems that the machine did not have before the change. A component
// that the change reconfigured always counts.
func newProblems(r *clusterstate.RolloutState, seen core.Seen) health.Problems {
	return slices.DeleteFunc(core.Problems(seen), func(p health.Problem) bool {
		return slices.Contains(r.Failing, p.Key())
	})
}

// apiServerCrashes reports a failure that is not worth waiting out. Other components do not
// qualify: they exit whenever their API server restarts.
func apiServerCrashes(r *clusterstate.RolloutState, seen core.Seen) bool {
	return r.WasReady && slices.ContainsFunc(core.Problems(seen), func(p health.Problem) bool {
		return p.Component == health.APIServer && p.CrashLoop
	})
}

// etcdCrashes reports whether etcd worked before the try, and does not start with the new settings.
func etcdCrashes(r *clusterstate.RolloutState, seen core.Seen) bool {
	return r.WasReady && r.RestartsEtcd && (seen.Etcd.CrashLooping() || seen.Etcd.Service == "Failed")
}

var etcdDown = health.Problem{Component: health.Etcd + "/process", Message: "etcd does not keep running"}

// etcdIsDown reports whether a machine has no etcd process that lasts, although it should have one.
func etcdIsDown(in *core.Input, seen core.Seen) bool {
	service, _ := talos.ServiceNamed(seen.Services, health.Etcd)
	if service.State != "Running" {
		return seen.Etcd.CrashLooping() || seen.Etcd.Data == fact.Yes
	}
	age := in.Now.Sub(service.Started) // An etcd that crashes runs for a moment after each start.
	return age >= 0 && age < in.Timing.Quiet
}

// recovered reports whether the rollout may leave a machine that has its new config.
func recovered(in *core.Input, next *clusterstate.State, r *clusterstate.RolloutState, seen core.Seen) bool {
	if r.WasReady || rollsBack(next, r.Machine) {
		return core.Unhealthy(in, next, r.Machine) == ""
	}
	return core.StaysUp(seen.Stage) && seen.Refused == ""
}
