package soak

import (
	"regexp"
	"slices"
	"time"

	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/statefile/clusterstate"
)

// longestSilentWait exceeds the 65 minutes that the manual gives a step, plus a health gate of one hour.
const longestSilentWait = 150 * time.Minute

// silentWait is a pending commit for which one agent has reported no problem, in one state of the model.
type silentWait struct {
	agent *process
	world string
	since time.Time
}

// checkWait requires that a commit which has no effect on the model becomes a problem, unless the user asked for the wait.
func (v *clusterReports) checkWait(status *status.ClusterStatus) {
	silent := status.Sync.Result == clusterstate.ResultPending && len(status.Problems) == 0 && !waitsAsAsked(status)
	if !silent || v.observer == nil {
		v.wait = silentWait{}
		return
	}
	if world := describeCluster(v.c); world != v.wait.world || v.observer != v.wait.agent {
		v.wait = silentWait{v.observer, world, time.Now()}
	}
	if waited := time.Since(v.wait.since); waited > v.w.scaled(longestSilentWait) {
		v.violate(ruleEndlessWait, "%s has waited for %s without a problem: %s", v.c.Name, waited.Truncate(time.Second), status.Message)
		v.wait = silentWait{}
	}
}

// askedFor are the reasons of a cluster or a machine that the user has stopped.
var askedFor = []string{"Paused", "ShutDown"}

// rolloutPolicy matches a wait for manual reboots, a window, a freeze or staging.
var rolloutPolicy = regexp.MustCompile(`manual|window|freeze|once \S+ has rebooted|has run it for|has succeeded in`)

func waitsAsAsked(status *status.ClusterStatus) bool {
	for _, m := range status.Machines {
		for _, c := range m.Conditions {
			postponable := slices.Contains([]string{"RebootRequired", "ChangePending", "NodeUpdatePending"}, c.Reason) || c.Type == "UpgradePending"
			if slices.Contains(askedFor, c.Reason) || postponable && rolloutPolicy.MatchString(c.Message) {
				return true
			}
		}
	}
	return slices.Contains(askedFor, status.Reason)
}
