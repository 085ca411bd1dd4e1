package remedy

import "slices"

// throughReview returns a remedy for a fleet whose branch refuses pushes. One that pushes does so
// on a new branch, and ends with its merge.
func (r Remedy) throughReview(branch, base string) Remedy {
	if !slices.ContainsFunc(r.Steps, Step.pushes) {
		return r
	}
	// The branch starts before the first step that edits or commits.
	first := slices.IndexFunc(r.Steps, func(s Step) bool { return s.Kind == KindEdit || s.Runs("git") || s.pushes() })
	steps := slices.Concat(r.Steps[:first], startBranch(branch, base).Steps)
	for _, step := range r.Steps[first:] {
		if step.Runs("git", "push") {
			step.Command = []string{"git", "push", "-u", "origin", "HEAD"}
		}
		steps = append(steps, step)
		if step.pushes() {
			steps = append(steps, Do("merge the branch").Steps...)
		}
	}
	r.Steps = steps
	return r
}

// startBranch starts at the remote's base, because the checkout may be behind or on another branch.
// If base is not known, it starts at HEAD.
func startBranch(branch, base string) Remedy {
	if base == "" {
		return Run("git switch -c %s", branch).As("start a branch")
	}
	// The branch may have commits of an earlier remedy, so it is never reset. It must not track base,
	// which refuses pushes.
	return Run("git fetch origin").As("start a branch").Then(Run("git switch --no-track -c %s %s", branch, "origin/"+base))
}

func (s Step) startsBranch() bool { return s.Runs("git", "fetch") || s.Runs("git", "switch") }

// fetches also recognizes a command to which the terminal has added the checkout's directory.
func (s Step) fetches() bool {
	if s.Runs("git", "-C") {
		return len(s.Command) > 3 && s.Command[3] == "fetch"
	}
	return s.Runs("git", "fetch")
}

func (s Step) pushes() bool {
	return s.Runs("git", "push") || s.Runs("ichor") && slices.Contains(s.Command, "--push")
}
