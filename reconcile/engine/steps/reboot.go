package steps

import (
	"cmp"
	"fmt"
	"time"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos"
)

// AgentNodeNote returns a message suffix for a call that stops this agent, or "".
func AgentNodeNote(next *clusterstate.State, act core.Action) string {
	switch {
	case act.Machine != next.AgentOn:
		return ""
	case act.Kind == core.ActReboot || act.Kind == core.ActShutdown:
		return "; this agent runs on that machine and stops with it, and the next agent resumes from the state"
	case act.Kind == core.ActCordon || act.Kind == core.ActEvict:
		return "; this agent runs on that machine and is evicted too, unless it is a DaemonSet pod; " +
			"if no other node can run it, progress stops until you run kubectl uncordon " + act.Node
	}
	return ""
}

// awaitMachine returns why a machine is not yet healthy in a boot other than left, or "".
func awaitMachine(d *Decision, name, left string) string {
	seen, ok := d.In.Observed(name)
	switch {
	case !ok && core.NodeLeftBoot(d.In, name, left):
		return fmt.Sprintf("%s has rebooted and its Node is Ready, but its Talos API is unreachable (%s)", name,
			cmp.Or(d.In.Seen[name].Problem, "another machine responds at its address"))
	case !ok:
		return fmt.Sprintf("%s is unreachable (%s)", name, cmp.Or(d.In.Seen[name].Problem, "another machine responds at its address"))
	case seen.Mode == talos.ModeMaintenance:
		return fmt.Sprintf("%s has lost its config and is in maintenance mode", name)
	case seen.BootID == "":
		return fmt.Sprintf("cannot read the boot ID of %s", name)
	case seen.BootID == left:
		return fmt.Sprintf("%s has not rebooted yet (boot %s)", name, core.Short(left))
	case core.AwaitsEtcd(d.Next) && (seen.Stage == "booting" || seen.Stage == "running"):
		return "" // No machine is healthy without etcd, whose bootstrap waits for the end of this reboot.
	}
	if why := core.Unhealthy(d.In, d.Next, name); why != "" && !d.Etcd.ExplainsFailure(seen) {
		return fmt.Sprintf("%s has booted: %s", name, why)
	}
	m := d.In.Cluster.Machine(name)
	if m != nil && core.IsControlPlane(m) && !d.Etcd.Joined[name] {
		return fmt.Sprintf("%s is up, but its etcd member has not rejoined", name)
	}
	return ""
}

// awaitNode returns why this boot's kubelet has not reported the Node as Ready, or "".
func awaitNode(in *core.Input, name string) string {
	seen, _ := in.Observed(name)
	node, known := in.Kubernetes.Nodes[name]
	switch {
	case in.Kubernetes.Problem != "":
		return fmt.Sprintf("%s is up, but its Node cannot be read: %s", name, in.Kubernetes.Problem)
	case !known:
		return fmt.Sprintf("%s is up but has no Node in Kubernetes", name)
	case node.BootID != seen.BootID:
		return fmt.Sprintf("the kubelet on %s has not reported since the reboot", name)
	case node.Ready != fact.Yes:
		return fmt.Sprintf("the Node of %s is not Ready: %s", name, cmp.Or(node.ReadyReason, "no reason given"))
	}
	return ""
}

// GoingDown reports whether a Talos stage ends the current boot.
func GoingDown(stage string) bool {
	return stage == "resetting" || stage == "rebooting" || stage == "shutting down"
}

// ResolveReboot waits for a new boot ID. Talos responds before it acts and silently drops a
// request during another sequence, so the response proves nothing. Only ResolveWithEvidence lets a
// call be repeated.
func ResolveReboot(in *core.Input, intent clusterstate.Intent) Outcome {
	seen, ok := in.Observed(intent.Machine)
	wait := in.AwaitCall(intent, in.Timing.Return)
	switch {
	case ok && seen.Mode == talos.ModeConfigured && seen.BootID != "" && seen.BootID != intent.BootID:
		return Done(diag.New("it has a new boot ID"))
	case !ok && wait.Age >= in.Timing.Patience && core.NodeLeftBoot(in, intent.Machine, intent.BootID):
		return Done(diag.New("its Node is Ready with a new boot ID"))
	case wait.Expired():
		return Outcome{Result: ResolveTimedOut, Message: diag.Newf("it did not reboot within %s; the request is not repeated", in.Timing.Return),
			Failure: diag.Newf("%s did not reboot within %s (%s%s); the request is not repeated, because it may still take effect; "+
				"this operation completes once it is back",
				intent.Machine, in.Timing.Return, DescribeBoot(in, intent), ResponseNote(in, intent)).
				With(remedy.Do("check its console"), remedy.Cancel.Then(remedy.Do("sign a new one")))}
	}
	return Waiting(diag.Newf("waiting for the reboot of %s, requested at %s: %s%s", intent.Machine, intent.At.Format("15:04:05Z"), DescribeBoot(in, intent), WaitNote(in, intent.Machine, intent.At)))
}

// WaitNote returns a message suffix for the wait for a machine's return, once it has been
// unreachable for longer than most reboots take.
func WaitNote(in *core.Input, name string, since time.Time) diag.Message {
	if _, responds := in.Observed(name); responds || in.Now.Sub(since) < in.Timing.Patience {
		return diag.None
	}
	return diag.Newf("; the wait ends at %s", since.Add(in.Timing.Return).Format("15:04:05Z")).With(core.RemoveIfDown(in, name))
}

// DescribeBoot describes a machine that was asked to go down.
func DescribeBoot(in *core.Input, intent clusterstate.Intent) string {
	seen, ok := in.Observed(intent.Machine)
	switch {
	case !ok:
		return "it is unreachable"
	case seen.Mode == talos.ModeMaintenance:
		return "it is in maintenance mode"
	case GoingDown(seen.Stage):
		return "it is " + seen.Stage
	}
	return fmt.Sprintf("its boot ID is unchanged, and it is %s", cmp.Or(seen.Stage, "in an unknown stage"))
}

// YieldsToReturn reports whether work that has only been waiting for its machine must let another machine
// return to its previous config, which may be what ends the wait. A return that needs a reboot keeps its
// place, because the awaited machine may just be slow.
func YieldsToReturn(d *Decision, awaited string, waited time.Duration) bool {
	if d.NextReturn == "" || d.In.Seen[d.NextReturn].Config.NeedsReboot {
		return false
	}
	return waited >= d.In.Timing.Patience && core.RecordedDown(d.Next, awaited)
}

// ResponseNote returns a message suffix with what became of a call that takes a machine down.
func ResponseNote(in *core.Input, intent clusterstate.Intent) diag.Message {
	switch seen, responds := in.Observed(intent.Machine); {
	case GoingDown(seen.Stage):
		return diag.New("; Talos is still stopping it, and waits up to 20 minutes for a kubelet that hangs")
	case intent.Outcome == clusterstate.OutcomeOK && !responds:
		return diag.New("; it accepted the request")
	case intent.Outcome == clusterstate.OutcomeOK:
		return diag.New("; it accepted the request, but Talos drops requests while another sequence is running")
	case intent.Message != diag.None:
		return diag.Newf("; its response was: %s", intent.Message)
	}
	return diag.New("; the request may not have reached it")
}
