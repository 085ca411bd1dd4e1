package remedy

import "slices"

// Choices are complete remedies, laid out so that the Git steps which they share appear once.
type Choices struct {
	// Before and After surround any of the remedies that change files. They may have no steps.
	Before, After Remedy
	Remedies      []Remedy
}

// ChoicesOf lays out remedies for a person. It leaves them whole unless at least two are edits,
// because a revert and its push are best pasted together.
func ChoicesOf(remedies []Remedy) Choices {
	var edits []delivered
	for _, r := range remedies {
		d, is := splitDelivery(r)
		if is && d.change[0].Kind == KindEdit {
			edits = append(edits, d)
		}
	}
	if len(edits) < 2 {
		return Choices{Remedies: remedies}
	}
	shared := edits[0]
	choices := Choices{Before: shared.before.When("before a change in Git"), After: shared.after.When("after a change in Git")}
	choices.After.Steps = slices.Clone(shared.after.Steps)
	choices.After.Steps[0].Text = describeDelivery(choices.After.Steps[0])
	for _, r := range remedies {
		d, is := splitDelivery(r)
		if is && Same(d.before, shared.before) && Same(d.after, shared.after) {
			r.Steps = d.change
		}
		choices.Remedies = append(choices.Remedies, r)
	}
	return choices
}

// describeDelivery returns a text that suits both an edit and a revert, which is already committed.
func describeDelivery(command Step) string {
	if command.pushes() {
		return "commit any edit, and push that"
	}
	return "commit any edit, and apply that"
}

// delivered is a remedy that changes files, and then only takes them to the cluster.
type delivered struct {
	before, after Remedy
	change        []Step
}

func splitDelivery(r Remedy) (d delivered, is bool) {
	steps := r.Steps
	for len(steps) > 0 && steps[0].startsBranch() {
		d.before.Steps = append(d.before.Steps, steps[0])
		steps = steps[1:]
	}
	end := slices.IndexFunc(steps, func(s Step) bool { return !s.ChangesFiles() })
	if end < 1 {
		return d, false
	}
	d.change = steps[:end]
	d.after.Steps = steps[end:]
	delivers := steps[end].Runs("git", "push") || steps[end].Runs("ichor", "apply")
	merges := min(len(d.before.Steps), 1) // A new branch ends with its merge.
	return d, delivers && len(d.after.Steps) == 1+merges
}

// Sentence returns the choices on one line.
func (c Choices) Sentence() string {
	text := Sentence(c.Remedies)
	if len(c.Before.Steps) > 0 {
		text = Sentence([]Remedy{c.Before}) + "; then " + text
	}
	if len(c.After.Steps) > 0 {
		text += "; " + Sentence([]Remedy{c.After})
	}
	return text
}
