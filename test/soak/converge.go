package soak

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/readout"
	"ichor.maesh.dev/test/model"
	"ichor.maesh.dev/test/support/statetest"
)

// patience is how long everything may take to converge once the faults have stopped: the longest that anything waits for is twenty minutes, and
// several such things may stand in one queue.
const patience = 4 * time.Hour

// standstill is how long a cluster may go without a call that changes a machine before it counts as stuck. It exceeds the
// hour for which the operator waits before some remedies. Writes of the state do not count, because flapping pods cause them.
const standstill = 75 * time.Minute

// converge stops the faults and follows the status. If that gets stuck, it uses the last resort once. It returns what has not converged.
func (r *run) converge(patience time.Duration) []string {
	r.endInterruptions()
	r.repairGit(r.fleet.clusters[0])
	r.healAll()
	r.push("what was broken is put right")
	left := r.followStatus(patience)
	if len(left) == 0 || r.over() {
		return nil
	}
	r.locked(func() { r.w.monitor.violate(ruleLastResort, "the operator needs the last resort: %q", left) })
	r.lastResort()
	return r.followStatus(patience)
}

// followStatus does what the status asks for until all has converged, is stuck, or the history is over. It returns what has not converged.
func (r *run) followStatus(patience time.Duration) (left []string) {
	quiet, began := 0, time.Now()
	for time.Since(began) < patience && !r.stuckSince(began) {
		r.sleep(20*time.Second + 11*time.Microsecond)
		if r.over() {
			return nil
		}
		left = r.unsettled()
		if len(left) == 0 {
			// It must stay so: a rollout may be between two machines.
			if quiet++; quiet >= 4 {
				return nil
			}
			continue
		}
		quiet = 0
		r.person()
	}
	return left
}

// stuckSince reports whether the wait that began then has come to a standstill.
func (r *run) stuckSince(began time.Time) bool {
	r.w.mu.Lock()
	defer r.w.mu.Unlock()
	return min(time.Since(began), time.Since(r.w.monitor.called)) >= r.w.scaled(standstill)
}

// person does what the status asks a person to do.
func (r *run) person() {
	r.seeToPromotion()
	for _, c := range r.fleet.clusters {
		state := r.stateOf(c.c)
		if state == nil {
			continue
		}
		if state.ShutdownStage() != clusterstate.ShutdownStopping {
			r.seeToPower(c)
		}
		r.relaxBudgets(c)
		r.seeToShutdown(c, state)
		r.seeToConsoles(c)
		r.seeToRefused(c, state)
		r.seeToOperations(c, state)
		r.seeToLostEtcd(c, state)
		r.seeToRemedies(c, state)
		r.seeToHold(c, state)
		r.seeToQuota(c, state)
		r.seeToLowering(c, state)
		r.seeToCount(c, state)
		r.seeToRollout(c, state)
		r.seeToBootEntries(c, state)
		r.seeToRotation(c, state)
		r.seeToMachines(c, state)
	}
}

// seeToPower switches machines on that were shut down. What a removal wiped stays off.
func (r *run) seeToPower(c *wantedCluster) {
	for _, name := range c.names() {
		m := c.machines[name].m
		if !m.Powered && !m.Scrapped() {
			r.w.say("%s/%s is switched on", c.c.Name, name)
			r.locked(func() { m.PowerOn() })
		}
	}
}

// seeToConsoles looks at the console of a machine that has given no answer for long, because of a stored change with which it booted.
func (r *run) seeToConsoles(c *wantedCluster) {
	for _, name := range c.names() {
		m, right := c.machines[name].m, false
		r.locked(func() {
			if now := time.Now(); now.Sub(m.Since) > 30*time.Minute {
				right = putRight(m, now)
				r.w.editedByHand = r.w.editedByHand || right
			}
		})
		if right {
			r.w.say("the config of %s/%s is put right at its console", c.c.Name, name)
		}
	}
}

// seeToRefused approves a control plane again that can't stop being one, as the finding says: it was approved beside one that was removed since.
func (r *run) seeToRefused(c *wantedCluster, state *clusterstate.State) {
	if state.Revision.Refused == nil {
		return
	}
	for _, name := range c.names() {
		m, said := c.machines[name], state.Machines[name]
		if m.approved || said == nil || said.Removed || !slices.ContainsFunc(state.Revision.Refused.Findings, func(finding diag.Message) bool {
			return strings.Contains(display.Text(finding), name+" cannot stop being an approved control plane")
		}) {
			continue
		}
		m.approved = true
		r.push(name + " of " + c.c.Name + " can't stop being a control plane, and is approved again")
		return
	}
}

func (r *run) seeToOperations(c *wantedCluster, state *clusterstate.State) {
	for _, op := range state.Operations {
		// A resume or cancel expires if no agent runs, so the operator signs another after two hours.
		key := fmt.Sprint(op.Digest, op.Pause)
		if op.Phase != clusterstate.OperationPaused || time.Since(r.advice.ran[key]) < 2*time.Hour {
			continue
		}
		if op.Kind == kindRotation && state.ShutdownStage() != "" {
			continue // A resume could expire before the cluster is back.
		}
		if op.Kind == kindRotation && awaitsRemedy(c, state) {
			continue // Its message asks for the repair first.
		}
		r.advice.ran[key] = time.Now()
		resume := op.Pause <= 1 && r.oneIn(2, "resume "+op.Name)
		if op.Kind == kindRestore {
			resume = op.Pause <= 3 && (op.Marked || r.takeIn(c, op))
			r.powerCycleHung(c, op)
			r.wipeAsPrinted(c, op)
		}
		if rotation := state.Rotation; rotation != nil && rotation.Operation == op.Digest && rotation.Phase != clusterstate.RotationAccept {
			resume = true // It cannot be cancelled any more.
		}
		r.control(c, op, resume, ": "+display.Text(op.Failure))
	}
}

// powerCycleHung follows the advice of a restore whose recovered etcd does not respond.
func (r *run) powerCycleHung(c *wantedCluster, op *clusterstate.OperationState) {
	for _, name := range c.names() {
		if m := c.machines[name].m; m.Hung == "etcd" && strings.Contains(display.Text(op.Failure), "power-cycle "+name+",") {
			r.w.say("somebody power-cycles %s/%s", c.c.Name, name)
			r.locked(func() { m.PowerOff(); m.PowerOn(); m.TouchedAt = time.Now() })
		}
	}
}

// takeIn raises the count, or approves a machine, where a restore would leave a control plane behind that is held or not approved and has the old etcd's data, as the restore says; true
// where it did, and the restore may go on.
func (r *run) takeIn(c *wantedCluster, op *clusterstate.OperationState) bool {
	for _, name := range c.names() {
		if m := c.machines[name]; !m.approved && strings.Contains(display.Text(op.Failure), name+" has etcd data") && strings.Contains(display.Text(op.Failure), "approve it until etcd is restored") {
			m.approved, m.at = true, time.Now()
			r.push(name + " of " + c.c.Name + " is approved until its etcd is restored")
			return true
		}
	}
	for _, most := range []int{3, 5} {
		if c.count < most && strings.Contains(display.Text(op.Failure), fmt.Sprintf("/cluster.yaml to %d until etcd is restored", most)) {
			c.lower, c.count = c.count, most
			r.push(fmt.Sprintf("the count of %s is %d until its etcd is restored", c.c.Name, most))
			return true
		}
	}
	return false
}

// seeToLowering lowers a count again that was raised for a restore.
func (r *run) seeToLowering(c *wantedCluster, state *clusterstate.State) {
	if c.lower == 0 || restoreOf(state) != nil {
		return
	}
	whole := false
	r.locked(func() { whole = len(c.unsettledEtcd()) == 0 && !c.c.ReadOnly() })
	if !whole {
		return
	}
	c.count, c.lower = c.lower, 0
	r.push(fmt.Sprintf("the etcd of %s is restored, and its count is %d again", c.c.Name, c.count))
}

// seeToCount takes a control plane out that is one too many, where no removal does it: its removal was cancelled or refused, or its approval
// was taken back when it was a member already.
func (r *run) seeToCount(c *wantedCluster, state *clusterstate.State) {
	names := c.approved(schema.RoleControlPlane)
	removed := func(name string) bool { return state.Machines[name] != nil && state.Machines[name].Removed }
	names = slices.DeleteFunc(names, removed)
	most := c.count
	r.locked(func() {
		for _, name := range c.names() {
			if m := c.machines[name]; !m.approved && !removed(name) && m.m.Etcd != nil && m.m.Etcd.Has(m.m.Member) {
				names, most = []string{name}, 0
			}
		}
	})
	open := func(op *clusterstate.OperationState) bool {
		return op.Action == schema.ActionRemove && !op.Phase.Over()
	}
	if len(names) <= most || slices.ContainsFunc(state.Operations, open) || time.Since(r.lastRemoval) < 3*time.Minute {
		return
	}
	// One that is held first, else the last by name.
	slices.SortStableFunc(names, func(a, b string) int {
		held := func(name string) bool {
			return state.Machines[name] != nil && readout.Of(state.Machines[name].Ready).Reason == "ControlPlaneOverCap"
		}
		switch {
		case held(a) == held(b):
			return strings.Compare(b, a)
		case held(a):
			return -1
		}
		return 1
	})
	r.lastRemoval = time.Now()
	r.remove(c, c.machines[names[0]].m)
	r.push("one control plane of " + c.c.Name + " too many goes")
}

// removes reports whether the removal of a machine is open, or may be too new for the state to have it.
func (r *run) removes(state *clusterstate.State, name string) bool {
	open := func(op *clusterstate.OperationState) bool {
		return op.Action == schema.ActionRemove && op.Target == name && !op.Phase.Over()
	}
	return slices.ContainsFunc(state.Operations, open) || time.Since(r.lastRemoval) < 3*time.Minute
}

// seeToRollout does what a rollout that stopped asks for: it boots the machine by a signed reboot and, where that doesn't help, changes Git.
func (r *run) seeToRollout(c *wantedCluster, state *clusterstate.State) {
	stopped := statetest.Alone(state).Rollout
	if stopped == nil || stopped.Stopped == diag.None {
		return
	}
	want := c.machines[stopped.Machine]
	if want != nil && r.runsCommit(c, want.m) {
		return // Nothing is left to repair, so the stop must end by itself.
	}
	if r.awaitsRetry(c, state) {
		return
	}
	key := fmt.Sprint("rollout ", stopped.Machine, stopped.Since)
	switch {
	case want != nil && !r.resumed[key]:
		name := r.sign(c.c, nodeBody(want.m, schema.ActionReboot, ""), false, 2*time.Hour)
		r.push(fmt.Sprintf("%s: reboot %s of %s: %s", name, stopped.Machine, c.c.Name, display.Text(stopped.Stopped)))
	case time.Since(r.lastChange) > 30*time.Minute && r.resumed[key]:
		c.live++
		r.push("another setting for " + c.c.Name + ": " + display.Text(stopped.Stopped))
	default:
		return
	}
	r.resumed[key], r.lastChange = true, time.Now()
}

// runsCommit reports whether a machine is healthy with the newest commit's config.
func (r *run) runsCommit(c *wantedCluster, m *model.Machine) (runs bool) {
	r.locked(func() {
		runs = machineSymptom(m).cause == "" && m.NotReady() == "" && m.Active == m.Persistent && len(c.differences(m)) == 0
	})
	return runs
}

// seeToOldEtcdData runs the talosctl command that the status prints for data that Ichor will not wipe.
func (r *run) seeToOldEtcdData(c *wantedCluster, state *clusterstate.State) {
	for _, name := range c.names() {
		m, said := c.machines[name].m, state.Machines[name]
		if said == nil || readout.Of(said.Ready).Reason != "MemberRemoved" || !strings.Contains(statetest.Message(said.Ready), "--system-labels-to-wipe EPHEMERAL") ||
			time.Since(readout.Of(said.Ready).Since) < time.Hour || time.Since(m.TouchedAt) < time.Hour {
			continue
		}
		r.w.say("somebody wipes the old etcd data of %s/%s, as the status says", c.c.Name, name)
		r.locked(func() {
			m.WipeEtcd()
			m.PowerCycle()
			m.TouchedAt, m.DownBy = time.Now(), ""
		})
	}
}

func (r *run) seeToMachines(c *wantedCluster, state *clusterstate.State) {
	r.seeToOldEtcdData(c, state)
	for _, name := range c.names() {
		want, said := c.machines[name], state.Machines[name]
		if said == nil {
			continue
		}
		switch {
		case said.Removed:
			r.seeToRemoved(c, state, name)
		case readout.Of(said.Ready).Reason == "Unreachable" && !said.Managed && state.Lock == nil:
			r.checkPower(want.m)
			r.removeIfDead(c, state, want.m)
		case r.removes(state, name): // A new approval would ask for the machine's reuse.
		case readout.Of(said.Ready).Reason == "WrongVersion":
			r.bootAsPrinted(want.m, statetest.Message(said.Ready))
		case readout.Of(said.Ready).Reason == "NeedsApproval" && time.Since(want.at) > 2*time.Minute:
			want.at = time.Now()
			r.push("renewed the approval of " + name + ": " + statetest.Message(said.Ready))
		}
	}
}

// removeIfDead removes a machine that died before this state could adopt it. The status cannot tell it from
// a wrong endpoint, so only the person who has checked its power knows.
func (r *run) removeIfDead(c *wantedCluster, state *clusterstate.State, m *model.Machine) {
	var dead bool
	r.locked(func() { dead = m.Dead && m.Configured() })
	changedHands := state.StateID != ""
	etcdWorks := readout.Of(state.Ready).Reason == "MachinesNotReady"
	if !dead || !changedHands || !etcdWorks || r.removes(state, m.Name) {
		return
	}
	r.lastRemoval = time.Now()
	r.remove(c, m)
	r.push(m.Name + " of " + c.c.Name + " is dead")
}

var askedImage = regexp.MustCompile(`boot it from a Talos (v\S+) image`)

// bootAsPrinted boots a machine in maintenance mode from the image that its status asks for.
func (r *run) bootAsPrinted(m *model.Machine, message string) {
	asked := askedImage.FindStringSubmatch(message)
	r.locked(func() {
		if asked == nil || m.Configured() || m.Version == asked[1] {
			return
		}
		r.w.sayLocked("somebody boots %s/%s from a Talos %s image", m.Cluster.Name, m.Name, asked[1])
		m.Version = asked[1]
		m.PowerCycle()
		m.TouchedAt = time.Now()
	})
}

// unsettled says what has not converged yet.
func (r *run) unsettled() (left []string) {
	r.w.mu.Lock()
	defer r.w.mu.Unlock()
	for _, c := range r.fleet.clusters {
		for _, why := range r.unsettledCluster(c) {
			left = append(left, c.c.Name+": "+why)
		}
	}
	return left
}

func (r *run) unsettledCluster(c *wantedCluster) (left []string) {
	s := r.w.stateOf(c.c.Name)
	if s == nil {
		return []string{"there is no state"}
	}
	if !readout.Of(s.Ready).Status {
		left = append(left, fmt.Sprintf("it is not Ready: %s: %s", readout.Of(s.Ready).Reason, statetest.Message(s.Ready)))
	}
	if s.Revision.Applied != r.w.git.Tip() {
		left = append(left, fmt.Sprintf("it is on %.16s and not on %.16s (%+v)", s.Revision.Applied, r.w.git.Tip(), s.Revision.Refused))
	}
	for _, i := range s.Intents() {
		left = append(left, fmt.Sprintf("what became of %s on %s is not known", i.Action, i.Machine))
	}
	for _, f := range s.Wave() {
		left = append(left, f.Machine()+" is in flight")
	}
	if s.Lock != nil {
		left = append(left, fmt.Sprintf("the lock is held by %s: %s", s.Lock.Holder, display.Text(s.Lock.Reason)))
	}
	if r := statetest.Alone(s).Rollout; r != nil {
		left = append(left, fmt.Sprintf("a rollout is at %s (%s): %s", r.Machine, r.Phase, display.Text(r.Stopped)))
	}
	for _, op := range s.Operations {
		if !op.Phase.Over() {
			left = append(left, fmt.Sprintf("%s %s is %s (%s): %s %s", op.Name, op.Action, op.Phase, op.Step, display.Text(op.Message), display.Text(op.Failure)))
		}
	}
	if c.rotations.pending && s.Cluster.CAs[c.rotations.next().Authority.Key()] == c.rotations.next().To {
		left = append(left, "its rotation is not finished in Git")
	}
	if c.lower != 0 {
		left = append(left, fmt.Sprintf("its count is to be %d again", c.lower))
	}
	left = append(left, r.unsettledMachines(c, s)...)
	return append(left, c.unsettledEtcd()...)
}

func (r *run) unsettledMachines(c *wantedCluster, s *clusterstate.State) (left []string) {
	for _, m := range c.c.Machines {
		if m.Node != nil && m.Node.CordonedBy != "" {
			left = append(left, fmt.Sprintf("%s is cordoned by %s", m.Name, m.Node.CordonedBy))
		}
	}
	for _, name := range c.names() {
		want := c.machines[name]
		m := want.m
		if !want.approved {
			continue
		}
		if said := s.Machines[name]; said == nil || !readout.Of(said.Ready).Status {
			left = append(left, fmt.Sprintf("%s is not Ready: %+v", name, said))
			continue
		}
		if m.Stage != model.StageRunning || m.Node == nil || m.Node.Ready != fact.Yes {
			left = append(left, fmt.Sprintf("%s is %q", name, m.Stage))
			continue
		}
		if why := c.behind(m); why != "" {
			left = append(left, why)
		}
		if slots := m.KeySlots("STATE"); c.stateKeys != nil && len(slots) != len(c.wantedKeys()) {
			left = append(left, fmt.Sprintf("STATE of %s has the key slots %v", name, slots))
		}
		left = append(left, c.differences(m)...)
	}
	return left
}

// differences returns how a machine's config differs from Git.
func (c *wantedCluster) differences(m *model.Machine) (left []string) {
	name := m.Name
	if harm := cmp.Or(c.c.Harm(m.Active), c.c.Harm(m.Persistent)); harm != "" {
		left = append(left, name+" still has "+harm)
	}
	for _, key := range slices.Sorted(maps.Keys(c.settings())) {
		line := fmt.Sprintf("%s: %q", key, c.settings()[key])
		if !strings.Contains(string(m.Active.Bytes), line) || !strings.Contains(string(m.Persistent.Bytes), line) {
			left = append(left, fmt.Sprintf("%s does not run with %s", name, line))
		}
	}
	if file := fmt.Sprintf("content: \"%d\"", c.reboot); c.reboot > 0 && !strings.Contains(string(m.Active.Bytes), file) {
		left = append(left, fmt.Sprintf("%s does not run with the file %s", name, file))
	}
	if !strings.Contains(string(m.Active.Bytes), "kernel.panic: \"10\"") {
		left = append(left, name+" still runs what was changed by hand")
	}
	return left
}

func (c *wantedCluster) unsettledEtcd() (left []string) {
	wanted := c.approved(schema.RoleControlPlane)
	living := c.c.LiveEtcds()
	if len(living) != 1 {
		return []string{fmt.Sprintf("there are %d etcds", len(living))}
	}
	e := living[0]
	for _, name := range wanted {
		m := c.machines[name].m
		if m.Etcd != e || !e.Has(m.Member) || m.Learner {
			left = append(left, name+" is no voter of etcd")
		}
	}
	if len(e.Members) != len(wanted) {
		left = append(left, fmt.Sprintf("etcd has %d members and %d are wanted", len(e.Members), len(wanted)))
	}
	return left
}

// checkPower follows the remedy for a machine that was approved again after a removal switched it off.
func (r *run) checkPower(m *model.Machine) {
	r.locked(func() {
		if m.Scrapped() && !m.Dead {
			r.w.sayLocked("%s/%s is switched on", m.Cluster.Name, m.Name)
			m.PowerOn()
		}
	})
}
