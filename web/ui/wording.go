package ui

import (
	"regexp"
	"slices"
	"strings"
)

// Plans are written for the command line. optionTerms names their flags and fields as a dialog does.
var optionTerms = func() *strings.Replacer {
	quote := func(label string) string { return "“" + label + "”" }
	pairs := []string{"--then reboot", quote(choiceLabels["reboot"]), "--accept-older", quote(restoreOptions[0].Label), "--without", quote("Restore without")}
	for field, text := range optionTexts {
		if len(text.Choices) == 0 {
			pairs = append(pairs, flagName(field), quote(text.Label), "("+field+")", "("+quote(text.Label)+")")
		}
	}
	return strings.NewReplacer(pairs...)
}()

var quotedCommand = regexp.MustCompile(`'(ichor|talosctl|kubectl) [^']*'`)

// inDialogTerms rewords lines of a plan. Quoted commands stay as they are, so that they can be copied.
func inDialogTerms(lines []string) (reworded []string) {
	for _, line := range lines {
		text, from := "", 0
		for _, command := range quotedCommand.FindAllStringIndex(line, -1) {
			text += optionTerms.Replace(line[from:command[0]]) + line[command[0]:command[1]]
			from = command[1]
		}
		reworded = append(reworded, text+optionTerms.Replace(line[from:]))
	}
	return reworded
}

// forDialog returns the plan as a dialog shows it, with routine warnings apart from the others.
func (p Plan) forDialog() *Plan {
	p.Warnings = slices.DeleteFunc(slices.Clone(p.Warnings), func(warning string) bool { return slices.Contains(p.Routine, warning) })
	p.Warnings, p.Blockers, p.Steps = inDialogTerms(p.Warnings), inDialogTerms(p.Blockers), inDialogTerms(p.Steps)
	return &p
}

// reasonWords has the reasons that are not plain once their words are separated.
var reasonWords = map[string]string{
	"ControlPlaneOverCap": "Too many control planes",
	"Transitioning":       "Replacing a control plane",
	"RevisionRefused":     "Commit refused",
	"RevisionRewound":     "Branch was force-pushed",
	"WorkloadsWorse":      "Workloads failing",
	"WorkloadsRegressed":  "Workloads failed",
	"MendFailed":          "Repair failed",
	"Ahead":               "Newer than Git",
}

var (
	reasonName = regexp.MustCompile(`^[A-Z][A-Za-z]*$`)
	reasonWord = regexp.MustCompile(`CAs?|API|DNS|IP|[A-Z][a-z]*`)
)

// inWords spells a reason as a phrase. Any other text stays as it is.
func inWords(name string) string {
	if phrase, known := reasonWords[name]; known {
		return phrase
	}
	if !reasonName.MatchString(name) {
		return name
	}
	words := reasonWord.FindAllString(name, -1)
	for n, word := range words {
		keepsCase := n == 0 || slices.Contains([]string{"CA", "CAs", "API", "DNS", "IP", "Git", "Talos", "Kubernetes"}, word)
		if !keepsCase || word == "Etcd" {
			words[n] = strings.ToLower(word)
		}
	}
	return strings.Join(words, " ")
}
