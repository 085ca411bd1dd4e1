package soak

import (
	"strings"
	"time"
)

// These troubles are waits that the user has declared earlier, and that are now in the way.
const (
	troubleFreeze = "frozen"
	// troubleStaging is a change to a shared patch, while the cluster that goes first is paused.
	troubleStaging = "staging-paused"
)

func (d *day) setFrozen(on bool) {
	d.cluster.frozen = on
	d.push("the freeze")
}

func (d *day) setStagingPaused(on bool) {
	if on {
		d.cluster.addRollout(afterStaging())
	}
	d.fleet.shared++
	d.pauseStaging(on)
}

// withUnfollowedStaging leaves it to the trouble to make prod wait.
func withUnfollowedStaging(s *scenario) {
	withStaging(s)
	s.cluster.removeRollout(afterStaging())
}

// chooseRemedy is firstRemedy for a user who does not sit out a declared wait.
func (d *day) chooseRemedy(p jsonProblem, lasted time.Duration) jsonRemedy {
	exits := map[string]func(){
		"shorten the freeze": func() {
			d.cluster.frozen = false
			d.troubled = false
		},
		"remove spec.rollout.after": func() { d.cluster.removeRollout(afterStaging()) },
	}
	for _, x := range p.Remedies {
		for exit := range exits {
			if strings.HasPrefix(x.Steps[0].Text, exit) {
				d.able = exits
				return x
			}
		}
	}
	return d.firstRemedy(p, lasted)
}
