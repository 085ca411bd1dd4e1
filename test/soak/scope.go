package soak

import (
	"maps"
	"strings"
	"time"
)

// scopeCase is one history of the small scope.
type scopeCase struct {
	name   string
	record *Record
}

// scopeChoices fix the details of each stage and interruption. Work on a worker is preferred, because its pods move.
var scopeChoices = map[string]Choices{
	"drain":           {"start": "change with a reboot"},
	"reboot":          {"start": "change with a reboot"},
	"wave":            {"start": "change with a reboot"},
	"operation":       {"machine": "w-1", "same machine": "set"},
	"failing config":  {"machines": "workers"},
	"rollback":        {"machines": "workers"},
	"stopped rollout": {"machines": "workers"},
	"held rollout":    {"by": "sysctl", "machines": "workers"},
	"stopped upgrade": {"broken": "installer"},

	"freeze":        {"commit": "none"},
	"commit":        {"commit": "live change"},
	"power cut":     {"of": "machine"},
	"graceful stop": {"when": "at once"},
}

// heldAfter lets the workload check run out, so that the interruptions meet a hold.
const heldAfter = 11 * time.Minute

// smallScope returns every stage with every interruption, and with every ordered pair of them, with an agent and with 'ichor apply'.
func smallScope() (all []scopeCase) {
	for _, driver := range []string{"agent", "apply"} {
		for _, w := range append(works(), work{name: stalledBootstrap}) {
			for _, first := range interruptions() {
				all = append(all, newScopeCase(driver, w.name, first.name))
				for _, second := range interruptions() {
					all = append(all, newScopeCase(driver, w.name, first.name, second.name))
				}
			}
		}
	}
	return all
}

// newScopeCase interrupts one stage on one control plane and two busy workers.
func newScopeCase(driver, stage string, interruptions ...string) scopeCase {
	setup := Choices{"busy": "set", "workers": "2"}
	if driver == "apply" {
		setup["apply"] = "set"
	}
	if stage == "wave" { // The canary goes alone, so a wave needs a third worker.
		maps.Copy(setup, Choices{"waves": "set", "workers": "3"})
	}
	aim := Event{Do: "aim", After: time.Minute, With: Choices{"stage": stage, "on a worker": "set", "interruptions end after": "2m"}}
	maps.Copy(aim.With, scopeChoices[stage])
	if stage == stalledBootstrap {
		maps.Copy(setup, Choices{stalledBootstrap: "set", "during bootstrap": "set"})
		aim = Event{Do: "correct bootstrap"}
	}
	for _, name := range interruptions {
		e := Event{Do: name, With: Choices{"then wait": "20s"}}
		maps.Copy(e.With, scopeChoices[name])
		aim.Interruptions = append(aim.Interruptions, e)
	}
	if stage == "held rollout" {
		aim.Interruptions[0].After = heldAfter
	}
	name := driver + "/" + stage + "/" + strings.Join(interruptions, ",")
	return scopeCase{strings.ReplaceAll(name, " ", "-"), &Record{Seed: 1, Setup: setup, Events: []Event{aim}}}
}
