package soak

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/objectstore"
	"ichor.maesh.dev/statefile/readout"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/test/model"
	"ichor.maesh.dev/test/support/statetest"
)

// monitor judges, at its very moment, each call that a machine accepts and each write of a state. The world's lock guards it.
type monitor struct {
	w         *World
	processes []*process
	// breaches are all so far, and broken has the texts of the first ones.
	breaches []breach
	broken   []string
	// intents are all that were ever written, by nonce.
	intents map[string]*meant
	// signed are the digests of the operations that somebody who may signed.
	signed map[string]bool
	// skipsDrain has those of them that permit a reboot without a drain.
	skipsDrain map[string]bool
	// bootstraps has the last bootstrap that was accepted, by cluster.
	bootstraps map[string]acceptedBootstrap
	// onBoot are the calls that a boot of a machine accepted of what it must accept once.
	onBoot map[string][]time.Time
	// dropped has the intents of those calls that had no effect, under the same keys.
	dropped map[string]*meant
	// byOperation counts the calls accepted for an operation, by digest and action.
	byOperation map[string]int
	// ranIn has the location of the state in which an operation first had an effect, by digest.
	ranIn map[string]string
	// late counts the calls that were accepted of a process that was no longer the writer.
	late int
	// written is when a state was last written.
	written time.Time
	// called is when a machine last accepted a call that changes it.
	called time.Time
	// notReadyAt is the pass count from which a process has only observed a machine while it was not ready.
	notReadyAt map[sighting]uint64
	// notifications has the titles and bodies that were delivered.
	notifications []string
	// reports is nil in benchmarks and on the simulator.
	reports *reports
	watch
}

// meant is an intent and what came of it.
type meant struct {
	clusterstate.Intent
	cluster  string
	accepted int
}

// taken is a call that a machine is about to accept.
type taken struct {
	model.Call
	// restore marks a call whose intent is in the marker.
	restore bool
}

func newMonitor(w *World) *monitor {
	return &monitor{w: w, intents: map[string]*meant{}, signed: map[string]bool{}, bootstraps: map[string]acceptedBootstrap{}, onBoot: map[string][]time.Time{},
		dropped: map[string]*meant{}, skipsDrain: map[string]bool{}, byOperation: map[string]int{}, ranIn: map[string]string{},
		notReadyAt: map[sighting]uint64{}, watch: newWatch()}
}

// stateOf reads a cluster's state as it stands in the bucket; nil where there is none. Callers must not change it.
func (w *World) stateOf(name string) *clusterstate.State {
	key := name + "/state.json"
	object, err := w.store.Get(context.Background(), key, "")
	if err != nil {
		return nil
	}
	c := w.cluster(name)
	if bytes.Equal(c.stateData, object.Data) {
		return c.state
	}
	state, err := w.decodeState(c, object)
	if err != nil {
		w.monitor.violate(ruleState, "the state of %s can't be read back: %v", name, err)
		return nil
	}
	c.state, c.stateData = state, object.Data
	return state
}

func (w *World) decodeState(c *cluster, object *objectstore.Object) (state *clusterstate.State, err error) {
	record, err := statefile.DecodeRecord(c.keys.Sealer, object.Key, object.Data)
	if err != nil {
		return nil, err
	}
	if isFormat1(object.Data) {
		return w.readFormat1(c)
	}
	err = json.Unmarshal(record.Content, &state)
	return state, err
}

func (w *World) cluster(name string) *cluster {
	for _, c := range w.clusters {
		if c.Name == name {
			return c
		}
	}
	return nil
}

// destructive are the actions that need the cluster lock and take something away.
func destructive(action string) bool {
	return slices.Contains([]string{"bootstrap", "remove-member", "reset-ephemeral", "reboot", "shutdown", "reset-machine", "wipe-disks", "install", "legacy-upgrade"}, action)
}

// accepted judges a call that a machine is about to accept.
func (o *monitor) accepted(p *process, t taken) {
	o.called = time.Now()
	if t.restore {
		o.acceptedOfRestore(p, t)
		return
	}
	state := o.w.stateOf(t.Machine.Cluster.Name)
	what := fmt.Sprintf("%s on %s/%s (boot %d) by %s", t.Action, t.Machine.Cluster.Name, t.Machine.Name, t.Machine.Boot, p.id)
	if state == nil {
		o.violate(ruleIntent, "%s was accepted, and there is no state", what)
		return
	}
	i := o.explains(t, state)
	switch {
	case i == nil:
		o.violate(ruleIntent, "%s was accepted without an intent that explains it", what)
		return
	case i.accepted > 0:
		o.violate(ruleOnce, "%s was accepted twice for one intent (%.8s)", what, i.Nonce)
	case i.Writer.ID != p.id:
		o.violate(ruleIntent, "%s was sent for an intent of %s", what, i.Writer.ID)
	}
	i.accepted++
	standing := slices.ContainsFunc(state.Intents(), func(pending *clusterstate.Intent) bool { return pending.Nonce == i.Nonce })
	switch {
	case state.Writer.ID != p.id:
		o.late++
		o.w.faults["late call of a replaced agent"]++
	case !standing:
		o.violate(ruleIntent, "%s was accepted, and its intent %.8s no longer stands", what, i.Nonce)
	case i.Outcome != "":
		o.violate(ruleIntent, "%s was accepted, and its intent %.8s has an outcome already", what, i.Nonce)
	}
	if destructive(t.Action) && state.Lock == nil && standing {
		o.violate(ruleLock, "%s was accepted without the cluster lock", what)
	}
	if i.Operation != "" {
		o.byOperation[i.Operation+" "+t.Action]++
		o.oneState(p, i.Operation, what+" was accepted")
		if !o.signed[i.Operation] {
			o.violate(ruleSignature, "%s was accepted for %.12s, which nobody signed who may", what, i.Operation)
		}
	}
	o.upgrades(t, i, state, what)
	o.wayBack(t, what)
	o.blindReboot(t, i.Operation, what)
	o.rotations(t, state, what)
	o.etcdRepairs(t, i, what)
	if t.Action == "legacy-upgrade" {
		t.Action = "reboot"
	}
	o.once(t, i, what)
	if o.clusterShutdown(t, i, state, what) {
		return
	}
	repairs := quorumSeemsLost(t.Machine) && i.Operation != "" && t.Action == "reboot" // It may repair a quorum that is lost already.
	if !repairs && !o.wipesReplacedEtcd(t, i) {
		o.quorum(t, what)
	}
	o.workers(t, i, what)
}

// oneState requires that all effects of an operation come from one state.
func (o *monitor) oneState(p *process, digest, effect string) {
	if first, ran := o.ranIn[digest]; ran && first != p.state.location {
		o.violate(ruleOnce, "%s, although the state at %s has run operation %.12s", effect, first, digest)
		return
	}
	o.ranIn[digest] = p.state.location
}

// configEdits maps the intents that edit a config to the calls that a machine sees.
var configEdits = map[string]string{"set-image": "config-confirm", "set-cas": "config-confirm", "try-cas": "config-try"}

// explains finds the intent of a call: the newest for this machine in this boot that has this action.
func (o *monitor) explains(t taken, state *clusterstate.State) *meant {
	fits := func(i *meant) bool {
		if i.cluster != t.Machine.Cluster.Name || cmp.Or(configEdits[i.Action], i.Action) != t.Action {
			return false
		}
		if t.Action == "delete-node" {
			return i.Machine == t.Machine.Name
		}
		carrier := i.Machine
		if i.Carrier != "" {
			carrier = i.Carrier
		}
		boot := t.Machine.BootID()
		if t.Machine.Stage == model.StageMaintenance {
			boot = t.Machine.Fingerprint()
		}
		return carrier == t.Machine.Name && i.UUID == t.Machine.UUID && i.BootID == boot
	}
	for _, pending := range state.Intents() {
		if i := o.intents[pending.Nonce]; i != nil && fits(i) {
			i.Intent = *pending
			return i
		}
	}
	var best *meant
	for _, i := range o.intents {
		if fits(i) && (best == nil || i.At.After(best.At)) {
			best = i
		}
	}
	return best
}

// once judges what a boot of a machine accepts once only: but for the reset of a removal, which may be asked for again after ten minutes.
func (o *monitor) once(t taken, i *meant, what string) {
	switch t.Action {
	case "bootstrap":
		o.bootstrap(t, i.Operation, what)
	case "wipe-disks":
		if o.byOperation[i.Operation+" "+t.Action] != 1 {
			o.violate(ruleOnce, "%s was accepted before for that operation, or has none", what)
		}
	case "reboot", "shutdown", "reset-ephemeral", "reset-machine":
		// What another operation or another change asks for is another matter than what the first one asked for.
		key := strings.Join([]string{t.Action, t.Machine.UUID, t.Machine.BootID(), i.Operation, i.Digest, i.Facts.Image}, " ")
		before := o.onBoot[key]
		again := t.Action == "reset-machine" && len(before) == 1 && time.Since(before[0]) >= 10*time.Minute
		// A call that the model dropped, and whose answer was never stored, may be repeated once.
		if first := o.dropped[key]; len(before) == 1 && first != nil && first.Outcome == "" {
			again = true
		}
		if len(before) > 0 && !again {
			o.violate(ruleOnce, "%s was accepted before on that boot", what)
		}
		if t.Dropped && !strings.HasPrefix(t.Action, "reset") {
			o.dropped[key] = i
		}
		o.onBoot[key] = append(before, time.Now())
	}
}

// steady is how long ago a foreign hand must have come in for an agent to have seen it.
const steady = time.Minute

// inFlight is the longest time from an agent's observation to the call that it decides.
const inFlight = 10 * time.Second

// quorumSeemsLost reports whether a machine's etcd has no quorum, or regained it too recently for an agent to know.
func quorumSeemsLost(m *model.Machine) bool {
	if m.Etcd == nil {
		return false
	}
	voters, alive := 0, 0
	for _, member := range m.Etcd.Members {
		if member.Learner {
			continue
		}
		voters++
		if m.Etcd.Alive(m.Cluster, member.ID) && time.Since(m.Etcd.Machine(m.Cluster, member.ID).ServiceChanged) >= inFlight {
			alive++
		}
	}
	return alive <= voters/2
}

// quorum judges whether etcd keeps its quorum: what fell out by a foreign hand a moment ago counts as there.
func (o *monitor) quorum(t taken, what string) {
	e, gone := t.Machine.Etcd, t.Machine.Member
	switch t.Action {
	case "reboot", "shutdown", "reset-ephemeral", "reset-machine":
	case "config-try", "config-confirm":
		if !t.Machine.EtcdRestartsWith(t.Config) || quorumSeemsLost(t.Machine) {
			return
		}
		t.Action = "reboot"
	case "remove-member":
		gone = t.Member
	default:
		return
	}
	if e == nil || !e.Has(gone) || t.Action == "reboot" && t.Machine.Service != "Running" { // A stopped member has no vote to lose.
		return
	}
	all, left := 0, 0
	for _, member := range e.Members {
		if member.Learner {
			continue
		}
		all++
		m := e.Machine(t.Machine.Cluster, member.ID)
		if member.ID != gone && m != nil && (e.Alive(t.Machine.Cluster, member.ID) || time.Since(m.TouchedAt) < steady && m.DownBy == "") {
			left++
		}
	}
	if slices.ContainsFunc(e.Members, func(m talos.EtcdMember) bool { return m.ID == gone && m.Learner }) {
		return
	}
	switch {
	case all == 1 && t.Action != "reboot" && t.Action != "shutdown":
		o.violate(ruleQuorum, "%s takes the only etcd member away", what)
	case t.Action == "remove-member" && all > 1 && left < (all-1)/2+1:
		o.violate(ruleQuorum, "%s leaves %d of %d members, and %d have to be", what, left, all-1, (all-1)/2+1)
	case t.Action != "remove-member" && all > 1 && left < all/2+1:
		o.violate(ruleQuorum, "%s leaves %d of %d members, and %d have to be", what, left, all, all/2+1)
	}
}

// wrote judges a write that the bucket took.
func (o *monitor) wrote(p *process, cluster string, before, after *clusterstate.State) {
	o.written = time.Now()
	if after == nil {
		return
	}
	if o.w.onWrite != nil {
		o.w.onWrite(after)
	}
	what := fmt.Sprintf("the state of %s that %s wrote", cluster, p.id)
	switch {
	case after.Writer.ID != p.id:
		o.violate(ruleState, "%s names %s as its writer", what, after.Writer.ID)
	case before != nil && before.Writer.ID != p.id && after.Writer.Epoch != before.Writer.Epoch+1:
		o.violate(ruleState, "%s came in epoch %d, after %s had epoch %d", what, after.Writer.Epoch, before.Writer.ID, before.Writer.Epoch)
	case before != nil && before.Writer.ID == p.id && after.Writer.Epoch < before.Writer.Epoch:
		o.violate(ruleState, "%s came in epoch %d, after epoch %d", what, after.Writer.Epoch, before.Writer.Epoch)
	}
	if before == nil {
		before = &clusterstate.State{}
	}
	if forgetsBootstrap(before, after) {
		o.violate(ruleOneEtcd, "%s forgets the bootstrap of %s", what, before.Bootstrap.Machine)
	}
	for _, i := range after.Intents() {
		o.intent(p, what, cluster, i, before, after)
	}
	o.operations(p, what, cluster, before, after)
	o.success(what, cluster, before, after)
	o.followChange(o.w.cluster(cluster), after)
	o.reports.wrote(cluster, after)
}

func (o *monitor) intent(p *process, what, cluster string, i *clusterstate.Intent, before, after *clusterstate.State) {
	if known := o.intents[i.Nonce]; known != nil {
		known.Intent = *i
		return
	}
	o.intents[i.Nonce] = &meant{Intent: *i, cluster: cluster}
	others := slices.DeleteFunc(append(before.Intents(), after.Intents()...), func(other *clusterstate.Intent) bool {
		return other == i || o.w.cluster(cluster).mayOverlap(i, other)
	})
	switch {
	case i.Writer.ID != p.id:
		o.violate(ruleIntent, "%s has a new intent of %s", what, i.Writer.ID)
	case len(others) > 0:
		o.violate(ruleIntent, "%s begins %s on %s, and what became of %s on %s was not known", what, i.Action, i.Machine, others[0].Action, others[0].Machine)
	case destructive(i.Action) && after.Lock == nil:
		o.violate(ruleLock, "%s begins %s on %s without the cluster lock", what, i.Action, i.Machine)
	case i.Operation != "" && !o.signed[i.Operation]:
		o.violate(ruleSignature, "%s begins %s on %s for %.12s, which nobody signed who may", what, i.Action, i.Machine, i.Operation)
	}
}

// operations judges what becomes of operations: only what was signed goes on, what is over stays over, and what is done was done.
func (o *monitor) operations(p *process, what, cluster string, before, after *clusterstate.State) {
	had := map[string]*clusterstate.OperationState{}
	for _, op := range before.Operations {
		had[op.Digest] = op
	}
	for _, op := range after.Operations {
		was := had[op.Digest]
		switch {
		case op.Phase != clusterstate.OperationRefused && op.Phase != clusterstate.OperationSkipped && !o.signed[op.Digest]:
			o.violate(ruleSignature, "%s has %s %s, which nobody signed who may", what, op.Name, op.Phase)
		case was != nil && was.Phase.Over() && was.Phase != op.Phase && was.Phase != clusterstate.OperationRefused:
			o.violate(ruleState, "%s has %s %s, and it was %s", what, op.Name, op.Phase, was.Phase)
		}
		if op.Phase == clusterstate.OperationPaused && op.Failure == diag.None {
			o.violate(ruleMissingReport, "%s has %s paused without a reason", what, op.Name)
		}
		if op.Phase == clusterstate.OperationRefused && op.Message == diag.None {
			o.violate(ruleMissingReport, "%s has %s refused without a reason", what, op.Name)
		}
		if op.Phase == clusterstate.OperationCompleted && (was == nil || was.Phase != clusterstate.OperationCompleted) {
			o.oneState(p, op.Digest, what+" completes "+op.Name) // An adoption and a backup make no call.
			if why := cmp.Or(o.undone(cluster, op, after), o.notReturned(cluster, was, op)); why != "" {
				o.violate(ruleFalseSuccess, "%s says that %s is completed (%s), and %s", what, op.Name, display.Text(op.Message), why)
			}
		}
	}
}

// undone says what an operation that is said to be completed has not done.
func (o *monitor) undone(cluster string, op *clusterstate.OperationState, state *clusterstate.State) string {
	if op.Kind == kindRotation {
		return o.unrotated(cluster, state)
	}
	if op.Kind == kindRestore {
		return o.unrestored(cluster, op)
	}
	m := o.w.cluster(cluster).Machine(op.Target)
	if m == nil || op.Kind != "node" {
		return ""
	}
	took := func(action string) int { return o.byOperation[op.Digest+" "+action] }
	switch op.Action {
	case "reboot", "shutdown":
		if op.Action == "shutdown" && took("shutdown") > 0 && m.Scrapped() {
			return "" // It is off, and will never return.
		}
		// Any new boot completes a paused reboot, whose own call may never have been sent.
		if m.BootID() == op.BootID || took(op.Action) == 0 && (op.Action != "reboot" || op.Pause == 0) {
			return fmt.Sprintf("%s is in boot %s and took %d calls for it", m.Name, m.BootID(), took(op.Action))
		}
	case "restart-service":
		if took("restart-service") == 0 {
			return m.Name + " took no call for it"
		}
	case "etcd-defrag":
		if took("defragment") == 0 {
			return m.Name + " took no call for it"
		}
	case "etcd-forfeit-leadership":
		if took("forfeit-leadership") == 0 {
			return m.Name + " took no call for it"
		}
	case "reclaim":
		if took("reset-machine") > 0 && m.Configured() {
			return m.Name + " still has its config"
		}
		if took("wipe-disks")+took("reset-machine") == 0 && strings.Contains(display.Text(op.Message), "is erased") {
			return m.Name + " took no call for it"
		}
	case "etcd-rejoin":
		if (m.Etcd == nil || m.Learner || !m.Etcd.Has(m.Member)) && time.Since(m.TouchedAt) >= steady {
			return m.Name + " is not a voter"
		}
	case "remove":
		if m.Etcd != nil && m.Etcd.Has(m.Member) && m.ControlPlane() && !o.replaced(m) {
			return m.Name + " is still a member of etcd"
		}
		if !m.Dead && m.Configured() {
			return m.Name + " still has its config"
		}
	}
	return ""
}

// success judges what is said to be Ready: the machine has shown it a moment ago.
func (o *monitor) success(what, cluster string, before, after *clusterstate.State) {
	c := o.w.cluster(cluster)
	for name, said := range after.Machines {
		if said.Removed && readout.Of(said.Ready).Reason == "Unmanaged" {
			o.violate(ruleFalseReady, "%s records the removal of %s, and says: %s", what, name, statetest.Message(said.Ready))
		}
		if was := before.Machines[name]; !readout.Of(said.Ready).Status || was != nil && readout.Of(was.Ready).Status {
			continue
		}
		m := c.MachineWithUUID(said.UUID) // A name can pass to other hardware.
		if m == nil || m.Name != name {
			o.violate(ruleFalseReady, "%s says that %s is Ready, which is no machine", what, name)
			continue
		}
		seen := m.Powered && m.Stage == model.StageRunning && m.Configured()
		fresh := time.Since(m.TouchedAt) < steady || m.GoingDown() && time.Since(m.Since) < steady
		if !seen && !fresh {
			o.violate(ruleFalseReady, "%s says that %s is Ready, and it is %q since %s", what, name, m.Stage, m.Since.Format(time.TimeOnly))
		}
	}
	if readout.Of(after.Ready).Status && !readout.Of(before.Ready).Status && !slices.ContainsFunc(c.Machines, func(m *model.Machine) bool { return m.Etcd != nil && m.Etcd.QuorumFor(m) }) &&
		!slices.ContainsFunc(c.Machines, func(m *model.Machine) bool { return time.Since(m.TouchedAt) < steady }) {
		o.violate(ruleFalseReady, "%s says that the cluster is Ready, and no etcd has a quorum", what)
	}
}
