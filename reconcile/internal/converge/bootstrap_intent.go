package converge

import (
	"cmp"
	"fmt"
	"maps"

	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/reconcile/internal/steps"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/talos"
)

// A bootstrap stops the etcd service and replaces it. A second one therefore cancels the image pull
// of the first, or stops its etcd during the first writes, which leaves data without voters.

// factEtcdService is the intent's fact that identifies the service that the bootstrap replaces.
const factEtcdService = "service"

// BootstrapAction returns the call that starts etcd on a machine without data.
func BootstrapAction(name string, seen core.Seen, why string) *core.Action {
	return &core.Action{Kind: core.ActBootstrap, Machine: name, UUID: seen.UUID, Boot: seen.BootID, Lock: core.LockBootstrap, Attempt: 1,
		Service: etcdServiceID(seen), Facts: map[string]string{"data": "absent"}, Why: why}
}

// etcdServiceID identifies a machine's current etcd service. It is empty if that is not listed.
func etcdServiceID(seen core.Seen) string {
	if service, _ := talos.ServiceNamed(seen.Services, "etcd"); !service.Loaded.IsZero() {
		return fmt.Sprint(service.Loaded.UnixNano())
	}
	return ""
}

func recordBootstrap(s *statefile.State, a core.Action, intent statefile.Intent) {
	s.Intent.Facts = map[string]string{factEtcdService: a.Service}
	maps.Copy(s.Intent.Facts, a.Facts)
	s.Bootstrap = cmp.Or(s.Bootstrap, &statefile.BootstrapRecord{Machine: a.Machine, UUID: a.UUID, At: intent.At})
}

// bootstrapKeepsLock keeps other work from starting before the next attempt.
func bootstrapKeepsLock(_ *statefile.State, intent statefile.Intent, outcome steps.Outcome) bool {
	return intent.Action == string(core.ActBootstrap) && outcome.Result == steps.ResolveNoEffect
}

func reportBootstrap(d *steps.Decision, intent statefile.Intent, progress core.Verdict) core.Verdict {
	if bootstrapFailure(d.In, intent) != "" {
		progress.Reason = "BootstrapFailed"
	}
	return progress
}

// resolveBootstrap permits another bootstrap on the same boot only if the service has failed, or
// shows that the call never arrived. Time alone proves nothing.
func resolveBootstrap(d *steps.Decision, intent statefile.Intent) steps.Outcome {
	if d.Etcd.Known {
		// A member list from any machine proves that the cluster is bootstrapped.
		d.Next.Bootstrap.Done = d.In.Timestamp()
		return steps.Done(fmt.Sprintf("etcd is running on %s (members: %d)", d.Etcd.Source, len(d.Etcd.Members)))
	}
	seen, ok := d.In.Observed(intent.Machine)
	if !ok || seen.Mode != talos.ModeConfigured {
		return steps.Waiting("the machine is unreachable; it may return with a running etcd, so no other machine is bootstrapped; " +
			"start it, or see docs/operations/bootstrap.md if it is permanently down")
	}
	etcd := seen.Etcd
	untouched := etcdServiceID(seen) != "" && etcdServiceID(seen) == intent.Facts[factEtcdService]
	switch failure := bootstrapFailure(d.In, intent); {
	case etcd.Data == talos.Yes:
		return steps.Waiting(cmp.Or(failure, "it has etcd data, but etcd has not responded yet"))
	case etcd.Data == talos.Unknown || seen.BootID == "":
		return steps.Waiting("cannot tell whether it has etcd data")
	case intent.BootID != seen.BootID:
		return steps.Ineffective("it rebooted without etcd data, so the bootstrap had no effect")
	case intent.Outcome == statefile.OutcomeRefused && d.In.IntentAge(intent) >= d.In.Timing.Retry:
		return steps.Ineffective("the machine refused it: " + intent.Message)
	case !steps.Elapsed(d.In, d.Next, intent, d.In.Timing.BootstrapQuiet):
	case etcd.Stopped(), etcd.CrashLooping() && bootstrapAwaitsRepair(d):
		return steps.Ineffective("it has no etcd data, and its etcd service is " + describeService(etcd))
	case untouched && intent.Outcome != statefile.OutcomeOK:
		return steps.Ineffective("its etcd service has not restarted, so the call did not arrive")
	case failure != "":
		return steps.Waiting(failure)
	}
	// Talos does not report the pull, but nothing else takes long in a service that a bootstrap has replaced.
	if etcd.Service == "Preparing" && !untouched && intent.Outcome != statefile.OutcomeRefused {
		return steps.Waiting("it is pulling the etcd image, and etcd starts once the pull completes")
	}
	return steps.Waiting("it has no etcd data yet, and its etcd service is " + describeService(etcd))
}

// bootstrapFailure returns the cause and the remedy if the etcd of a pending bootstrap does not
// start, or "". The intent stays, so that a late etcd still completes it.
func bootstrapFailure(in *core.Input, intent statefile.Intent) string {
	seen, _ := in.Observed(intent.Machine)
	etcd, talosctl := seen.Etcd, "talosctl -n "+core.Host(in.Endpoint(intent.Machine))
	age := in.IntentAge(intent)
	logs := core.LogsCommand(in, intent.Machine, "etcd")
	hangs := etcd.Service == "Running" && age >= in.Timing.Return
	fails := etcd.Stopped() || etcd.CrashLooping() || hangs
	switch {
	case age < in.Timing.BootstrapQuiet:
	case etcd.Data == talos.Yes && fails:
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
