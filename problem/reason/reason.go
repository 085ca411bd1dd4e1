// Package reason classifies every reason that a status can show. Logs, polling, the UI, metrics and
// docs/reasons.md all read this table. Its tests fail if the source and the table disagree.
package reason

import (
	"cmp"
	"log/slog"
	"slices"
	"strings"

	"ichor.maesh.dev/problem/remedy"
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

// MarshalText implements encoding.TextMarshaler.
func (s Severity) MarshalText() ([]byte, error) { return []byte(s.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler. An unknown name is a Fault.
func (s *Severity) UnmarshalText(text []byte) error {
	*s = Fault
	for known := None; known <= Critical; known++ {
		if known.String() == string(text) {
			*s = known
		}
	}
	return nil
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
	Inoperable                       // node operations cannot run on the machine
	BlocksRotation                   // the machine cannot take part in a CA rotation
	Approvable                       // an approval clears the reason
	Adoptable                        // an adopt operation clears the reason
	FailsCommit                      // the applied commit cannot take effect as it is
	OutOfSync                        // the machine's config or Node differs from Git
	Degrades                         // the cluster is not healthy, whatever its machines report
	Down                             // the machine is unreachable or one of its components fails
	Waits                            // the agent waits as configured, so the reason is no problem
	StopsAgent                       // the agent cannot work, usually for all clusters alike
	ExplainsDown                     // the other problems of its machines follow from it
)

// Info is a row of the table.
type Info struct {
	Name     string
	Severity Severity
	Traits   Trait
	Meaning  string
	// Remedies are for a message that has none of its own. They are empty if there is nothing to do.
	Remedies []remedy.Remedy
	// Doc is a page of the manual, relative to docs/. It may be empty.
	Doc string
}

// Is reports whether the reason has the trait.
func (i Info) Is(t Trait) bool { return i.Traits&t != 0 }

// Summary returns the first clause of the meaning, for use inside a sentence.
func (i Info) Summary() string {
	summary, _, _ := strings.Cut(cmp.Or(i.Meaning, i.Name), ";")
	if first, _, _ := strings.Cut(summary, " "); i.Meaning == "" || slices.Contains([]string{"Ichor", "Git", "Talos", "Kubernetes"}, first) {
		return summary
	}
	return strings.ToLower(summary[:1]) + summary[1:]
}

// RemedyFor returns the remedy for a cluster and its machine or backup. An empty name leaves its
// placeholder.
func (i Info) RemedyFor(cluster, name string) string {
	return remedy.Renderer{Cluster: cluster, Machine: name, Backup: name}.Text(i.Remedies...)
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

// Lookup returns the row of a status reason or, if there is none of that name, of a condition.
func Lookup(name string) Info {
	if info := Status.Of(name); info.Meaning != "" {
		return info
	}
	return Condition.Of(name)
}
