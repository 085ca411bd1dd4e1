package reporter

import (
	"maps"
	"slices"
	"time"

	"ichor.maesh.dev/cmd/ichor/internal/notify"
)

const (
	// grace is how long a symptom must last to be reported.
	grace = 5 * time.Minute
	// settle is how long a symptom must be gone to count as over, so that flapping is one incident.
	settle = time.Minute
)

// state is what an observation shows about a possible problem.
type state int

const (
	absent state = iota
	present
	// undecided neither opens nor closes an incident, such as while a fix is rolled out.
	undecided
)

// finding is the state of one possible problem.
type finding struct {
	// key identifies the problem between observations.
	key   string
	state state
	// message announces the problem if it is present, and otherwise its end.
	message notify.Message
	// occurrence changes when the problem happens again before it is resolved.
	occurrence string
	// symptom marks ill health, which may pass by itself or be the effect of a change.
	symptom bool
	// changeStarted is set if the problem is a change to the machines, and at is when it failed or appeared.
	changeStarted, at time.Time
	// inherited means that the previous agent had the time to announce it.
	inherited bool
}

// problem is a finding that was present, and has not ended.
type problem struct {
	finding
	firstSeen, lastSeen time.Time
	// incident is the key of the problem whose message covers this one. It is empty until then.
	incident string
}

// problems is what the reporter remembers about a cluster or the agent.
type problems map[string]problem

// advance returns the problems after an observation, and the messages to send. It does not modify p.
// A problem without a finding is absent.
func (p problems) advance(findings []finding, now time.Time) (problems, []notify.Message) {
	next, current := problems{}, map[string]finding{}
	maps.Copy(next, p)
	var messages []notify.Message
	for _, f := range findings {
		if current[f.key] = f; f.state == present && next.observe(f, now) {
			messages = append(messages, f.message)
		}
	}
	for _, key := range slices.Sorted(maps.Keys(p)) {
		old, f := next[key], current[key]
		if f.state != absent || old.symptom && now.Sub(old.lastSeen) < settle {
			continue
		}
		delete(next, key)
		if old.incident != "" && !next.has(old.incident) {
			messages = append(messages, recovery(old, f))
		}
	}
	return next, messages
}

// observe records a present finding, and reports whether to announce it.
func (p problems) observe(f finding, now time.Time) (announce bool) {
	one, known := p[f.key]
	if !known {
		if one.firstSeen = now; f.inherited {
			one.firstSeen = f.at
		}
	}
	repeated := one.occurrence != f.occurrence
	one.finding, one.lastSeen = f, now
	switch {
	case one.incident != "":
		announce = repeated && !f.inherited
	case f.symptom && p.causeOf(one.firstSeen) != "":
		one.incident = p.causeOf(one.firstSeen)
	case !f.symptom && p.effectOf(one) != "":
		one.incident = p.effectOf(one)
	case f.inherited:
		one.incident = f.key
	case !f.symptom || now.Sub(one.firstSeen) >= grace:
		one.incident, announce = f.key, true
	}
	p[f.key] = one
	return announce
}

// explains reports whether p is a failed change that can have caused a symptom that started at t.
func (p problem) explains(t time.Time) bool {
	return !p.changeStarted.IsZero() && !t.Before(p.changeStarted) && t.Before(later(p.at, p.firstSeen).Add(grace))
}

// causeOf returns the incident of a change that explains a symptom, or "".
func (p problems) causeOf(symptomStarted time.Time) string {
	return p.incidentOf(func(one problem) bool { return one.explains(symptomStarted) })
}

// effectOf returns the incident of an announced symptom that a change explains, or "".
func (p problems) effectOf(change problem) string {
	return p.incidentOf(func(one problem) bool { return one.symptom && change.explains(one.firstSeen) })
}

func (p problems) incidentOf(matches func(problem) bool) string {
	for _, key := range slices.Sorted(maps.Keys(p)) {
		if one := p[key]; one.incident != "" && matches(one) {
			return one.incident
		}
	}
	return ""
}

func (p problems) has(incident string) bool {
	return p.incidentOf(func(one problem) bool { return one.incident == incident }) != ""
}

// recovery returns the message for an incident whose last problem has ended.
func recovery(last problem, end finding) notify.Message {
	if end.message.Title == "" {
		return notify.Message{Title: "Resolved: " + last.message.Title, Lines: []string{"This no longer applies."}}
	}
	return notify.Message{
		Title: "Resolved: " + end.message.Title,
		Lines: append(slices.Clone(end.message.Lines), "Was: "+last.message.Title),
	}
}
