package steps

import (
	"maps"
	"slices"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/talos"
)

// These calls are planned both by the agent's own work and by signed operations.

// RebootAction returns the call that ends the observed boot.
func RebootAction(name string, seen core.Seen, why string) *core.Action {
	return &core.Action{Kind: core.ActReboot, Machine: name, UUID: seen.UUID, Boot: seen.BootID, Attempt: 1, Facts: map[string]string{"boot": seen.BootID}, Why: diag.New(why)}
}

// RestartAction returns the call that restarts the observed process of a service.
func RestartAction(name string, seen core.Seen, service, why string) *core.Action {
	return &core.Action{Kind: core.ActRestartService, Machine: name, UUID: seen.UUID, Boot: seen.BootID, Attempt: 1, Service: service,
		Facts: map[string]string{"started": core.StartedFact(seen.Services, service), "service": service}, Why: diag.New(why)}
}

// RemoveMemberAction returns the call that removes a machine's member through another joined,
// eligible control plane. It returns nil if there is none.
func RemoveMemberAction(in *core.Input, etcd core.EtcdView, eligible func(string) bool, name string, member talos.EtcdMember, why string) *core.Action {
	for _, via := range slices.Sorted(maps.Keys(etcd.Joined)) {
		if seen, _ := in.Observed(via); etcd.Joined[via] && via != name && eligible(via) {
			return &core.Action{Kind: core.ActRemoveMember, Machine: name, Via: via, UUID: seen.UUID, Boot: seen.BootID, Member: member.ID,
				Facts: map[string]string{"member": core.DescribeMember(member)}, Why: diag.New(why)}
		}
	}
	return nil
}
