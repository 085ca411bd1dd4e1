package remedy

import (
	"slices"
	"strings"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/problem/spelling"
	"ichor.maesh.dev/schema"
)

// Runner is what applies a cluster's commits.
type Runner int

const (
	// UnknownRunner is for text that is stored, because an agent may come or go before it is read.
	UnknownRunner Runner = iota
	// Agent means that an agent pulls from a remote.
	Agent
	// LocalAgent means that an agent watches the user's checkout.
	LocalAgent
	// NoAgent means that nothing happens until the user runs a command.
	NoAgent
)

// Renderer completes remedies for their reader. An empty name is not known.
type Renderer struct {
	Cluster string
	Machine string
	Backup  string
	// Commits are those to revert, the newest first.
	Commits []string
	// KeepSecondParent is set if they are merges that 'git pull' has made.
	KeepSecondParent bool
	// RevertText, if set, replaces the text of [Revert].
	RevertText string
	Runner     Runner
	// ReviewBranch, if set, is the branch to push, because the watched one is protected.
	ReviewBranch string
	// WatchedBranch is where ReviewBranch starts.
	WatchedBranch string
}

// Complete returns remedies whose commands work as printed, with every step up to the cluster's change.
func (c Renderer) Complete(remedies []Remedy) (complete []Remedy) {
	for _, r := range remedies {
		r = c.name(r)
		var steps []Step
		for n, step := range r.Steps {
			if step.Text == Correct.Steps[0].Text { // A choice on a line of its own has nothing for "it" to refer to.
				step.Text = "correct the change in the cluster's files"
			}
			steps = append(steps, step)
			if step.ChangesFiles() && n+1 < len(r.Steps) && r.Steps[n+1].ChangesFiles() {
				continue // They are delivered together.
			}
			steps = append(steps, c.delivery(step).Steps...)
		}
		r.Steps = steps
		if c.ReviewBranch != "" {
			r = r.throughReview(c.ReviewBranch, c.remoteBase())
		}
		complete = append(complete, r)
	}
	return Merge(complete)
}

// remoteBase returns "" unless an agent pulls the watched branch. A checkout that is applied directly
// may have commits, or a branch, that its remote lacks.
func (c Renderer) remoteBase() string {
	if c.Runner != Agent {
		return ""
	}
	return c.WatchedBranch
}

// Text returns remedies as part of a sentence. It leaves out how a commit reaches the cluster.
func (c Renderer) Text(remedies ...Remedy) string {
	named := xslices.Map(remedies, c.name)
	return Sentence(named)
}

// name fills in the names and flags of each command.
func (c Renderer) name(r Remedy) Remedy {
	r = r.Bind(Cluster, c.Cluster).Bind(Machine, c.Machine).Bind(Backup, c.Backup).Bind(Commit, c.Commits...)
	r.Steps = slices.Clone(r.Steps)
	for n, step := range r.Steps {
		if c.RevertText != "" && step.Text == Revert.Steps[0].Text { // Any other text says which commit it means.
			step.Text = c.RevertText
			r.Steps[n] = step
		}
		switch {
		case step.needs(Commit):
			r.Steps[n] = Step{Kind: KindEdit, Text: step.Text}
		case step.needs(Operation):
			r.Steps[n] = Step{Kind: KindAction, Text: step.Text}
		case step.Kind == KindCommand:
			r.Steps[n].Command = slices.Concat(step.Command, c.flags(step))
			if at := slices.Index(step.Command, "-m"); at >= 0 && c.KeepSecondParent && step.Runs("git", "revert") {
				r.Steps[n].Command[at+1] = "2"
			}
		}
	}
	return r
}

func (c Renderer) flags(s Step) (flags []string) {
	// Clusters may have machines of the same name.
	if c.Cluster != "" && s.lacksCluster() {
		flags = append(flags, "--cluster", argument(c.Cluster))
	}
	// A live restore always follows its operation.
	if c.Runner == NoAgent && s.Signs() && !s.Runs("ichor", "restore") && !slices.Contains(s.Command, "--follow") {
		flags = append(flags, "--follow")
	}
	return flags
}

// delivery returns the step that takes the result of another one to the cluster, if it needs one.
func (c Renderer) delivery(s Step) Remedy {
	commits := s.Runs("git", "revert")
	// An agent continues after these by itself.
	leavesWork := s.Runs("ichor", "approve") || s.Runs("ichor", "restore", "--recover-cluster")
	switch {
	case c.Runner == NoAgent && s.Kind == KindEdit:
		return c.name(Apply.As("commit, and apply that"))
	case c.Runner == NoAgent && (commits || leavesWork):
		return c.name(Apply)
	case c.Runner == Agent && s.Kind == KindEdit:
		return Run("git push").As("commit, and push that")
	case c.Runner == Agent && commits:
		return Run("git push")
	}
	return Remedy{}
}

// groupsInCluster are the commands that select a cluster with --cluster, apart from operations.
var groupsInCluster = []string{"approve", "backup", "check", "manifests", "node", "restore", "secrets"}

func (s Step) lacksCluster() bool {
	if slices.Contains(s.Command, "--cluster") {
		return false
	}
	if t, signs := s.operationType(); signs {
		return t.Target != schema.TargetCluster || t.Kind == schema.OperationEtcdRestore
	}
	return slices.ContainsFunc(groupsInCluster, func(group string) bool { return s.Runs("ichor", group) })
}

func (s Step) operationType() (schema.OperationType, bool) {
	if len(s.Command) < 3 || s.Command[0] != "ichor" {
		return schema.OperationType{}, false
	}
	name := strings.Join(s.Command[1:3], " ")
	for _, t := range schema.OperationTypes() {
		if spelling.Of(t) == name {
			return t, true
		}
	}
	return schema.OperationType{}, false
}

// ChangesFiles reports whether the step edits the fleet's files, or reverts a commit.
func (s Step) ChangesFiles() bool { return s.Kind == KindEdit || s.Runs("git", "revert") }

// Signs reports whether the step creates an operation.
func (s Step) Signs() bool {
	_, signs := s.operationType()
	return signs
}

// Signs reports whether any step creates an operation.
func (r Remedy) Signs() bool { return slices.ContainsFunc(r.Steps, Step.Signs) }
