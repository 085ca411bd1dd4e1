package soak

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"ichor.maesh.dev/test/model"
)

// firstProblem returns the one that the terminal prints first, which is the cause of the worst. It may be the zero value.
func firstProblem(status jsonStatus) jsonProblem {
	for _, p := range status.Problems {
		if p.ID == cmp.Or(status.Problems[0].FollowsFrom, status.Problems[0].ID) {
			return p
		}
	}
	return *cmp.Or(status.WaitsOn, &jsonProblem{})
}

// persistence is how long a problem must last before "if this persists" applies. It exceeds Ichor's own timeouts.
const persistence = 25 * time.Minute

// firstRemedy returns the first one whose condition is true, for a problem that has lasted so long. One
// without steps means that the user waits.
func (d *day) firstRemedy(p jsonProblem, lasted time.Duration) jsonRemedy {
	d.able = d.abilities(p)
	for _, x := range p.Remedies {
		switch {
		case x.When == "once the machine can run pods" && d.allRunning():
			return x
		case strings.HasPrefix(x.When, "once "), x.When == "if this persists" && lasted < persistence:
			return jsonRemedy{}
		case inspection.MatchString(x.Steps[0].String()) && d.byHand(asAction(x.Steps[0])) == nil:
			// It shows the cause, but ends nothing.
		case strings.Contains(fmt.Sprint(x.Steps), "preselects") && d.otherDefault() != nil:
			// The menu shows the other system, so the user continues with the next remedy.
		case x.Awaits == "" && d.holds(x.When, p):
			return x
		}
	}
	return jsonRemedy{}
}

func asAction(step jsonStep) jsonStep { return jsonStep{Kind: "action", Text: step.String()} }

var (
	alwaysTrue = regexp.MustCompile(`^$|^otherwise$|^to see whether|^to finish|^if this persists`)
	// alwaysFalse are about another trouble, or are for a user who accepts a loss.
	alwaysFalse = regexp.MustCompile(`^to (inspect|test|find|continue earlier|reboot it|drop them)| anyway$|^if the loss is intended|^if that fails|after that$|^if (it is|they are) permanently`)
	aboutChange = regexp.MustCompile(`^if the (newer )?version is (wrong|the cause)|^if its first config`)
)

// holds reports whether the condition of a remedy is true. The user knows what the trouble is.
func (d *day) holds(condition string, p jsonProblem) bool {
	switch {
	case alwaysTrue.MatchString(condition):
		return true
	case alwaysFalse.MatchString(condition):
		return false
	case aboutChange.MatchString(condition):
		return d.trouble.harm != harmless
	case condition == "if the machine is back in maintenance mode":
		return len(d.machinesThat(func(m *model.Machine) bool { return !m.Configured() })) > 0
	case condition == "if the menu preselected the other system":
		return d.otherDefault() != nil
	case condition == "if the pull needs the new config", condition == "if no control plane has etcd data":
		return false
	case condition == "to install both now", condition == "if the disk was wiped":
		return true
	case condition == "if it stays unhealthy":
		return d.trouble.harm == neverReady // Otherwise the user waits for the rollback, whose failure would be another problem.
	case condition == "if the change is not the cause":
		return d.trouble.harm == harmless
	case strings.HasPrefix(condition, "if the gate cannot open"): // The database is pinned to w-1.
		return strings.Contains(condition, "w-1") && slices.Contains(d.machinesThat(isHarmed), "w-1")
	}
	d.failf(cannotFollow, "the user cannot tell %q in %s", condition, p)
	return false
}

var waitingStep = regexp.MustCompile(`^(wait |let .* finish|ichor apply)`)

// isWaiting reports whether a remedy only lets Ichor continue. Without an agent, the next look runs 'ichor apply'.
func isWaiting(x jsonRemedy) bool {
	return !slices.ContainsFunc(x.Steps, func(step jsonStep) bool { return !waitingStep.MatchString(step.String()) })
}

func (p jsonProblem) String() string {
	if p.Reason == "" {
		return ""
	}
	return fmt.Sprintf("%s: %s: %v", p.Reason, p.Cause, p.Remedies)
}

// try follows a remedy, if the user is able to.
func (d *day) try(problem jsonProblem, x jsonRemedy) {
	steps := fmt.Sprint(x.Steps)
	replacesDefault := strings.Contains(steps, "ichor node upgrade") && d.otherDefault() != nil
	d.locked(func() { d.repairsEntry = replacesDefault || strings.Contains(steps, "--boot-entry-checked") })
	d.w.say("the user follows %s: %v", problem.Reason, x.Steps)
	x.Steps = slices.Clone(x.Steps)
	for n, step := range x.Steps {
		if inspection.MatchString(step.String()) || strings.HasPrefix(step.String(), "talosctl ") {
			x.Steps[n] = asAction(step)
		}
		if x.Steps[n].Kind != "command" && d.byHand(x.Steps[n]) == nil {
			d.failf(cannotFollow, "%q in %s", step, problem)
			return
		}
	}
	installs := len(d.calls("install"))
	err := d.follow(x)
	installedWrongFix := d.trouble.harm != harmless && d.edits.attempt > 1 && len(d.calls("install")) > installs
	if err != nil && !installedWrongFix && !d.pausedForStorage() {
		d.failf(remedyRefused, "%v, in %s", err, problem)
	}
	d.noteCommit()
}

// inspection matches the commands that change nothing. They help only if they lead to a trouble that the user can end.
var inspection = regexp.MustCompile(`^ichor (check|node logs|node describe)`)

// outsideRepairs has the instructions that end each trouble, and what the problem must mention for the user to know that.
var outsideRepairs = map[string]struct {
	mention      string
	instructions []string
}{
	troubleRegistry: {"pull|registry|install failed", []string{"fix the cause", "check the registry", "repair the image"}},
	troubleStore:    {"backup|snapshot|store", []string{"fix the cause", "repair the backup", "repair or suspend the backup", "repair the control planes, the local disk or the store"}},
	troubleStorage:  {"gate storage/", []string{"fix the cause"}},
	troubleGit:      {"repository", []string{"ichor check"}},
	troubleMachine:  {"cp-3|w-2", []string{"fix the cause", "check its power", "start "}},
}

// abilities returns the edits and physical actions that the user can take for a problem. Only Git can repair a
// bad change, so advice such as "fix the cause" is of no use then. A repair that is done already counts as a step.
func (d *day) abilities(p jsonProblem) map[string]func() {
	able := d.consoleAbilities()
	d.storageAbilities(able)
	if d.edits.attempt > 0 {
		able["revert the commit"] = d.revertNewest
	}
	first := slices.IndexFunc(d.commits, func(c editCommit) bool { return c.after.attempt > 0 })
	if d.edits.attempt > 0 && strings.Contains(fmt.Sprint(p.Remedies), d.commits[first].hash[:12]) {
		able["revert whichever commits are at fault"] = d.edit(func(e *edits) { e.attempt = 0 })
	}
	if d.edits.attempt == 0 && d.task.image == newVersion { // Only the config of that task can be bad.
		able["raise the version in Git"] = d.edit(func(e *edits) { e.talos = d.newestTalos() })
	}
	able["set kubernetesVersion to a later release"] = d.edit(func(e *edits) { e.kubernetes = repaired })
	able["correct its patches"] = d.edit(func(e *edits) { e.attempt = repaired })
	if d.edits.paused != "" {
		resume := d.edit(func(e *edits) { e.paused = "" })
		able["remove the annotation ichor.maesh.dev/paused"] = resume
		able["remove its ichor.maesh.dev/paused annotation"] = resume
	}
	repair := outsideRepairs[d.trouble.name]
	if d.trouble.name == troubleRegistry {
		able["ichor node"] = func() { d.setTrouble(false) } // The machine's events and logs show the failed pull.
	}
	if regexp.MustCompile(repair.mention).MatchString(strings.ToLower(p.Reason + " " + p.Cause)) {
		for _, instruction := range repair.instructions {
			able[instruction] = func() { d.setTrouble(false) }
		}
	}
	if d.cluster.rotations.pending && (d.trouble.name == troubleMachine || d.trouble.name == troubleConfig) {
		able["repair or remove it"], able["fix the cause"] = d.repairSpare, d.repairSpare
	}
	return able
}

// repairSpare brings back the machine that a rotation needs, as the machine's own problem describes.
func (d *day) repairSpare() {
	d.setTrouble(false)
	status, _ := d.look()
	for _, p := range status.Problems {
		if p.Reason == "NeedsApproval" {
			able := d.able
			d.try(p, d.firstRemedy(p, 0))
			d.able = able
			d.look()
		}
	}
	d.sleep(reactionTime)
}

func (d *day) allRunning() bool {
	return len(d.machinesThat(func(m *model.Machine) bool { return m.Stage != model.StageRunning || isHarmed(m) })) == 0
}

// otherDefault returns a machine that does not run its default boot entry, or nil.
func (d *day) otherDefault() *model.Machine {
	for _, name := range d.machinesThat(func(m *model.Machine) bool { return !m.RunsDefault() }) {
		return d.machine(name)
	}
	return nil
}

// consoleAbilities returns what the user can do at the machines' consoles.
func (d *day) consoleAbilities() map[string]func() {
	able := map[string]func(){"detach any boot media": func() {}}
	if d.trouble.name == troubleConfig {
		able["check its console"] = func() {}
	}
	at := func(m *model.Machine, act func(*model.Machine)) func() {
		return func() { d.atConsole(m.Name, act) }
	}
	for _, m := range d.cluster.c.Machines {
		able["reboot "+m.Name+" at its console, note"] = at(m, (*model.Machine).SelectWorkingEntry)
		able["reboot "+m.Name+" at its console, select \"Talos ("+m.Version+")"] = at(m, (*model.Machine).SelectDefaultEntry)
		able["talosctl -n "+m.IP+" rollback"] = at(m, (*model.Machine).Rollback)
	}
	for _, name := range d.machinesThat((*model.Machine).StuckInBoot) {
		able["check the console of "+name] = func() {}
		able["if its new system does not boot, select \"Talos"] = at(d.machine(name), (*model.Machine).SelectWorkingEntry)
		able["if its new system does not boot, select the system that worked"] = at(d.machine(name), (*model.Machine).SelectWorkingEntry)
	}
	return able
}

// repaired is the attempt, or the patch release, that follows the two bad ones.
const repaired = 3

// newestTalos returns the highest attempt whose Talos version a machine runs.
func (d *day) newestTalos() (attempt int) {
	for n := range 3 {
		if len(d.machinesThat(func(m *model.Machine) bool { return m.Version == d.cluster.raisedTalos(n) })) > 0 {
			attempt = n
		}
	}
	return attempt
}

// edit returns a step that changes the files without delivering them.
func (d *day) edit(change func(*edits)) func() {
	return func() {
		change(&d.edits)
		d.writeEdits()
	}
}
