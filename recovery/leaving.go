package recovery

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos"
)

// leaving has all but the holder leave the old etcd, one at a time, and waits until their API servers are gone. Nothing is lost before the
// holder is wiped, which comes next and never before: a recovery beside a living old etcd would split the cluster.
func (d *decision) leaving() nextStep {
	holder := d.Seen[d.m.Holder]
	if holder.Mode != talos.ModeConfigured || holder.Etcd.Members == nil {
		if d.deserted() {
			return d.served(fmt.Sprintf("etcd on %s stopped responding after all other members left", d.m.Holder))
		}
		return wait("etcd on %s, which the others must leave, is not responding: %s", d.m.Holder,
			cmp.Or(holder.Problem, holder.Etcd.MembersProblem, "no response"))
	}
	for _, m := range d.m.Machines {
		if m.Name == d.m.Holder {
			continue
		}
		if step := d.leave(m.Name, holder.Etcd.Members); !step.none() {
			return step
		}
	}
	if len(holder.Etcd.Members) != 1 {
		return wait("etcd on %s still has %d members, some of them unknown", d.m.Holder, len(holder.Etcd.Members))
	}
	return d.served("")
}

// factLast is the fact of a leave that says "yes" where its machine and the holder were the only members.
const factLast = "last"

// deserted says whether the holder's etcd can't come to answer any more: a leader that leaves as the last one but the holder may be gone before
// the holder learns of it, which goes on counting it then and has no quorum of two. All others are seen without data, minutes after they left, so
// that the old etcd lives nowhere; the holder is wiped next in any case. That it has no other member was seen before the last one was told to leave.
func (d *decision) deserted() bool {
	if holder := d.Seen[d.m.Holder]; holder.Mode != talos.ModeConfigured || holder.Etcd.Data != fact.Yes {
		return false
	}
	if !slices.ContainsFunc(d.m.Intents, func(i Intent) bool { return i.Action == ActLeave && i.Facts[factLast] == "yes" }) {
		return false
	}
	for _, m := range d.m.Machines {
		seen, last := d.Seen[m.Name], d.m.last(ActLeave, m.Name)
		if m.Name != d.m.Holder && (last == nil || seen.Mode != talos.ModeConfigured || seen.Etcd.Data != fact.No || d.sinceEnd(last) <= d.Timing.Broken) {
			return false
		}
	}
	return len(d.m.Machines) > 1
}

// served waits until the API servers of those that left are seen gone: one that lived through the switch would serve lists of the old etcd.
// Note is what else is to be said in the end.
func (d *decision) served(note string) nextStep {
	var unseen []string
	for _, m := range d.m.Machines {
		last := d.m.last(ActLeave, m.Name)
		switch server := d.Seen[m.Name].APIServer; {
		case m.Name == d.m.Holder || last == nil || server == fact.No:
		case d.sinceEnd(last) < d.Timing.Servers:
			says := "is still running"
			if server == fact.Unknown {
				says = "may still be running"
			}
			return wait("%s left etcd, but its API server %s; waiting up to %s for it to stop, so that it cannot "+
				"serve stale data", m.Name, says, d.Timing.Servers)
		default:
			unseen = append(unseen, m.Name)
		}
	}
	if len(unseen) == 0 {
		return nextStep{Phase: PhaseConfiguring, Note: note}
	}
	if note != "" {
		note += "; "
	}
	return nextStep{Phase: PhaseConfiguring, Note: note + fmt.Sprintf("the API servers of %s were not seen to stop "+
		"within %s; they may serve stale data until they restart", strings.Join(unseen, ", "), d.Timing.Servers)}
}

// leave is what must be done until a machine is out of the old etcd. Another member's list says so, not the answer to the call.
func (d *decision) leave(name string, members []talos.EtcdMember) nextStep {
	if step := d.configured(name); !step.none() {
		return step
	}
	seen := d.Seen[name]
	member := slices.ContainsFunc(members, func(m talos.EtcdMember) bool {
		return m.ID == seen.Etcd.MemberID || m.Name != "" && m.Name == seen.Hostname
	})
	last := d.m.last(ActLeave, name)
	switch {
	case seen.Etcd.Data == fact.No && !member:
		return nextStep{}
	case seen.Etcd.Data != fact.Yes:
		return wait("%s is leaving etcd; cannot tell yet whether its data is deleted: %s", name, cmp.Or(seen.Problem, seen.Etcd.ServiceMessage, "it is stopping"))
	case last == nil:
	case last.Outcome == OutcomeOK && d.since(last) < d.Timing.Again, d.since(last) < d.growing(last.Attempt), last.Outcome == "" && d.since(last) < d.Timing.Again:
		return wait("%s was asked to leave etcd: %s", name, cmp.Or(last.Message, seen.Etcd.ServiceMessage, "in progress"))
	case last.Attempt >= maxLeaves && !d.died(last) && !d.earlier(last):
		why := diag.New(cmp.Or(last.Message, "no reason given"))
		if !member { // Talos deletes the data only as part of a leave, which needs a working member.
			why = diag.Newf("%s%s", why, diag.New("; its member was removed").
				With(remedy.Run("talosctl -n %s reset --graceful=false --reboot --system-labels-to-wipe %s", d.m.host(name), seen.Installation.EtcdPartition()).
					As("first delete its data")))
		}
		return stop("%s did not leave etcd after %d attempts: %s", name, last.Attempt, why)
	}
	facts := map[string]string{"data": "present"}
	if !slices.ContainsFunc(members, func(m talos.EtcdMember) bool {
		return m.ID != seen.Etcd.MemberID && m.ID != d.Seen[d.m.Holder].Etcd.MemberID
	}) {
		facts[factLast] = "yes"
	}
	return d.act(ActLeave, name, facts, fmt.Sprintf("%s is leaving the old etcd; %s stays as its last member", name, d.m.Holder))
}

// host returns a machine's address without its port.
func (m *Marker) host(name string) string {
	n := slices.IndexFunc(m.Machines, func(machine Machine) bool { return machine.Name == name })
	return schema.MachineSpec{Endpoint: m.Machines[n].Endpoint}.Host()
}

// growing is the pause after a call that was made so many times: etcd refuses to let a member go until those that are left were connected for
// some seconds, so that what fails is tried again soon, then twice as late each time.
func (d *decision) growing(attempt int) time.Duration {
	pause := d.Timing.Retry
	for range attempt - 1 {
		pause = min(2*pause, d.Timing.Again)
	}
	return pause
}

// sinceEnd is how long ago an intent's call was last known to be under way.
func (d *decision) sinceEnd(i *Intent) time.Duration {
	if own, known := d.Calls[i.Nonce]; known {
		return own.Ended
	}
	ended := *i
	if i.OutcomeAt.After(i.At) {
		ended.At = i.OutcomeAt
	}
	return d.since(&ended)
}
