package converge

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/internal/text/duration"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos"
)

// The intent of a bootstrap covers only its call. The wait for etcd holds no lock, because etcd may
// need a config change or a reboot. Talos keeps an accepted bootstrap across a live change, and
// forgets it at a reboot.

const reasonBootstrapFailed = "BootstrapFailed"

var bootstrapUnreachable = diag.New("the machine is unreachable; it may return with a running etcd, so no other machine is bootstrapped").
	With(remedy.Do("start it"), remedy.Do("see docs/repair.md#the-bootstrap-machine-is-lost").When("if it is permanently down"))

// mayStillStart reports whether a machine may yet start etcd for the bootstrap that it has accepted.
func mayStillStart(wait clusterstate.BootstrapWait, seen core.Seen) bool {
	if wait.AcceptedIn == "" || seen.Etcd.Stopped() {
		return false
	}
	return seen.BootID == "" || seen.BootID == wait.AcceptedIn
}

// awaitsCorrection reports whether the rollout has a config for the machine that was sent the bootstrap.
func awaitsCorrection(d *steps.Decision) bool {
	name := d.Next.Bootstrap.Machine
	if core.FindRollout(d.Next, func(r *clusterstate.RolloutState) bool { return r.Stopped != diag.None }) != nil {
		return false // A change that has failed must not keep etcd from starting without it.
	}
	if d.Next.FlightOf(name).Rollout != nil {
		return true
	}
	changed, staged := newRoller(d).survey()
	return slices.ContainsFunc(slices.Concat(changed, staged), func(m *schema.TalosMachine) bool { return m.Metadata.Name == name })
}

// trackBootstrapWait starts or updates the wait. Its time and its errors count from the machine's last
// progress: a boot, another config, etcd's conditions being met, or its first data.
func trackBootstrapWait(d *steps.Decision) {
	wait := &d.Next.Bootstrap.Wait
	seen, _ := d.In.Observed(d.Next.Bootstrap.Machine)
	etcd := seen.Etcd
	if seen.BootID == "" || etcd.Data == fact.Unknown {
		return
	}
	// A service that is started again after a failure also checks its conditions for a moment.
	blocked := etcd.Service == "Waiting" && !etcd.CrashLooping() && wait.Failure == diag.None
	progress := fmt.Sprintf("boot=%s config=%s blocked=%t data=%t", seen.BootID, core.Short(seen.Config.Active), blocked, etcd.Data == fact.Yes)
	if progress != wait.Progress {
		*wait = clusterstate.BootstrapWait{AcceptedIn: wait.AcceptedIn, Progress: progress, Since: d.In.Timestamp()}
	}
	if etcd.Stopped() {
		wait.Failure = explainStall(d.Next.Bootstrap.Machine, describeService(etcd))
	}
}

// bootstrapStatus describes an etcd that has not started. It returns no verdict if no bootstrap is
// pending or has failed.
func bootstrapStatus(in *core.Input, record *clusterstate.BootstrapRecord) core.Verdict {
	name, wait := record.Machine, record.Wait
	if wait.Since.IsZero() {
		return core.Verdict{}
	}
	seen, responds := in.Observed(name)
	if !responds || seen.Mode != talos.ModeConfigured {
		return core.Verdictf("Bootstrapping", "bootstrap on %s: %s", name, bootstrapUnreachable)
	}
	age := in.Elapsed(wait.Since)
	if failure := etcdFailure(in, name, age); failure != diag.None {
		return core.Verdictf(reasonBootstrapFailed, "etcd does not start on %s: %s", name, failure)
	}
	var cause diag.Message
	limit := in.Timing.ComeBack
	switch {
	case seen.Etcd.Data == fact.Yes:
		return core.Verdictf("Bootstrapping", "%s has etcd data, but etcd has not responded yet", name)
	case wait.Refusal != diag.None:
		cause = diag.Newf("Talos refuses the bootstrap (%s)", wait.Refusal)
	case wait.Failure != diag.None:
		cause = diag.Newf("its last attempt ended as %s", wait.Failure)
	case !mayStillStart(wait, seen):
		return core.Verdict{}
	case seen.Etcd.Service == "Preparing":
		// Talos does not report the pull, but nothing else takes long in a service that a bootstrap has replaced.
		cause = explainStall(name, "it is pulling the etcd image")
		limit = in.Timing.Return
	default:
		cause = explainStall(name, "its service is "+describeService(seen.Etcd))
	}
	if in.AwaitStep(name, wait.Since, limit).Running() {
		return core.Verdictf("Bootstrapping", "etcd has not started on %s, because %s", name, cause.Bare())
	}
	if !cause.HasRemedies() {
		cause = cause.With(remedy.Edit("correct the config of %s", name))
	}
	return core.Verdictf(reasonBootstrapFailed, "etcd has not started on %s within %s, because %s", name, duration.Format(limit), cause)
}

// explainStall returns what Talos has just said about etcd, with the edits for what it has named.
func explainStall(name, cause string) diag.Message {
	var remedies []remedy.Remedy
	if strings.Contains(cause, "time sync") || strings.Contains(cause, "not in sync") {
		remedies = append(remedies, remedy.Edit("set a time server that %s can reach in a patch", name))
	}
	if strings.Contains(cause, "etcd spec") {
		remedies = append(remedies, remedy.Edit("change spec.network or etcd's subnets, so that etcd may use an address of %s", name))
	}
	if strings.Contains(cause, "image") {
		remedies = append(remedies, remedy.Edit("correct the etcd image or the registry settings of %s in a patch", name))
	}
	return diag.New(cause).With(remedies...)
}

// etcdFailure returns the cause and the remedy if the machine's etcd has run and does not work, or diag.None.
func etcdFailure(in *core.Input, name string, age time.Duration) diag.Message {
	seen, _ := in.Observed(name)
	etcd := seen.Etcd
	host := core.Host(in.Endpoint(name))
	logs := core.Logs(name, "etcd").As("read its log")
	hangs := etcd.Service == "Running" && age >= in.Timing.Return
	fails := etcd.Stopped() || etcd.CrashLooping() || hangs
	switch {
	case age < in.Timing.BootstrapQuiet:
	case etcd.Data == fact.Yes && fails:
		return diag.Newf("it has etcd data, but etcd does not respond, and its service is %s", describeService(etcd)).With(
			logs.Then(remedy.Run("talosctl -n %s reboot", host)),
			core.EraseEtcdData(host, seen).As("let Ichor bootstrap again by erasing the data").
				When("if etcd still does not respond and the cluster was never used"),
		)
	case etcd.Data == fact.No && etcd.CrashLooping():
		return diag.New("etcd exits at each start").With(logs.Then(remedy.Edit("correct its settings in Git")))
	}
	return diag.None
}

// AwaitSignedBootstrap returns why an operation must not send its bootstrap again yet, if anything.
// The operation pauses where its lock would keep out a correction. It has been at its step for age,
// so a resumed one first gets another attempt.
func AwaitSignedBootstrap(d *steps.Decision, age time.Duration) (pause, wait diag.Message) {
	record := d.Next.Bootstrap
	if awaitsCorrection(d) {
		return diag.Newf("etcd has not started on %s, so the config in Git goes first", record.Machine), diag.None
	}
	status := bootstrapStatus(d.In, record)
	if status.Reason == reasonBootstrapFailed && age >= d.In.Timing.Patience {
		return status.Message, diag.None
	}
	if seen, _ := d.In.Observed(record.Machine); mayStillStart(record.Wait, seen) {
		return diag.None, status.Message
	}
	return diag.None, diag.None
}

func describeService(etcd talos.EtcdObservation) string {
	if etcd.ServiceMessage == "" {
		return cmp.Or(etcd.Service, "not listed")
	}
	return fmt.Sprintf("%s (%s)", etcd.Service, etcd.ServiceMessage)
}
