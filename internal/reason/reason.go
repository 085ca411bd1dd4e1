// Package reason classifies every reason that a status can show. Logs, polling, the UI, metrics and
// docs/reasons.md all read this table. Its tests fail if the source and the table disagree.
package reason

import (
	"cmp"
	"log/slog"
	"strings"
)

// Kind is the part of the status that shows a reason. A name is unique within its kind.
type Kind int

// The kinds.
const (
	// Status is the Ready condition of a cluster or machine. Many reasons apply to both.
	Status Kind = iota
	// Condition is any other condition of a machine.
	Condition
	// Backup is the Ready condition of a backup.
	Backup
	// Refusal is why an operation was refused.
	Refusal
)

// Severity is how much attention a reason needs.
type Severity int

// The severities, in increasing order.
const (
	// None is a healthy or inactive object.
	None Severity = iota
	// Progress is work that ends by itself.
	Progress
	// Notice is an expected or deliberate state.
	Notice
	// Warning means that something is held up, but nothing is broken.
	Warning
	// Fault means that something is broken.
	Fault
	// Critical is a fault that puts data at risk or stops changes.
	Critical
)

func (s Severity) String() string {
	return [...]string{"none", "progress", "notice", "warning", "fault", "critical"}[s]
}

// Level returns the log level.
func (s Severity) Level() slog.Level {
	switch {
	case s == Critical:
		return slog.LevelError
	case s >= Warning:
		return slog.LevelWarn
	}
	return slog.LevelInfo
}

// Trait is a set of properties of a reason.
type Trait uint8

// The traits.
const (
	// NeedsOperator means that the reason normally lasts until a person acts.
	NeedsOperator Trait = 1 << iota
	// SlowPoll means that the agent polls the cluster at the idle rate although it is not Ready.
	SlowPoll
	// Inoperable means that node operations cannot run on the machine.
	Inoperable
	// BlocksRotation means that the machine cannot take part in a CA rotation.
	BlocksRotation
	// Approvable means that an approval clears the reason.
	Approvable
	// Adoptable means that an adopt operation clears the reason.
	Adoptable
)

// Info is a row of the table.
type Info struct {
	Name     string
	Severity Severity
	Traits   Trait
	Meaning  string
	// Remedy is empty if there is nothing to do. Commands are in single quotes, and CLUSTER,
	// MACHINE and BACKUP stand for names.
	Remedy string
	// Doc is a page of the manual, relative to docs/. It may be empty.
	Doc string
}

// Is reports whether the reason has the trait.
func (i Info) Is(t Trait) bool { return i.Traits&t != 0 }

// RemedyFor returns the remedy for a cluster and its machine or backup. An empty name leaves its
// placeholder.
func (i Info) RemedyFor(cluster, name string) string {
	return strings.NewReplacer("CLUSTER", cmp.Or(cluster, "CLUSTER"), "MACHINE", cmp.Or(name, "MACHINE"), "BACKUP", cmp.Or(name, "BACKUP")).Replace(i.Remedy)
}

// All returns the rows of a kind. The caller must not modify them.
func (k Kind) All() []Info { return [...][]Info{statuses, conditions, backups, refusals}[k] }

// Of returns the row of a reason. An unknown one, such as a newer agent may store, is a Fault.
func (k Kind) Of(name string) Info {
	rows := k.All()
	for n := range rows {
		if rows[n].Name == name {
			return rows[n]
		}
	}
	return Info{Name: name, Severity: Fault}
}
