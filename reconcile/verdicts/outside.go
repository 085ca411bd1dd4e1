package verdicts

import (
	"fmt"
	"slices"
	"strings"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/reconcile/engine/virtualip"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/readout"
)

// Conditions about what the cluster's clients see. A machine can be Ready with any of them.
const (
	conditionNodeUnchecked       = "NodeUnchecked"
	conditionEndpointUnreachable = "EndpointUnreachable"
	conditionVolumeNotReady      = "VolumeNotReady"
)

const reasonEndpointDown = "EndpointDown"

// outsideConditions returns the message of each of those conditions, or "" if it does not apply.
func outsideConditions(d *steps.Decision, m *schema.TalosMachine, seen core.Seen) (node string, endpoint diag.Message, volumes []string) {
	for _, volume := range seen.Volumes {
		if !volume.Ready && seen.Stage == "running" {
			volumes = append(volumes, core.DescribeVolume(volume))
		}
	}
	outside := d.In.Outside()
	if outside == nil {
		return "", diag.None, volumes
	}
	ready := core.RunsReady(seen) // A machine that is not ready claims nothing that needs a caveat.
	if why := core.NodeUnchecked(seen); why != "" && ready {
		node = why + ", so Node readiness is the machine's own report, which can be stale"
	}
	if outside.EndpointProblem != "" && core.IsControlPlane(m) && (ready || outside.EndpointDown) {
		endpoint = describeEndpoint(d)
	}
	return node, endpoint, volumes
}

// describeEndpoint returns the problem of an endpoint that does not answer.
func describeEndpoint(d *steps.Decision) diag.Message {
	outside := d.In.Outside()
	state := "has never answered this computer"
	check := remedy.Do("check spec.endpoint and Ichor's route to it")
	if outside.EndpointAnswered {
		state = "no longer answers"
		check = remedy.Do("check its load balancer, DNS name or virtual IP")
	}
	cause := fmt.Sprintf("the cluster endpoint %s %s (%s)", core.EndpointName(d.In.Cluster), state, endpointCause(outside))
	if vip, held := virtualip.OfEndpoint(d.In); vip != "" && !held && d.Etcd.ReadOnly() {
		return diag.Newf("%s; no control plane can take the virtual IP %s during the alarm, and disarming it restores the endpoint", cause, vip)
	}
	return diag.New(cause).With(check)
}

// endpointSuffix returns what the cluster's status must add about an endpoint that is down, or
// that etcd's alarm endangers.
func endpointSuffix(d *steps.Decision) diag.Message {
	outside := d.In.Outside()
	vip, held := virtualip.OfEndpoint(d.In)
	endangered := vip != "" && d.Etcd.ReadOnly()
	switch {
	case outside != nil && (outside.EndpointDown || endangered && !held && outside.EndpointProblem != ""):
		return diag.Newf("; %s", describeEndpoint(d))
	case endangered:
		return diag.New("; " + virtualip.AlarmWarning(vip))
	}
	return diag.None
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
	return core.Verdict{Reason: reasonEndpointDown, Message: diag.Newf("the machines are Ready, but %s", describeEndpoint(d))}
}

// caveats returns a suffix for the status of a Ready cluster that says what it does not cover.
func caveats(machines map[string]*clusterstate.MachineState) string {
	var found []string
	for _, memory := range machines {
		for _, c := range readout.All(memory.Conditions) {
			if text := caveatOf[c.Type]; text != "" && !slices.Contains(found, text) {
				found = append(found, text)
			}
		}
	}
	slices.Sort(found)
	return strings.Join(slices.Insert(found, 0, ""), "; ")
}

var caveatOf = map[string]string{
	conditionEndpointUnreachable: "the cluster endpoint does not answer Ichor",
	conditionNodeUnchecked:       "Nodes were not checked in Kubernetes",
	conditionVolumeNotReady:      "a declared volume is not ready",
}
