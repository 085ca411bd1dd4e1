package revisions

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/validate"
)

// Position is where a cluster is on the branch.
type Position struct {
	// Applied is the cluster's commit, or empty if it has none yet.
	Applied string
	// Verified is the newest commit up to which all commits since Applied have an allowed signature.
	Verified string
	// Now is the time at which signers must be allowed.
	Now time.Time
	// Evidence is nil if the state is unknown.
	Evidence *Evidence
	// Earlier returns the last commits that the cluster has been on, newest first. It may be nil.
	Earlier func() []string
}

// Selection is the result of moving a cluster towards the newest commit.
type Selection struct {
	// Good is the newest revision that is valid for the cluster, or nil.
	Good *Contents
	// Refused says why the newest commit is not applied. It is empty if that commit is Good.
	Refused []string
	// Diagnosis is Refused as data, if no correction of the files would help.
	Diagnosis diag.Message
	// Ignored describes the cluster's documents that the agent does not support.
	Ignored []string
	// Verified is as in Position. It is empty if commits need no signature.
	Verified string
	// Steps are the commits after the position, oldest first. A long backlog has gaps before the changes that a history keeps.
	Steps []Step
	// Leaks are those of the commits since the previous selection, including commits without a step.
	Leaks []Leak

	// head is the newest commit that was validated, or empty, and findings are its findings.
	head     string
	findings []string
	// evidence is what the result depends on besides Git, or nil.
	evidence *Evidence
	// unsigned is the first commit without an allowed signature, and unsignedWhy the reason.
	unsigned    *gitsource.Revision
	unsignedWhy string
}

// Step is a commit on a cluster's way to the newest one.
type Step struct {
	// Base is the last commit before Revision that was validated and not refused.
	Base, Revision *gitsource.Revision
	// Findings are why the commit is refused, if it is.
	Findings []string
	// Unchecked is set if the commit was passed over for a later one, and so is neither accepted nor refused.
	Unchecked bool
	// Touches is set if the commit changes the cluster's files, or begins or ends a refusal.
	Touches bool
	// Pull is set for a merge that has the cluster's commit behind its second parent, as after 'git pull'.
	Pull bool

	declared Digest
}

// Refused reports whether the cluster has skipped the commit.
func (s Step) Refused() bool { return len(s.Findings) > 0 }

// ErrRewound means that the newest revision does not descend from a cluster's commit.
var ErrRewound = errors.New("the branch was force-pushed")

// Select moves a cluster from its position towards head one commit at a time, so that two valid
// steps never count as one invalid step. It skips commits with findings, and stops at the first
// commit without an allowed signature. It continues from last, the previous result, because a
// cluster can stay on one commit while hundreds are pushed.
func (h *History) Select(ctx context.Context, cluster string, at Position, head *gitsource.Revision, last Selection) (Selection, error) {
	if at.Applied == "" {
		return h.first(cluster, head, at), nil
	}
	if at.Applied == head.Commit {
		return Selection{Good: h.Load(head), Ignored: ignored(h.Validate(nil, head), cluster), Verified: h.verified(head.Commit)}, nil
	}
	descends, err := h.config.Source.Descends(ctx, head.Commit, at.Applied)
	if err != nil {
		return Selection{}, err
	}
	if !descends {
		return h.rewind(cluster, head, at)
	}
	base, err := h.config.Source.At(at.Applied)
	if err != nil {
		return Selection{}, err
	}
	commits, err := h.config.Source.Since(ctx, at.Applied, head.Commit)
	if err != nil {
		return Selection{}, err
	}
	signed, why := h.countSigned(commits, at)
	result := h.walk(cluster, base, commits[:signed], last, at)
	if why != "" {
		result.Diagnosis = unsignedCommit(why, result.Good.Revision.Commit, head.Commit)
		result.Refused = []string{display.Text(result.Diagnosis)}
		result.unsigned, result.unsignedWhy = commits[signed], why
	}
	return result, nil
}

// Settled reports whether Select would return the same for the same position, head and evidence.
// A refused signature can change its verdict when signers are added or keys expire.
func (h *History) Settled(s Selection, now time.Time) bool {
	return (s.Good != nil || s.head != "") && (s.unsigned == nil || h.Unsigned(s.unsigned, now) == s.unsignedWhy)
}

// Retrace returns the steps of a way that a cluster has already gone. commits follow base, oldest first.
func (h *History) Retrace(cluster string, base *gitsource.Revision, commits []*gitsource.Revision, evidence *Evidence) []Step {
	return h.walk(cluster, base, commits, Selection{}, Position{Applied: base.Commit, Evidence: evidence}).Steps
}

// walk validates the commits after base, oldest first. It passes over those that cannot affect the result.
func (h *History) walk(cluster string, base *gitsource.Revision, commits []*gitsource.Revision, last Selection, at Position) Selection {
	result := Selection{Verified: h.verified(base.Commit)}
	parent := base
	if last.Good != nil && last.Good.Revision.Commit == base.Commit {
		if n := slices.IndexFunc(commits, func(r *gitsource.Revision) bool { return r.Commit == last.head }); n >= 0 {
			result = Selection{head: last.head, findings: last.findings, evidence: last.evidence, Ignored: last.Ignored, Verified: h.verified(last.head)}
			result.Steps = slices.Clone(last.Steps[max(0, len(last.Steps)-n-1):])
			parent = commits[n]
			commits = commits[n+1:]
		}
	}
	good := base
	previous := Step{declared: h.Load(base).Declared(cluster)}
	if n := len(result.Steps); n > 0 {
		previous = result.Steps[n-1]
	}
	backlog := &backlog{history: h, cluster: cluster, commits: commits, at: at}
	next := 0
	for n, revision := range commits {
		if n < next {
			step, recorded := backlog.passOver(n, good)
			if recorded {
				result.Steps = append(result.Steps, step)
			}
			previous = step
			continue
		}
		findings, provisional := h.refusals(cluster, good, revision, at)
		if provisional {
			result.evidence = at.Evidence
		}
		result.head, result.findings, result.Verified = revision.Commit, describe(findings), h.verified(revision.Commit)
		step := Step{Base: good, Revision: revision, Findings: result.findings, declared: h.Load(revision).Declared(cluster)}
		step.Touches = step.declared != previous.declared || step.Refused() != previous.Refused()
		step.Pull = len(result.Steps) == 0 && len(revision.Parents) > 1 && revision.Parents[0] != base.Commit
		result.Steps = append(result.Steps, step)
		previous = step
		if step.Refused() {
			continue
		}
		good, result.Ignored = revision, ignored(h.Validate(good, revision), cluster)
		if step.Touches {
			next = backlog.nextAfter(n)
		}
	}
	result.Good, result.Refused = h.Load(good), result.findings
	result.Leaks = h.leaksIn(cluster, parent, commits)
	return result
}

// rewind starts a cluster again from a head that does not descend from its commit, if that is
// allowed. A head that is refused does not use up the one rewind.
func (h *History) rewind(cluster string, head *gitsource.Revision, at Position) (Selection, error) {
	h.mu.Lock()
	allowed := h.config.AllowRewind && !h.rewound[cluster]
	h.mu.Unlock()
	if !allowed {
		return Selection{}, fmt.Errorf("%s is on commit %.12s, and the newest commit %.12s does not descend from it: %w; "+
			"push a commit that does, or start the agent once with --allow-rewind", cluster, at.Applied, head.Commit, ErrRewound)
	}
	result := h.first(cluster, head, at)
	h.mu.Lock()
	defer h.mu.Unlock()
	h.rewound[cluster] = result.Good != nil
	return result, nil
}

// Standalone checks a revision's own signature, and the rules that need no base.
func (h *History) Standalone(cluster string, revision *gitsource.Revision, now time.Time) Selection {
	if why := h.Unsigned(revision, now); why != "" {
		refusal := unsignedCommit(why, "", revision.Commit)
		return Selection{Refused: []string{display.Text(refusal)}, Diagnosis: refusal, unsigned: revision, unsignedWhy: why}
	}
	stopped := h.Validate(nil, revision)
	if findings := stopped.Of(cluster); len(findings) > 0 {
		return Selection{Refused: describe(findings)}
	}
	return Selection{Good: h.Load(revision), Ignored: ignored(stopped, cluster), Verified: h.verified(revision.Commit)}
}

// first validates the revision that a cluster starts from.
func (h *History) first(cluster string, revision *gitsource.Revision, at Position) Selection {
	result := h.Standalone(cluster, revision, at.Now)
	if result.Good != nil {
		if findings := h.contentFindings(cluster, nil, revision); len(findings) > 0 {
			return Selection{head: revision.Commit, Refused: describe(findings)}
		}
		if findings := h.stateFindings(cluster, nil, revision, at.Evidence); len(findings) > 0 {
			return Selection{head: revision.Commit, Refused: describe(findings), evidence: at.Evidence}
		}
	}
	return result
}

// describe formats findings for the state, whose size is bounded.
func describe(findings []validate.Finding) []string {
	const most = 20
	var list []string
	for n, f := range findings {
		if n == most {
			return append(list, fmt.Sprintf("and %d more", len(findings)-most))
		}
		list = append(list, f.String())
	}
	return list
}

// ignored returns a message for each of a cluster's documents that the agent ignores.
func ignored(stopped validate.Stopped, cluster string) []string {
	var list []string
	for _, f := range stopped.Documents {
		// A refused operation has its own status.
		if f.Cluster == cluster && (f.Kind != schema.KindOperation || f.Rule == validate.RuleNotYet) {
			list = append(list, f.Message)
		}
	}
	return list
}

// Findings returns Refused in the form that the state has.
func (s Selection) Findings() []diag.Message {
	if s.Diagnosis != diag.None {
		return []diag.Message{s.Diagnosis}
	}
	return xslices.Map(s.Refused, diag.New)
}
