package soak

import (
	"regexp"
	"time"

	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/test/support/statetest"
)

// holdPatience is how long the operator lets a hold last although Git is right.
const holdPatience = 4 * readingTime

var (
	printedAccept = regexp.MustCompile(`workloads.accept to "(\w+)"`)
	acceptField   = regexp.MustCompile(`workloads: \{(accept: '\w+', )?`)
)

// valueToAccept returns what a message prints for workloads.accept, or "".
func valueToAccept(message string) string {
	match := printedAccept.FindStringSubmatch(message)
	if match == nil {
		return ""
	}
	return match[1]
}

// seeToHold accepts a hold that lasts although Git is right. That excuses no damage.
func (r *run) seeToHold(c *wantedCluster, state *clusterstate.State) {
	key := "hold of " + c.c.Name
	held := valueToAccept(statetest.Message(state.Ready))
	if held == "" || r.advice.ran[key].IsZero() {
		r.advice.ran[key] = time.Now()
	}
	if time.Since(r.advice.ran[key]) < holdPatience {
		return
	}
	delete(r.advice.ran, key)
	r.locked(func() {
		r.w.monitor.violate(ruleLastResort, "the operator accepts a hold: %s", statetest.Message(state.Ready))
	})
	r.acceptHold(c, held)
}

func (r *run) acceptHold(c *wantedCluster, commit string) {
	if !acceptField.MatchString(c.rollout) {
		c.addRollout("workloads: {}")
	}
	c.rollout = acceptField.ReplaceAllString(c.rollout, "workloads: {accept: '"+commit+"', ")
	r.push("accept " + commit)
}

// acceptDamage accepts a hold as a user does who intends the present damage. That excuses no later damage.
func (r *run) acceptDamage(c *wantedCluster, commit string) {
	r.locked(func() { c.c.change.accepted = append(c.c.change.accepted, c.c.DamageSince(c.c.change.baseline)...) })
	r.acceptHold(c, commit)
}

// acceptPrintedHold accepts the damage if the status offers that.
func (r *run) acceptPrintedHold(c *wantedCluster) {
	state := r.stateOf(c.c)
	if state == nil {
		return
	}
	if held := valueToAccept(statetest.Message(state.Ready)); held != "" {
		r.w.befell("hold accepted")
		r.acceptDamage(c, held)
	}
}
