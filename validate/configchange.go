package validate

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/internal/secret/sealed"
	"ichor.maesh.dev/schema"
)

// Rules about configs that Talos accepts, but that fail on a node.
const (
	// RuleMachineFiles is the rule of a machine.files entry that fails the boot.
	RuleMachineFiles = "machine-files"
	// RuleNodeRestriction is the rule of a patch that gives a worker taints or restricted labels.
	RuleNodeRestriction = "node-restriction"
	// RuleVolumeEncryption is the rule of a changed encryption provider on an installed machine.
	RuleVolumeEncryption = "volume-encryption"
)

// RenderChange is RenderConfigs for a change; old may be nil. It also compares the configs of installed
// machines, and reports findings that old already has as warnings, except those of RuleConfig.
func RenderChange(old, proposed *schema.Fleet, identities *sealed.Identities, history History) (Rendering, error) {
	deep := depth{partial: true}
	if old == nil {
		old = &schema.Fleet{}
	} else {
		deep.compared = ChangedClusters(old, proposed)
	}
	after, err := renderConfigs(proposed, identities, deep)
	if err != nil {
		return Rendering{}, err
	}
	result := after.rendering()
	bases := map[string]*configs{}
	for _, cluster := range old.Clusters {
		name := cluster.Metadata.Name
		before := after
		if deep.compared[name] {
			if before, err = renderConfigs(OnlyCluster(old, name), identities, deep); err != nil {
				return Rendering{}, err
			}
			before.inheritFromRemaining(proposed.MachinesOf(name))
			result.Findings = slices.Concat(result.Findings, encryptionChanges(name, before, after, history), transitions(name, before, after, history))
		}
		bases[name] = before
		for n, f := range result.Findings {
			if f.Cluster == name && f.Rule != RuleConfig && before.reports(f) {
				result.Findings[n].Severity, result.Findings[n].existing = Warning, true
			}
		}
	}
	refuseClosures(result.Findings, after, bases, history)
	result.Findings = append(result.Findings, diskConflicts(after, bases)...)
	result.Findings = withoutRepeats(result.Findings, ruleInstaller)
	result.Findings = resolveDoubts(result.Findings, proposed, bases)
	return result, nil
}

// ChangedClusters returns the clusters of proposed whose configs can differ from those of old,
// which may be nil. It renders nothing.
func ChangedClusters(old, proposed *schema.Fleet) map[string]bool {
	changed := map[string]bool{}
	before := byCluster(old)
	for name, after := range byCluster(proposed) {
		if before[name] == nil || !sameRenderInputs(before[name], after) {
			changed[name] = true
		}
	}
	return changed
}

// ChangedPart returns a fleet with only the [ChangedClusters] of proposed and their machines.
func ChangedPart(old, proposed *schema.Fleet) *schema.Fleet {
	changed := ChangedClusters(old, proposed)
	return &schema.Fleet{
		Tree:     proposed.Tree,
		Clusters: xslices.Filter(proposed.Clusters, func(c *schema.TalosCluster) bool { return changed[c.Metadata.Name] }),
		Machines: xslices.Filter(proposed.Machines, func(m *schema.TalosMachine) bool { return changed[m.Spec.ClusterRef.Name] }),
	}
}

// NewConfigFindings returns the errors of RenderConfigs for one cluster whose cause old does not
// have. If old is nil, nothing shows what the machines already run, so only RuleConfig is reported.
func NewConfigFindings(old, proposed *schema.Fleet, cluster string, identities *sealed.Identities) ([]Finding, error) {
	rendered, err := renderConfigs(OnlyCluster(proposed, cluster), identities, depth{})
	if err != nil {
		return nil, err
	}
	after := rendered.rendering()
	after.Findings = slices.DeleteFunc(after.Findings, func(f Finding) bool { return f.Severity == Warning })
	if len(after.Findings) == 0 {
		return nil, nil
	}
	if old == nil {
		return slices.DeleteFunc(after.Findings, Finding.Tolerated), nil
	}
	before, err := renderConfigs(OnlyCluster(old, cluster), identities, depth{})
	if err != nil {
		return nil, err
	}
	before.inheritFromRemaining(proposed.MachinesOf(cluster))
	return slices.DeleteFunc(after.Findings, before.reports), nil
}

// causeKey identifies a finding about configs across revisions, wherever its patch has moved.
type causeKey struct {
	rule, cluster, cause string
	fingerprint          uint64
}

func (f Finding) causeKey() causeKey { return causeKey{f.Rule, f.Cluster, f.cause, f.fingerprint} }

// reports returns whether these configs have a finding with the same cause.
func (c *configs) reports(f Finding) bool {
	if c.causes == nil {
		c.causes = map[causeKey]bool{}
		for _, known := range slices.Concat(c.rendering().Findings, c.ofRemaining) {
			c.causes[known.causeKey()] = true
		}
	}
	return c.causes[f.causeKey()]
}

// inheritFromRemaining lets reports find the lines that had an effect only on machines that a change deletes.
// Deleting a machine's file changes no config, so it is no mistake.
func (c *configs) inheritFromRemaining(remaining []*schema.TalosMachine) {
	stays := map[string]bool{}
	for _, m := range remaining {
		stays[m.Metadata.Name] = true
	}
	part := configs{fleet: &schema.Fleet{}}
	for n, m := range c.fleet.Machines {
		if stays[m.Metadata.Name] {
			part.fleet.Machines = append(part.fleet.Machines, m)
			part.tries = append(part.tries, c.tries[n])
		}
	}
	if len(part.tries) < len(c.tries) {
		c.ofRemaining = append(xslices.Map(part.deadFields(), (*fieldUse).finding), part.unmatchedDeletions()...)
	}
}

// installationID identifies one installation of Talos: a machine is installed once per approval.
func installationID(m *schema.TalosMachine) string {
	id := strings.ToLower(m.Spec.UUID)
	if decision := m.Spec.ApprovalDecision; decision != nil && !decision.At.IsZero() {
		id += decision.At.UTC().String()
	}
	return id
}

// encryption returns the providers of each approved machine whose config could be rendered, by
// installation.
func (c *configs) encryption() map[string]map[string]string {
	providers := map[string]map[string]string{}
	for n, m := range c.fleet.Machines {
		if m.Spec.Approved && c.tries[n].rendered {
			providers[installationID(m)] = c.tries[n].Encryption
		}
	}
	return providers
}

// encryptionChanges reports the installed machines of a cluster whose encryption provider changes.
func encryptionChanges(cluster string, before, after *configs, history History) []Finding {
	was, is := before.encryption(), after.encryption()
	changed := slices.DeleteFunc(after.fleet.MachinesOf(cluster), func(m *schema.TalosMachine) bool {
		id := installationID(m)
		return was[id] == nil || is[id] == nil || maps.Equal(was[id], is[id])
	})
	if len(changed) == 0 {
		return nil
	}
	reverted := map[string]bool{}
	for earlier := range history.configs(cluster, before.identities, depth{}) {
		for id, providers := range earlier.encryption() {
			reverted[id] = reverted[id] || maps.Equal(providers, is[id])
		}
		if !slices.ContainsFunc(changed, func(m *schema.TalosMachine) bool { return !reverted[installationID(m)] }) {
			break
		}
	}
	var groups findingGroups
	for _, m := range changed {
		id := installationID(m)
		severity, advice := Error, "Talos cannot convert an installed volume and would fail the next boot; remove the machine, then add it again with this setting; "+
			"if it is still in maintenance mode, approve it again in this change with 'ichor approve MACHINE'"
		if reverted[id] {
			severity, advice = Warning, "this reverts an earlier change, and is applied only if it matches the node"
		}
		for _, volume := range slices.Sorted(maps.Keys(is[id])) {
			if from, to := was[id][volume], is[id][volume]; from != to {
				groups.add(m, RuleVolumeEncryption, severity, place(&after.fleet.Cluster(cluster).Source, "spec.patches"),
					fmt.Sprintf("the encryption provider of %s changes from %s to %s: %s", volume, from, to, advice))
			}
		}
	}
	return groups.findings()
}
