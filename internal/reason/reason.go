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

const (
	Status    Kind = iota // the Ready condition of a cluster or machine
	Condition             // any other condition of a machine
	Backup                // the Ready condition of a backup
	Refusal               // why an operation was refused
)

// Severity is how much attention a reason needs, in increasing order.
type Severity int

const (
	None     Severity = iota // a healthy or inactive object
	Progress                 // work that ends by itself
	Notice                   // an expected or deliberate state
	Warning                  // something is held up, but nothing is broken
	Fault                    // something is broken
	Critical                 // a fault that puts data at risk or stops changes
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
type Trait uint16

const (
	NeedsOperator  Trait = 1 << iota // the reason normally lasts until a person acts
	SlowPoll                         // the agent polls the cluster at the idle rate although it is not Ready
	Inoperable                       // node operations cannot run on the machine
	BlocksRotation                   // the machine cannot take part in a CA rotation
	Approvable                       // an approval clears the reason
	Adoptable                        // an adopt operation clears the reason
	FailsCommit                      // the applied commit cannot take effect as it is
	OutOfSync                        // the machine's config or Node differs from Git
	Degrades                         // the cluster is not healthy, whatever its machines report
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
