package soak

import (
	"fmt"
	"slices"

	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos/secretbundle"
	"ichor.maesh.dev/test/model"
)

// authorities are the CAs that every machine has, and every Talos release can rotate.
var authorities = []secretbundle.Authority{secretbundle.AuthorityTalos, secretbundle.AuthorityKubernetes}

// authoritiesOf returns the CAs that all the configs have.
func authoritiesOf(configs ...*model.Config) []secretbundle.Authority {
	if slices.ContainsFunc(configs, func(c *model.Config) bool { return len(c.CAs(secretbundle.AuthorityEtcd)) == 0 }) {
		return authorities
	}
	return append(slices.Clone(authorities), secretbundle.AuthorityEtcd)
}

// managed returns the machines that the state manages and that still have a config.
func managed(c *model.Cluster, state *clusterstate.State) []*model.Machine {
	return slices.DeleteFunc(slices.Clone(c.Machines), func(m *model.Machine) bool {
		record := state.Machines[m.Name]
		return record == nil || !record.Managed || record.Removed || !m.Configured() || m.Active == nil
	})
}

// rotations requires a config to have mutual trust with what every other machine runs or boots with.
func (o *monitor) rotations(t taken, state *clusterstate.State, what string) {
	if t.Config == nil {
		return
	}
	for _, other := range managed(t.Machine.Cluster, state) {
		for _, a := range authoritiesOf(t.Config, other.Active, other.Persistent) {
			for _, config := range []*model.Config{other.Active, other.Persistent} {
				if own, theirs := t.Config.CAs(a), config.CAs(a); !slices.Contains(own, theirs[0]) || !slices.Contains(theirs, own[0]) {
					o.violate(ruleRotation, "%s has a %s CA that cuts it off from %s", what, a, other.Name)
				}
			}
		}
	}
}

// unrotated returns what a completed rotation has not done, or "".
func (o *monitor) unrotated(cluster string, state *clusterstate.State) string {
	if cas := o.w.cluster(cluster).ClientCAs(); state.Rotation == nil && len(cas) > 1 {
		return fmt.Sprintf("the controller manager accepts the CAs %.8s", cas)
	}
	for _, m := range managed(o.w.cluster(cluster).Cluster, state) {
		for _, a := range authoritiesOf(m.Active, m.Persistent) {
			shown := [][]string{m.Active.CAs(a), m.Persistent.CAs(a)}
			switch {
			case a == secretbundle.AuthorityTalos:
				shown = append(shown, m.TalosCAs())
			case !m.Serves():
			case a == secretbundle.AuthorityEtcd:
				member, apiServer := m.EtcdCAs()
				shown = append(shown, member, apiServer)
			default:
				shown = append(shown, m.API.CAs)
			}
			for _, cas := range shown {
				if !slices.Equal(cas, []string{state.Cluster.CAs[a.Key()]}) {
					return fmt.Sprintf("%s has the %s CAs %.8s", m.Name, a, cas)
				}
			}
		}
	}
	return ""
}
