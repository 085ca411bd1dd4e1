package status

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/problem/reason"
	"ichor.maesh.dev/statefile/clusterstate"
)

// Verdict says whether all is well with a cluster. Exit codes, text, metrics and pages show it, and judge nothing themselves.
type Verdict struct {
	Status VerdictStatus `json:"status"`
	// Reason and Message name the worst fault, or else the work. They are empty if all is well.
	Reason  string `json:"reason,omitempty"`
	Message string `json:"message,omitempty"`
	// NeedsPerson is set if waiting is known not to help.
	NeedsPerson bool `json:"needsPerson,omitempty"`
	// NotBefore is the earliest time at which a freeze, a window or a soak lets the work continue, or zero.
	NotBefore time.Time `json:"notBefore,omitzero"`
}

// VerdictStatus is the class of a Verdict.
type VerdictStatus string

// The verdicts.
const (
	// VerdictOK means that nothing is broken and no work is left. There may be warnings, which can wait.
	VerdictOK VerdictStatus = "ok"
	// VerdictPending means that nothing is broken, and work is under way or waits.
	VerdictPending VerdictStatus = "pending"
	// VerdictFault means that something is broken, or that Ichor cannot tell.
	VerdictFault VerdictStatus = "fault"
)

// verdicts lists them from best to worst.
var verdicts = []VerdictStatus{VerdictOK, VerdictPending, VerdictFault}

// Worse returns the worse of two verdicts.
func (v VerdictStatus) Worse(other VerdictStatus) VerdictStatus {
	if slices.Index(verdicts, other) > slices.Index(verdicts, v) {
		return other
	}
	return v
}

// Verdict returns the worst verdict of the clusters.
func (s *Status) Verdict() VerdictStatus {
	worst := VerdictOK
	for _, c := range s.Clusters {
		worst = worst.Worse(c.Verdict.Status)
	}
	return worst
}

// NeedsAttention reports whether a person has something to do, now or later.
func (c *ClusterStatus) NeedsAttention() bool {
	return c.Verdict.Status == VerdictFault || c.Verdict.NeedsPerson || len(c.Problems) > 0
}

// Fault returns the problem that explains the worst fault, or nil if there is none.
func (c *ClusterStatus) Fault() *Problem {
	if len(c.Problems) == 0 || c.Problems[0].Severity < reason.Fault {
		return nil
	}
	return new(c.RootOf(c.Problems[0]))
}

// verdict needs the problems and the sync.
func (c *ClusterStatus) verdict() Verdict {
	if p := c.Fault(); p != nil {
		return Verdict{Status: VerdictFault, Reason: p.Reason, Message: p.Title, NeedsPerson: c.faultNeedsPerson(*p)}
	}
	if c.Reason == "NoCluster" {
		return Verdict{Status: VerdictOK} // A retired cluster keeps its state.
	}
	why, message := c.remainingWork()
	if why == "" {
		return Verdict{Status: VerdictOK}
	}
	v := Verdict{Status: VerdictPending, Reason: why, Message: message}
	switch {
	case c.Reason == "Paused":
		v.NeedsPerson = true
	case c.standstill == nil, c.operationMayHelp():
	case c.standstill.Until.IsZero():
		v.NeedsPerson = true
	default:
		v.NotBefore = c.standstill.Until
	}
	return v
}

// faultNeedsPerson is false while machines are down, because they may return by themselves.
func (c *ClusterStatus) faultNeedsPerson(p Problem) bool {
	if c.operationMayHelp() {
		return false
	}
	if p.Kind == KindChange || p.Kind == KindOperation {
		return true
	}
	if p.Kind == KindBackup {
		return c.Ready && reason.Backup.Of(p.Reason).Is(reason.NeedsOperator)
	}
	info := reason.Lookup(p.Reason)
	return info.Is(reason.NeedsOperator) && (c.Ready || info.Is(reason.StopsAgent))
}

// operationMayHelp reports whether an operation runs, or has yet to be seen. A person may have acted with it.
func (c *ClusterStatus) operationMayHelp() bool {
	return slices.ContainsFunc(c.Operations, func(op OperationStatus) bool {
		phase := clusterstate.OperationPhase(op.Phase)
		if phase == clusterstate.OperationRunning {
			return !c.unattended()
		}
		return !phase.Over() && op.FirstSeen == ""
	})
}

// remainingWork returns the reason and the description of work that is under way or waits. Both are empty if there is none.
func (c *ClusterStatus) remainingWork() (why, message string) {
	if !c.Ready {
		return cmp.Or(c.Sync.WaitingFor, c.Reason, reasonUnknown), c.Awaited()
	}
	if c.Sync.Undecided() {
		cause, _ := c.messageOf(c.Sync.WaitingFor)
		return cmp.Or(c.Sync.WaitingFor, c.Reason), cmp.Or(display.Cause(cause), c.Sync.Message)
	}
	if op := xslices.Find(c.Operations, func(op OperationStatus) bool { return !clusterstate.OperationPhase(op.Phase).Over() }); op != nil {
		return "Operating", fmt.Sprintf("operation %s is %s", op.Name, strings.ToLower(op.Phase))
	}
	if c.Waiting != nil {
		return "InProgress", fmt.Sprintf("waiting for %s on %s", c.Waiting.Action, c.Waiting.Machine)
	}
	if c.uncordonPending {
		return "InProgress", "an uncordon is pending"
	}
	if b := xslices.Find(c.Backups, BackupStatus.awaitsFirstSnapshot); b != nil {
		return b.Reason, fmt.Sprintf("backup %s: %s", b.Name, b.Message)
	}
	if c.Checkout != nil && c.Checkout.Due {
		return "ChangePending", c.Checkout.Message
	}
	return "", ""
}

// AwaitsSnapshot reports whether a backup has yet to store its first snapshot.
func (c *ClusterStatus) AwaitsSnapshot() bool {
	return slices.ContainsFunc(c.Backups, BackupStatus.awaitsFirstSnapshot)
}

func (b BackupStatus) awaitsFirstSnapshot() bool {
	return b.Available() == 0 && b.Reason != "Suspended"
}

// Findings has a line for each problem and, unless all is well, for each machine and backup that is not Ready.
func (c *ClusterStatus) Findings() (lines []string) {
	lines = xslices.Map(c.Roots(), func(p Problem) string { return fmt.Sprintf("%s: %s: %s", c.Name, p.Title, p.Cause) })
	switch {
	case c.Verdict.Status == VerdictOK:
		return lines
	case !c.Ready: // Its message has the remedies.
		lines = append(lines, fmt.Sprintf("%s: %s: %s", c.Name, c.Reason, c.Message))
	case c.Verdict.Status == VerdictPending:
		lines = append(lines, fmt.Sprintf("%s: %s: %s", c.Name, c.Verdict.Reason, c.Verdict.Message))
	}
	for _, group := range c.NotReadyGroups() {
		lines = append(lines, fmt.Sprintf("%s: %s", c.Name, group))
	}
	for _, b := range c.Backups {
		if !b.Ready {
			lines = append(lines, fmt.Sprintf("%s: backup %s: %s: %s", c.Name, b.Name, b.Reason, b.Message))
		}
	}
	return lines
}
