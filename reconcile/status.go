package reconcile

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"sort"
	"strings"

	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/talos"
)

// conclude writes the verdicts into the state's conditions: one sentence a machine, and one for the cluster.
func (d *decision) conclude() {
	ready, total := 0, 0
	var notReady []string
	for _, m := range d.in.Cluster.Machines {
		name := m.Metadata.Name
		v, said := d.says[name]
		if !said || v.none() {
			v = d.shown(m)
		}
		if b := d.next.Rollback; b != nil && b.Machine == name {
			v = rollingBack(b, v)
		}
		memory := d.next.Machines[name]
		d.set(&memory.Ready, v.reason == "Ready", v)
		if v.reason == "NotApproved" || v.reason == "Removed" {
			continue
		}
		total++
		if v.reason == "Ready" {
			ready++
		} else {
			notReady = append(notReady, fmt.Sprintf("%s (%s)", name, v.reason))
		}
	}
	for name, memory := range d.next.Machines {
		if d.in.Cluster.Machine(name) == nil {
			d.set(&memory.Ready, false, unmanaged(name, memory))
		}
	}
	d.plan.Held = len(d.held) > 0
	d.set(&d.next.Ready, false, d.overall(ready, total, notReady))
	d.next.Ready.Status = d.next.Ready.Reason == "Ready"
	awaitsRemoval := d.next.Ready.Reason == "Transitioning" && ready == total
	if !d.next.Ready.Status && !awaitsRemoval && d.next.Ready.Reason != "Paused" && d.next.Ready.Reason != "OperationPaused" && d.next.Ready.Reason != "ClockSkew" {
		d.plan.Busy = true
	}
	d.plan.Next = d.next
}

// overall is the verdict on the cluster.
func (d *decision) overall(ready, total int, notReady []string) verdict {
	etcdOK, etcdWhy := d.etcd.healthy(d.wanted)
	bootstrapped := d.next.Bootstrap != nil && !d.next.Bootstrap.Done.IsZero()
	sort.Strings(notReady)
	transition := d.transition()
	switch {
	case !d.cluster.none():
		return d.cluster
	case total == 0:
		return verdict{"NoMachines", "no machine is approved; set spec.approved: true on one TalosMachine of role controlplane"}
	case d.etcd.split != "":
		return verdict{"EtcdSplit", d.etcd.split + "; nothing is done: look at both, and restore one from a backup"}
	case transition != "" && ready < total:
		return verdict{"Transitioning", fmt.Sprintf("%s; not Ready: %s%s", transition, strings.Join(notReady, ", "), d.also())}
	case transition != "":
		return verdict{"Transitioning", transition + d.also()}
	case ready < total:
		return verdict{"MachinesNotReady", fmt.Sprintf("%d of %d machines are Ready; not: %s%s", ready, total, strings.Join(notReady, ", "), d.also())}
	case bootstrapped && !etcdOK:
		return verdict{"EtcdUnhealthy", "etcd is not healthy: " + etcdWhy + d.also()}
	case !bootstrapped:
		return verdict{"NotBootstrapped", "etcd is not bootstrapped yet"}
	}
	if list := pausedOperations(d.next); len(list) > 0 {
		return verdict{"OperationPaused", strings.Join(list, "; ") + "; go on with 'ichor run-op resume NAME', or end it with 'ichor run-op cancel NAME'"}
	}
	if why := d.skewed(); why != "" {
		return verdict{"ClockSkew", why}
	}
	return verdict{"Ready", d.readySummary(total) + d.also()}
}

// readySummary claims that the machines match Git only if every change is in effect.
func (d *decision) readySummary(total int) string {
	var kinds []string
	for _, m := range d.in.Cluster.Machines {
		kinds = append(kinds, outstanding(d.next.Machines[m.Metadata.Name])...)
	}
	machines, them := fmt.Sprintf("%d machines are", total), "them"
	if total == 1 {
		machines, them = "1 machine is", "it"
	}
	etcd := fmt.Sprintf("etcd is healthy with %d members", len(d.etcd.members))
	if len(d.etcd.members) == 1 {
		etcd = "etcd is healthy with 1 member"
	}
	if slices.Sort(kinds); len(kinds) > 0 {
		return fmt.Sprintf("%s healthy, and %s; some changes in Git are not in effect (%s)", machines, etcd, strings.Join(slices.Compact(kinds), ", "))
	}
	return fmt.Sprintf("%s as Git wants %s, and %s", machines, them, etcd)
}

// also names members that no machine in Git explains, and operations that wait for a person.
func (d *decision) also() string {
	also := ""
	if len(d.strangers) > 0 {
		also = fmt.Sprintf("; unmanaged in etcd: %s", strings.Join(d.strangers, ", "))
	}
	for _, paused := range pausedOperations(d.next) {
		also += "; " + paused
	}
	return also
}

// shown is the verdict on a machine that nothing else was said about: it is as it shows itself.
func (d *decision) shown(m *schema.TalosMachine) verdict {
	name := m.Metadata.Name
	if v := d.standing(m); !v.none() {
		return v
	}
	seen, ok := d.in.see(name)
	if !ok {
		return d.unseen(m)
	}
	if seen.Mode == talos.ModeMaintenance {
		return verdict{"Waiting", fmt.Sprintf("%s is in maintenance mode", name)}
	}
	if seen.Stage != "running" && seen.Stage != "booting" {
		return verdict{"NotRunning", fmt.Sprintf("%s is %s", name, cmp.Or(seen.Stage, "in an unknown stage"))}
	}
	bootstrapped := d.next.Bootstrap != nil && !d.next.Bootstrap.Done.IsZero()
	if isControlPlane(m) && !bootstrapped {
		return verdict{"WaitingForBootstrap", fmt.Sprintf("%s is configured and waits for etcd's bootstrap", name)}
	}
	if isControlPlane(m) && d.etcd.known && !d.etcd.joined[name] {
		return d.notJoined(name, seen)
	}
	why := unhealthy(d.in, d.next, name)
	switch {
	case seen.Config.Problem == "" && seen.Config.Active == "":
		return verdict{"ConfigUnread", fmt.Sprintf("the config that %s runs could not be read, so it isn't known to be what Git wants: %s", name,
			cmp.Or(seen.Problem, "no reason given"))}
	case seen.Ready && seen.Stage != "running":
		return verdict{"Booting", fmt.Sprintf("%s is booting", name)}
	case seen.Ready && seen.NodeReady == talos.No:
		return verdict{"NodeNotReady", fmt.Sprintf("%s is not ready: %s; %s", name, why, inspectHint(d.in, name))}
	case !runsReady(seen):
		return verdict{"NotReady", fmt.Sprintf("%s is not ready: %s; %s", name, why, inspectHint(d.in, name))}
	case seen.Config.Problem != "":
		return verdict{"RenderFailed", fmt.Sprintf("the config of %s can't be rendered: %s", name, seen.Config.Problem)}
	}
	if v := d.differs(m, seen); !v.none() {
		return v
	}
	if why != "" {
		return verdict{"Stabilizing", fmt.Sprintf("%s is stabilizing: %s", name, why)}
	}
	if kinds := outstanding(d.next.Machines[name]); len(kinds) > 0 {
		return verdict{"Ready", fmt.Sprintf("%s is healthy; some changes in Git are not in effect (%s)", name, strings.Join(kinds, ", "))}
	}
	return verdict{"Ready", fmt.Sprintf("%s runs what Git wants", name)}
}

// differs says of a configured machine that it isn't Ichor's, or that its config isn't what Git wants. A pass that ends before it comes to
// that must not call the machine Ready. Nothing is adopted by it.
func (d *decision) differs(m *schema.TalosMachine, seen Seen) verdict {
	name := m.Metadata.Name
	memory := d.next.Machines[name]
	kept := *memory
	defer func() { *memory = kept }()
	if v := adopt(d.in, d.next, m, seen); !v.none() {
		return v
	}
	if seen.Config.Unsafe != "" {
		return unsafeChange(name, seen)
	}
	if compareConfigs(d.next, name, seen.Config) == configSame {
		return d.nodeUpdatePending(m)
	}
	if r := d.next.Rollout; r != nil && r.Machine == name {
		return verdict{"RollingOut", fmt.Sprintf("a changed config is being rolled to %s (%s since %s)", name, phaseWords(r.Phase), r.Since.Format("15:04:05Z"))}
	}
	return queued(d.next, name, seen)
}

// queued is the status of a machine that the rollout has not reached.
func queued(s *statefile.State, name string, seen Seen) verdict {
	message := fmt.Sprintf("the config of %s differs from Git", name)
	if seen.Config.NeedsReboot {
		message += " (takes effect at a reboot)"
	}
	if r := s.Rollout; r != nil && r.Stopped != "" {
		return verdict{"ChangePending", fmt.Sprintf("%s; the rollout is stopped at %s", message, r.Machine)}
	}
	return verdict{"ChangePending", message + " and waits for its turn"}
}

func unsafeChange(name string, seen Seen) verdict {
	return verdict{"ChangeRefused", fmt.Sprintf("the config in Git is unsafe for %s: %s; revert or correct the commit", name, seen.Config.Unsafe)}
}

// set writes a condition; its time moves only with its status or reason, so that an unchanged verdict changes nothing.
func (d *decision) set(c *statefile.Condition, status bool, v verdict) {
	if c.Status != status && v.reason != c.Reason || c.Reason != v.reason || c.Since.IsZero() {
		c.Since = d.in.now()
	}
	c.Type, c.Status, c.Reason, c.Message = "Ready", status, v.reason, stable(v.message)
}

// localEnd is this machine's end of a connection in an error's text: its port is another one each time.
var localEnd = regexp.MustCompile(`(\d+\.\d+\.\d+\.\d+|\[[0-9a-fA-F:.%]+\]):\d+->`)

// stable takes out of a text what differs each time although nothing changed: the state is written when a message changes.
func stable(text string) string {
	if !strings.Contains(text, "->") {
		return text
	}
	return localEnd.ReplaceAllString(text, "")
}
