package reuse

import (
	"fmt"
	"slices"
	"strings"

	"ichor.maesh.dev/operation"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/validate"
)

// Members are the machines that were installed or adopted, and have not been removed.
type Members struct {
	// uuids has lower-case UUIDs by name, and byUUID the reverse.
	uuids  map[string]string
	byUUID map[string]member
	// ended has the digests of the removals that will not run any more.
	ended map[string]bool
}

type member struct{ name, role string }

// MembersOf reads the members from a state.
func MembersOf(s *statefile.State) Members {
	members := Members{uuids: map[string]string{}, byUUID: map[string]member{}, ended: map[string]bool{}}
	for _, op := range s.Operations {
		if op.Action == schema.ActionRemove && op.Phase.Over() {
			members.ended[op.Digest] = true
		}
	}
	for name, record := range s.Machines {
		installed := record.Managed || record.ConfigSentTo != "" || record.MemberID != ""
		if !installed || record.Removed || record.UUID == "" {
			continue
		}
		uuid := strings.ToLower(record.UUID)
		members.uuids[name] = uuid
		members.byUUID[uuid] = member{name: name, role: record.Role}
	}
	return members
}

// Check refuses a revision that reuses a member. The rules accept that once Git has a removal, but
// only the state shows whether the removal has completed. Base may be nil.
func (members Members) Check(cluster string, base, proposed *schema.Fleet) []validate.Finding {
	operations := proposed.Operations
	if base != nil {
		operations = slices.Concat(base.Operations, operations)
	}
	var findings []validate.Finding
	for _, m := range proposed.MachinesOf(cluster) {
		name := m.Metadata.Name
		uuid := strings.ToLower(m.Spec.UUID)

		was := members.byUUID[uuid]
		if was.role != "" && was.role != string(m.Spec.Role) {
			findings = append(findings, premature(m, "role", fmt.Sprintf("%s cannot be a %s yet", name, m.Spec.Role), was.name))
			continue
		}

		// Without a removal, the state keeps the old machine under another key, and the status reports it.
		holder, taken := members.uuids[name]
		if !taken || holder == uuid {
			continue
		}
		if members.awaitsRemoval(holder, removalsOf(operations, m)) {
			findings = append(findings, premature(m, "uuid", name+" cannot name another machine yet", name))
		}
	}
	return findings
}

func (members Members) awaitsRemoval(uuid string, removals []*schema.TalosOperation) bool {
	return slices.ContainsFunc(removals, func(op *schema.TalosOperation) bool {
		return strings.EqualFold(op.Spec.Node.MachineRef.UUID, uuid) && !members.ended[operation.Digest(op.Raw)]
	})
}

func premature(m *schema.TalosMachine, field, problem, member string) validate.Finding {
	return validate.Finding{
		Rule:     field + "-immutable",
		Severity: validate.Error,
		Position: m.Source.At("spec." + field),
		Kind:     schema.KindMachine,
		Name:     m.Metadata.Name,
		Cluster:  m.Spec.ClusterRef.Name,
		Message: fmt.Sprintf("%s, because no removal of %s has completed; unless an agent is running one, "+
			"revert this change, complete the removal, and then declare the machine again", problem, member),
	}
}
