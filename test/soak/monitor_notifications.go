package soak

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"
)

// announceLimit is how long a fault may last without an alarm.
const announceLimit = 10 * time.Minute

// announcements is what the notifications have said about a part.
type announcements struct {
	// alarmed is set from an alarm until its recovery.
	alarmed bool
	// lastedUntil is the last sample of an announced fault that lasted, and resolvedAt the latest recovery.
	lastedUntil, resolvedAt time.Time
}

// word keeps hyphens, so that an operation named after a machine does not name the machine.
var word = regexp.MustCompile(`[a-z0-9]+(-[a-z0-9]+)*`)

// lesserProblem names a machine, but its end does not end the alarm about that machine's health.
var lesserProblem = regexp.MustCompile(`[\w-]+: (the machine is still cordoned|the etcd database has reached its quota)`)

// notified takes a notification from an agent. The caller must not hold the world's lock.
func (o *monitor) notified(p *process, title, body string, alarm bool) {
	if p.isDead() {
		return
	}
	o.w.mu.Lock()
	defer o.w.mu.Unlock()
	o.w.sayLocked("%s notifies (alarm: %t): %q %q", p.id, alarm, title, body)
	o.notifications = append(o.notifications, title, body)
	if o.reports != nil {
		o.reports.notified(p, title, body, alarm)
	}
}

func (o *reports) notified(sender *process, title, body string, alarm bool) {
	recovery := strings.HasPrefix(title, "Resolved: ")
	if o.faultFree {
		o.checked["notification without a fault"]++
		if alarm || recovery {
			o.violate(ruleFalseAlarm, "a history without faults sent the alarm %q: %s", title, body)
		}
	}
	if strings.Contains(title, "manual change") && !o.w.editedByHand {
		o.violate(ruleFalseAlarm, "nobody changed a config by hand, but a notification says %q: %s", title, body)
	}
	text := title + "\n" + body
	if recovery { // Its other lines describe what ended the incident, and may name anything.
		_, was, _ := strings.Cut(text, "\nWas: ")
		text, _, _ = strings.Cut(was, "\n")
		text = lesserProblem.ReplaceAllString(text, "")
	}
	words := word.FindAllString(strings.ToLower(text), -1)
	for _, v := range o.clusters {
		wasFrozen := time.Since(sender.thawed) < steady // It has yet to see a quiet period of a machine that rebooted meanwhile.
		cutOff := !sender.host.reaches(v.c.Cluster) || time.Since(v.lastCutOff) < steady || wasFrozen
		for _, p := range v.parts {
			named := slices.Contains(words, p.name) && (p.name != partEtcd || strings.Contains(text, "refuses writes"))
			switch {
			case !slices.Contains(word.FindAllString(title, -1), v.c.Name) || !named:
			case recovery:
				p.alarmed, p.resolvedAt = false, time.Now()
			// A mention of a part that works does not announce its next fault, unless the agent cannot tell the two apart.
			case alarm && (p.outage != nil || v.downNow(p) || time.Since(p.lastDown) < steady || cutOff):
				p.alarmed = true
			}
		}
	}
}

// downNow reports whether a part is down at this instant, which may precede the next sample.
func (v *clusterReports) downNow(p *part) bool {
	switch {
	case p.m != nil:
		return machineSymptom(p.m).cause != "" || !p.m.KubeletWorks() // The Node of a failing kubelet can stay Ready.
	case p.name == partQuorum:
		return v.c.Quorums() == 0
	}
	// An alarm is stored in etcd, so it lasts while the members are down.
	return len(v.c.Etcds) > 0 && len(v.c.Etcds[len(v.c.Etcds)-1].Alarms) > 0
}

// checkAnnounced enforces that a lasting fault has been named in an alarm.
func (v *clusterReports) checkAnnounced(p *part) {
	if !p.faulty() || p.outage.observed < announceLimit || v.w.foreground != nil { // 'ichor apply' sends no notifications.
		return
	}
	p.outage.announced = p.outage.announced || p.alarmed
	if p.outage.announced {
		p.lastedUntil = time.Now()
	}
	if !p.outage.first("alarm") {
		return
	}
	kind := p.name
	if p.m != nil {
		kind = "machine"
	}
	v.checked["ten-minute fault ("+kind+")"]++
	if !p.alarmed {
		v.violate(ruleMissingReport, "no alarm names %s of %s, which %s and has been down for %s", p.name, v.c.Name, p.outage.cause, p.outage.observed)
		return
	}
	v.checked["recovery due"]++
}

// unresolved returns the lasting faults whose end was not announced. A recovery may come a little
// early, because Talos shows that a machine is back before its Node does.
func (v *clusterReports) unresolved() (due []string) {
	for _, p := range v.parts {
		if !p.lastedUntil.IsZero() && p.resolvedAt.Before(p.lastedUntil.Add(-steady)) {
			due = append(due, fmt.Sprintf("no recovery names %s of %s after its fault ended", p.name, v.c.Name))
		}
	}
	return due
}
