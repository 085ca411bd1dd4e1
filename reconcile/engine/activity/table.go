package activity

import (
	"cmp"
	"slices"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos/bundles"
)

// Effect is what an activity does to work that it does not admit.
type Effect int

const (
	// Holds keeps work waiting until the activity ends, which may need an operator.
	Holds Effect = iota
	// Queues keeps work waiting for its turn, usually at the cluster lock.
	Queues
	// Stops pauses an operation when its turn comes.
	Stops
)

// Conflict is an activity that does not admit some work. The zero value means that there is none.
type Conflict struct {
	// Activity is its name, such as "the CA rotation", and Why the status of the work.
	Activity string
	Why      diag.Message
	// Operation is the one that must end first, if any.
	Operation *clusterstate.OperationState
	// holder is the holder of the cluster lock, if that is the conflict.
	holder string
}

// row is an activity in one condition. find returns the zero Conflict unless the cluster is in it.
type row struct {
	activity string
	find     func(*clusterstate.State) Conflict
	admits   func(Work) bool
	effect   Effect
	// onlyPending exempts started operations, so that two paused ones cannot hold each other.
	onlyPending bool
}

var (
	caRotation      = Of(schema.OperationCARotation, "")
	nodeUpgrade     = Of(schema.OperationNode, schema.ActionUpgrade)
	signedBackup    = Of(schema.OperationEtcdBackup, "")
	clusterShutdown = Of(schema.OperationShutdown, "")
	// duringRotation repairs what stopped a rotation, or continues it. None of it sends a config. A
	// shutdown is safe in every phase, because the stored configs of any two machines trust each other.
	duringRotation = []Work{Bootstrap, Join, Upkeep, caRotation, Of(schema.OperationEtcdRestore, ""), clusterShutdown,
		Of(schema.OperationNode, schema.ActionReboot), Of(schema.OperationNode, schema.ActionRemove), Of(schema.OperationNode, schema.ActionRestartService),
		Of(schema.OperationNode, schema.ActionEtcdDefrag), Of(schema.OperationNode, schema.ActionEtcdDisarm), Of(schema.OperationNode, schema.ActionEtcdRejoin)}
)

// table is searched in order. testdata/table.txt shows the result for every pair. Scheduled backups
// have no column, because they wait only for etcd and their store.
var table = []row{
	{activity: "the cluster shutdown", find: stoppingMachines, admits: only()},
	// The state may not show yet that the cluster is back, so these two check that themselves.
	{activity: "the cluster shutdown", find: shuttingDown, admits: only(signedBackup, clusterShutdown)},
	{activity: "the restore", find: restoring, admits: only()},
	{activity: "the CA rotation", find: rotating, admits: func(w Work) bool { return slices.Contains(duringRotation, w) || !w.NeedsLock() && w != FirstConfig }},
	{activity: "the paused operation", find: pausedHalfway, admits: func(w Work) bool { return !w.signed() || !w.NeedsLock() || w == clusterShutdown }, onlyPending: true},

	{activity: "the lock's holder", find: locked, admits: func(w Work) bool { return !w.NeedsLock() }, effect: Queues},
	{activity: "the rollout", find: changingMachine, admits: func(w Work) bool { return !w.NeedsLock() || only(Bootstrap, Join, Rollout, Upkeep)(w) }, effect: Queues},
	// A tried config reverts unless it is confirmed soon.
	{activity: "the rollout", find: tryingConfig, admits: allBut(LostConfig, FirstConfig), effect: Queues},
	{activity: "the rollout", find: anyRollout, admits: allBut(KubeProxy, Defragment), effect: Queues},
	{activity: "the operation", find: anyOperation, admits: allBut(Defragment), effect: Queues},
	// A defragmentation would block until a snapshot of the same member has finished.
	{activity: "the backup", find: takingSnapshot, admits: allBut(Defragment), effect: Queues},

	{activity: "the upgrade", find: upgrading, admits: allBut(caRotation), effect: Stops},
	{activity: "the rollout", find: rolloutLeft, admits: allBut(caRotation), effect: Stops},
}

func only(works ...Work) func(Work) bool {
	return func(w Work) bool { return slices.Contains(works, w) }
}

func allBut(works ...Work) func(Work) bool {
	return func(w Work) bool { return !slices.Contains(works, w) }
}

// Check returns the first activity that has the effect on the work. self is the operation that
// does the work, or nil. Nothing conflicts with itself.
func Check(s *clusterstate.State, effect Effect, w Work, self *clusterstate.OperationState) Conflict {
	for _, r := range table {
		if r.effect != effect || r.admits(w) || r.onlyPending && self != nil && self.Phase != clusterstate.OperationPending {
			continue
		}
		c := r.find(s)
		isOwn := self != nil && c.Operation == self || c.holder == w.Holder()
		if c.Why != diag.None && !isOwn {
			c.Activity = r.activity
			return c
		}
	}
	return Conflict{}
}

// Held reports whether an activity holds the agent's own work.
func Held(s *clusterstate.State, w Work) bool { return Check(s, Holds, w, nil).Why != diag.None }

// Exclusive returns the operation during which the agent changes nothing else, or nil.
func Exclusive(s *clusterstate.State) *clusterstate.OperationState {
	return Check(s, Holds, Join, nil).Operation
}

func conflict(op *clusterstate.OperationState, format string, args ...any) Conflict {
	return Conflict{Why: diag.Newf(format, args...), Operation: op}
}

// shuttingDown does not depend on the lock, which a shutdown releases while the cluster is off.
func shuttingDown(s *clusterstate.State) Conflict { return awaitShutdown(core.ShuttingDown(s)) }

// stoppingMachines is a shutdown that neither rests nor is paused.
func stoppingMachines(s *clusterstate.State) Conflict {
	op := core.FindOperation(s, func(op *clusterstate.OperationState) bool {
		return core.IsClusterShutdown(op) && op.Phase == clusterstate.OperationRunning
	})
	return awaitShutdown(op)
}

func awaitShutdown(op *clusterstate.OperationState) Conflict {
	if op == nil {
		return Conflict{}
	}
	return conflict(op, "waiting for the cluster shutdown %s to complete or be cancelled", op.Name)
}

func restoring(s *clusterstate.State) Conflict {
	switch op := core.Restoring(s); {
	case op == nil:
		return Conflict{}
	case op.Phase == clusterstate.OperationPaused:
		return conflict(op, "waiting for restore %s, which is paused", op.Name).With(core.Resume(op))
	default:
		return conflict(op, "waiting for restore %s", op.Name)
	}
}

// rotating is any unfinished rotation. While one advances it also has the lock, so what this row
// admits starts only if the rotation is paused, stalled or has no operation.
func rotating(s *clusterstate.State) Conflict {
	if s.Rotation == nil {
		return Conflict{}
	}
	return conflict(nil, "the rotation of the %s CA must finish first", bundles.RotationOf(s.Rotation).Authority.Title())
}

// pausedHalfway is an operation that paused after it changed a machine. A rotation has its own row.
// A failed upgrade has its own guards, and its remedy is another operation.
func pausedHalfway(s *clusterstate.State) Conflict {
	for _, op := range s.Operations {
		if w := Of(op.Kind, op.Action); op.Phase == clusterstate.OperationPaused && !op.Unchanged && Disruptive(op) && w != caRotation && w != nodeUpgrade {
			return conflict(op, "waiting for %s, which is paused (%s)", op.Name, op.Failure.Bare()).
				With(core.Cancel(op).As("cancel it"), core.Resume(op).As("resume it"))
		}
	}
	return Conflict{}
}

func locked(s *clusterstate.State) Conflict {
	if s.Lock == nil {
		return Conflict{}
	}
	holder, op := s.Lock.Holder, core.LockOwner(s)
	if op != nil {
		holder = "operation " + op.Name
	}
	c := conflict(op, "waiting for the cluster lock, which is held by %s (%s)", holder, s.Lock.Reason)
	c.holder = s.Lock.Holder
	return c
}

func changingMachine(s *clusterstate.State) Conflict {
	if r := core.FindRollout(s, core.Advances); r != nil {
		return conflict(nil, "waiting for the config change on %s to finish", r.Machine)
	}
	return Conflict{}
}

func tryingConfig(s *clusterstate.State) Conflict {
	for _, f := range s.Flights {
		if r := f.Rollout; r != nil && r.Stopped == diag.None && (r.Phase == clusterstate.PhaseTry || r.Phase == clusterstate.PhaseTried) {
			return conflict(nil, "waiting for the config change on %s to finish", r.Machine)
		}
	}
	return Conflict{}
}

// Trying reports whether a machine tries a config that has to be confirmed.
func Trying(s *clusterstate.State) bool { return tryingConfig(s).Why != diag.None }

// anyRollout includes one that is stopped or waits to retry.
func anyRollout(s *clusterstate.State) Conflict {
	if len(core.Rollouts(s)) == 0 {
		return Conflict{}
	}
	return conflict(nil, "a config change is rolling out")
}

func anyOperation(s *clusterstate.State) Conflict {
	if op := core.FindOperation(s, func(op *clusterstate.OperationState) bool { return !op.Phase.Over() }); op != nil {
		return conflict(op, "operation %s has not finished", op.Name)
	}
	return Conflict{}
}

func takingSnapshot(s *clusterstate.State) Conflict {
	for _, b := range s.Backups {
		if b.Attempt != nil {
			return conflict(nil, "a backup is taking a snapshot")
		}
	}
	return Conflict{}
}

// upgrading and rolloutLeft keep a rotation from starting, but not from being continued.
func upgrading(s *clusterstate.State) Conflict {
	if u := cmp.Or(s.Upgrade, &clusterstate.Upgrade{}); s.Rotation != nil || !u.Active && len(core.Upgrades(s)) == 0 {
		return Conflict{}
	}
	return conflict(nil, "an upgrade is in progress").With(remedy.Do("wait until it has finished"), remedy.Edit("revert it"))
}

// rolloutLeft is a change that will not have finished when an operation gets its turn.
func rolloutLeft(s *clusterstate.State) Conflict {
	left := core.Rollouts(s) // These include a machine between two steps of its rollback.
	finishesFirst := changingMachine(s).Why != diag.None && !core.IsOperationLock(s.Lock)
	if s.Rotation != nil || len(left) == 0 || finishesFirst {
		return Conflict{}
	}
	return conflict(nil, "a config change on %s has not finished", left[0].Machine()).With(remedy.Revert, remedy.Correct)
}

// With adds remedies to the message.
func (c Conflict) With(remedies ...remedy.Remedy) Conflict {
	c.Why = c.Why.With(remedies...)
	return c
}
