package remedy

import (
	"strings"

	"ichor.maesh.dev/internal/helper/xslices"
)

// plainCharacters mean nothing to a POSIX shell.
const plainCharacters = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_=+./:,@%"

// Quote returns a word that a POSIX shell reads as one argument with the same text.
func Quote(word string) string {
	if word != "" && strings.Trim(word, plainCharacters) == "" {
		return word
	}
	return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
}

// Line returns the command, quoted for the shell.
func (s Step) Line() string {
	words := xslices.Map(s.Command, Quote)
	return strings.Join(words, " ")
}

func (s Step) clause() string {
	switch {
	case s.Kind != KindCommand:
		return s.Text
	case s.Text == "":
		return "run '" + s.Line() + "'"
	}
	return s.Text + " with '" + s.Line() + "'"
}

// Sentence returns alternatives on one line, with each command in single quotes.
func Sentence(remedies []Remedy) string {
	var text strings.Builder
	for n, r := range remedies {
		switch {
		case n == 0:
		case r.Condition != "":
			text.WriteString("; ")
		case remedies[n-1].Condition != "", len(remedies[n-1].Steps) > 1:
			text.WriteString("; or ")
		default:
			text.WriteString(", or ")
		}
		if r.Condition != "" {
			text.WriteString(r.Condition + ", ")
		}
		for k, step := range r.Steps {
			if k > 0 {
				text.WriteString(", then ")
			}
			text.WriteString(step.clause())
		}
		if r.Awaits != "" {
			text.WriteString(" (once " + r.Awaits + ")")
		}
	}
	return text.String()
}

// Part is an instruction, and the commands to paste after it.
type Part struct {
	Text     string
	Commands []string
}

// Parts returns a remedy for a display that gives each command a line of its own.
func (r Remedy) Parts() []Part {
	var lead []string
	if r.Condition != "" {
		lead = append(lead, r.Condition)
	}
	if r.Awaits != "" {
		lead = append(lead, "once "+r.Awaits)
	}
	parts := []Part{{Text: strings.Join(lead, ", ")}}
	for n, step := range r.Steps {
		last := &parts[len(parts)-1]
		text := step.Text
		if text == "" && len(last.Commands) == 0 {
			text = "run"
		}
		if text != "" && n > 0 {
			text = "then " + text
		}
		switch {
		case text == "":
		case len(last.Commands) > 0:
			parts = append(parts, Part{Text: text})
			last = &parts[len(parts)-1]
		case last.Text == "":
			last.Text = text
		default:
			last.Text += ", " + text
		}
		switch {
		case step.Kind != KindCommand:
		case step.Text == "" && n > 0 && r.Steps[n-1].fetches(): // It must not run if the fetch fails.
			last.Commands[len(last.Commands)-1] += " && " + step.Line()
		default:
			last.Commands = append(last.Commands, step.Line())
		}
	}
	return parts
}
