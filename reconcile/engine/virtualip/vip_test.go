package virtualip

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos"
)

func TestResolveVIPMove(t *testing.T) {
	const vip = "10.0.0.10"
	for name, c := range map[string]struct {
		holders []string
		late    bool
		want    steps.Outcome
	}{
		"moved":          {[]string{"b"}, false, steps.Done(diag.New("b holds the virtual IP 10.0.0.10"))},
		"moved late":     {[]string{"b"}, true, steps.Done(diag.New("b holds the virtual IP 10.0.0.10"))},
		"not moved":      {[]string{"a"}, false, steps.Waiting(diag.New("waiting for another control plane to take the virtual IP 10.0.0.10"))},
		"held by both":   {[]string{"a", "b"}, false, steps.Waiting(diag.New("waiting for a to release the virtual IP 10.0.0.10"))},
		"never released": {[]string{"a", "b"}, true, steps.TimedOut("a has not released the virtual IP 10.0.0.10, so the endpoint may be interrupted")},
		"never taken":    {nil, true, steps.TimedOut("no other machine has taken the virtual IP 10.0.0.10, so the endpoint may be interrupted")},
	} {
		t.Run(name, func(t *testing.T) {
			intent := clusterstate.Intent{Machine: "a", At: time.Unix(0, 0), Facts: clusterstate.Facts{VirtualIP: vip}}
			in := &core.Input{Now: intent.At, State: &clusterstate.State{}, Seen: map[string]core.Seen{}, Cluster: core.Cluster{Object: &schema.TalosCluster{}}}
			in.Timing.Patience = time.Minute
			if c.late {
				in.Now = in.Now.Add(in.Timing.Patience)
			}
			for _, name := range c.holders {
				m := &schema.TalosMachine{}
				m.Metadata.Name, m.Spec.UUID, m.Spec.Role = name, name, schema.RoleControlPlane
				in.Cluster.Machines = append(in.Cluster.Machines, m)
				in.Seen[name] = core.Seen{Observation: talos.Observation{UUID: name, Addresses: []string{vip}}}
			}
			require.Equal(t, c.want, ResolveMove(&steps.Decision{In: in, Next: in.State}, intent))
		})
	}
}
