package soak

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/test/model"
)

// The verdict decides the exit code. At each poll, it must be ok if and only if the model shows that all is well.

const (
	falseOK        dayCause = "false-ok"
	falseAlarm     dayCause = "false-alarm"
	falsePerson    dayCause = "false-need-for-a-person"
	verdictsDiffer dayCause = "verdicts-differ"
)

// recoveryLimit is how long the verdict may lag behind a model that is well. It covers the settling time, and the retry of a backup.
const recoveryLimit = 12 * time.Minute

// verdictWatch is what the judge remembers of earlier polls.
type verdictWatch struct {
	// wellSince is the first of the latest polls at which all was well, or zero.
	wellSince time.Time
	// stuckAt is the tip of the branch at the last poll, if that verdict needed a person and the user has done nothing since.
	stuckAt string
}

// judgeVerdict compares a poll with the model.
func (d *day) judgeVerdict(status jsonStatus) {
	verdict, wrong := status.Verdict, d.wrongInModel()
	if verdict.Status == "ok" && len(wrong) > 0 {
		d.failf(falseOK, "the verdict is ok, although %s", strings.Join(wrong, "; "))
	}
	if len(wrong) > 0 || d.mayBeUnwell() {
		d.wellSince = time.Time{}
	} else if d.wellSince.IsZero() {
		d.wellSince = time.Now()
	}
	if verdict.Status != "ok" && !d.wellSince.IsZero() && time.Since(d.wellSince) >= recoveryLimit {
		d.failf(falseAlarm, "all has been well for %s, and the verdict is %+v", time.Since(d.wellSince), verdict)
	}
	if verdict.Status == "ok" && d.stuckAt == d.w.git.Tip() {
		d.failf(falsePerson, "the last verdict needed a person, and the work has finished without one")
	}
	d.stuckAt = ""
	// After a run has stopped at the limit of its plan, the user acts by confirming the next plan.
	if verdict.Status == "pending" && verdict.NeedsPerson && !d.stopped {
		d.stuckAt = d.w.git.Tip()
	}
	if !d.noAgent {
		d.compareInterfaces()
	}
}

// compareInterfaces requires that the store, which commands read, agrees with the agent's report, which the API, the
// metrics and the pages show. The agent publishes some facts only with its next heartbeat.
func (d *day) compareInterfaces() {
	var stored, served status.VerdictStatus
	agree := func() bool {
		report := d.hosts[0].process.agent.Report()
		prod := slices.IndexFunc(report.Clusters, func(c reconcile.ClusterReport) bool { return c.Name == "prod" })
		stored = d.read().Verdict.Status
		served = report.Clusters[prod].Status(time.Now()).Verdict.Status
		return stored == served
	}
	if !agree() && !d.until(steady, agree) {
		d.failf(verdictsDiffer, "commands show %s, and the agent shows %s", stored, served)
	}
}

// wrongInModel lists what is broken or differs from Git. Of Ichor's state, it reads only which machines were removed.
func (d *day) wrongInModel() (wrong []string) {
	state, c := d.state(), d.cluster
	d.locked(func() {
		for _, name := range c.names() {
			if record := state.Machines[name]; c.machines[name].approved && (record == nil || !record.Removed) {
				wrong = append(wrong, d.wrongOn(d.machine(name))...)
			}
		}
		for _, w := range d.workloads {
			if ready, all := w.Ready(); ready < all {
				wrong = append(wrong, fmt.Sprintf("%s has %d of %d pods", w.Name, ready, all))
			}
		}
		if etcds := c.c.LiveEtcds(); len(etcds) != 1 || len(etcds[0].Members) != c.count {
			wrong = append(wrong, fmt.Sprintf("no etcd has %d members", c.count))
		}
	})
	return wrong
}

func (d *day) wrongOn(m *model.Machine) (wrong []string) {
	if !m.Up() || m.Stage != model.StageRunning || m.Node == nil || m.Node.Ready != fact.Yes {
		return []string{m.Name + " is down"}
	}
	if m.Node.CordonedBy != "" {
		wrong = append(wrong, m.Name+" is cordoned")
	}
	if slices.Contains(d.cluster.approved(schema.RoleControlPlane), m.Name) && (m.Etcd == nil || m.Learner) {
		wrong = append(wrong, m.Name+" is no voter")
	}
	if d.trouble.name == troubleGit && d.troubled {
		return wrong // The agent cannot know the newest commit.
	}
	if why := d.cluster.behind(m); why != "" {
		wrong = append(wrong, why)
	}
	return slices.Concat(wrong, d.cluster.differences(m), d.differencesOf(m))
}

// mayBeUnwell reports whether a verdict other than ok can be right although the machines are well: a trouble may have
// stopped a backup or a commit, a machine is paused, a signed operation has not ended, or a boot has failed.
func (d *day) mayBeUnwell() bool {
	failedBoots := d.machinesThat(func(m *model.Machine) bool { return m.FailedBoots > 0 })
	open := false
	for _, op := range d.state().Operations {
		open = open || !op.Phase.Over()
	}
	return d.troubled || d.edits.paused != "" || open || len(failedBoots) > 0
}
