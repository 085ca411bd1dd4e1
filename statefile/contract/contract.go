// Package contract limits a foreground run to the changes that its confirmed plan listed.
package contract

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"sync"

	"ichor.maesh.dev/internal/helper/xslices"
)

// Kind is a type of disruption.
type Kind string

// The kinds, from the most destructive.
const (
	Restore  Kind = "restore"
	Wipe     Kind = "wipe"
	Install  Kind = "install"
	Shutdown Kind = "shutdown"
	Reboot   Kind = "reboot"
)

// The changes that leave a machine running. [Terms] lists them apart from the disruptions.
const (
	Kubernetes Kind = "Kubernetes upgrade"
	// Change is a config that needs no reboot, or a restart that prepares for other work.
	Change Kind = "change"
)

// Step is the upgrade of one Kubernetes component on a machine.
type Step struct {
	Machine, Component string
}

// DestroysData reports whether a user must type a name to confirm the disruption.
func (k Kind) DestroysData() bool { return k == Restore || k == Wipe }

// Disruption is one reboot, shutdown, install, wipe or restore. A refusal also uses it for the other kinds.
type Disruption struct {
	Kind Kind `json:"kind"`
	// Machine is empty for a restore.
	Machine string `json:"machine,omitempty"`
	// Operation is the digest of the operation that causes it, or "" if Ichor decides on it.
	Operation string `json:"operation,omitempty"`
}

func (d Disruption) String() string {
	return fmt.Sprintf("%s of %s", d.Kind, cmp.Or(d.Machine, "etcd"))
}

// Terms are what a plan permits.
type Terms struct {
	Disruptions []Disruption
	// Changing are the machines that get a config, and may be rolled back.
	Changing []string
	// Steps are those of a Kubernetes upgrade. Each may be repeated or reverted.
	Steps []Step
	// InProgress are the machines that an earlier run was changing. Any run continues with them.
	InProgress []string
	// Operations are the digests of the operation files that the plan considered.
	Operations []string
}

// OnlyFor returns the terms without the disruptions of anything but the given operations.
func (t Terms) OnlyFor(digests ...string) Terms {
	t.Disruptions = slices.DeleteFunc(slices.Clone(t.Disruptions), func(d Disruption) bool { return !slices.Contains(digests, d.Operation) })
	return t
}

// Lists reports whether the plan changes a machine in any way.
func (t Terms) Lists(machine string) bool {
	return slices.Contains(t.Changing, machine) ||
		slices.ContainsFunc(t.Steps, func(s Step) bool { return s.Machine == machine }) ||
		slices.ContainsFunc(t.Disruptions, func(d Disruption) bool { return d.Machine == machine })
}

// Call is a request to change a machine, or to prepare for that.
type Call struct {
	Disruption
	// Component is set for a step of a Kubernetes upgrade.
	Component string
	// Boot identifies the machine's boot. Calls to one boot are attempts at the same disruption.
	Boot string
	// Prepares is set for a cordon, which is refused early so that no machine is drained in vain.
	Prepares bool
	// Stages is set if the call stores a config that any reboot would apply.
	Stages bool
	// Rollback is set if the call returns the machine to its previous config.
	Rollback bool
}

// ErrUnlisted marks the refusal of a call.
var ErrUnlisted = errors.New("was not in the confirmed plan")

// Contract enforces Terms during one run. It is safe for concurrent use. A nil Contract permits everything.
type Contract struct {
	terms Terms

	mu      sync.Mutex
	boots   map[Disruption][]string
	refused []Disruption
}

// New returns an unused contract.
func New(terms Terms) *Contract { return &Contract{terms: terms, boots: map[Disruption][]string{}} }

// Permit returns an [ErrUnlisted] unless the terms cover the call.
func (c *Contract) Permit(call Call) error {
	if c == nil {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.covers(call) {
		return nil
	}
	c.refused = xslices.AppendNew(c.refused, call.Disruption)
	return fmt.Errorf("the %s %w", call.Disruption, ErrUnlisted)
}

func (c *Contract) covers(call Call) bool {
	switch {
	case call.Kind == Kubernetes:
		return slices.Contains(c.terms.Steps, Step{Machine: call.Machine, Component: call.Component})
	case call.Kind == Change:
		return c.terms.Lists(call.Machine)
	case call.Rollback && slices.Contains(c.terms.Changing, call.Machine):
		return true
	case call.Stages:
		own := slices.DeleteFunc(slices.Clone(c.terms.Disruptions), func(d Disruption) bool { return d.Machine != call.Machine })
		return len(own) == 0 && slices.Contains(c.terms.Changing, call.Machine) || slices.ContainsFunc(own, func(d Disruption) bool { return c.remains(d, call.Boot) })
	case call.Prepares:
		return slices.ContainsFunc(c.terms.Disruptions, func(d Disruption) bool {
			return d.Machine == call.Machine && d.Operation == call.Operation && c.remains(d, call.Boot)
		})
	case !c.remains(call.Disruption, call.Boot):
		return false
	}
	// An operation's procedure limits its own repeats.
	if used := c.boots[call.Disruption]; call.Operation == "" && !slices.Contains(used, call.Boot) {
		c.boots[call.Disruption] = append(used, call.Boot)
	}
	return true
}

// remains reports whether a disruption is listed more often than other boots have used it.
func (c *Contract) remains(d Disruption, boot string) bool {
	listed := xslices.Count(c.terms.Disruptions, func(other Disruption) bool { return other == d })
	return len(c.boots[d]) < listed || slices.Contains(c.boots[d], boot)
}

// Considered reports whether the plan knew an operation file.
func (c *Contract) Considered(digest string) bool {
	return c == nil || slices.Contains(c.terms.Operations, digest)
}

// Refused returns the disruptions that the run needed but could not make.
func (c *Contract) Refused() []Disruption {
	if c == nil {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.refused)
}

// Stop records what a run of a commit was refused. A forecast cannot foresee every repair, so the
// next plan lists these too.
type Stop struct {
	Commit  string       `json:"commit"`
	Refused []Disruption `json:"refused"`
}
