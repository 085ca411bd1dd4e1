package validate

import (
	"fmt"
	"reflect"
	"slices"
	"strings"

	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos/machineconfig/meaning"
	"ichor.maesh.dev/talos/machineconfig/transition"
	"ichor.maesh.dev/talos/render"
)

const (
	ruleDangerousChange = transition.Rule
	ruleIssuer          = transition.Issuer
	ruleContractChange  = "contract-change"
)

// installed returns the renderings of the approved machines that have settings, by installation.
func (c *configs) installed() map[string]*renderTry {
	found := map[string]*renderTry{}
	for n, m := range c.fleet.Machines {
		if m.Spec.Approved && c.tries[n].Settings != nil {
			found[installationID(m)] = &c.tries[n]
		}
	}
	return found
}

// transitions reports the harm that a change would do to the installed machines of a cluster.
func transitions(name string, before, after *configs, history History) []Finding {
	old, proposed := before.fleet.Cluster(name), after.fleet.Cluster(name)
	was, is := before.installed(), after.installed()
	sameEncrypted := sameEncryptedFiles(before.fleet, OnlyCluster(after.fleet, name))
	reverts := reversions{history: history, name: name, base: before}
	known := map[[2]*render.Settings][]transition.Danger{} // Most machines share their renderings.
	addresses := newAddressChanges(name, after)
	stalled := before.ignoresControlPlane(name)
	var groups findingGroups
	for _, m := range after.fleet.MachinesOf(name) {
		from, to := was[installationID(m)], is[installationID(m)]
		if from == nil || to == nil {
			continue
		}
		if (from.partial || to.partial) && !sameEncrypted {
			warnOfIssuer(&groups, m, old, proposed, from.Settings, to.Settings)
			continue
		}
		renderedMachine{to.Settings, proposed, m, &groups}.checkInstallerChange(old, from.Settings.Installer, after.dead)
		pair := [2]*render.Settings{from.Settings, to.Settings}
		if _, has := known[pair]; !has {
			known[pair] = slices.Concat(transition.Find(from.Settings.Meaning, to.Settings.Meaning), upgradeOrder(old, proposed, from.Settings, to.Settings),
				transition.OfUpgrade(from.Settings.TalosVersion, to.Settings.TalosVersion, from.Settings.Meaning, to.Settings.Meaning))
			if old.Spec.ContractVersion() != proposed.Spec.ContractVersion() {
				known[pair] = append(known[pair], contractChange(proposed, from.Settings.Meaning, to.Settings.Meaning)...)
			}
		}
		for _, danger := range slices.Concat(known[pair], addresses.dangers(m, from.Settings, to.Settings)) {
			rule, severity, message := ruleDangerousChange, Warning, danger.Message
			if danger.Name == transition.Issuer {
				rule = ruleIssuer
				message += oldIssuer(from.Settings)
			}
			switch {
			case danger.Name == ruleUpgradeOrder && !danger.AllowedBy(proposed):
				if rule = ruleUpgradeOrder; danger.Irreversible {
					severity = Error
				}
			case !danger.Harms(m.Spec.Host(), to.Settings.Meaning), danger.AllowedBy(proposed) && !danger.AllowedBy(old):
				continue
			case danger.AllowedBy(proposed):
				message = fmt.Sprintf("the annotation %s of an earlier commit allows this: %s", schema.AnnotationAllowChange, message)
			case danger.Name == ruleContractChange:
				rule = ruleContractChange
			case !danger.Irreversible:
			case to.partial && danger.Name == transition.EncryptionKeys:
				message = "unless an encrypted patch keeps a key, " + message
			case to.partial && danger.Name == transition.Issuer:
				message = unlessIssuerKept + message
			case danger.HarmsOnlyData() && stalled:
				message = "a control plane's address was in the old networks, so this is applied if etcd has never started; otherwise " + message
			case reverts.undoes(m, danger.Name, to.Settings.Meaning):
				message = "this reverts an earlier change, and is applied only if it matches the node: " + message
			default:
				severity = Error
			}
			groups.add(m, rule, severity, causeOf(danger, old, proposed), message)
		}
	}
	return groups.findings()
}

const unlessIssuerKept = "unless an encrypted patch keeps the issuer, "

// oldIssuer completes the correction. Only validation can, because it knows whether the old value was encrypted.
func oldIssuer(from *render.Settings) string {
	return "; the old issuer is " + from.Redact(transition.TokensOf(from.Meaning).Issuers[0])
}

// warnOfIssuer reports a new endpoint that arrives together with encrypted patches which cannot be read.
func warnOfIssuer(groups *findingGroups, m *schema.TalosMachine, old, proposed *schema.TalosCluster, from, to *render.Settings) {
	if old.Spec.Endpoint == proposed.Spec.Endpoint {
		return
	}
	for _, danger := range transition.Find(from.Meaning, to.Meaning) {
		if danger.Name == transition.Issuer && !danger.AllowedBy(proposed) {
			groups.add(m, ruleIssuer, Warning, causeOf(danger, old, proposed), unlessIssuerKept+danger.Message+oldIssuer(from))
		}
	}
}

// ignoresControlPlane reports whether an approved control plane has its endpoint in the pod or service
// network. Its etcd cannot start then, unless the machine has another address.
func (c *configs) ignoresControlPlane(cluster string) bool {
	installed := c.installed()
	return slices.ContainsFunc(c.fleet.MachinesOf(cluster), func(m *schema.TalosMachine) bool {
		try := installed[installationID(m)]
		if try == nil || m.Spec.Role != schema.RoleControlPlane {
			return false
		}
		return networkOf(hostOf(m.Spec.Endpoint), slices.Concat(try.Settings.PodSubnets, try.Settings.ServiceSubnets)) != ""
	})
}

// causeOf returns the field of the cluster that most likely makes a transition.
func causeOf(danger transition.Danger, old, proposed *schema.TalosCluster) schema.Position {
	switch {
	case slices.Contains(transition.Network, danger.Name) && !reflect.DeepEqual(old.Spec.Network, proposed.Spec.Network):
		return place(&proposed.Source, "spec.network")
	case danger.Name == transition.Issuer && old.Spec.Endpoint != proposed.Spec.Endpoint:
		return place(&proposed.Source, "spec.endpoint")
	case (danger.Name == ruleUpgradeOrder || danger.OfVersion) && old.Spec.TalosVersion != proposed.Spec.TalosVersion:
		return place(&proposed.Source, "spec.talosVersion")
	case old.Spec.ContractVersion() != proposed.Spec.ContractVersion():
		return place(&proposed.Source, "spec.contract")
	}
	return place(&proposed.Source, "spec.patches")
}

// contractChange names the sections of the config that differ under another contract.
func contractChange(cluster *schema.TalosCluster, before, after meaning.Settings) []transition.Danger {
	var names []string
	for _, change := range before.Differences(after) {
		names = append(names, strings.FieldsFunc(change.Setting, func(r rune) bool { return r == '.' || r == '/' })[0])
	}
	if len(names) == 0 {
		return nil
	}
	advice := "review them with 'ichor plan'"
	if cluster.Spec.ContractVersion() == "v1.14" {
		advice = fmt.Sprintf("to keep them, revert spec.contract and run 'ichor migrate %s --contract v1.14'", cluster.Metadata.Name)
	}
	return []transition.Danger{{Name: ruleContractChange,
		Message: fmt.Sprintf("the new contract changes settings of %s; %s", plural.List(slices.Compact(names), 8), advice)}}
}

// reversions recognizes the revert of a change that the agent may have refused.
type reversions struct {
	history History
	name    string
	base    *configs
	// earlier is filled on first use, because it renders the history.
	earlier []map[string]*renderTry
}

// maxReversions bounds the earlier versions of a cluster's configs that are rendered.
const maxReversions = 10

// undoes reports whether the machine had an earlier config from which to is not that danger.
func (r *reversions) undoes(m *schema.TalosMachine, name string, to meaning.Settings) bool {
	return r.had(m, func(from *render.Settings) bool {
		return !slices.ContainsFunc(transition.Find(from.Meaning, to), func(d transition.Danger) bool { return d.Name == name })
	})
}

// had reports whether one of the machine's earlier configs matches.
func (r *reversions) had(m *schema.TalosMachine, matches func(*render.Settings) bool) bool {
	if r.earlier == nil {
		r.earlier = []map[string]*renderTry{}
		for earlier := range r.history.configs(r.name, r.base.identities, r.base.depth) {
			if r.earlier = append(r.earlier, earlier.installed()); len(r.earlier) == maxReversions {
				break
			}
		}
	}
	return slices.ContainsFunc(r.earlier, func(earlier map[string]*renderTry) bool {
		from := earlier[installationID(m)]
		return from != nil && matches(from.Settings)
	})
}
