package soak

import (
	"maps"
	"slices"
	"strconv"
)

// mostRuns bounds how often a history that failed is run again.
const mostRuns = 60

// shrinker searches for a smaller history that fails by the same rule.
type shrinker struct {
	smallest *Result
	replay   func(*Record) *Result
	runs     int
}

// shrink drops events, interruptions, features and machines from a failed history, as long as the same rule fails it.
func shrink(failed *Result, replay func(*Record) *Result) *Result {
	s := &shrinker{smallest: failed, replay: replay}
	s.dropEvents()
	s.dropInterruptions()
	s.simplifySetup()
	return s.smallest
}

// try replays an edited copy of the smallest history, and keeps it if it fails by the same rule.
func (s *shrinker) try(edit func(*Record)) bool {
	if s.runs == mostRuns {
		return false
	}
	s.runs++
	smaller := *s.smallest.Record
	smaller.Setup = maps.Clone(smaller.Setup)
	smaller.Events = slices.Clone(smaller.Events)
	edit(&smaller)
	result := s.replay(&smaller)
	if result.rule != s.smallest.rule {
		return false
	}
	s.smallest = result
	return true
}

func (s *shrinker) events() []Event { return s.smallest.Record.Events }

func (s *shrinker) dropEvents() {
	for size := (len(s.events()) + 1) / 2; size > 0; size /= 2 {
		for at := 0; at < len(s.events()); {
			if !s.try(func(h *Record) { h.Events = slices.Delete(h.Events, at, min(at+size, len(h.Events))) }) {
				at += size
			}
		}
	}
}

func (s *shrinker) dropInterruptions() {
	for n := 0; n < len(s.events()); n++ {
		for at := 0; n < len(s.events()) && at < len(s.events()[n].Interruptions); {
			fewer := slices.Delete(slices.Clone(s.events()[n].Interruptions), at, at+1)
			if !s.try(func(h *Record) { h.Events[n].Interruptions = fewer }) {
				at++
			}
		}
	}
}

// simplifySetup removes each choice of the setup. If workers are needed, it removes them one by one.
func (s *shrinker) simplifySetup() {
	for _, name := range slices.Sorted(maps.Keys(s.smallest.Record.Setup)) {
		if s.smallest.Record.Setup[name] != "" { // It may have gone with its feature.
			s.try(func(h *Record) { delete(h.Setup, name) })
		}
	}
	workers, _ := strconv.Atoi(s.smallest.Record.Setup["workers"])
	for workers > 1 && s.try(func(h *Record) { h.Setup["workers"] = strconv.Itoa(workers - 1) }) {
		workers--
	}
}
