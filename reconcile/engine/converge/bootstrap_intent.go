package converge

import (
	"cmp"
	"fmt"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos"
)

// A bootstrap stops the etcd service and replaces it. A second one therefore cancels the image pull
// of the first, or stops its etcd during the first writes, which leaves data without voters.

// BootstrapAction returns the call that starts etcd on a machine without data.
func BootstrapAction(name string, seen core.Seen, why string) *core.Action {
	return &core.Action{Kind: core.ActBootstrap, Owner: clusterstate.OwnerBootstrap, Machine: name, UUID: seen.UUID, Boot: seen.BootID, Lock: core.LockBootstrap, Attempt: 1,
		Service: etcdServiceID(seen), Facts: map[string]string{"data": "absent"}, Why: diag.New(why)}
}

// etcdServiceID identifies a machine's current etcd service. It is empty if that is not listed.
func etcdServiceID(seen core.Seen) string {
	if service, _ := talos.ServiceNamed(seen.Services, "etcd"); !service.Loaded.IsZero() {
		return fmt.Sprint(service.Loaded.UnixNano())
	}
	return ""
}

func recordBootstrap(s *clusterstate.State, a core.Action, intent clusterstate.Intent) {
	if core.AwaitsEtcd(s) {
		return // The call is a repeat.
	}
	rebuild := core.Bootstrapped(s) || core.MayHaveRun(s) // The gate admits that only for a signed operation.
	s.Bootstrap = &clusterstate.BootstrapRecord{Machine: a.Machine, UUID: a.UUID, At: intent.At, Rebuild: rebuild, AwaitsKubernetes: true}
	forgetMembers(s)
}

// forgetMembers drops what the state knows of the members of an earlier etcd.
func forgetMembers(s *clusterstate.State) {
	s.Joins = nil
	for _, memory := range s.Machines {
		memory.MemberID = ""
	}
}

func reportBootstrap(d *steps.Decision, intent clusterstate.Intent, progress core.Verdict) core.Verdict {
	if etcdFailure(d.In, intent.Machine, d.In.IntentAge(intent)) != diag.None {
		progress.Reason = reasonBootstrapFailed
		return progress
	}
	if awaitsCorrection(d) {
		return progress // The failure so far says nothing about the config in Git.
	}
	return cmp.Or(reportBootstrapWait(d), progress)
}

// reportBootstrapWait returns the cluster's status during the wait, and shows it on the machine too.
func reportBootstrapWait(d *steps.Decision) core.Verdict {
	record := d.Next.Bootstrap
	status := bootstrapStatus(d.In, record)
	if !status.None() && d.Eligible(record.Machine) && d.Verdicts[record.Machine].None() {
		d.Verdicts[record.Machine] = status
	}
	return status
}

// finishBootstrap records that etcd runs.
func finishBootstrap(in *core.Input, s *clusterstate.State) {
	s.Bootstrap.Done = in.Timestamp()
	s.Bootstrap.Wait = clusterstate.BootstrapWait{}
}

// resolveBootstrap finds out whether the machine has accepted the call. Time alone proves nothing.
func resolveBootstrap(d *steps.Decision, intent clusterstate.Intent) steps.Outcome {
	if d.Etcd.Known {
		// A member list from any machine proves that the cluster is bootstrapped.
		finishBootstrap(d.In, d.Next)
		return steps.Done(diag.Newf("etcd is running on %s (members: %d)", d.Etcd.Source, len(d.Etcd.Members)))
	}
	seen, ok := d.In.Observed(intent.Machine)
	if !ok || seen.Mode != talos.ModeConfigured {
		return steps.Waiting(bootstrapUnreachable)
	}
	wait := &d.Next.Bootstrap.Wait
	if !wait.Since.IsZero() {
		trackBootstrapWait(d)
	}
	if intent.Outcome == clusterstate.OutcomeOK {
		wait.Refusal = diag.None
	}
	etcd := seen.Etcd
	untouched := etcdServiceID(seen) != "" && etcdServiceID(seen) == intent.Facts.Service
	switch {
	case etcd.Data == fact.Yes:
		return steps.Waiting(cmp.Or(etcdFailure(d.In, intent.Machine, d.In.IntentAge(intent)), diag.New("it has etcd data, but etcd has not responded yet")))
	case etcd.Data == fact.Unknown || seen.BootID == "":
		return steps.Waiting(diag.New("cannot tell whether it has etcd data"))
	case intent.BootID != seen.BootID:
		return steps.Ineffective("it rebooted without etcd data, so the bootstrap had no effect")
	case intent.Outcome == clusterstate.OutcomeRefused && d.In.IntentAge(intent) >= d.In.Timing.Retry:
		trackBootstrapWait(d)
		wait.Refusal = intent.Message
		return steps.Ineffective("the machine refused it: %s", intent.Message.Bare())
	case !steps.Elapsed(d.In, d.Next, intent, d.In.Timing.BootstrapQuiet), etcd.Service == "":
		return steps.Waiting(diag.New("it has no etcd data yet, and its etcd service is " + describeService(etcd)))
	case untouched && intent.Outcome != clusterstate.OutcomeOK:
		return steps.Ineffective("its etcd service has not restarted, so the call did not arrive")
	}
	trackBootstrapWait(d)
	if etcd.Stopped() {
		return steps.Ineffective("it has no etcd data, and its etcd service is %s", describeService(etcd))
	}
	wait.AcceptedIn = seen.BootID
	return steps.Done(diag.New("the machine has accepted it, and its etcd service is " + describeService(etcd)))
}
