package remedy

import "slices"

// throughReview returns a remedy for a fleet whose branch refuses pushes. One that pushes does so
// on a new branch, and ends with its merge.
func (r Remedy) throughReview(branch string) Remedy {
	if !slices.ContainsFunc(r.Steps, Step.pushes) {
		return r
	}
	// The branch starts before the first step that edits or commits.
	first := slices.IndexFunc(r.Steps, func(s Step) bool { return s.Kind == KindEdit || s.Runs("git") || s.pushes() })
	steps := slices.Concat(r.Steps[:first], Run("git switch -c %s", branch).As("start a branch").Steps)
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

func (s Step) pushes() bool {
	return s.Runs("git", "push") || s.Runs("ichor") && slices.Contains(s.Command, "--push")
}
