package ui

import (
	"cmp"

	"ichor.maesh.dev/problem/reason"
	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/statefile/clusterstate"
)

// tone is how much attention a status needs. Its String is a CSS class.
type tone int

const (
	toneOK tone = iota
	toneIdle
	toneBusy
	toneWarn
	toneBad
)

func (t tone) String() string { return [...]string{"ok", "idle", "busy", "warn", "bad"}[t] }

// badge is a reason or phase, spelled as in the API and the manual.
type badge struct {
	Text string
	Tone tone
}

var severityTones = map[reason.Severity]tone{
	reason.None: toneIdle, reason.Progress: toneBusy, reason.Notice: toneWarn, reason.Warning: toneWarn, reason.Fault: toneBad, reason.Critical: toneBad,
}

// badgeOf returns the badge of a cluster, machine or backup.
func badgeOf(kind reason.Kind, ready bool, name string) badge {
	b := badge{cmp.Or(name, "Unknown"), toneOK}
	switch {
	case ready:
	case b.Text == "Unknown": // Any kind of status can be stale.
		b.Tone = toneWarn
	default:
		b.Tone = severityTones[kind.Of(name).Severity]
	}
	return b
}

// problemBadge returns the badge of a problem.
func problemBadge(p status.Problem) badge { return badge{p.Reason, severityTones[p.Severity]} }

// verdictBadge has the word of the status's JSON. Its tone also tells whether a person has something to do.
func verdictBadge(c *status.ClusterStatus) badge {
	b := badge{string(c.Verdict.Status), toneOK}
	switch {
	case c.Verdict.Status == status.VerdictFault:
		b.Tone = toneBad
	case c.NeedsAttention():
		b.Tone = toneWarn
	case c.Verdict.Status == status.VerdictPending:
		b.Tone = toneBusy
	}
	return b
}

func healthBadge(c *status.ClusterStatus) badge {
	tones := map[string]tone{reason.HealthHealthy: toneOK, reason.HealthProgressing: toneBusy, reason.HealthSuspended: toneWarn, reason.HealthDegraded: toneBad}
	if t, known := tones[c.Health.Status]; known {
		return badge{c.Health.Status, t}
	}
	return badge{"Unknown", toneWarn}
}

func syncBadge(c *status.ClusterStatus) badge {
	if c.Checkout != nil && c.Sync.Result != clusterstate.ResultFailure {
		return badge{"OutOfSync", toneWarn}
	}
	switch c.Sync.Result {
	case clusterstate.ResultSuccess:
		return badge{"Synced", toneOK}
	case clusterstate.ResultObserved:
		return badge{"Observed", toneIdle}
	case clusterstate.ResultFailure:
		return badge{"Failed", toneBad}
	case "unknown":
		return badge{"Unknown", toneWarn}
	}
	return badge{"Pending", toneBusy}
}

// phaseBadge returns the badge of an operation.
func phaseBadge(phase string) badge {
	b := badge{cmp.Or(phase, "Unknown"), toneBad}
	switch clusterstate.OperationPhase(phase) {
	case clusterstate.OperationCompleted:
		b.Tone = toneOK
	case clusterstate.OperationCancelled, clusterstate.OperationSkipped:
		b.Tone = toneIdle
	case clusterstate.OperationPending, clusterstate.OperationRunning:
		b.Tone = toneBusy
	case "", clusterstate.OperationPaused, clusterstate.OperationShutDown:
		b.Tone = toneWarn
	}
	return b
}

func ended(op status.OperationStatus) bool { return clusterstate.OperationPhase(op.Phase).Over() }

func paused(op status.OperationStatus) bool { return op.Phase == string(clusterstate.OperationPaused) }
