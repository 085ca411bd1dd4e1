package steps

import (
	"cmp"
	"fmt"

	"ichor.maesh.dev/kube"
	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/talos"
)

// AgentNodeNote returns a message suffix for a call that stops this agent, or "".
func AgentNodeNote(next *statefile.State, act core.Action) string {
	switch {
	case act.Machine != next.AgentOn:
		return ""
	case act.Kind == core.ActReboot || act.Kind == core.ActShutdown:
		return "; this agent runs on it and goes away with it, and the next one goes on from the state"
	case act.Kind == core.ActCordon || act.Kind == core.ActEvict:
		return "; this agent runs on it, and its own pod goes too unless a DaemonSet made it: where no other node takes that pod, nothing goes on before kubectl uncordon " + act.Node
	}
	return ""
}

// RebootAction returns the call that ends the observed boot.
func RebootAction(name string, seen core.Seen, why string) *core.Action {
	return &core.Action{Kind: core.ActReboot, Machine: name, UUID: seen.UUID, Boot: seen.BootID, Attempt: 1, Facts: map[string]string{"boot": seen.BootID}, Why: why}
}

// awaitMachine returns why a machine is not yet healthy in a boot other than left, or "".
func awaitMachine(d *Decision, name, left string) string {
	seen, ok := d.In.Observed(name)
	switch {
	case !ok:
		return fmt.Sprintf("%s gives no answer (%s)", name, cmp.Or(d.In.Seen[name].Problem, "another machine answers there"))
	case seen.Mode == talos.ModeMaintenance:
		return fmt.Sprintf("%s is in maintenance mode: it has lost its config", name)
	case seen.BootID == "":
		return fmt.Sprintf("the boot ID of %s could not be read", name)
	case seen.BootID == left:
		return fmt.Sprintf("%s still shows the boot that it was asked to leave (%s)", name, core.Short(left))
	}
	if why := core.Unhealthy(d.In, d.Next, name); why != "" {
		return fmt.Sprintf("%s is up again and not Ready: %s", name, why)
	}
	m := d.In.Cluster.Machine(name)
	if m != nil && core.IsControlPlane(m) && !d.Etcd.Joined[name] {
		return fmt.Sprintf("%s is up again and its etcd member has not joined", name)
	}
	return ""
}

// awaitNode returns why this boot's kubelet has not reported the Node as Ready, or "".
func awaitNode(in *core.Input, name string) string {
	seen, _ := in.Observed(name)
	node, known := in.Kubernetes.Nodes[name]
	switch {
	case in.Kubernetes.Problem != "":
		return fmt.Sprintf("%s is up again, and whether its Node is Ready is not known: %s", name, in.Kubernetes.Problem)
	case !known:
		return fmt.Sprintf("%s is up again and has no Node in Kubernetes", name)
	case node.BootID != seen.BootID:
		return fmt.Sprintf("the kubelet of %s has not reported since its boot", name)
	case node.Ready != kube.Yes:
		return fmt.Sprintf("the Node of %s is not Ready: %s", name, cmp.Or(node.ReadyReason, "no reason given"))
	}
	return ""
}

// GoingDown reports whether a Talos stage ends the current boot.
func GoingDown(stage string) bool {
	return stage == "resetting" || stage == "rebooting" || stage == "shutting down"
}

// ResolveReboot waits for a new boot ID. Talos responds before it acts and silently drops a
// request during another sequence, so the response proves nothing. The call is never repeated.
func ResolveReboot(in *core.Input, intent statefile.Intent) Outcome {
	seen, ok := in.Observed(intent.Machine)
	left := in.IntentAge(intent)
	switch {
	case ok && seen.Mode == talos.ModeConfigured && seen.BootID != "" && seen.BootID != intent.BootID:
		return Outcome{Result: ResolveDone, Message: "it runs another boot"}
	case left >= in.Timing.Return:
		return Outcome{Result: ResolveTimedOut, Message: fmt.Sprintf("no other boot of it was seen for %s; it is not asked again", in.Timing.Return),
			Failure: fmt.Sprintf("%s did not reboot within %s (%s%s); it is not asked twice by one operation, since the first request may still take effect: "+
				"look at its console; once it is back, resume this operation, else cancel it and sign another", intent.Machine, in.Timing.Return, DescribeBoot(in, intent), ResponseNote(intent))}
	}
	return Waiting(fmt.Sprintf("%s was asked to reboot at %s: %s", intent.Machine, intent.At.Format("15:04:05Z"), DescribeBoot(in, intent)))
}

// DescribeBoot describes a machine that was asked to go down.
func DescribeBoot(in *core.Input, intent statefile.Intent) string {
	seen, ok := in.Observed(intent.Machine)
	switch {
	case !ok:
		return "it gives no answer"
	case seen.Mode == talos.ModeMaintenance:
		return "it is in maintenance mode"
	case GoingDown(seen.Stage):
		return "it is " + seen.Stage
	}
	return fmt.Sprintf("it still shows the same boot, and is %s", cmp.Or(seen.Stage, "in an unknown stage"))
}

// ResponseNote returns a message suffix with the machine's response to a call.
func ResponseNote(intent statefile.Intent) string {
	switch {
	case intent.Outcome == statefile.OutcomeOK:
		return "; it had said yes, and Talos drops a request that comes while something else is under way"
	case intent.Message != "":
		return "; its answer was: " + intent.Message
	}
	return "; whether the request reached it is not known"
}
