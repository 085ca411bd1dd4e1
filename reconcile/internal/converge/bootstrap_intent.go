package converge

import (
	"cmp"
	"fmt"
	"maps"

	"ichor.maesh.dev/internal/diag"
	"ichor.maesh.dev/internal/remedy"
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
	if bootstrapFailure(d.In, intent) != diag.None {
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
		return steps.Done(diag.Newf("etcd is running on %s (members: %d)", d.Etcd.Source, len(d.Etcd.Members)))
	}
	seen, ok := d.In.Observed(intent.Machine)
	if !ok || seen.Mode != talos.ModeConfigured {
		return steps.Waiting(diag.New("the machine is unreachable; it may return with a running etcd, so no other machine is bootstrapped").
			With(remedy.Do("start it"), remedy.Do("see docs/operations/bootstrap.md").When("if it is permanently down")))
	}
	etcd := seen.Etcd
	untouched := etcdServiceID(seen) != "" && etcdServiceID(seen) == intent.Facts[factEtcdService]
	switch failure := bootstrapFailure(d.In, intent); {
	case etcd.Data == talos.Yes:
		return steps.Waiting(cmp.Or(failure, diag.New("it has etcd data, but etcd has not responded yet")))
	case etcd.Data == talos.Unknown || seen.BootID == "":
		return steps.Waiting(diag.New("cannot tell whether it has etcd data"))
	case intent.BootID != seen.BootID:
		return steps.Ineffective("it rebooted without etcd data, so the bootstrap had no effect")
	case intent.Outcome == statefile.OutcomeRefused && d.In.IntentAge(intent) >= d.In.Timing.Retry:
		return steps.Ineffective("the machine refused it: " + intent.Message)
	case !steps.Elapsed(d.In, d.Next, intent, d.In.Timing.BootstrapQuiet):
	case etcd.Stopped(), etcd.CrashLooping() && bootstrapAwaitsRepair(d):
		return steps.Ineffective("it has no etcd data, and its etcd service is " + describeService(etcd))
	case untouched && intent.Outcome != statefile.OutcomeOK:
		return steps.Ineffective("its etcd service has not restarted, so the call did not arrive")
	case failure != diag.None:
		return steps.Waiting(failure)
	}
	// Talos does not report the pull, but nothing else takes long in a service that a bootstrap has replaced.
	if etcd.Service == "Preparing" && !untouched && intent.Outcome != statefile.OutcomeRefused {
		return steps.Waiting(diag.New("it is pulling the etcd image, and etcd starts once the pull completes"))
	}
	return steps.Waiting(diag.New("it has no etcd data yet, and its etcd service is " + describeService(etcd)))
}

// bootstrapFailure returns the cause and the remedy if the etcd of a pending bootstrap does not
// start, or diag.None. The intent stays, so that a late etcd still completes it.
func bootstrapFailure(in *core.Input, intent statefile.Intent) diag.Message {
	seen, _ := in.Observed(intent.Machine)
	etcd := seen.Etcd
	host := core.Host(in.Endpoint(intent.Machine))
	age := in.IntentAge(intent)
	logs := core.Logs(intent.Machine, "etcd").As("read its log")
	hangs := etcd.Service == "Running" && age >= in.Timing.Return
	fails := etcd.Stopped() || etcd.CrashLooping() || hangs
	switch {
	case age < in.Timing.BootstrapQuiet:
	case etcd.Data == talos.Yes && fails:
		return diag.Newf("it has etcd data, but etcd does not respond, and its service is %s", describeService(etcd)).With(
			logs.Then(remedy.Run("talosctl -n %s reboot", host)),
			core.EraseEtcdData(host, seen).As("let Ichor bootstrap again by erasing the data").
				When("if etcd still does not respond and the cluster was never used"),
		)
	case etcd.Data == talos.No && etcd.CrashLooping():
		return diag.New("etcd exits at each start").With(logs.Then(remedy.Edit("correct its settings in Git")))
	}
	return diag.None
}

func describeService(etcd talos.EtcdObservation) string {
	if etcd.ServiceMessage == "" {
		return cmp.Or(etcd.Service, "not listed")
	}
	return fmt.Sprintf("%s (%s)", etcd.Service, etcd.ServiceMessage)
}
