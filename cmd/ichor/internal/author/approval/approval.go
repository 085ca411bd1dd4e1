// Package approval computes the edits that approve machines. It does not print, prompt, write files
// or use the network: callers observe the machines, get consent and store the result.
package approval

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"ichor.maesh.dev/internal/file/boundedfile"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/internal/text/printable"
	"ichor.maesh.dev/problem/reason"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/machineconfig/installation"
	"ichor.maesh.dev/talos/machineconfig/installdisk"
	"ichor.maesh.dev/validate"
)

// Select returns the named machines, or all unapproved ones if there are no names. The cluster is
// optional.
func Select(fleet *schema.Fleet, cluster string, names []string) ([]*schema.TalosMachine, error) {
	machines := fleet.Machines
	if cluster != "" {
		if fleet.Cluster(cluster) == nil {
			return nil, failure.New(fmt.Errorf("cluster %q not found", cluster), "")
		}
		machines = fleet.MachinesOf(cluster)
	}
	if len(names) == 0 {
		return slices.DeleteFunc(slices.Clone(machines), func(m *schema.TalosMachine) bool { return m.Spec.Approved }), nil
	}
	var selected []*schema.TalosMachine
	for _, name := range names {
		found := slices.DeleteFunc(slices.Clone(machines), func(m *schema.TalosMachine) bool { return m.Metadata.Name != name })
		switch {
		case len(found) == 0:
			return nil, failure.New(fmt.Errorf("machine %q not found", name), "'ichor discover NAME=ADDRESS' prints the file for a new machine")
		case len(found) > 1:
			return nil, failure.New(fmt.Errorf("%d machines are named %s", len(found), name), "select one with --cluster")
		case !slices.Contains(selected, found[0]):
			selected = append(selected, found[0])
		}
	}
	return selected, nil
}

// Locate observes a machine at its endpoint, or else at its maintenance endpoint.
func Locate(m *schema.TalosMachine, observe func(address string) talos.Observation) talos.Observation {
	target := talos.Target{Name: m.Metadata.Name, Endpoint: m.Spec.Endpoint, UUID: m.Spec.UUID, Fallbacks: [3]string{m.Spec.MaintenanceEndpoint}}
	return talos.Locate(target, func(t talos.Target) talos.Observation { return observe(t.Endpoint) })
}

// Candidate is what a person reviews before approving a machine.
type Candidate struct {
	Machine     *schema.TalosMachine
	Fingerprint string
	Disks       []talos.Disk
	// Install predicts what the first config does to the disks.
	Install installdisk.Prediction
	// BootProblem predicts why the booted Talos would refuse the config.
	BootProblem string
	// LinkWarning names the links that the config needs and the machine lacks.
	LinkWarning string
	// Loss predicts why the agent would hold the next install. It may be nil.
	Loss *installation.Loss
	// OtherDisk is the disk that already holds Talos, if spec.install names another.
	OtherDisk string
}

// Inspect requires an observation to show the declared machine in maintenance mode.
func Inspect(fleet *schema.Fleet, m *schema.TalosMachine, seen talos.Observation, identities Identities) (Candidate, error) {
	var problem, hint string
	switch {
	case seen.Mode == talos.ModeConfigured || seen.ClientCertificateRequired:
		problem, hint = "is already configured", "reset it to maintenance mode, or use 'ichor import' for a running cluster"
	case seen.Mode != talos.ModeMaintenance || seen.UUID == "" || seen.Fingerprint == "":
		problem, hint = "is unreachable: "+cmp.Or(seen.DialProblem, seen.Problem), "boot it from a Talos image, and check spec.endpoint and access to port 50000"
	case m.Spec.UUID == "":
		problem, hint = "has UUID "+seen.UUID+", but spec.uuid is not set", "compare it with the console and add it to "+m.Source.File
	case !strings.EqualFold(seen.UUID, m.Spec.UUID):
		problem, hint = fmt.Sprintf("has UUID %s, but spec.uuid is %s", seen.UUID, m.Spec.UUID), "in "+m.Source.File+", "+reason.WrongMachineRemedy
	}
	if problem != "" {
		return Candidate{}, failure.Refuse(fmt.Errorf("%s at %s %s", m.Metadata.Name, m.Spec.Endpoint, problem), hint)
	}
	c := Candidate{Machine: m, Fingerprint: seen.Fingerprint, Disks: seen.Disks, LinkWarning: LinkWarning(fleet, m, seen)}
	if cluster := fleet.Cluster(m.Spec.ClusterRef.Name); cluster != nil {
		c.BootProblem = BootImageProblem(fleet, cluster, m, seen.TalosVersion)
		c.Loss = InstallerLoss(fleet, m, seen)
		if err := c.predictInstall(fleet, cluster, identities); err != nil {
			return Candidate{}, err
		}
	}
	return c, nil
}

// Warnings returns what the approver must know about the candidate.
func (c Candidate) Warnings() (warnings []string) {
	spec := c.Machine.Spec
	if spec.Fingerprint != "" && spec.Fingerprint != c.Fingerprint {
		warnings = append(warnings, "the fingerprint has changed; this is expected only after a reboot")
	}
	if warning := c.diskWarning(); warning != "" {
		warnings = append(warnings, warning)
	}
	if c.BootProblem != "" {
		warnings = append(warnings, c.BootProblem+", and approve it again")
	}
	if c.Loss != nil {
		warnings = append(warnings, c.Loss.Message(c.Machine.Metadata.Name))
	}
	if c.OtherDisk != "" {
		warnings = append(warnings, installation.OtherDisk(c.OtherDisk))
	}
	if c.LinkWarning != "" {
		warnings = append(warnings, c.LinkWarning)
	}
	return warnings
}

// Edit is a change to one file. Callers must not apply it unless the file still equals Before.
type Edit struct {
	File          string
	Before, After []byte
}

// Plan returns the edits that approve the candidates. It fails if an edited file would break a rule.
func Plan(fleet *schema.Fleet, rules *validate.Engine, candidates []Candidate, decision schema.ApprovalDecision) ([]Edit, error) {
	if decision.By == "" || printable.Text(decision.By) != decision.By {
		return nil, errors.New("the approver's name must be one line of text")
	}
	decision.At = decision.At.UTC().Truncate(time.Second)
	next := *fleet
	next.Machines = slices.Clone(fleet.Machines)
	var edits []Edit
	index := func(file string) int { return slices.IndexFunc(edits, func(e Edit) bool { return e.File == file }) }
	for _, c := range candidates {
		m := *c.Machine
		m.Spec.Fingerprint, m.Spec.Approved, m.Spec.ApprovalDecision = c.Fingerprint, true, &decision
		next.Machines[slices.Index(fleet.Machines, c.Machine)] = &m
		if index(m.Source.File) < 0 {
			data, err := boundedfile.ReadFS(fleet.Tree, m.Source.File)
			if err != nil {
				return nil, err
			}
			edits = append(edits, Edit{File: m.Source.File, Before: data, After: data})
		}
		edit := &edits[index(m.Source.File)]
		var err error
		if edit.After, err = rewrite(edit.After, &m); err != nil {
			return nil, failure.New(fmt.Errorf("%s:%d: cannot edit %s: %w", m.Source.File, m.Source.Line, m.Metadata.Name, err),
				"set spec.fingerprint, spec.approved and spec.approvalDecision by hand")
		}
	}
	for _, finding := range rules.Check(fleet, &next) {
		if finding.Severity == validate.Error && index(finding.File) >= 0 {
			return nil, failure.Refuse(fmt.Errorf("%s: %s", finding.File, finding.Message), "")
		}
	}
	return edits, nil
}
