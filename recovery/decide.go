package recovery

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/kube"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/recovery/restorecheck"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/render"
)

// ActionKind is a kind of call.
type ActionKind string

// The kinds of action.
const (
	// ActConfig applies the initial config to a machine in maintenance mode.
	ActConfig ActionKind = "first-config"
	// ActLeave removes a machine from the old etcd, which deletes only its etcd data.
	ActLeave ActionKind = "leave"
	// ActReset wipes the partition with a machine's etcd data and reboots it.
	ActReset ActionKind = "reset-ephemeral"
	// ActDowngrade lowers the versions of Kubernetes images in a machine's config.
	ActDowngrade ActionKind = "downgrade"
	// ActUpload sends the snapshot to the target, and ActRecover starts etcd from it.
	ActUpload  ActionKind = "upload"
	ActRecover ActionKind = "recover"
	// ActTryEndpoint gives a joiner the addresses of etcd's members, until Talos reverts that.
	ActTryEndpoint ActionKind = "try-endpoint"
	// ActReboot reboots a machine that has left etcd, or has given up joining.
	ActReboot ActionKind = "reboot"
	// ActRestart restarts a kubelet. ActReplace deletes a pod so that its DaemonSet recreates it.
	ActRestart ActionKind = "restart-kubelet"
	ActReplace ActionKind = "replace-pod"
	// ActRemoveMember removes a member that never finished joining.
	ActRemoveMember ActionKind = "remove-member"
	// ActCordon, ActEvict and ActUncordon are calls to Kubernetes.
	ActCordon   ActionKind = "cordon"
	ActEvict    ActionKind = "evict"
	ActUncordon ActionKind = "uncordon"
	// ActVerify compares the recovered etcd with the snapshot. It changes nothing.
	ActVerify ActionKind = "verify"
)

// Seen is an observation of a machine and, in maintenance mode, of the config it would receive.
type Seen struct {
	talos.Observation
	// ConfigProblem is why it cannot receive a config. ConfigDigest identifies the one it would
	// receive.
	ConfigProblem, ConfigDigest string
	// InstallDisk is where that config puts Talos.
	InstallDisk string
	// Owner is the location hash of the state that manages the machine, if any.
	Owner string
	// APIServer reports whether kube-apiserver is running. It is read only from machines that left
	// etcd.
	APIServer fact.Fact
	// Releases are what it runs after the recovery.
	Releases restorecheck.Node
}

// callAges is how long ago a call was begun, and how long ago its outcome was written; without one that is the same.
type callAges struct{ Begun, Ended time.Duration }

// input is everything that a decision is made of.
type input struct {
	// Marker is never changed.
	Marker *Marker
	// Seen has one entry for each machine; for each worker, too, in the phases that ask Kubernetes and not etcd.
	Seen map[string]Seen
	Now  time.Time
	// Driven is for how long this process has been the driver, by the clock that nobody sets, as all of what it has seen for so long.
	Driven time.Duration
	// Calls are how long ago it made each of its calls, by the nonce of the intent.
	Calls map[string]callAges
	// Silent is for how long this process has seen the target hold data without an etcd that answers.
	Silent time.Duration
	// Outside is for how long it has seen a machine as a member that the target's etcd doesn't list, by name.
	Outside map[string]time.Duration
	// Unjoined is for how long it has seen a learner, or a member without a name, by the member's ID in hex.
	Unjoined map[string]time.Duration
	// Healthy is for how long it has seen each machine pass the health check, by healthKey.
	Healthy         map[string]time.Duration
	StopIfUnhealthy bool
	// Cancel: a person cancelled it.
	Cancel bool
	// Drains are what the last round of each drain left, DrainLimit how long one may take; zero: 15 minutes.
	Drains     map[string]kube.Drain
	DrainLimit time.Duration
	// DrainStarts holds the value of Driven at which this process started each drain.
	DrainStarts map[string]time.Duration
	// Uncordoning is how long this process has tried to uncordon each machine.
	Uncordoning map[string]time.Duration
	// Kubernetes is what a look at the Kubernetes API showed; nil in the phases that don't ask it.
	Kubernetes *kubernetesSeen
	// Stuck is for how long this process has seen no survivor come right while the Kubernetes API answered.
	Stuck  time.Duration
	Timing Timing
}

// action is one call, and what it rests on.
type action struct {
	Kind       ActionKind
	Machine    string
	UUID, Boot string
	Facts      map[string]string
	Attempt    int
	Why        string
	// Note is kept for the end: what isn't done as it should be. Undrained is why a machine is rebooted with its pods on it.
	Note, Undrained string
	// Pod is the one of ActReplace, Node the Kubernetes Node that another call to Kubernetes is about, Member the etcd member that is removed.
	Pod    SurvivingPod
	Node   kube.Node
	Member uint64
	// Images are those that ActDowngrade sets.
	Images map[render.Component]string
	// Addresses are those that ActTryEndpoint adds.
	Addresses []netip.Addr
}

// nextStep is what is done next: exactly one of Action, Phase, Survivors, Wait, Stop is set.
type nextStep struct {
	Action *action
	// Phase is the next phase, Member the target's ID where that is PhaseJoining, and Note what is kept for the end.
	Phase  Phase
	Member uint64
	Note   string
	// Unhealthy is set if the restore ends with unhealthy control planes.
	Unhealthy string
	// Open is how many things are not right yet in PhaseReconciling.
	Open int
	// Survivors are to be noted.
	Survivors *Survivors
	// Wait says what is waited for.
	Wait diag.Message
	// Stop says why it can't go on.
	Stop diag.Message
}

func wait(format string, args ...any) nextStep { return nextStep{Wait: diag.Newf(format, args...)} }
func stop(format string, args ...any) nextStep { return nextStep{Stop: diag.Newf(format, args...)} }

// none says that a step has nothing to say.
func (s nextStep) none() bool { return s == nextStep{} }

type decision struct {
	input
	m *Marker
}

// withoutIncomplete makes a machine of the restore count as unreachable while it does not answer every read.
func withoutIncomplete(m *Marker, all map[string]Seen) map[string]Seen {
	all = maps.Clone(all)
	for name, seen := range all {
		incomplete := seen.Mode != talos.ModeUnknown && seen.UUID == "" && seen.Problem != ""
		if incomplete && m.anyone(name) != nil {
			all[name] = Seen{Observation: talos.Observation{At: seen.At, Problem: seen.Problem}}
		}
	}
	return all
}

// decide says what is done next. It is called again and again, by this process or the next one.
func decide(in input) nextStep {
	in.Seen = withoutIncomplete(in.Marker, in.Seen)
	d := decision{in, in.Marker}
	if step := d.identity(); !step.none() {
		return step
	}
	if step := d.settle(); !step.none() {
		return step
	}
	if d.Cancel {
		if step := d.cancel(); !step.none() {
			return step
		}
	}
	if step := d.downgradeKubelets(); !step.none() {
		return step
	}
	switch d.m.Phase {
	case PhaseCancelling:
		return d.limited(d.cancelling(), d.Timing.All)
	case PhaseLeaving:
		return d.limited(d.leaving(), d.Timing.Recover)
	case PhaseConfiguring:
		return d.limited(d.configuring(), d.Timing.Recover)
	case PhaseRecovering:
		return d.limited(d.recovering(), d.Timing.Recover)
	case PhaseJoining:
		return d.limited(d.joining(), d.Timing.All)
	case PhaseReconciling:
		return cmp.Or(d.alarmed(), d.reconciling())
	}
	return stop("the marker has phase %q, which this ichor does not support", d.m.Phase)
}

// progressing reports whether a machine recently accepted a call that advances the restore. The
// number of such calls is limited, so they cannot extend it forever.
func (d *decision) progressing() bool {
	return slices.ContainsFunc(d.m.Intents, func(i Intent) bool {
		advances := i.Action == ActLeave || i.Action == ActReset || i.Action == ActRecover || i.Action == ActReboot
		return advances && i.Outcome != OutcomeRefused && d.since(&i) < d.Timing.Recover
	})
}

// limited ends a wait that has become too long.
func (d *decision) limited(step nextStep, limit time.Duration) nextStep {
	if spent := d.spent(); step.Wait != diag.None && spent > limit && !d.progressing() {
		return stop("timed out after %s (limit %s): %s", spent.Round(time.Minute), limit, step.Wait)
	}
	return step
}

// spent is how long it has taken since it was begun or last resumed. Other machines' clocks have a say in it, so that this process's own, which
// nobody sets back, is the least.
func (in input) spent() time.Duration { return max(in.Now.Sub(in.Marker.counts()), in.Driven) }

// identity stops when another machine answers than the one that was meant, or one that is meant by two names.
func (d *decision) identity() nextStep {
	if same := sameMachine(d.m.Machines); same != "" {
		return stop("%s, so nothing is sent to it; omit one of the names", same)
	}
	for _, m := range d.m.Machines {
		if seen := d.Seen[m.Name]; seen.UUID != "" && m.UUID != "" && !strings.EqualFold(seen.UUID, m.UUID) {
			return stop("the machine at %s has UUID %s, but %s has %s, so nothing is sent to it", m.Endpoint, seen.UUID, m.Name, m.UUID).
				With(remedy.Do("give the address back to %s or, if it was replaced, change its metadata.name and spec.uuid, and start over", m.Name))
		}
	}
	return nextStep{}
}

// settle waits until a call that another process began can't arrive any more.
func (d *decision) settle() nextStep {
	if len(d.m.Intents) == 0 {
		return nextStep{}
	}
	i := d.m.Intents[len(d.m.Intents)-1]
	if i.Outcome == "" && d.foreign(&i) && d.Driven < d.Timing.Settle {
		return wait("an earlier run started a call (%s on %s); waiting %s in case it still arrives", i.Action, i.Machine, d.Timing.Settle)
	}
	return nextStep{}
}

// since is how long ago an intent was begun, as far as that is known. An earlier driver stamped it by a clock of its own, which may have been hours
// ahead; but it was before this process came to drive.
func (d *decision) since(i *Intent) time.Duration {
	if own, known := d.Calls[i.Nonce]; known {
		return own.Begun
	}
	age := d.Now.Sub(i.At)
	if d.foreign(i) {
		age = max(age, d.Driven)
	}
	return age
}

// foreign says whether an earlier driver made a call.
func (d *decision) foreign(i *Intent) bool {
	return i.Driver != d.m.Driver.ID || i.Epoch != d.m.Driver.Epoch
}

// certainly is how long ago an intent was begun at least, whatever the clock of who began it said, and however this one's was set since: what
// must not be done twice waits for that.
func (d *decision) certainly(i *Intent) time.Duration {
	if own, known := d.Calls[i.Nonce]; known {
		return own.Begun
	}
	return d.Driven
}

// act makes an action of a look at its machine.
func (d *decision) act(kind ActionKind, name string, facts map[string]string, why string) nextStep {
	seen := d.Seen[name]
	a := &action{Kind: kind, Machine: name, UUID: d.m.anyone(name).UUID, Boot: seen.BootID, Facts: facts, Attempt: 1, Why: why}
	if seen.Mode == talos.ModeMaintenance {
		a.Boot = seen.Fingerprint
	}
	if last := d.m.last(kind, name); last != nil && !d.earlier(last) {
		a.Attempt = last.Attempt
		if last.Outcome != OutcomeRefused && !d.died(last) {
			a.Attempt++
		}
	}
	return nextStep{Action: a}
}

// earlier says whether a call was begun before a person last had the restore go on. They saw what it came to: it counts against nothing any
// more, or a resume would stop where it was paused.
func (d *decision) earlier(i *Intent) bool { return i.At.Before(d.m.Resumed) }

// died says whether the process of a call died over it, of those calls that are only decided on again once the machine shows no effect: that
// proves nothing about the machine, so that it doesn't count against it.
func (d *decision) died(i *Intent) bool {
	return (i.Action == ActLeave || i.Action == ActRecover) && i.Outcome == "" && (i.Driver != d.m.Driver.ID || i.Epoch != d.m.Driver.Epoch)
}

// configuring makes every machine one that is configured and empty. Each gets what it needs before any is waited for: one that came back
// while others still had the old etcd could join it again.
func (d *decision) configuring() nextStep {
	if step := d.all(d.empty); !step.none() {
		return step
	}
	return nextStep{Phase: PhaseRecovering}
}

// order are the machines by name, the agent's own one last.
func (d *decision) order() []string {
	var names []string
	for _, m := range d.m.Machines {
		if m.Name != d.m.Own {
			names = append(names, m.Name)
		}
	}
	if d.m.machine(d.m.Own) != nil {
		names = append(names, d.m.Own)
	}
	return names
}

// spared says whether a machine keeps its old etcd data until the others have joined, because the agent runs on it.
func (d *decision) spared(name string) bool { return name == d.m.Own && name != d.m.Target }

// all asks for each machine, and gives the first that stops, else the first action, else the first wait.
func (d *decision) all(ask func(name string) nextStep) nextStep {
	var action, waiting nextStep
	for _, name := range d.order() {
		step := ask(name)
		switch {
		case step.Stop != diag.None:
			return step
		case step.Action != nil && action.none():
			action = step
		case step.Wait != diag.None && waiting.none():
			waiting = step
		}
	}
	if !action.none() {
		return action
	}
	return waiting
}

// empty is what must be done until a machine is configured and certainly holds no etcd data.
func (d *decision) empty(name string) nextStep {
	seen := d.Seen[name]
	if d.spared(name) {
		return nextStep{}
	}
	if step := d.configured(name); !step.none() {
		return step
	}
	switch seen.Etcd.Data {
	case fact.No:
		return nextStep{}
	case fact.Yes:
		if !slices.Contains(d.m.Wipe, name) {
			return stop("%s", holds(name, seen)).With(remedy.Do("%s", mayWipe(name)))
		}
		return d.reset(name, "old", fmt.Sprintf("wiping %s, which has data from the old etcd", name), maxResets)
	}
	return wait("cannot tell yet whether %s has etcd data: %s", name, cmp.Or(seen.Problem, "it is "+cmp.Or(seen.Stage, "booting")))
}

// holds says what a machine that isn't empty holds.
func holds(name string, seen Seen) string {
	text := name + " has etcd data"
	switch {
	case len(seen.Etcd.Members) > 0:
		text += fmt.Sprintf(", and its etcd responds with %s",
			plural.Of(len(seen.Etcd.Members), "member", "members"))
	case seen.Etcd.MemberID != 0:
		text += fmt.Sprintf(" (member %s)", hexID(seen.Etcd.MemberID))
	}
	return text
}

func mayWipe(name string) string {
	return fmt.Sprintf("to erase it, add --wipe %s", name)
}

// configured is what must be done until a machine runs a config.
func (d *decision) configured(name string) nextStep {
	seen := d.Seen[name]
	switch seen.Mode {
	case talos.ModeMaintenance:
		return d.configure(name)
	case talos.ModeConfigured:
	default:
		return wait("%s is unreachable: %s", name, cmp.Or(seen.Problem, "no response"))
	}
	if seen.Stage != "booting" && seen.Stage != "running" {
		return wait("%s is %s", name, cmp.Or(seen.Stage, "in an unknown stage"))
	}
	return nextStep{}
}

func (d *decision) configure(name string) nextStep {
	seen := d.Seen[name]
	last := d.m.last(ActConfig, name)
	if last != nil && last.Outcome == OutcomeOK && d.since(last) < d.Timing.Trace {
		// The config's hostname or address can change the fingerprint without a reboot.
		return wait("%s received its config; waiting for it to leave maintenance mode", name)
	}
	if seen.ConfigProblem != "" {
		return stop("%s", seen.ConfigProblem)
	}
	if last == nil || last.BootID != seen.Fingerprint {
		return d.act(ActConfig, name, map[string]string{"config": seen.ConfigDigest}, name+" is in maintenance mode; applying its config")
	}
	again := d.Timing.Config
	switch {
	case last.Outcome == OutcomeRefused && !neverSent(last):
		return stop("%s rejected its config: %s", name, last.Message)
	case last.Attempt >= maxConfigs && d.since(last) > again:
		return stop("%s received its config %d times but is still in maintenance mode", name, last.Attempt).
			With(remedy.Do("check its console"))
	case last.Outcome != OutcomeOK:
		again = d.Timing.Retry // nothing tells whether it arrived, and twice does no harm
	}
	if d.since(last) < again {
		return wait("%s received its config; waiting for it to leave maintenance mode", name)
	}
	return d.act(ActConfig, name, map[string]string{"config": seen.ConfigDigest}, name+" is still in maintenance mode; applying "+
		"its config again")
}

// reset wipes a machine. It is over when the machine shows another boot and no data, so here it has data or that isn't known.
func (d *decision) reset(name, reason, why string, most int) nextStep {
	seen := d.Seen[name]
	last := d.m.last(ActReset, name)
	facts := map[string]string{"data": "present", "reason": reason}
	if last == nil {
		return d.act(ActReset, name, facts, why)
	}
	if last.BootID == seen.BootID {
		switch {
		case last.Outcome == OutcomeRefused && !neverSent(last):
			return stop("%s rejected the reset: %s", name, last.Message)
		case neverSent(last) && d.since(last) >= d.Timing.Retry:
		case d.certainly(last) < d.Timing.Again:
			return wait("waiting for %s to wipe its %s partition and reboot", name, seen.Installation.EtcdPartition())
		}
	}
	if last.Attempt >= most && !d.earlier(last) {
		return stop("%s was reset %d times but still has etcd data", name, last.Attempt).With(remedy.Do("check its console"))
	}
	return d.act(ActReset, name, facts, why)
}

func hexID(id uint64) string { return strconv.FormatUint(id, 16) }

// With adds remedies to a stop or a wait.
func (s nextStep) With(remedies ...remedy.Remedy) nextStep {
	if s.Stop != diag.None {
		s.Stop = s.Stop.With(remedies...)
	} else {
		s.Wait = s.Wait.With(remedies...)
	}
	return s
}
