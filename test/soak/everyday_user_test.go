package soak

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/test/model"
	"ichor.maesh.dev/test/support/statetest"
)

// day plays one case. Its user makes the first move, and then follows only the first remedy that applies.
type day struct {
	*reader
	dayCase
	dayWatch
	verdictWatch
	workloads []*model.Workload
	edits     edits
	commits   []editCommit
	// troubled is set while a trouble outside of the change lasts.
	troubled bool
	// approvedAt is when the replacement was approved, and signedAt when the shutdown was signed.
	approvedAt, signedAt time.Time
	// started is set once the cluster is switched on after its shutdown.
	started bool
	// failure is the first thing that went wrong, or nil. The world's lock guards it.
	failure *dayFailure
}

const (
	// reactionTime is how long the user watches a trouble before the first move.
	reactionTime = 5 * time.Minute
	// longestWait is how long the status may say the same, or nothing, while the cluster is not done.
	longestWait = 90 * time.Minute
	// longestDay ends a day whose status alternates.
	longestDay = 12 * time.Hour
	// mostRemedies is how many the user follows, apart from waiting. Each further machine whose boot fails adds as many.
	mostRemedies = 6
)

// live plays the day, from a new cluster to its verdict.
func (d *day) live() {
	d.revert = d.revertCommits
	d.startWorkloads()
	d.prepare()
	d.eachSecond(d.watchModel)
	d.beginTask()
	d.followRemedies()
	d.judgeEnd()
}

// prepare waits for a healthy cluster with a snapshot, and starts a trouble that precedes the task.
func (d *day) prepare() {
	if d.noAgent {
		d.signBackup()
		d.apply(nil)
	} else {
		d.awaitFirstSnapshot()
	}
	if d.task.before != nil {
		d.task.before(d)
	}
	if d.trouble.set == nil || d.trouble.midway {
		return
	}
	d.setTrouble(true)
	d.sleep(3 * time.Minute)
}

func (d *day) setTrouble(on bool) {
	if d.trouble.set != nil && d.troubled != on {
		d.w.say("%s: %t", d.trouble.name, on)
		d.troubled = on
		d.trouble.set(d, on)
	}
}

// beginTask starts the task, lets the trouble happen, and makes the first move.
func (d *day) beginTask() {
	movesFirst := d.moment == momentSettling && d.trouble.harm != harmless
	if movesFirst {
		d.makeMove("")
		run := d.startRun()
		d.aimAt(d.isSettling)
		d.interrupt(run)
	}
	if d.task.declare != nil {
		d.commitEdit(d.task.name, func(e *edits) { e.attempt = 1 })
	} else {
		d.task.sign(d)
	}
	run := d.startRun()
	if d.trouble.midway {
		d.aimAt(func() bool { return d.task.underWay(d) })
		d.setTrouble(true)
	}
	harmed := ""
	if d.trouble.harm != harmless && d.trouble.harm != closesEtcd {
		hit := func(m *model.Machine) bool { return isHarmed(m) || m.FailedBoots > 0 }
		d.aimAt(func() bool { return len(d.machinesThat(hit)) > 0 })
		harmed = d.machinesThat(hit)[0]
	}
	if d.move == moveNothing || movesFirst {
		if run != nil {
			d.awaitEnd(run)
		}
		return
	}
	d.awaitMoment(harmed)
	d.interrupt(run)
	d.makeMove(harmed)
}

// startRun starts 'ichor apply'. It returns nil if the day has an agent.
func (d *day) startRun() *process {
	if !d.noAgent {
		return nil
	}
	return d.startApply(nil, new(*status.ClusterStatus))
}

func (d *day) interrupt(run *process) {
	if run != nil {
		run.terminate("because the user presses Ctrl-C")
		d.awaitEnd(run)
	}
}

func (d *day) awaitMoment(harmed string) {
	switch d.moment {
	case momentSoon:
		d.sleep(reactionTime)
	case momentSettling:
		d.aimAt(d.isSettling)
	case momentRollback:
		d.aimAt(func() bool { return slices.Contains(d.machinesThat(isReturning), harmed) })
	}
}

// isReturning reports whether a machine recovers from a harmful config, or reboots to leave it.
func isReturning(m *model.Machine) bool {
	return m.Recovering() || m.Harmed() && m.DownBy != "" && m.Cluster.Harm(m.Persistent) == ""
}

func (d *day) isSettling() bool {
	state := d.state()
	return state.Revision.Applied == d.w.git.Tip() && strings.Contains(strings.ToLower(statetest.Message(state.Ready)), "watching the workloads")
}

func (d *day) makeMove(harmed string) {
	switch d.move {
	case moveUnrelated:
		d.commitEdit("something unrelated", func(e *edits) { e.unrelated = true })
	case moveWrongFix:
		d.commitEdit("a wrong fix", func(e *edits) { e.attempt++ })
	case movePause:
		d.commitEdit("pause the harmed machine", func(e *edits) { e.paused = harmed })
	}
}

func isHarmed(m *model.Machine) bool { return m.Harmed() || m.RunsBrokenImage() || m.Hurt() != "" }

// aimAt waits for a short stage. A case that misses it would test something other than its name says.
func (d *day) aimAt(reached func() bool) {
	for ends := time.Now().Add(2 * aimLimit); !reached(); d.sleep(time.Second + 13*time.Microsecond) {
		if time.Now().After(ends) {
			d.t.Fatal("the case did not reach its stage")
		}
	}
}

// followRemedies ends when the status asks for nothing more and no trouble is left, or at the first failure.
func (d *day) followRemedies() {
	said, since, followed := "", time.Now(), 0
	for began := time.Now(); !d.failed(); {
		taskDone := d.task.carryOn == nil || d.task.carryOn(d)
		status, text := d.look()
		d.w.say("status: %s", text)
		d.judgeAdvice(status)
		d.judgeVerdict(status)
		if d.failed() {
			return
		}
		if status.allIsWell() && taskDone {
			if !d.tidyUp() {
				return
			}
			continue
		}
		problem := firstProblem(status)
		if problem.Reason != said {
			said = problem.Reason
			since = time.Now()
		}
		first := d.chooseRemedy(problem, time.Since(since))
		if time.Since(since) > longestWait || time.Since(began) > longestDay {
			d.failf(waitsInVain, "%s", cmp.Or(problem.String(), text))
		}
		if isWaiting(first) {
			if d.noAgent {
				d.sleep(6 * time.Minute)
			}
			continue
		}
		followed++
		d.stuckAt = ""
		failedBoots := d.machinesThat(func(m *model.Machine) bool { return m.FailedBoots > 0 })
		if followed > mostRemedies*max(1, len(failedBoots)) {
			d.failf(endlessRemedies, "%s", problem)
		}
		d.try(problem, first)
		since = time.Now()
	}
}

// tidyUp ends a trouble that the status does not mind, and reports whether there was one.
func (d *day) tidyUp() bool {
	if d.edits.paused != "" {
		d.commitEdit("resume the machine", func(e *edits) { e.paused = "" })
		return true
	}
	d.stuckAt = ""
	troubled := d.troubled
	d.setTrouble(false)
	return troubled
}
