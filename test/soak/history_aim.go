package soak

import (
	"slices"
	"time"

	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/test/model"
)

const (
	// aimLimit is how long an event waits for its work, which may first fail and be rolled back.
	aimLimit = 25 * time.Minute
	// dwellLimit exceeds the limits of the rules about cordons and repairs, so that they can fail before the faults stop.
	dwellLimit = repairLimit + 5*time.Minute
)

// interruption is an event that is aimed at the work on a machine.
type interruption struct {
	name string
	// happen returns what ends the interruption, or nil if it ends by itself.
	happen func(*run, *wantedCluster, *model.Machine) (undo func())
}

func interruptions() []interruption {
	return []interruption{
		{"pause", (*run).pauseWork}, {"observe mode", (*run).observeWork}, {"freeze", (*run).freezeWork}, {"commit", (*run).commitMore},
		{"revert", (*run).revertWork}, {"operation", (*run).signBeside}, {"manual cordon", (*run).cordonByHand}, {"power cut", (*run).cutPower},
		{"graceful stop", (*run).stopAgents}, {"read", (*run).readCluster},
	}
}

func pairName(w work, i interruption) string { return w.name + " + " + i.name }

// aim starts work on the first cluster, and interrupts it.
func (r *run) aim() bool {
	c, w := r.fleet.clusters[0], r.aStage()
	if w.name == "wave" && !r.features.waves || w.name == "held rollout" && !r.features.busy {
		return false
	}
	if r.machineAt(c, w) == nil {
		r.clearTheWay(c)
		triggers()[r.oneOf("start", w.starts...)](r, c)
	}
	// Otherwise every event would hit the first control plane.
	preferWorker := r.oneIn(2, "on a worker") && len(c.approved(schema.RoleWorker)) > 0 && !slices.Contains([]string{"operation", "stopped upgrade"}, w.name) &&
		!slices.Contains(c.harmful.pool, "cp-1")
	var m *model.Machine
	for ends := time.Now().Add(aimLimit * r.pace()); m == nil || preferWorker && m.ControlPlane(); m = r.machineAt(c, w) {
		if r.over() {
			return true
		}
		if time.Now().After(ends) {
			if len(r.given.Interruptions) > 0 {
				r.missed = append(r.missed, "the stage "+w.name)
			}
			return true
		}
		r.sleep(2*time.Second + 13*time.Microsecond)
	}
	if r.replay == nil {
		for range 1 + r.lot.IntN(2) {
			r.interrupt(c, m, Event{Do: r.drawInterruption()})
		}
	}
	for _, e := range r.given.Interruptions {
		r.interrupt(c, m, e)
	}
	if r.features.busy && r.oneIn(3, "DaemonSet update") {
		r.w.befell("DaemonSet update")
		r.locked(func() { m.UpdateAgent(30 * time.Second) })
	}
	if !r.oneIn(3, "interruptions stay") {
		r.sleep(r.seconds("interruptions end after", 0, 300) * r.pace())
		r.endInterruptions()
	}
	if r.oneIn(2, "dwell") {
		r.dwell(c)
	}
	if r.features.busy && r.oneIn(4, "accept the hold") {
		r.acceptPrintedHold(c)
	}
	return true
}

// aStage chooses the stage to aim at.
func (r *run) aStage() work {
	all := works()
	var names []string
	for _, w := range all {
		names = append(names, w.name)
	}
	drawn := r.lot.IntN(len(all))
	if r.features.waves && r.lot.IntN(4) == 0 { // Few starts lead to a wave.
		drawn = slices.Index(names, "wave")
	}
	if r.features.busy && r.lot.IntN(6) == 0 {
		drawn = slices.Index(names, "held rollout")
	}
	return all[slices.Index(names, r.choose.option("stage", drawn, names...))]
}

func (r *run) drawInterruption() string {
	list := slices.DeleteFunc(interruptions(), func(i interruption) bool { return i.name == "freeze" && !r.features.freezes })
	return list[r.lot.IntN(len(list))].name
}

// interrupt lets one interruption happen, and counts it for all work that is in progress.
func (r *run) interrupt(c *wantedCluster, m *model.Machine, e Event) {
	n := slices.IndexFunc(interruptions(), func(i interruption) bool { return i.name == e.Do })
	if n < 0 {
		r.missed = append(r.missed, e.Do)
		return
	}
	i, outer := interruptions()[n], r.choose
	defer func() { r.choose = outer }()
	r.made.Interruptions = append(r.made.Interruptions, Event{Do: e.Do, After: e.After, With: r.chooseFrom(e.With)})
	if e.After > 0 {
		r.sleep(e.After)
	}
	for _, w := range works() {
		if r.machineAt(c, w) != nil {
			r.w.say("aimed: %s", pairName(w, i))
			r.pairs[pairName(w, i)]++
		}
	}
	tip := r.w.git.Tip()
	if undo := i.happen(r, c, m); undo != nil {
		r.undo = append(r.undo, undo)
	}
	if r.w.git.Tip() != tip {
		r.deliver()
	}
	r.sleep(r.seconds("then wait", 0, 40) * r.pace())
}

// deliver makes the newest commit arrive at once: by a webhook, or by restarting 'ichor apply'.
func (r *run) deliver() {
	for _, h := range r.hosts {
		select {
		case h.webhook <- struct{}{}:
		default:
		}
		if r.features.apply && h.process != nil {
			h.process.terminate("for a new commit")
		}
	}
}

func (r *run) endInterruptions() {
	for _, undo := range r.undo {
		undo()
	}
	r.undo = nil
}

// clearTheWay ends what would keep new work from starting. In half of the cases, earlier faults stay.
func (r *run) clearTheWay(c *wantedCluster) {
	r.endInterruptions()
	r.repairGit(c)
	if r.oneIn(2, "earlier faults stop") {
		r.healAll()
	}
}

// repairGit repairs the images and drops the harmful patch from the next commit.
func (r *run) repairGit(c *wantedCluster) {
	c.harmful = harmful{}
	r.locked(func() {
		clear(c.c.Images)
		clear(c.c.HurtingImages)
	})
}

// dwell lets nothing else happen while Ichor has a cordon or a machine has a harmful config.
func (r *run) dwell(c *wantedCluster) {
	r.until(dwellLimit*r.pace(), func() (quiet bool) {
		r.locked(func() {
			quiet = !slices.ContainsFunc(c.c.Machines, func(m *model.Machine) bool {
				return cordonedByIchor(m) || c.c.Harm(m.Active) != "" || c.c.Harm(m.Persistent) != "" || m.Hurt() != ""
			})
		})
		return quiet || r.over()
	})
}

// toggle commits a change now, and returns the commit of its reversal.
func (r *run) toggle(subject string, set func(on bool)) func() {
	set(true)
	r.push(subject)
	return func() {
		set(false)
		r.push("ended: " + subject)
	}
}

func (r *run) pauseWork(c *wantedCluster, m *model.Machine) func() {
	name := m.Name
	if r.oneIn(2, "whole cluster") {
		name = c.c.Name
	}
	return r.toggle("pause "+name, func(on bool) {
		if c.paused = ""; on {
			c.paused = name
		}
	})
}

func (r *run) observeWork(c *wantedCluster, _ *model.Machine) func() {
	return r.toggle("observe mode", func(on bool) {
		if c.spec = ""; on {
			c.spec = observeSpec
		}
	})
}

// freezeWork starts a freeze. Half of them also get a change that needs a reboot.
func (r *run) freezeWork(c *wantedCluster, _ *model.Machine) func() {
	switch r.oneOf("commit", "change with a reboot", "broken boot", "none", "none") {
	case "change with a reboot":
		c.reboot++
	case "broken boot":
		r.breakBoot(c)
	}
	return r.toggle("a freeze", func(on bool) { c.frozen = on })
}

func (r *run) commitMore(c *wantedCluster, _ *model.Machine) func() {
	triggers()[r.oneOf("commit", "live change", "change with a reboot", "broken config", "Talos upgrade", "Kubernetes upgrade")](r, c)
	return nil
}

// revertWork reverts the harmful patch, or else the latest versions and settings. With promotion,
// it sometimes reverts only the staging cluster.
func (r *run) revertWork(c *wantedCluster, _ *model.Machine) func() {
	if staging := r.staging(); staging != nil && r.oneIn(2, "only staging") {
		c = staging
	}
	if c.harmful.patch != "" {
		c.harmful = harmful{}
	} else {
		c.patches, c.live, c.reboot = c.before, max(0, c.live-1), max(0, c.reboot-1)
	}
	r.push("a revert of " + c.c.Name)
	return nil
}

// beside returns a worker other than m if there is one, and else any machine.
func (r *run) beside(c *wantedCluster, m *model.Machine) *model.Machine {
	var idle []*model.Machine
	for _, name := range c.approved(schema.RoleWorker) {
		if other := c.machines[name].m; other != m && !cordonedByIchor(other) {
			idle = append(idle, other)
		}
	}
	if len(idle) == 0 {
		return m
	}
	return anItem(r, "other worker", idle)
}

func (r *run) signBeside(c *wantedCluster, m *model.Machine) func() {
	target := r.beside(c, m)
	if r.oneIn(2, "same machine") {
		target = m
	}
	r.requestRebootOf(c, target)
	return nil
}

func (r *run) cordonByHand(c *wantedCluster, m *model.Machine) func() {
	m = r.beside(c, m)
	node := m.Node
	if node == nil || node.Unschedulable {
		return nil
	}
	r.w.say("someone cordons %s", m.Name)
	r.locked(func() { node.Unschedulable = true })
	return func() {
		r.w.say("someone uncordons %s", m.Name)
		r.locked(func() {
			node.Unschedulable, m.TouchedAt = node.CordonedBy != "", time.Now()
		})
	}
}

// cutPower switches off the machine or one beside it, or power-cycles the whole cluster.
func (r *run) cutPower(c *wantedCluster, m *model.Machine) func() {
	which := r.oneOf("of", "cluster", "machine", "machine", "other worker", "other worker")
	victims := map[string][]*model.Machine{"cluster": c.c.Machines, "machine": {m}, "other worker": {r.beside(c, m)}}[which]
	victims = slices.DeleteFunc(slices.Clone(victims), func(m *model.Machine) bool { return !m.Powered })
	r.w.befell("power cut")
	r.locked(func() {
		for _, m := range victims {
			r.w.sayLocked("%s/%s loses power", c.c.Name, m.Name)
			m.PowerOff()
			m.TouchedAt, m.DownBy = time.Now(), ""
		}
	})
	powerOn := func() {
		r.locked(func() {
			for _, m := range victims {
				if !m.Powered && m.Wiped == 0 {
					r.w.sayLocked("%s/%s is switched on", c.c.Name, m.Name)
					m.PowerOn()
				}
			}
		})
	}
	if which != "cluster" {
		return powerOn
	}
	powerOn()
	return nil
}

// stopAgents sends SIGTERM now, at one of the next calls, or while the next intent is written.
func (r *run) stopAgents(*wantedCluster, *model.Machine) func() {
	when, calls := r.oneOf("when", "at once", "at a call", "at an intent"), r.callsFromNow(40)
	for _, h := range r.hosts {
		switch p := h.process; {
		case p == nil:
		case when == "at once":
			p.terminate("at once")
		case when == "at a call":
			p.after(calls, p.terminate)
		default:
			r.locked(func() { p.stopAtIntent = true })
		}
	}
	return nil
}
