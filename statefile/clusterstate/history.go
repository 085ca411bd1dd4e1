package clusterstate

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

// Commit identifies a commit for people.
type Commit struct {
	Hash    string `json:"commit"`
	Subject string `json:"subject,omitempty"`
	Author  string `json:"author,omitempty"`
}

// Branch is the branch that an agent watches.
type Branch struct {
	// Name is empty if the agent has not reached the server.
	Name string `json:"name,omitempty"`
	// Checkout is set if the agent reads a working copy, so that a commit needs no push.
	Checkout bool `json:"checkout,omitempty"`
	// Protected is set if the repository's team settings say that the branch refuses pushes.
	Protected bool `json:"protected,omitempty"`
	// Commits are the head and its nearest first-parent ancestors, newest first.
	Commits []Commit `json:"commits"`
}

// Result is how a commit or an upgrade has turned out for a cluster.
type Result string

// The results.
const (
	ResultPending    Result = "pending"
	ResultSuccess    Result = "success"
	ResultFailure    Result = "failure"
	ResultSuperseded Result = "superseded"
	// ResultObserved means that the commit was accepted in observe mode, so no machine got it.
	ResultObserved Result = "observed"
)

// ReasonReverted is the reason of a superseded commit that Git has undone before it landed.
const ReasonReverted = "Reverted"

// ReasonNotChecked is the reason of a superseded commit that an agent with a long backlog has passed over.
const ReasonNotChecked = "NotChecked"

// CommitOutcome is a result with its cause.
type CommitOutcome struct {
	Result  Result `json:"result"`
	Reason  string `json:"reason,omitempty"`
	Message string `json:"message,omitempty"`
}

// WasReverted reports whether Git has undone the commit before it landed.
func (o CommitOutcome) WasReverted() bool { return o.Reason == ReasonReverted }

// WasPassedOver reports whether the agent has gone on to a later commit without a verdict on this one.
func (o CommitOutcome) WasPassedOver() bool { return o.Reason == ReasonNotChecked }

// MaxHistory is how many entries a cluster's history keeps.
const MaxHistory = 100

// HistoryEntry is a commit that changed a cluster's files, or an upgrade.
type HistoryEntry struct {
	// Commit is, for an upgrade, the one that asked for it.
	Commit
	CommitOutcome
	// Upgrade names the target versions of an upgrade. It is empty for a commit.
	Upgrade string `json:"upgrade,omitempty"`
	// Files is a digest of the cluster's files. It is empty for an upgrade, and for a commit that was refused or passed over.
	Files      string    `json:"files,omitempty"`
	StartedAt  time.Time `json:"startedAt"`
	FinishedAt time.Time `json:"finishedAt,omitzero"`
	// LandedAt is when the commit's own change took effect. A stored entry may lack it; see [HistoryEntry.Landed].
	LandedAt time.Time `json:"landedAt,omitzero"`
	// Tip is the commit at which the agent applied or refused this one, if that is a later one.
	Tip string `json:"tip,omitempty"`
	// Pull is set for a merge whose second parent has the commit that the cluster was on, as after 'git pull'.
	Pull bool `json:"pull,omitempty"`
	// Changes is nil if they are not known. Copies of an entry share it, so it is never modified.
	Changes *Changes `json:"changes,omitempty"`
	// Machines and Fields, separated by commas, describe a manual change. They are set only in
	// [Journal.Reverts].
	Machines string `json:"machines,omitempty"`
	Fields   string `json:"fields,omitempty"`
	// Hold is nil unless the workloads have held the commit. Copies of an entry share it, so it is never modified.
	Hold *Hold `json:"hold,omitempty"`
}

// Landed returns when the entry's change took effect, or the zero time.
func (e HistoryEntry) Landed() time.Time {
	if e.LandedAt.IsZero() && e.Result == ResultSuccess {
		return e.FinishedAt
	}
	return e.LandedAt
}

// Verdict returns the result in the terms of the commit's own change: "landed" or "reverted" if that says more.
func (e HistoryEntry) Verdict() string {
	switch {
	case e.WasReverted():
		return "reverted"
	case !e.LandedAt.IsZero() && e.Result != ResultSuccess && e.Result != ResultObserved:
		return "landed"
	}
	return string(e.Result)
}

// DescribeUpgrade says what an upgrade changes, or else which versions it leads to.
func (e HistoryEntry) DescribeUpgrade() string {
	if e.Changes == nil || len(e.Changes.Upgrade) == 0 {
		return "to " + e.Upgrade
	}
	return strings.Join(e.Changes.Upgrade, ", ")
}

// Changes is what a commit has changed for a cluster. It has no secrets.
type Changes struct {
	// Machines names the first few machines that it changes. It is empty if there is none.
	Machines string `json:"machines,omitempty"`
	// Upgrade has a phrase for each change that needs an upgrade, such as "to Talos v1.13.7".
	Upgrade []string `json:"upgrade,omitempty"`
	// Settings has a line for each of the first few other changes. More counts the rest.
	Settings []string `json:"settings,omitempty"`
	More     int      `json:"more,omitempty"`
}

// Lines returns the changes for a person. c may be nil.
func (c *Changes) Lines() (lines []string) {
	if c == nil {
		return nil
	}
	lines = []string{"machines: " + cmp.Or(c.Machines, "none")}
	for _, upgrade := range c.Upgrade {
		lines = append(lines, "upgrade "+upgrade)
	}
	lines = append(lines, c.Settings...)
	if c.More > 0 {
		lines = append(lines, fmt.Sprintf("and %d more", c.More))
	}
	return lines
}

// Hold is the record of a commit that was held because workloads were worse.
type Hold struct {
	// Commit is the one that was applied when the change was sent, which spec.rollout.workloads.accept must name.
	Commit string `json:"commit"`
	// Cause is what was worse when the hold was first shown.
	Cause     string    `json:"cause"`
	StartedAt time.Time `json:"startedAt"`
	EndedAt   time.Time `json:"endedAt,omitzero"`
	// Accepted is set if a user has accepted the loss.
	Accepted bool `json:"accepted,omitempty"`
	// AcceptedAt is set only if that happened after the hold had ended, for example with a revert.
	AcceptedAt time.Time `json:"acceptedAt,omitzero"`
}

// String says how long the commit was held, how that ended, and why it began.
func (h Hold) String() string {
	lasted := h.EndedAt.Sub(h.StartedAt).Round(time.Second)
	switch {
	case h.EndedAt.IsZero():
		return fmt.Sprintf("held since %s: %s", h.StartedAt.UTC().Format(time.RFC3339), h.Cause)
	case !h.AcceptedAt.IsZero():
		return fmt.Sprintf("held for %s, and the loss was accepted later: %s", lasted, h.Cause)
	case h.Accepted:
		return fmt.Sprintf("held for %s, until the loss was accepted: %s", lasted, h.Cause)
	}
	return fmt.Sprintf("held for %s, and the loss was not accepted: %s", lasted, h.Cause)
}

// Journal is what an agent remembers about a cluster for people. The agent also finds its earlier commits there.
type Journal struct {
	// Entries are the commits and upgrades, oldest first.
	Entries []HistoryEntry `json:"entries"`
	// Reverts are the manual changes that were undone, oldest first.
	Reverts []HistoryEntry `json:"reverts,omitempty"`
	// Notices is nil unless the agent sends notifications.
	Notices *Notices `json:"notices,omitempty"`
}

// Changes returns the entries and the reverts in the order of their start.
func (j Journal) Changes() []HistoryEntry {
	if len(j.Reverts) == 0 {
		return j.Entries
	}
	all := slices.Concat(j.Entries, j.Reverts)
	slices.SortStableFunc(all, func(a, b HistoryEntry) int { return a.StartedAt.Compare(b.StartedAt) })
	return all
}
