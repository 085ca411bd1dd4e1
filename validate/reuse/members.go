package reuse

import (
	"fmt"
	"slices"
	"strings"

	"ichor.maesh.dev/operation"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/validate"
)

// Members are the machines that were installed or adopted, and have not been removed.
type Members struct {
	byName, byUUID map[string]member
	// leaving has the targets of the state's unfinished removals, and ended the digests of the others.
	leaving, ended map[string]bool
}

type member struct {
	name string
	// uuid is in lower case.
	uuid string
	role string
	// approval is the approvalKey of its installation.
	approval string
}

// MembersOf reads the members from a state.
func MembersOf(s *clusterstate.State) Members {
	members := Members{byName: map[string]member{}, byUUID: map[string]member{}, leaving: map[string]bool{}, ended: map[string]bool{}}
	for _, op := range s.Operations {
		if op.Action != schema.ActionRemove {
			continue
		}
		if op.Phase.Over() {
			members.ended[op.Digest] = true
		} else {
			members.leaving[op.Target] = true
		}
	}
	for name, record := range s.Machines {
		installed := record.Managed || record.ConfigSentTo != "" || record.MemberID != ""
		if !installed || record.Removed || record.UUID == "" {
			continue
		}
		m := member{name: name, uuid: strings.ToLower(record.UUID), role: record.Role, approval: record.ConfigSentFor}
		members.byName[name] = m
		members.byUUID[m.uuid] = m
	}
	return members
}

// Check refuses a revision that reuses a member before its removal has completed, which only the
// state shows. Base may be nil.
//
// A file that is deleted and added again without any removal passes, because a recovery may need
// that. The decision then reports the old machine, or the role that it still runs.
func (members Members) Check(cluster string, base, proposed *schema.Fleet) []validate.Finding {
	var findings []validate.Finding
	for _, m := range proposed.MachinesOf(cluster) {
		old, field := members.displacedBy(m)
		if field == "" {
			continue
		}
		if members.isLeaving(old, removalsOf(proposed.Operations, m)) || passedOnARemoval(old, base, m) {
			findings = append(findings, premature(m, field, old))
		}
	}
	return findings
}

// displacedBy returns the member whose role or UUID a declaration changes, and that field or "".
func (members Members) displacedBy(m *schema.TalosMachine) (member, string) {
	uuid := strings.ToLower(m.Spec.UUID)
	old, found := members.byUUID[uuid]
	if found && old.role != string(m.Spec.Role) {
		return old, "role"
	}
	old, found = members.byName[m.Metadata.Name]
	if found && old.uuid != uuid {
		return old, "uuid"
	}
	return member{}, ""
}

// isLeaving reports whether a removal of the member is under way, or is yet to be read from Git.
func (members Members) isLeaving(old member, removals []*schema.TalosOperation) bool {
	if members.leaving[old.name] {
		return true
	}
	return slices.ContainsFunc(removals, func(op *schema.TalosOperation) bool {
		return old.removedBy(op) && !members.ended[operation.Digest(op.Raw)]
	})
}

// passedOnARemoval reports whether the rules let m replace the member's declaration because the base has a removal.
func passedOnARemoval(old member, base *schema.Fleet, m *schema.TalosMachine) bool {
	if base == nil {
		return false
	}
	declared := slices.ContainsFunc(base.Machines, func(was *schema.TalosMachine) bool { return strings.EqualFold(was.Spec.UUID, old.uuid) })
	return declared && slices.ContainsFunc(removalsOf(base.Operations, m), old.removedBy)
}

// removedBy reports whether a removal is meant for this installation.
func (m member) removedBy(op *schema.TalosOperation) bool {
	return strings.EqualFold(op.Spec.Node.MachineRef.UUID, m.uuid) && approvalKey(op.Spec.CreatedAt) >= m.approval
}

func premature(m *schema.TalosMachine, field string, old member) validate.Finding {
	return validate.Finding{
		Rule:     field + "-immutable",
		Severity: validate.Error,
		Position: m.Source.At("spec." + field),
		Kind:     schema.KindMachine,
		Name:     m.Metadata.Name,
		Cluster:  m.Spec.ClusterRef.Name,
		Message: fmt.Sprintf("%s cannot change its %s, because the removal of %s has not completed; unless it is queued or running, "+
			"revert this change, complete a removal, and then declare the machine again", m.Metadata.Name, field, old.name),
	}
}
