package ops

import (
	"fmt"
	"strings"

	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/statefile"
)

// checkEndpointMoved keeps a working control plane until the other machines have the cluster
// endpoint that Git has moved away from it.
func (s Situation) checkEndpointMoved(r removed) (refuse, wait string) {
	if !s.Etcd.Joined[r.name] {
		return "", ""
	}
	for _, m := range s.In.Cluster.Machines {
		name := m.Metadata.Name
		seen, _ := s.In.Observed(name)
		if name == r.name || !s.isHostOf(r.name, seen.Config.OldEndpoint) {
			continue
		}
		problem := fmt.Sprintf("%s still uses %s as the cluster endpoint", name, r.name)
		if !s.endpointWillMove(name) {
			return problem + "; roll out the new spec.endpoint first, without any change that needs a reboot", ""
		}
		wait = fmt.Sprintf("waiting for the new endpoint to roll out: %s; 'ichor operation cancel %s' withdraws the removal",
			problem, core.OperationArgs(s.In.Cluster.Name(), s.Op))
	}
	return "", wait
}

func (s Situation) isHostOf(machine, host string) bool {
	if host == "" {
		return false
	}
	return strings.EqualFold(host, core.Host(s.In.Endpoint(machine))) || strings.EqualFold(host, s.In.Hostname(machine))
}

// endpointWillMove reports whether the rollout can reach a machine without an operator.
func (s Situation) endpointWillMove(machine string) bool {
	if s.Op.Phase != statefile.OperationPending { // A running removal has the lock that the rollout needs.
		return false
	}
	if core.RollingBack(s.Next) || !s.Eligible(machine) {
		return false
	}
	return s.In.Seen[machine].Config.MovesEndpointLive()
}
