package remedy

import (
	"slices"
	"strings"
	"unicode"

	"ichor.maesh.dev/internal/helper/xslices"
)

// Placeholder is a word in a command that stands for a name which its author does not know.
// Valid names are in lower case, so none is mistaken for one.
type Placeholder string

// The placeholders.
const (
	Cluster   Placeholder = "CLUSTER"
	Machine   Placeholder = "MACHINE"
	Backup    Placeholder = "BACKUP"
	Operation Placeholder = "OPERATION"
	Commit    Placeholder = "COMMIT"
)

// invalid replaces a value that is not safe as an argument. It names nothing, so its command fails.
const invalid = "INVALID"

// These remedies are common to many problems.
var (
	Revert = Run("git revert --no-edit -m 1 COMMIT").As("revert the commit")
	// Correct follows Revert.
	Correct = Edit("correct it")
	Resume  = Run("ichor operation resume OPERATION").As("resume this operation")
	Cancel  = Run("ichor operation cancel OPERATION").As("cancel this operation")
	Apply   = Run("ichor apply CLUSTER")
	// UseOtherState comes before any takeover, because the other state may be one that the user shares.
	UseOtherState = Do("use the instance that manages the cluster, by passing its --state")
	// UseNewerState is for a state whose record of the CAs another state has outdated.
	UseNewerState = Do("pass that instance's --state, or a new and empty one").When("if another Ichor instance has rotated a CA")
)

// argument returns a value unless a program would read it as a flag, or a terminal would act on it.
func argument(value string) string {
	if value == "" || strings.HasPrefix(value, "-") {
		return invalid
	}
	if strings.ContainsFunc(value, func(r rune) bool { return !unicode.IsPrint(r) }) {
		return invalid
	}
	return value
}

func (s Step) needs(p Placeholder) bool { return slices.Contains(s.Command, string(p)) }

// Needs reports whether a command has the placeholder.
func (r Remedy) Needs(p Placeholder) bool {
	return slices.ContainsFunc(r.Steps, func(s Step) bool { return s.needs(p) })
}

// Bind replaces a placeholder with one argument for each name, unless none is known.
func (r Remedy) Bind(p Placeholder, names ...string) Remedy {
	if len(names) == 0 || names[0] == "" {
		return r
	}
	r.Steps = slices.Clone(r.Steps)
	for n, step := range r.Steps {
		if at := slices.Index(step.Command, string(p)); at >= 0 {
			r.Steps[n].Command = slices.Concat(step.Command[:at], xslices.Map(names, argument), step.Command[at+1:])
		}
	}
	return r
}

// Without drops the steps that have the placeholder. It may leave none.
func (r Remedy) Without(p Placeholder) Remedy {
	r.Steps = slices.DeleteFunc(slices.Clone(r.Steps), func(s Step) bool { return s.needs(p) })
	return r
}

// KeepData comes before [Reclaim] where Ichor cannot tell whose data a machine has.
var KeepData = Do("see docs/repair.md#a-machine-has-lost-its-config").When("if it belongs to this cluster and has lost only its config")

// Reclaim erases the old data of a machine, or the named disks.
func Reclaim(machine string, disks ...string) Remedy {
	command := Run("ichor node reclaim %s --cluster CLUSTER", machine)
	for _, disk := range disks {
		command = command.Flag("--disk %s", disk)
	}
	return command
}
