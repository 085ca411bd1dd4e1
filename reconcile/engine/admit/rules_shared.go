package admit

import (
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/reconcile/engine/steps"
)

// checkSharedFiles keeps a change from starting until the cluster in spec.rollout.after has succeeded with the files
// that both use. The cluster's own changes wait too, because Git has no commit with only those.
func checkSharedFiles(d *steps.Decision, r Request) Verdict {
	wait := d.In.SharedWait(d.Next)
	if wait == diag.None || !bringsChange(d, r) {
		return Verdict{}
	}
	return waitIf(wait)
}

// SharedWait returns why a machine must not get the config in Git before another cluster, or diag.None.
func SharedWait(d *steps.Decision, name string) diag.Message {
	return checkSharedFiles(d, Request{Step: Config, Machine: name}).Message
}
