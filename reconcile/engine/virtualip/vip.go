// Package virtualip moves the virtual IP off a control plane before its API server restarts.
package virtualip

import (
	"fmt"
	"slices"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/health"
)

// Talos leaves a virtual IP on a machine whose API server restarts, which takes the cluster
// endpoint down for a minute. It has no call to move one, but the holder resigns when its API
// server's pod status is deleted, and a kubelet restart does that without stopping any container.

// maxVIPMoves bounds the attempts before one change. The change then goes ahead, because it may be
// a correction.
const maxVIPMoves = 3

// Move takes the virtual IP off a machine whose API server is about to restart. It is done at
// once if there is nothing to gain.
func Move(in *core.Input, next *clusterstate.State, controlPlanes []string, name string) steps.Progress {
	seen, _ := in.Observed(name)
	moves, vip := next.Machines[name].VIPMoves, HeldBy(seen)
	if problems := core.Problems(seen); moves > 0 && len(problems) > 0 && !core.NeedsRepair(in, next, name) {
		// A change is verified less strictly on a machine that was not ready before it.
		return steps.Progress{Wait: diag.Newf("%s is recovering from the kubelet restart that moves the virtual IP: %s", name, problems)}
	}
	hasStatus := slices.ContainsFunc(seen.StaticPods, func(pod talos.StaticPod) bool {
		return pod.Name == health.APIServer && !pod.Started.IsZero() && !pod.Mirrored
	})
	hasSuccessor := vip != "" && slices.ContainsFunc(controlPlanes, func(other string) bool {
		candidate, ok := in.Observed(other)
		problems := core.Problems(candidate)
		return other != name && ok && MayHold(candidate, vip) && !problems.Has(health.APIServer) && !problems.Has(health.Etcd) && !problems.Has(health.Boot)
	})
	if !hasSuccessor || !hasStatus || moves >= maxVIPMoves {
		return steps.Progress{}
	}
	action := steps.RestartAction(name, seen, health.Kubelet, fmt.Sprintf("moving the virtual IP %s off %s before its API server restarts, by restarting its kubelet", vip, name))
	action.Owner = clusterstate.OwnerVirtualIP
	action.VirtualIP = vip
	action.Attempt, action.Facts["vip"] = moves+1, vip
	if next.Lock != nil {
		action.Lock = next.Lock.Holder
	}
	return steps.Progress{Act: action}
}

// CountMove updates a machine's count of moves for a new intent. The next change starts again.
func CountMove(s *clusterstate.State, intent clusterstate.Intent) {
	if memory := s.Machines[intent.Machine]; memory != nil && intent.Facts.VirtualIP != "" {
		memory.VIPMoves++
	} else if memory != nil && intent.Action != string(core.ActStage) { // The count also explains a kubelet that is restarting.
		memory.VIPMoves = 0
	}
}

// ResolveMove waits until the machine has released the address and another one holds it. While
// both hold it, clients may still reach the old holder.
func ResolveMove(d *steps.Decision, intent clusterstate.Intent) steps.Outcome {
	vip := intent.Facts.VirtualIP
	holders := slices.DeleteFunc(core.ControlPlaneNames(d.In), func(name string) bool {
		seen, _ := d.In.Observed(name)
		return !slices.Contains(seen.Addresses, vip)
	})
	late := steps.Elapsed(d.In, d.Next, intent, d.In.Timing.Patience/2)
	switch released := !slices.Contains(holders, intent.Machine); {
	case released && len(holders) > 0:
		return steps.Done(diag.Newf("%s holds the virtual IP %s", holders[0], vip))
	case late && len(holders) > 1:
		return steps.TimedOut("%s has not released the virtual IP %s, so the endpoint may be interrupted", intent.Machine, vip)
	case late:
		return steps.TimedOut("no other machine has taken the virtual IP %s, so the endpoint may be interrupted", vip)
	case len(holders) > 1:
		return steps.Waiting(diag.Newf("waiting for %s to release the virtual IP %s", intent.Machine, vip))
	}
	return steps.Waiting(diag.Newf("waiting for another control plane to take the virtual IP %s", vip))
}
