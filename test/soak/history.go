package soak

import (
	"fmt"
	"time"

	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/test/model"
)

// event is something that may happen in a history; false: it could not, and another is drawn.
type event struct {
	weight int
	happen func(r *run) bool
}

// events are what histories are made of.
func events() []event {
	return []event{
		{6, (*run).pushLive}, {4, (*run).pushReboot}, {2, (*run).pushBad}, {2, (*run).pushOverCap}, {2, (*run).pushSpoiled}, {2, (*run).pushGrow}, {1, (*run).pushShrink},
		{2, (*run).pushWorker}, {2, (*run).renew}, {3, (*run).pushUpgrade}, {3, (*run).pushRevert}, {3, (*run).rotate},
		{7, (*run).signReboot}, {3, (*run).signShutdown}, {2, (*run).signRestart}, {2, (*run).signDefrag}, {2, (*run).signForfeit}, {3, (*run).signRemove},
		{3, (*run).signControl}, {3, (*run).signForged},
		{2, (*run).shutDownCluster}, {4, (*run).signPause},
		{4, (*run).powerCycle}, {3, (*run).powerOff}, {4, (*run).powerOn}, {6, (*run).network}, {2, (*run).isolate}, {2, (*run).kubernetesAway}, {3, (*run).loseAnswers},
		{2, (*run).hold}, {2, (*run).drop}, {2, (*run).drift},
		{7, (*run).storeFault}, {3, (*run).gitAway}, {1, (*run).gitRewound}, {9, (*run).kill}, {7, (*run).freeze}, {2, (*run).jump}, {6, (*run).heal},
	}
}

// usual are the events of this history.
func (r *run) usual() []event {
	if r.features.calm {
		return []event{{8, (*run).aim}, {1, (*run).pushUpgrade}}
	}
	list := append(events(), event{12, (*run).aim})
	if r.w.spools != "" {
		list = append(list, ofBackups()...)
	}
	if r.breaks {
		list = append(list, breakages()...)
	}
	if r.frozen {
		list = append(list, event{30, (*run).freezeLong})
	}
	return list
}

// step lets one event happen.
func (r *run) step() {
	list, sum := r.events, 0
	if list == nil {
		list = r.usual()
	}
	for _, e := range list {
		sum += e.weight
	}
	for range 20 {
		n := r.lot.IntN(sum)
		for _, e := range list {
			if n -= e.weight; n < 0 {
				if r.attempt(Event{Do: e.name()}, e.happen) {
					return
				}
				break
			}
		}
	}
}

// locked does something to the world.
func (r *run) locked(do func()) {
	r.w.mu.Lock()
	defer r.w.mu.Unlock()
	do()
}

func (r *run) aCluster() *wantedCluster { return anItem(r, "cluster", r.fleet.clusters) }

func (r *run) aHost() *host { return anItem(r, "agent", r.hosts) }

// anItem chooses from a list by the index.
func anItem[T any](r *run, name string, list []T) T {
	return list[r.choose.number(name, r.lot.IntN(len(list)))%len(list)]
}

// aMachine is one that Git wants.
func (r *run) aMachine(role schema.Role) (*wantedCluster, *model.Machine) {
	c := r.aCluster()
	return c, r.machineOf(c, role)
}

// machineOf returns an approved machine of a role, or of any if that is empty. It may return nil.
func (r *run) machineOf(c *wantedCluster, role schema.Role) *model.Machine {
	var names []string
	if role == "" {
		names = append(c.approved(schema.RoleControlPlane), c.approved(schema.RoleWorker)...)
	} else {
		names = c.approved(role)
	}
	if len(names) == 0 {
		return nil
	}
	return c.machines[r.oneOf("machine", names...)].m
}

func (r *run) pushLive() bool {
	r.changeLive(r.aCluster())
	return true
}

func (r *run) pushReboot() bool {
	r.changeAtBoot(r.aCluster())
	return true
}

// pushBad pushes what no revision may hold; the next push puts it right.
func (r *run) pushBad() bool {
	c := r.aCluster()
	folder := "clusters/" + c.c.Name + "/"
	name, text := folder+"broken.yaml", "apiVersion: ichor.maesh.dev/v1alpha1\nkind: TalosMachine\n  metadata: {name: [\n"
	switch r.oneOf("mistake", "kind", "field", "syntax") {
	case "kind":
		name, text = folder+"broken.yaml", "apiVersion: ichor.maesh.dev/v1alpha1\nkind: TalosMashine\nmetadata: {name: x}\n"
	case "field":
		name, text = folder+"all.yaml", "machine: {sysctlz: {a: b}}\n"
	}
	r.fleet.bad[name] = text
	r.push("broken: " + name)
	delete(r.fleet.bad, name)
	return true
}

// pushOverCap approves more control planes than may be, which is refused, and takes it back with the next push.
func (r *run) pushOverCap() bool {
	c := r.aCluster()
	var more []*wantedMachine
	for _, name := range c.names() {
		if m := c.machines[name]; !m.approved && m.m.Role == schema.RoleControlPlane {
			more = append(more, m)
		}
	}
	if len(more) < 2 || len(c.approved(schema.RoleControlPlane)) != c.count {
		return false
	}
	for _, m := range more {
		m.approved, m.at = true, time.Now()
	}
	r.push("approved two control planes of " + c.c.Name + " more than may be")
	for _, m := range more {
		m.approved = false
	}
	return true
}

// pushSpoiled pushes a setting that machines refuse, or one that locks the agents out; a later push takes it back.
func (r *run) pushSpoiled() bool {
	c := r.aCluster()
	c.spoiled = r.oneOf("setting", model.SettingRefused, model.SettingLocksOut)
	if r.choose.flag("API server instead", r.w.draw("spoiled", r.steps)%3 == 0) {
		c.spoiled = model.FlagStopsAPIServer
	}
	if n := r.w.draw("spoiled reference", r.steps) % 4; c.reference && r.choose.flag("route or volume instead", n < 2) {
		c.spoiled = r.choose.option("patch", int(n%2), spoilsRoute, spoilsVolume)
	}
	if n := r.w.draw("spoiled path", r.steps) % 12; r.choose.flag("path instead", n < 4) {
		c.spoiled = r.choose.option("mistake", int(n%4), spoilsEndpoint, spoilsNodeIP, spoilsFirewall, spoilsTime)
	}
	if n := r.w.draw("spoiled boot", r.steps) % 20; r.choose.flag("boot instead", n < 5) {
		c.spoiled = r.choose.option("need", int(n%5), spoilsPeers, spoilsTrustd, spoilsGateway, spoilsNames, spoilsKubelet)
	}
	r.push("spoiled: " + c.spoiled + " on " + c.c.Name)
	c.spoiled = ""
	return true
}

// pushGrow raises the count by two and approves the machines that wait for it.
func (r *run) pushGrow() bool {
	c := r.aCluster()
	var more []*wantedMachine
	for _, name := range c.names() {
		if m := c.machines[name]; !m.approved && m.m.Role == schema.RoleControlPlane && m.m.Wiped == 0 {
			more = append(more, m)
		}
	}
	if len(more) < 2 || len(c.approved(schema.RoleControlPlane)) != c.count || c.count > 3 {
		return false
	}
	c.count += 2
	for _, m := range more[:2] {
		m.approved, m.at = true, time.Now()
	}
	r.push(fmt.Sprintf("%s grows to %d control planes", c.c.Name, c.count))
	return true
}

// pushShrink lowers the count by two; removals take the machines out.
func (r *run) pushShrink() bool {
	c := r.aCluster()
	names := c.approved(schema.RoleControlPlane)
	if c.count < 3 || len(names) != c.count {
		return false
	}
	c.count -= 2
	r.push(fmt.Sprintf("%s is to have %d control planes", c.c.Name, c.count))
	for _, name := range names[c.count:] {
		r.remove(c, c.machines[name].m)
	}
	r.push("the removals for it")
	return true
}

func (r *run) pushWorker() bool {
	c := r.aCluster()
	for _, name := range c.names() {
		if m := c.machines[name]; !m.approved && m.m.Role == schema.RoleWorker && m.m.Wiped == 0 {
			m.approved, m.at = true, time.Now()
			r.push("approved " + name + " of " + c.c.Name)
			return true
		}
	}
	return false
}

// renew renews an approval, as a person does without need.
func (r *run) renew() bool {
	// It shares its draw with a change of hands, so that other seeds keep their events.
	if r.choose.flag("change of hands instead", r.events == nil && r.w.draw("change of hands", r.steps)%4 != 0) {
		return r.changeHands()
	}
	c, m := r.aMachine("")
	if m == nil {
		return false
	}
	c.machines[m.Name].at = time.Now()
	r.push("renewed the approval of " + m.Name + " of " + c.c.Name)
	return true
}

// signNode signs an operation on a machine.
func (r *run) signNode(role schema.Role, action, more string) bool {
	c, m := r.aMachine(role)
	if m == nil {
		return false
	}
	name := r.sign(c.c, nodeBody(m, action, more), false, time.Hour)
	r.push(fmt.Sprintf("%s: %s %s of %s", name, action, m.Name, c.c.Name))
	return true
}

func (r *run) signReboot() bool { return r.signNode("", "reboot", "") }

// signRestart shares its draw with a retry, so that each seed keeps its other events.
func (r *run) signRestart() bool {
	if r.choose.flag("retry instead", r.w.draw("retry", r.steps)%2 == 0) {
		return r.signRetry()
	}
	return r.signNode("", "restart-service", "    service: kubelet\n")
}

func (r *run) signForfeit() bool {
	return r.signNode(schema.RoleControlPlane, "etcd-forfeit-leadership", "")
}

// signRetry retries a machine whose status offers that, or else any machine.
func (r *run) signRetry() bool {
	c, m := r.aMachine("")
	state := r.stateOf(c.c)
	if m == nil || state == nil {
		return false
	}
	remedies, _ := printedRemedies(state)
	for _, x := range remedies {
		if x.Action == schema.ActionRetry && c.machines[x.Target] != nil {
			m = c.machines[x.Target].m
		}
	}
	name := r.sign(c.c, nodeBody(m, schema.ActionRetry, ""), false, time.Hour)
	r.push(fmt.Sprintf("%s: retry %s of %s", name, m.Name, c.c.Name))
	return true
}

func (r *run) signDefrag() bool {
	more := ""
	if r.oneOf("leader", "refused", "allowed") == "allowed" {
		more = "    allowLeader: true\n"
	}
	return r.signNode(schema.RoleControlPlane, "etcd-defrag", more)
}

func (r *run) signShutdown() bool { return r.signNode("", "shutdown", "") }

// remove signs the removal of a machine.
func (r *run) remove(c *wantedCluster, m *model.Machine) {
	more := "    confirm: " + m.Name + "\n"
	switch {
	case m.Scrapped():
		more += "    gone: true\n"
	case r.oneIn(2, "then reboot"):
		more += "    then: reboot\n"
	}
	name := r.sign(c.c, r.stateIDField(c.c)+nodeBody(m, "remove", more), true, time.Hour)
	r.w.say("%s: remove %s of %s", name, m.Name, c.c.Name)
}

func (r *run) signRemove() bool {
	role := schema.RoleWorker
	if r.oneIn(3, "control plane") {
		role = schema.RoleControlPlane
	}
	c, m := r.aMachine(role)
	if m == nil {
		return false
	}
	r.remove(c, m)
	r.push("a removal")
	return true
}

// signControl resumes or cancels what there is.
func (r *run) signControl() bool {
	c := r.aCluster()
	state := r.stateOf(c.c)
	if state == nil || len(state.Operations) == 0 {
		return false
	}
	op := anItem(r, "operation", state.Operations)
	if op.Kind != "node" || op.Phase == clusterstate.OperationRefused {
		return false
	}
	r.control(c, op, r.oneIn(2, "resume"), "")
	return true
}

// control signs a resume or a cancel of an operation.
func (r *run) control(c *wantedCluster, op *clusterstate.OperationState, resume bool, why string) {
	kind := "cancel"
	body := fmt.Sprintf("  kind: cancel\n  cancel:\n    operation: %s\n    digest: %s\n", op.Name, op.Digest)
	if resume {
		kind = "resume"
		body = fmt.Sprintf("  kind: resume\n  resume:\n    operation: %s\n    digest: %s\n    pause: %d\n", op.Name, op.Digest, max(1, op.Pause))
	}
	name := r.sign(c.c, body, op.Override, time.Hour)
	r.push(fmt.Sprintf("%s: %s %s of %s (%s)%s", name, kind, op.Name, c.c.Name, op.Phase, why))
}

func (r *run) signForged() bool {
	c, m := r.aMachine("")
	if m == nil {
		return false
	}
	said := r.forge(c.c, nodeBody(m, r.oneOf("action", "reboot", "shutdown"), ""), r.choose.number("forgery", r.lot.IntN(5)))
	r.push("forged: " + said + ", on " + m.Name)
	r.w.befell("operation forged or expired")
	return true
}

func (r *run) stateOf(c *cluster) (s *clusterstate.State) {
	r.locked(func() { s = r.w.stateOf(c.Name) })
	return s
}

func (r *run) powerCycle() bool {
	// It shares its draw with a lost config, so that other seeds keep their events.
	if r.choose.flag("config lost instead", r.events == nil && r.w.draw("lost config", r.steps)%4 == 0) {
		return r.loseConfig()
	}
	_, m := r.aMachine("")
	if m == nil || !m.Powered {
		return false
	}
	r.w.say("%s/%s loses power for a moment", m.Cluster.Name, m.Name)
	r.w.befell("power cycle")
	r.locked(func() { m.PowerCycle(); m.TouchedAt, m.DownBy = time.Now(), "" })
	return true
}

func (r *run) powerOff() bool {
	_, m := r.aMachine("")
	if m == nil || !m.Powered {
		return false
	}
	r.w.say("%s/%s is switched off", m.Cluster.Name, m.Name)
	r.w.befell("power off")
	r.locked(func() { m.PowerOff(); m.TouchedAt, m.DownBy = time.Now(), "" })
	return true
}

func (r *run) powerOn() bool {
	for _, c := range r.fleet.clusters {
		for _, name := range c.names() {
			if m := c.machines[name].m; !m.Powered && !m.Scrapped() {
				r.w.say("%s/%s is switched on", m.Cluster.Name, m.Name)
				r.locked(func() { m.PowerOn() })
				return true
			}
		}
	}
	return false
}

func (r *run) network() bool {
	_, m := r.aMachine("")
	h := r.aHost()
	if m == nil {
		return false
	}
	mode := r.oneOf("fault", "refused", "hangs", "slow")
	r.w.say("%s and %s/%s: %s", h.name, m.Cluster.Name, m.Name, mode)
	r.locked(func() { h.link(m.IP).mode = mode })
	return true
}

func (r *run) loseAnswers() bool {
	_, m := r.aMachine("")
	h := r.aHost()
	if m == nil {
		return false
	}
	r.w.say("%s gets no answer to its next change of %s/%s", h.name, m.Cluster.Name, m.Name)
	r.locked(func() { h.link(m.IP).lose = r.callsFromNow(2) })
	return true
}

func (r *run) isolate() bool {
	_, m := r.aMachine("")
	if m == nil {
		return false
	}
	r.w.say("%s/%s is cut off from the other machines", m.Cluster.Name, m.Name)
	r.w.befell("machines parted")
	r.locked(func() { m.Partitioned, m.TouchedAt = true, time.Now() })
	return true
}

func (r *run) kubernetesAway() bool {
	c := r.aCluster()
	r.w.say("the Kubernetes API of %s gives no answer", c.c.Name)
	r.w.befell("kubernetes away")
	r.locked(func() { c.c.KubernetesDown = "connection refused" })
	return true
}

func (r *run) hold() bool {
	if r.choose.flag("volume instead", r.w.draw("held volume", r.steps)%3 == 0) {
		return r.holdVolume()
	}
	if r.choose.flag("storage instead", r.events == nil && r.w.draw("degraded storage", r.steps)%3 == 0) {
		return r.degradeStorage()
	}
	_, m := r.aMachine("")
	if m == nil || m.Node == nil {
		return false
	}
	r.w.say("a budget holds the pods of %s/%s", m.Cluster.Name, m.Name)
	r.w.befell("drain held")
	r.locked(func() {
		m.Node.Held = "is held by the budget shop/web"
		if !m.Node.Unschedulable { // No scheduler puts a pod on a cordoned Node.
			m.Node.Pods = max(1, m.Node.Pods)
		}
	})
	return true
}

// holdVolume blocks a machine's drains in a way that no dry run shows.
func (r *run) holdVolume() bool {
	_, m := r.aMachine("")
	if m == nil || m.Node == nil || m.Node.Unschedulable {
		return false
	}
	r.w.say("a volume does not detach from %s/%s", m.Cluster.Name, m.Name)
	r.w.befell("drain held")
	r.locked(func() { m.Node.Attached = "pv-data" })
	return true
}

func (r *run) drop() bool {
	_, m := r.aMachine("")
	if m == nil {
		return false
	}
	r.w.say("%s/%s will answer OK and do nothing, once", m.Cluster.Name, m.Name)
	r.locked(func() { m.Inject(model.Fault{Method: model.AnySequence, Kind: model.DropEffect, Times: 1}) })
	return true
}

// drift changes a machine by hand, behind the back of everybody.
func (r *run) drift() bool {
	_, m := r.aMachine("")
	if m == nil || m.Active == nil || m.Stage != model.StageRunning {
		return false
	}
	drifted := driftOf(m.Active)
	if drifted == nil {
		return false
	}
	r.w.say("somebody changes the config of %s/%s by hand", m.Cluster.Name, m.Name)
	r.w.befell("drift by hand")
	r.locked(func() {
		m.Active, m.Persistent, m.PersistentShown, m.BeforeTry = drifted, drifted, true, nil
		r.w.editedByHand = true
	})
	return true
}

func (r *run) storeFault() bool {
	h := r.aHost()
	mode := r.oneOf("fault", "unavailable", "hangs", "flaky", "flaky", "stale")
	r.w.say("the store of %s: %s", h.name, mode)
	r.locked(func() { h.store = mode })
	return true
}

func (r *run) gitAway() bool {
	h := r.aHost()
	r.w.say("Git is away for %s", h.name)
	r.locked(func() { h.away = "503" })
	return true
}

// gitRewound lets the branch go back by a few commits for a while; the push after that is on top of the old tip again.
func (r *run) gitRewound() bool {
	if r.oneIn(2, "skipped") {
		return false
	}
	tip := r.w.git.Tip()
	back := r.w.git.Log(tip)
	if len(back) < 3 {
		return false
	}
	to := anItem(r, "further commits", back[1:]).Commit
	r.w.say("the branch is rewound to %.16s", to)
	r.w.befell("git rewound")
	r.w.git.Reset(to)
	r.sleep(r.seconds("for", 20, 90))
	r.w.git.Reset(tip)
	r.w.say("the branch is back at %.16s", tip)
	return true
}

// heal puts right what is wrong with the networks and the store, or some of it.
func (r *run) heal() bool {
	h := r.aHost()
	r.w.say("%s reaches everything again", h.name)
	r.locked(func() { h.heal() })
	return true
}

func (h *host) heal() {
	h.store, h.away = "", ""
	for _, l := range h.links {
		*l = link{}
	}
}

// healAll ends every fault. What was wiped by a removal stays off.
func (r *run) healAll() {
	r.w.say("the faults stop")
	r.locked(func() {
		for _, h := range r.hosts {
			h.heal()
			h.ahead = 0
			if p := h.process; p != nil {
				p.mu.Lock()
				p.due = nil
				p.mu.Unlock()
			}
		}
		for _, c := range r.w.clusters {
			c.KubernetesDown = ""
			if !c.degradedAt.IsZero() {
				c.Storage = model.Storage{}
			}
			for _, m := range c.Machines {
				m.Partitioned = false
				m.ClearFaults()
				if m.Node != nil {
					m.Node.Held = ""
					m.Node.Attached = ""
				}
				if !m.Powered && m.Wiped == 0 {
					m.PowerOn()
				}
			}
		}
	})
}
