package validate

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/operation"
	"ichor.maesh.dev/schema"
)

// CheckRemovals reevaluates approval-cap for approvals that pass only because of a `remove`
// operation. If the removal is unsigned, the approval is an error. If it has a signature, the
// approval is a warning unless signed indicates that signatures were verified. If old is nil, it
// warns about each cluster that exceeds the cap.
func (e *Engine) CheckRemovals(old, proposed *schema.Fleet, problems []schema.Problem, signed bool) []Finding {
	if old == nil {
		return overCap(newSide(e.compiler.set, proposed))
	}
	unsigned, unchecked := removals(proposed)
	if len(unsigned)+len(unchecked) == 0 {
		return nil
	}
	said := map[key]bool{}
	beyond := func(without []*schema.TalosOperation) []Finding {
		w := newWorld(e.compiler.set, withoutOperations(old, without), withoutOperations(proposed, without), problems)
		var found []Finding
		for _, f := range checkAll(w, xslices.Filter(e.rules, func(r *rule) bool { return r.Name == RuleApprovalCap })) {
			if at := (key{f.Cluster, f.Name}); !said[at] {
				said[at] = true
				found = append(found, f)
			}
		}
		return found
	}
	beyond(nil) // what Check said
	var found []Finding
	if len(unsigned) > 0 {
		for _, f := range beyond(unsigned) {
			f.Message += fmt.Sprintf("; %s no machine without a signature: run 'ichor operation sign'", taking(unsigned, f.Cluster))
			found = append(found, f)
		}
	}
	if signed || len(unchecked) == 0 {
		return found
	}
	for _, f := range beyond(slices.Concat(unsigned, unchecked)) {
		f.Severity = Warning
		f.Message = fmt.Sprintf("%s can be approved only if %s a machine, and the signer was not verified; pass "+
			"--allowed-signers FILE", f.Name, taking(unchecked, f.Cluster))
		found = append(found, f)
	}
	return found
}

// removals gives the `remove` operations of a fleet: those without a signature beside them, and those with one.
func removals(fleet *schema.Fleet) (unsigned, signed []*schema.TalosOperation) {
	for _, op := range fleet.Operations {
		if op.Spec.Node == nil || op.Spec.Node.Action != "remove" {
			continue
		}
		if _, _, err := signatureOf(fleet, op); errors.Is(err, fs.ErrNotExist) {
			unsigned = append(unsigned, op)
		} else {
			signed = append(signed, op)
		}
	}
	return unsigned, signed
}

// withoutOperations gives a fleet without some operations, found by cluster and name.
func withoutOperations(fleet *schema.Fleet, operations []*schema.TalosOperation) *schema.Fleet {
	less := *fleet
	less.Operations = slices.DeleteFunc(slices.Clone(fleet.Operations), func(op *schema.TalosOperation) bool {
		return schema.FindOperation(operations, op.Spec.ClusterRef.Name, op.Metadata.Name) != nil
	})
	return &less
}

// taking gives "remove-cp-1 takes" or "remove-cp-1 and remove-cp-2 take", of the operations on a cluster.
func taking(operations []*schema.TalosOperation, cluster string) string {
	var names []string
	for _, op := range operations {
		if op.Spec.ClusterRef.Name == cluster {
			names = append(names, op.Metadata.Name)
		}
	}
	if len(names) == 1 {
		return names[0] + " removes"
	}
	return strings.Join(names, " and ") + " remove"
}

// overCap warns about clusters with more than count + 1 approved control planes. One revision cannot
// show whether machines were approved, which is an error, or count was lowered, which is not.
func overCap(s *side) []Finding {
	var found []Finding
	for _, c := range s.fleet.Clusters {
		name, count := c.Metadata.Name, c.Spec.ControlPlane.Count
		approved := s.of(name).machines.approvedAs(schema.RoleControlPlane).stayingDespite(s.of(name).operations).objects
		if len(approved) > count+1 {
			found = append(found, Finding{Rule: RuleApprovalCap, Severity: Warning, Position: place(&c.Source, "spec.controlPlane.count"),
				Kind: schema.KindCluster, Name: name, Cluster: name,
				Message: fmt.Sprintf("%s has %d approved control planes (%s) and count is %d, so at most %d can join; raise spec.controlPlane.count or remove some",
					name, len(approved), nameAll(approved), count, count+1)})
		}
	}
	return found
}

// WithRemovalOutcomes specifies, by digest, whether `remove` operations take their machine out. It
// overrides the `cancel` operations in Git, which may have been refused or sent through the inbox.
func WithRemovalOutcomes(outcomes map[string]bool) Option {
	return func(o *options) { o.removals = outcomes }
}

func (w *world) setRemovalOutcomes(outcomes map[string]bool) {
	for _, s := range []*side{w.old, w.new} {
		for _, of := range s.scopes {
			of.operations.outcomes = outcomes
		}
	}
}

// abandoned reports whether a removal leaves its machine in the cluster although its file is in Git.
func (l *list) abandoned(removal *schema.TalosOperation) bool {
	digest := operation.Digest(removal.Raw)
	if removes, known := l.outcomes[digest]; known {
		return !removes
	}
	return slices.ContainsFunc(l.objects, func(o *object) bool {
		op, ok := o.native().(*schema.TalosOperation)
		return ok && op.Spec.Cancel != nil && op.Spec.Cancel.Operation == removal.Metadata.Name && op.Spec.Cancel.Digest == digest
	})
}
