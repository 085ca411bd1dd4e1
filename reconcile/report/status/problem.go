package status

import (
	"cmp"
	"slices"
	"time"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/reason"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/clusterstate"
)

// Problem is one thing that is wrong with a cluster.
type Problem struct {
	// ID is unique in the cluster, and stays the same while the problem lasts.
	ID   string      `json:"id"`
	Kind ProblemKind `json:"kind"`
	// Severity is warning, fault or critical.
	Severity reason.Severity `json:"severity"`
	// Degrades is set if the problem makes the cluster Degraded.
	Degrades bool   `json:"degrades,omitempty"`
	Reason   string `json:"reason"`
	// Title is a short description, and Cause has the observed details.
	Title string `json:"title"`
	Cause string `json:"cause"`
	// Remedies are alternatives, with the preferred one first. Remedy has them on one line.
	Remedy   string          `json:"remedy"`
	Remedies []remedy.Remedy `json:"remedies"`
	Subject  Subject         `json:"subject"`
	// FollowsFrom is the ID of the problem that explains this one, or "".
	FollowsFrom string `json:"followsFrom,omitempty"`
	// Since is when the problem started, or "" if that is not known.
	Since    string   `json:"since"`
	Machines []string `json:"machines,omitempty"`
	// Deadline is when the wait that the problem describes times out, or "".
	Deadline string `json:"deadline,omitempty"`
	// AtDeadline says what happens then, or is "".
	AtDeadline string `json:"atDeadline,omitempty"`
	// Workloads are the first few that a hold is about, the one with the most failing pods first.
	Workloads []clusterstate.FailingWorkload `json:"workloads,omitempty"`
	// Changed has the settings of the suspected commits, or is nil.
	Changed *statefile.ChangedSettings `json:"changed,omitempty"`
	// Occurrence changes if the problem happens again before it has been resolved.
	Occurrence string `json:"-"`

	// message is what the agent reported, without the remedies of its reason.
	message diag.Message
}

// TimeLeft returns the whole seconds until the deadline, or zero if there is none or it has passed.
func (p Problem) TimeLeft(now time.Time) time.Duration {
	return max(0, ParseTime(p.Deadline).Sub(now).Truncate(time.Second))
}

// Subject is what has a problem. If several machines have it, this is the one that its cause describes.
type Subject struct {
	Kind string `json:"kind"`
	Name string `json:"name"`
}

// The kinds of subject.
const (
	SubjectCluster   = "cluster"
	SubjectMachine   = "machine"
	SubjectOperation = "operation"
	SubjectBackup    = "backup"
	SubjectCommit    = "commit"
)

// ProblemKind is the part of a cluster that has a problem.
type ProblemKind string

// The kinds of problem.
const (
	KindEtcd        ProblemKind = "etcd"        // etcd has no quorum, is split or refuses writes
	KindMachine     ProblemKind = "machine"     // a machine is down
	KindChange      ProblemKind = "change"      // a commit is refused, or cannot take effect
	KindOperation   ProblemKind = "operation"   // an operation is paused
	KindBackup      ProblemKind = "backup"      // snapshots or drills fail
	KindCertificate ProblemKind = "certificate" // a CA expires
	KindAgent       ProblemKind = "agent"       // the agent cannot do its work
	KindOther       ProblemKind = "other"
)

// kindOrder breaks ties in severity, so that a cause precedes its effects.
var kindOrder = []ProblemKind{KindEtcd, KindAgent, KindMachine, KindChange, KindOperation, KindBackup, KindCertificate, KindOther}

// CompareProblems orders problems from worst to least.
func CompareProblems(a, b Problem) int {
	mild := func(p Problem) int {
		if p.Degrades {
			return 0
		}
		return 1
	}
	return cmp.Or(cmp.Compare(b.Severity, a.Severity), cmp.Compare(mild(a), mild(b)),
		cmp.Compare(slices.Index(kindOrder, a.Kind), slices.Index(kindOrder, b.Kind)))
}

// AdvanceStarts returns when each problem without a start of its own was first seen, or nil if
// there is none. before may be nil, and is not modified.
func AdvanceStarts(before *clusterstate.Starts, c *ClusterStatus, now time.Time) *clusterstate.Starts {
	starts := clusterstate.Starts{}
	for _, p := range c.Problems {
		if p.Since != "" {
			continue
		}
		starts[p.ID] = now
		if before != nil && !(*before)[p.ID].IsZero() {
			starts[p.ID] = (*before)[p.ID]
		} else if e := c.entryOf(c.Sync.Attempted.Hash); e != nil && p.ID == RefusedID {
			starts[p.ID] = e.StartedAt
		}
	}
	if len(starts) == 0 {
		return nil
	}
	return &starts
}
