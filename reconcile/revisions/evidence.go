package revisions

import (
	"reflect"
	"slices"

	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/validate"
	"ichor.maesh.dev/validate/reuse"
)

// Evidence is what the state knows about a cluster and Git cannot show.
type Evidence struct {
	running  validate.Running
	removals map[string]bool
	members  reuse.Members
	// cas has only the state's CAs and its unfinished rotation.
	cas clusterstate.State
}

// EvidenceOf extracts the evidence from s, which a decision may have derived from the stored state.
// Members come from the stored one, because that decision is discarded if the revision changes.
func EvidenceOf(stored, s *clusterstate.State) *Evidence {
	e := &Evidence{running: RunningVersions(s), removals: RemovalOutcomes(s), members: reuse.MembersOf(stored), cas: clusterstate.State{Cluster: s.Cluster}}
	if r := s.Rotation; r != nil {
		e.cas.Rotation = &clusterstate.CARotation{Authority: r.Authority, From: r.From, To: r.To, Phase: r.Phase}
	}
	return e
}

// couldClear reports whether it is worth validating again with the evidence.
func (e *Evidence) couldClear(f validate.Finding) bool {
	return len(e.removals) > 0 || slices.Contains([]string{"talos-upgrade", "kubernetes-upgrade"}, f.Rule)
}

// RunningVersions returns the versions that a cluster's nodes last reported.
func RunningVersions(s *clusterstate.State) validate.Running {
	running := validate.Running{Talos: map[string]string{}, Kubernetes: map[string]string{}, Uninstalled: s.Origin == clusterstate.OriginNew}
	for name, m := range s.Machines {
		if !m.Removed && (m.Managed || m.ConfigSentFor != "" || m.TalosVersion != "") {
			running.Talos[name], running.Kubernetes[name], running.Uninstalled = m.TalosVersion, m.Kubernetes, false
		}
	}
	return running
}

// RemovalOutcomes returns, by digest, whether each removal in a state takes its machine out of the
// cluster. The state may be nil.
func RemovalOutcomes(s *clusterstate.State) map[string]bool {
	if s == nil {
		return nil
	}
	outcomes := map[string]bool{}
	for _, op := range s.Operations {
		if op.Kind != string(schema.OperationNode) || op.Action != "remove" {
			continue
		}
		abandoned := op.Phase == clusterstate.OperationCancelled || op.Phase == clusterstate.OperationRefused
		outcomes[op.Digest] = outcomes[op.Digest] || !abandoned || op.Left
	}
	return outcomes
}

// OutdatedBy reports whether the result depends on evidence that differs from that of a state.
func (s Selection) OutdatedBy(stored, state *clusterstate.State) bool {
	return s.evidence != nil && !reflect.DeepEqual(s.evidence, EvidenceOf(stored, state))
}
