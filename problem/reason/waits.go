package reason

import (
	"slices"
	"time"

	"ichor.maesh.dev/problem/remedy"
)

// WaitLimit is how long a cluster may wait without progress before it reports the condition Stalled.
// It is shorter than the 20 minutes after which 'ichor apply' gives up, so that a run ends with the problem.
const WaitLimit = 15 * time.Minute

// Wait describes status reasons that are expected to end by themselves.
type Wait struct {
	Reasons []string
	// Independent is set if a machine with such a reason does not wait for the changes of the others.
	// Their problems and the rollout policy then do not excuse the wait.
	Independent bool
	// Remedies follow those of the message once the wait has stalled.
	Remedies []remedy.Remedy
}

var (
	fixCause       = do("fix the cause in the message")
	inspectMachine = run("ichor node describe MACHINE --cluster CLUSTER").When("to inspect the machine")
	inspectEtcd    = run("ichor node logs MACHINE etcd --cluster CLUSTER").When("to inspect etcd")
	checkConsole   = do("check the console of the machine, and its network to Ichor and to the registry")
	checkAPI       = do("fix the cause in the message, or allow Ichor to reach the Kubernetes API")
)

// waits has every status reason of severity Progress or with the trait Waits, except Starting: an agent
// that has not reconciled a cluster cannot report on it, so its status expires instead.
var waits = []Wait{
	{[]string{"NotLookedAt", "Configuring", "Booting"}, true, either{checkConsole}},
	{[]string{"Joining", "Mending"}, true, either{fixCause, inspectEtcd}},
	{[]string{"Stabilizing"}, true, either{fixCause, inspectMachine}},
	{[]string{"Waiting"}, false, either{fixCause, checkConsole}},
	{[]string{"NotBootstrapped", "WaitingForBootstrap", "Bootstrapping"}, false, either{fixCause, inspectMachine}},
	{[]string{"MachinesNotReady", "InProgress", "ChangePending", "RebootRequired", "RollingOut", "Upgrading"}, false, either{fixCause, inspectMachine}},
	{[]string{"NodeUpdatePending", "CheckingWorkloads", "ApplyingInitialManifests", "RemovingKubeProxy", "SyncingManifests"}, false, either{checkAPI}},
	{[]string{"Operating", "Rebooting", "Removing", "Restoring", "RotatingCA", "ShuttingDown"}, false,
		either{fixCause, run("ichor operation list --cluster CLUSTER").When("to find the operation")}},
	{[]string{"Locked"}, false, Status.Of("Locked").Remedies},
}

// WaitOf returns the wait that a status reason belongs to, or nil if the reason is not a wait.
func WaitOf(name string) *Wait {
	n := slices.IndexFunc(waits, func(w Wait) bool { return slices.Contains(w.Reasons, name) })
	if n < 0 {
		return nil
	}
	return &waits[n]
}
