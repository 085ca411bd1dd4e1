package keeper

import (
	"slices"
	"time"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
)

// How often a destination is looked at: when all is well, while a restore's marker stands there, and after it could not be looked at.
const (
	lookEvery       = time.Hour
	lookAtMarker    = time.Minute
	lookAfterFailed = 5 * time.Minute
)

// replaceEvery limits the snapshots for a destination that loses each one.
const replaceEvery = 5 * time.Minute

// order is what a TalosEtcdBackup asks for.
type order struct {
	Schedule  backup.Schedule
	Suspended bool
	Retention backup.Retention
	Drill     backup.Schedule
}

// readOrder reads a document.
func readOrder(b *schema.TalosEtcdBackup) (order, error) {
	var o order
	var err error
	if o.Schedule, err = backup.ParseSchedule(b.Spec.Cron()); err != nil {
		return o, err
	}
	if o.Drill, err = backup.ParseSchedule(b.Spec.DrillCron()); err != nil {
		return o, err
	}
	o.Suspended = b.Spec.Suspend
	o.Retention.Last, o.Retention.Daily, o.Retention.Weekly = b.Spec.Kept()
	return o, nil
}

// step is one thing to do.
type step string

// The steps, in the order in which they come when several are due.
const (
	// stepFinish ends what a process that died left open.
	stepFinish step = "finish"
	// stepIgnore notes that a request is not acted on.
	stepIgnore step = "ignore"
	// stepLook looks at what the destination holds.
	stepLook step = "look"
	// stepAttempt takes a snapshot and stores it.
	stepAttempt step = "attempt"
	// stepPrune deletes what the retention lets go.
	stepPrune step = "prune"
	// stepDrill restores the newest snapshot into a throw-away etcd.
	stepDrill step = "drill"
)

// facts are what a decision rests on.
type facts struct {
	Order order
	// Held says that nothing may be done at the moment.
	Held bool
	// Memory is what the state remembers.
	Memory clusterstate.BackupState
	// Now is never behind the latest time in the state.
	Now time.Time
	// Looked is when this process last looked at the destination; zero: never. LookFailed says that it could not, Marker that a restore's
	// marker was there.
	Looked             time.Time
	LookFailed, Marker bool
	// FinishAt is when the destination may be asked again about what was left open.
	FinishAt time.Time
	// Restored is when the last restore ended. It is only compared for equality: another clock stamped it.
	Restored time.Time
	// Reconfigured is set if the destination or its credentials changed since the last attempt.
	Reconfigured bool
	// OverRetention is set if the destination holds more than a retention that was not pruned for yet.
	// Freed is set if snapshots were deleted since the last attempt.
	OverRetention, Freed bool
	// Replaced is when this process last began to replace a snapshot that was lost.
	Replaced time.Time
}

// decision is the step to do now; none: the time at which to decide again, zero if only a change can bring one.
type decision struct {
	Step step
	// Request says that an attempt is the one that was asked for.
	Request bool
	Next    time.Time
}

// decide says what is due.
func decide(f facts) decision {
	m := f.Memory
	open := m.Request != nil && m.Request.Started.IsZero() && m.Request.Done.IsZero()
	switch {
	case f.Held:
		return decision{}
	case m.Attempt != nil || m.Drilling != "":
		return f.at(f.FinishAt, stepFinish)
	case f.Order.Suspended && open:
		return decision{Step: stepIgnore}
	case f.Looked.IsZero():
		return decision{Step: stepLook}
	case f.Marker:
		return f.at(f.Looked.Add(lookAtMarker), stepLook)
	case f.OverRetention && !f.LookFailed && !f.Order.Suspended: // It comes first, because the volume may be full.
		return decision{Step: stepPrune}
	case open:
		return decision{Step: stepAttempt, Request: true}
	}
	look := f.at(f.nextLook(), stepLook)
	if f.Order.Suspended {
		return look
	}
	if !f.Restored.Equal(m.AfterRestore) || m.LastError != diag.None && (f.Reconfigured || f.Freed || f.returned()) {
		return decision{Step: stepAttempt}
	}
	all := []decision{f.at(f.attemptDue(), stepAttempt)}
	if m.LastSuccess.After(m.LastPrune) && !f.LookFailed {
		all = append(all, decision{Step: stepPrune})
	}
	all = append(all, look)
	if drillable(m) && !f.LookFailed {
		all = append(all, f.at(f.Order.Drill.Due(backup.History{LastAttempt: m.LastDrillAttempt, Failed: m.DrillProblem != diag.None}), stepDrill))
	}
	return first(all, f.staleAt())
}

// attemptDue returns when the next snapshot is due. The schedule counts from the last attempt only if
// that failed, and otherwise from the newest snapshot that the destination still has.
func (f facts) attemptDue() time.Time {
	m := f.Memory
	if !lostNewest(m) {
		return f.Order.Schedule.Due(backup.History{LastAttempt: m.LastAttempt, Failed: m.LastError != diag.None})
	}
	due := f.Order.Schedule.Due(backup.History{LastAttempt: m.LastSuccess})
	if earliest := f.Replaced.Add(replaceEvery); !f.Replaced.IsZero() && due.Before(earliest) {
		return earliest
	}
	return due
}

// timeForDrill returns how long a drill that starts now may take. No snapshot is taken meanwhile.
func (f facts) timeForDrill() time.Duration {
	return f.attemptDue().Add(drillOverrun).Sub(f.Now).Round(time.Second)
}

// lostNewest reports whether the last attempt stored a snapshot that is no longer usable.
func lostNewest(m clusterstate.BackupState) bool {
	return m.LastError == diag.None && m.LastSuccess.Before(m.LastAttempt.Truncate(time.Second))
}

// returned reports whether the destination was listed since an attempt could not use it.
func (f facts) returned() bool {
	unusable := f.Memory.LastReason == reasonDirectoryMissing || f.Memory.LastReason == "DestinationUnusable"
	return unusable && !f.LookFailed && f.Looked.After(f.Memory.LastAttempt)
}

// at is a step that is due at a time.
func (f facts) at(due time.Time, step step) decision {
	if f.Now.Before(due) {
		return decision{Next: due}
	}
	return decision{Step: step}
}

func (f facts) nextLook() time.Time {
	if f.LookFailed {
		return f.Looked.Add(lookAfterFailed)
	}
	return f.Looked.Add(lookEvery)
}

// staleAt is when the newest success will be too old, if that is still to come: then there is something to say, though nothing to do.
func (f facts) staleAt() time.Time {
	if f.Memory.LastSuccess.IsZero() {
		return time.Time{}
	}
	if at := f.Order.Schedule.StaleAt(f.Memory.LastSuccess); f.Now.Before(at) {
		return at
	}
	return time.Time{}
}

// first gives the first step that is due, else the earliest time at which something will be.
func first(all []decision, also time.Time) decision {
	next := also
	for _, d := range all {
		if d.Step != "" {
			return d
		}
		if !d.Next.IsZero() && (next.IsZero() || d.Next.Before(next)) {
			next = d.Next
		}
	}
	return decision{Next: next}
}

// drillable says whether there is a snapshot that can be drilled.
func drillable(m clusterstate.BackupState) bool {
	return slices.ContainsFunc(m.Available(), func(s clusterstate.BackupSnapshot) bool { return !s.PreRestore })
}
