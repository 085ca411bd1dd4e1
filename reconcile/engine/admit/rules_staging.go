package admit

import (
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/canary"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/handover"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
)

// A staged config takes effect at any boot, also after a power cut. These rules allow for that.

// checkStaging permits a staged config only while its reboot may follow.
func checkStaging(d *steps.Decision, r Request) Verdict {
	if _, calendar := CalendarWait(d, r.Machine); calendar != diag.None {
		return waitf("its reboot waits for %s", calendar)
	}
	if d.In.Cluster.Object.Spec.Rollout.RebootPolicy() == schema.RebootsManual {
		return Verdict{} // An operator may reboot any machine next.
	}
	if r.Step == KeepStaged {
		return Verdict{} // The waits below are usual during a wave, and are not worth a call to undo the staging.
	}
	if r.Turn.First != "" {
		return waitf("%s reboots first", r.Turn.First).behind(r.Turn.First)
	}
	if core.IsControlPlane(d.In.Cluster.Machine(r.Machine)) {
		return Verdict{}
	}
	return waitIf(d.CheckCapacity(r.Machine, schema.ActionReboot, false))
}

// checkTwoVoters stages nothing on a member without which etcd would have no quorum.
func checkTwoVoters(d *steps.Decision, r Request) Verdict {
	if !d.IsOneOfTwoVoters(r.Machine) {
		return Verdict{}
	}
	if replacing := checkReplacement(d, r); !replacing.Admitted() {
		return waitIf(replacing.Message)
	}
	return waitf("etcd has two voters, and would lose quorum during the reboot").With(d.LeaveTwoVoters(r.Machine))
}

// checkLastManager leaves alone the only old controller manager that would survive a power cut.
func checkLastManager(d *steps.Decision, r Request) Verdict {
	if peer := handover.StagedPeer(d, r.Machine); peer != "" {
		return waitIf(handover.WaitForPeer(d, r.Machine, peer)).behind(peer)
	}
	return Verdict{}
}

// checkHandover objects to a staged change of the controller manager once no other has shown that it works.
func checkHandover(d *steps.Decision, r Request) Verdict {
	if d.In.Seen[r.Machine].Config.ChangesManager && handover.Stopped(d, r.Machine) {
		return stopf("it has the last working controller manager")
	}
	return Verdict{}
}

// checkSignedReboots holds a try while a running operation is about to boot an untested config. The try
// would have to remove that config, and an operation stages it only when it starts.
func checkSignedReboots(d *steps.Decision, r Request) Verdict {
	other := canary.Other(d.In.Cluster, d.Next, r.Machine)
	if other == "" || d.Next.Machines[other].StagedDigest == "" {
		return Verdict{}
	}
	op := core.FindOperation(d.Next, func(op *clusterstate.OperationState) bool {
		return op.Target == other && op.Action == schema.ActionReboot && op.Phase == clusterstate.OperationRunning
	})
	if op == nil {
		return Verdict{}
	}
	return waitf("the config of %s differs from Git; %s tests its config change first (operation %s)", r.Machine, other, op.Name).
		With(remedy.Do("wait for its reboot, or cancel that operation")).behind(other)
}
