package decide

import (
	"fmt"
	"slices"
	"strings"

	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/reconcile/internal/steps"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
)

// Conditions about what the cluster's clients see. A machine can be Ready with any of them.
const (
	conditionNodeUnchecked       = "NodeUnchecked"
	conditionEndpointUnreachable = "EndpointUnreachable"
	conditionVolumeNotReady      = "VolumeNotReady"
)

// outsideConditions returns the message of each of those conditions, or "" if it does not apply.
func outsideConditions(d *steps.Decision, m *schema.TalosMachine, seen core.Seen) (node, endpoint string, volumes []string) {
	for _, volume := range seen.Volumes {
		if !volume.Ready && seen.Stage == "running" {
			volumes = append(volumes, core.DescribeVolume(volume))
		}
	}
	outside := d.In.Outside()
	if outside == nil || !core.RunsReady(seen) {
		return "", "", volumes // A machine that is not ready claims nothing.
	}
	if why := core.NodeUnchecked(seen); why != "" {
		node = why + ", so Node readiness is the machine's own report, which can be stale"
	}
	if outside.EndpointProblem != "" && core.IsControlPlane(m) {
		endpoint = fmt.Sprintf("the cluster endpoint %s does not answer the agent (%s); check spec.endpoint, or ignore this if the agent has no route to it",
			d.In.Cluster.Object.Spec.Endpoint, endpointCause(outside))
	}
	return node, endpoint, volumes
}

// endpointCause drops what the probe was doing from its error.
func endpointCause(outside *core.Outside) string {
	parts := strings.Split(outside.EndpointProblem, ": ")
	return Stable(parts[len(parts)-1])
}

// endpointVerdict reports an endpoint that has stopped answering although the machines are Ready.
func endpointVerdict(d *steps.Decision) core.Verdict {
	outside := d.In.Outside()
	if outside == nil || !outside.EndpointDown {
		return core.Verdict{}
	}
	return core.Verdictf("EndpointDown", "the machines are Ready, but the cluster endpoint %s no longer answers (%s); check its load balancer, DNS name or virtual IP",
		d.In.Cluster.Object.Spec.Endpoint, endpointCause(outside))
}

// caveats returns a suffix for the status of a Ready cluster that says what it does not cover.
func caveats(machines map[string]*statefile.MachineState) string {
	var found []string
	for _, memory := range machines {
		for _, c := range memory.Conditions {
			if text := caveatOf[c.Type]; text != "" && !slices.Contains(found, text) {
				found = append(found, text)
			}
		}
	}
	slices.Sort(found)
	return strings.Join(slices.Insert(found, 0, ""), "; ")
}

var caveatOf = map[string]string{
	conditionEndpointUnreachable: "the cluster endpoint does not answer the agent",
	conditionNodeUnchecked:       "Nodes were not checked in Kubernetes",
	conditionVolumeNotReady:      "a declared volume is not ready",
}
