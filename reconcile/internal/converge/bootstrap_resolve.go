package converge

import (
	"cmp"
	"fmt"

	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/reconcile/internal/steps"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/talos"
)

// A bootstrap stops the etcd service and replaces it. A second one therefore cancels the image pull
// of the first, or stops its etcd during the first writes, which leaves data without voters.

// factEtcdService is the intent's fact that identifies the service that the bootstrap replaces.
const factEtcdService = "service"

// EtcdServiceID identifies a machine's current etcd service. It is empty if that is not listed.
func EtcdServiceID(seen core.Seen) string {
	if service, _ := talos.ServiceNamed(seen.Services, "etcd"); !service.Loaded.IsZero() {
		return fmt.Sprint(service.Loaded.UnixNano())
	}
	return ""
}

// resolveBootstrap permits another bootstrap on the same boot only if the service has failed, or
// shows that the call never arrived. Time alone proves nothing.
func resolveBootstrap(in *core.Input, next *statefile.State, intent statefile.Intent, view core.EtcdView) (steps.Resolution, string) {
	if view.Known {
		// A member list from any machine proves that the cluster is bootstrapped.
		next.Bootstrap.Done = in.Timestamp()
		return steps.ResolveDone, fmt.Sprintf("etcd is running on %s (members: %d)", view.Source, len(view.Members))
	}
	seen, ok := in.Observed(intent.Machine)
	if !ok || seen.Mode != talos.ModeConfigured {
		return steps.ResolveWait, "the machine is unreachable; it may return with a running etcd, so no other machine is bootstrapped; " +
			"start it, or see docs/operations/bootstrap.md if it is permanently down"
	}
	etcd := seen.Etcd
	untouched := EtcdServiceID(seen) != "" && EtcdServiceID(seen) == intent.Facts[factEtcdService]
	switch failure := BootstrapFailure(in, intent); {
	case etcd.Data == talos.Yes:
		return steps.ResolveWait, cmp.Or(failure, "it has etcd data, but etcd has not responded yet")
	case etcd.Data == talos.Unknown || seen.BootID == "":
		return steps.ResolveWait, "cannot tell whether it has etcd data"
	case intent.BootID != seen.BootID:
		return steps.ResolveNoEffect, "it rebooted without etcd data, so the bootstrap had no effect"
	case intent.Outcome == statefile.OutcomeRefused && in.IntentAge(intent) >= in.Timing.Retry:
		return steps.ResolveNoEffect, "the machine refused it: " + intent.Message
	case !steps.Elapsed(in, next, intent, in.Timing.BootstrapQuiet):
	case etcd.Stopped(), etcd.CrashLooping() && bootstrapAwaitsRepair(&steps.Decision{In: in, Next: next}):
		return steps.ResolveNoEffect, "it has no etcd data, and its etcd service is " + describeService(etcd)
	case untouched && intent.Outcome != statefile.OutcomeOK:
		return steps.ResolveNoEffect, "its etcd service has not restarted, so the call did not arrive"
	case failure != "":
		return steps.ResolveWait, failure
	}
	// Talos does not report the pull, but nothing else takes long in a service that a bootstrap has replaced.
	if etcd.Service == "Preparing" && !untouched && intent.Outcome != statefile.OutcomeRefused {
		return steps.ResolveWait, "it is pulling the etcd image, and etcd starts once the pull completes"
	}
	return steps.ResolveWait, "it has no etcd data yet, and its etcd service is " + describeService(etcd)
}

// BootstrapFailure returns the cause and the remedy if the pending intent is a bootstrap whose etcd
// does not start, or "". The intent stays, so that a late etcd still completes it.
func BootstrapFailure(in *core.Input, intent statefile.Intent) string {
	seen, _ := in.Observed(intent.Machine)
	etcd, talosctl := seen.Etcd, "talosctl -n "+core.Host(in.Endpoint(intent.Machine))
	age, logs := in.IntentAge(intent), core.LogsCommand(in, intent.Machine, "etcd")
	switch {
	case intent.Action != string(core.ActBootstrap) || age < in.Timing.BootstrapQuiet:
	case etcd.Data == talos.Yes && (etcd.Stopped() || etcd.CrashLooping() || etcd.Service == "Running" && age >= in.Timing.Return):
		return fmt.Sprintf("it has etcd data, but etcd does not respond, and its service is %s; see %s, and run '%s reboot'; "+
			"if etcd still does not respond and the cluster was never used, erase the data with "+
			"'%[3]s reset --graceful=false --reboot --system-labels-to-wipe EPHEMERAL', after which Ichor bootstraps again", describeService(etcd), logs, talosctl)
	case etcd.Data == talos.No && etcd.CrashLooping():
		return fmt.Sprintf("etcd exits at each start; see %s, and correct its settings in Git", logs)
	}
	return ""
}

func describeService(etcd talos.EtcdObservation) string {
	if etcd.ServiceMessage == "" {
		return cmp.Or(etcd.Service, "not listed")
	}
	return fmt.Sprintf("%s (%s)", etcd.Service, etcd.ServiceMessage)
}
