package cli

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/agnivade/levenshtein"
	"github.com/spf13/cobra"

	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/schema"
)

// UnknownCommandError is a name that is none of the commands under another.
type UnknownCommandError struct {
	Holder *cobra.Command
	Name   string
}

func (e *UnknownCommandError) Error() string {
	return fmt.Sprintf("%s has no command %q", e.Holder.CommandPath(), e.Name)
}

const pauseAdvice = "annotate the cluster or machine with " + schema.AnnotationPaused + ", and commit that"

// foreignCommands says what to do instead of the commands that users know from other tools.
var foreignCommands = map[string]string{
	"ichor cluster list":  "run 'ichor status'",
	"ichor cluster pause": pauseAdvice,
	"ichor diff":          "run 'ichor plan'",
	"ichor get":           "run 'ichor status', which lists the clusters and machines",
	"ichor node add":      "write the machine's file with 'ichor discover', and then run 'ichor approve'; see docs/machines.md",
	"ichor node list":     "run 'ichor status', which lists the machines",
	"ichor node pause":    pauseAdvice,
	"ichor pause":         pauseAdvice + "; to pause a running operation, use 'ichor operation pause'",
	"ichor reconcile":     "run 'ichor apply', or push the commit if an agent is running",
	"ichor rollback":      "revert the commit with 'git revert'; 'ichor history' lists the commits",
	"ichor suspend":       "annotate the cluster or machine with " + schema.AnnotationPaused + ", or set spec.suspend in a backup",
	"ichor upgrade":       "commit the new spec.talosVersion or spec.kubernetesVersion; see docs/upgrades.md",
}

// Mistyped says what is wrong with a command's arguments in the words of its usage line, and which command may have been meant.
func Mistyped(cmd *cobra.Command, given []string, err error) error {
	hint := "see '" + cmd.CommandPath() + " --help'"
	if unknown, ok := errors.AsType[*UnknownCommandError](err); ok {
		if meant := likelyMeant(unknown.Holder, unknown.Name); len(meant) > 0 {
			hint = "did you mean '" + strings.Join(meant, "', or '") + "'? " + hint
		}
		if advice := foreignCommands[unknown.Holder.CommandPath()+" "+unknown.Name]; advice != "" {
			hint = advice
		}
		return failure.New(err, hint)
	}
	_, wants, _ := strings.Cut(cmd.Use, " ")
	wants = strings.TrimSpace(wants)
	switch {
	case errors.Is(err, errTwoClusters):
		hint = "name one of them"
	case wants == "":
		err = fmt.Errorf("%s takes no arguments, got %s", cmd.CommandPath(), quotedAll(given))
	case len(given) == 0:
		err = fmt.Errorf("%s requires %s", cmd.CommandPath(), wants)
	default:
		err = fmt.Errorf("%s requires %s, got %s", cmd.CommandPath(), wants, quotedAll(given))
	}
	return failure.New(err, hint)
}

func quotedAll(given []string) string {
	all := xslices.Map(given, strconv.Quote)
	return strings.Join(all, ", ")
}

// likelyMeant finds the commands that a name may stand for: those that are spelled nearly so, the nearest first, or those of the same name elsewhere (`run-op
// reboot` is `run-op node reboot`).
func likelyMeant(holder *cobra.Command, name string) []string {
	var meant []string
	holder.SuggestionsMinimumDistance = max(1, min(2, len(name)/3)) // of three letters two can't be wrong
	near := holder.SuggestionsFor(name)
	slices.SortStableFunc(near, func(a, b string) int { return cmp.Compare(wrongLetters(name, a), wrongLetters(name, b)) })
	for _, near := range near {
		meant = append(meant, holder.CommandPath()+" "+near)
	}
	for _, top := range []*cobra.Command{holder, holder.Root()} {
		if len(meant) == 0 {
			meant = named(top, name)
		}
	}
	return meant
}

// wrongLetters is how far a name is from a command's. Letters that only stand in another order are the likeliest slip of all.
func wrongLetters(name, command string) int {
	name = strings.ToLower(name)
	if slices.Equal(slices.Sorted(slices.Values([]rune(name))), slices.Sorted(slices.Values([]rune(command)))) {
		return 0
	}
	return levenshtein.ComputeDistance(name, command)
}

// named gives the commands of a name, however deep they stand.
func named(holder *cobra.Command, name string) []string {
	var found []string
	for _, child := range holder.Commands() {
		if child.Hidden || child.Name() == "run-op" { // Cobra's completion command is hidden, and run-op repeats other commands.
			continue
		}
		if child.Name() == name {
			found = append(found, child.CommandPath())
		}
		found = append(found, named(child, name)...)
	}
	return found
}
