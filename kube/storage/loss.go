package storage

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/internal/text/printable"
)

// Loss is what wipes would destroy, as lines of a plan.
type Loss struct {
	// Final is what the storage systems cannot rebuild: last replicas, and the monitors' majority.
	Final []string
	// Erased names the data on each machine.
	Erased []string
	// Unknown is what could not be determined.
	Unknown []string
	// Repairs are the steps that give Longhorn its disks back afterwards.
	Repairs []string
	// Forgotten names the Longhorn volumes whose present replicas a restore forgets.
	Forgotten []string
	// Warnings need no acceptance.
	Warnings []string
}

// NeedsAcceptance reports whether the loss is final, or may be.
func (l Loss) NeedsAcceptance() bool { return len(l.Final)+len(l.Unknown)+len(l.Forgotten) > 0 }

// Refusal returns why the loss needs an acceptance.
func (l Loss) Refusal() string {
	if len(l.Final) > 0 {
		return "the wipe can destroy storage that cannot be rebuilt"
	}
	if len(l.Forgotten) > 0 {
		return "the restore can lose the data of Longhorn volumes whose replicas differ from the snapshot's"
	}
	return "it is unknown whether the wipe destroys storage that cannot be rebuilt"
}

// Destroyed returns what the wipes would destroy together.
func Destroyed(inv Inventory, wipes []Wipe) Loss {
	a := &assessment{inv: inv, wipes: wipes}
	for _, w := range wipes {
		a.describe(w)
	}
	if inv.Known() {
		a.lastReplicas()
		a.monitorMajorities()
	}
	for _, lines := range [][]string{a.Final, a.Erased, a.Unknown, a.Repairs} {
		for n := range lines {
			lines[n] = printable.Text(lines[n]) // They quote the cluster.
		}
	}
	return a.Loss
}

type assessment struct {
	Loss
	inv   Inventory
	wipes []Wipe
}

// describe adds the lines about one machine.
func (a *assessment) describe(w Wipe) {
	switch {
	case w.Extent == Gone:
		return
	case w.Extent == EtcdOnly:
		a.Erased = append(a.Erased, fmt.Sprintf("on %s: only etcd's data, which has its own partition", w.Machine))
		return
	case !a.inv.Known():
		a.unknown(w, "whether it holds local volumes, Longhorn replicas or Ceph monitors (%s)", cmp.Or(a.inv.Unknown, "nothing was read"))
		return
	case !a.inv.hasData() && a.inv.Source == FromSnapshot:
		a.Erased = append(a.Erased, fmt.Sprintf("on %s: any volume, replica or monitor that is newer than the snapshot, which lists none", w.Machine))
		return
	case !a.inv.hasData():
		return
	case !slices.ContainsFunc(a.inv.Nodes, w.isNode):
		a.unknown(w, "which volumes, replicas or monitors it holds (%s has no Node with its hostname)", a.inv.Source)
		return
	}
	var erased, unsure []string
	for _, group := range a.inv.groups() {
		if names := group.on(w, fact.Yes); len(names) > 0 {
			erased = append(erased, group.title+" "+list(names))
		}
		if names := group.on(w, fact.Unknown); len(names) > 0 {
			unsure = append(unsure, group.title+" "+list(names))
		}
	}
	if len(erased) > 0 {
		a.Erased = append(a.Erased, fmt.Sprintf("on %s, according to %s: %s", w.Machine, a.inv.Source, strings.Join(erased, "; ")))
	}
	if len(unsure) > 0 {
		a.unknown(w, "whether the wipe erases %s%s", strings.Join(unsure, "; "), w.unreadyNote())
	}
	if slices.ContainsFunc(a.inv.Shards, func(shard Location) bool { return w.erases(shard) != fact.No }) {
		a.unknown(w, "whether Longhorn's erasure-coded volumes survive the loss of their shards")
	}
	a.repairs(w)
}

// unreadyNote explains why data on a declared volume is in doubt.
func (w Wipe) unreadyNote() string {
	if len(w.Unready) == 0 {
		return ""
	}
	return fmt.Sprintf(" (not seen mounted, so possibly on EPHEMERAL: %s)", strings.Join(w.Unready, ", "))
}

func (a *assessment) unknown(w Wipe, format string, args ...any) {
	a.Unknown = append(a.Unknown, fmt.Sprintf("on %s, it is unknown %s", w.Machine, fmt.Sprintf(format, args...)))
}

func (a *assessment) repairs(w Wipe) {
	var steps []string
	for _, disk := range a.inv.Disks {
		if w.erases(disk.Location) == fact.Yes {
			steps = append(steps, "afterwards, Longhorn does not use its wiped disk until you "+disk.Repair())
		}
	}
	slices.Sort(steps)
	a.Repairs = append(a.Repairs, steps...)
}

// Repair returns the step that makes Longhorn use a wiped disk again. Longhorn remembers the old
// disk's UUID until the disk is removed, and removes only a disk on which scheduling is disabled.
func (d Disk) Repair() string {
	return fmt.Sprintf("edit node %s in Longhorn's UI: disable scheduling on disk %s, remove the disk, and add %s again", d.Node, d.Name, d.Path)
}

// erases is Erases for a location on any Node.
func (w Wipe) erases(at Location) fact.Fact {
	erased := w.Erases(at.Path)
	switch {
	case erased == fact.No, at.Node != "" && !w.isNode(at.Node):
		return fact.No
	case at.Node == "":
		return fact.Unknown
	}
	return erased
}

// fate is what becomes of one copy of some data.
type fate int

const (
	survives fate = iota
	// destroyed is certain, and moved is an erased replica that Longhorn copies first if it is the last.
	destroyed
	moved
	// uncounted is gone already, or may be erased.
	uncounted
)

func (a *assessment) fateOf(at Location) fate {
	for _, w := range a.wipes {
		switch erased := w.erases(at); {
		case erased == fact.Yes && w.Evicts:
			return moved
		case erased == fact.Yes:
			return destroyed
		case erased == fact.Unknown, w.Extent == Gone && w.isNode(at.Node):
			return uncounted
		}
	}
	return survives
}

// lastReplicas finds the volumes that lose a replica and keep no healthy one. A failed replica
// counts as a loss, because Longhorn can salvage a volume from it.
func (a *assessment) lastReplicas() {
	loses, keeps := map[string]bool{}, map[string]bool{}
	for _, replica := range a.inv.Replicas {
		switch fate := a.fateOf(replica.Location); {
		case fate == destroyed:
			loses[replica.Volume] = true
		case fate != uncounted && replica.Healthy && a.inv.hasDiskOf(replica):
			keeps[replica.Volume] = true
		}
	}
	var lost []string
	for volume := range loses {
		if !keeps[volume] {
			lost = append(lost, a.inv.volumeName(volume))
		}
	}
	if len(lost) > 0 {
		a.Final = append(a.Final, fmt.Sprintf("the last replica of %s, according to %s: %s; no etcd snapshot holds that data",
			plural.Count(len(lost), "Longhorn volume"), a.inv.Source, list(lost)))
	}
}

// monitorMajorities finds the Ceph clusters that lose a monitor and keep no majority.
func (a *assessment) monitorMajorities() {
	type count struct{ all, lost, kept int }
	clusters := map[string]count{}
	for _, monitor := range a.inv.Monitors {
		c := clusters[monitor.Namespace]
		c.all++
		at, onNode := a.inv.locate(monitor)
		switch fate := a.fateOf(at); {
		case !onNode || fate == survives:
			c.kept++
		case fate != uncounted:
			c.lost++
		}
		clusters[monitor.Namespace] = c
	}
	for _, namespace := range slices.Sorted(maps.Keys(clusters)) {
		if c := clusters[namespace]; c.lost > 0 && c.kept <= c.all/2 {
			a.Final = append(a.Final, fmt.Sprintf("the majority of Ceph's monitors in %s, according to %s: %d of %d would remain; "+
				"Ceph stays down until you restore its monitors by hand", namespace, a.inv.Source, c.kept, c.all))
		}
	}
}

// locate returns where a monitor keeps its database, unless that is a network volume.
func (inv Inventory) locate(monitor Monitor) (at Location, onNode bool) {
	if monitor.Claim == "" {
		return monitor.Location, true
	}
	for _, volume := range inv.Local {
		if volume.Name == monitor.Claim {
			return volume.Location, true
		}
	}
	return Location{}, false
}

// hasDiskOf is false for a replica whose disk was wiped earlier; see [DiskStatus.Holds].
func (inv Inventory) hasDiskOf(replica Replica) bool {
	return replica.DiskID == "" || slices.ContainsFunc(inv.Disks, func(disk Disk) bool { return disk.UUID == replica.DiskID })
}

func (inv Inventory) hasData() bool {
	return len(inv.Local)+len(inv.Replicas)+len(inv.Shards)+len(inv.Disks)+len(inv.Monitors) > 0
}

func (inv Inventory) volumeName(volume string) string { return cmp.Or(inv.Claims[volume], volume) }

// group is one kind of data, with the locations of each name.
type group struct {
	title string
	items map[string][]Location
}

func (inv Inventory) groups() []group {
	local, replicas, monitors := map[string][]Location{}, map[string][]Location{}, map[string][]Location{}
	for _, volume := range inv.Local {
		local[volume.Name] = append(local[volume.Name], volume.Location)
	}
	for _, replica := range inv.Replicas {
		name := inv.volumeName(replica.Volume)
		replicas[name] = append(replicas[name], replica.Location)
	}
	for _, monitor := range inv.Monitors {
		if at, onNode := inv.locate(monitor); onNode {
			monitors[monitor.Namespace+"/"+monitor.Name] = []Location{at}
		}
	}
	return []group{{"the local volumes", local}, {"the Longhorn replicas of", replicas}, {"the Ceph monitors", monitors}}
}

// on returns the names that have a location for which the wipe gives that answer.
func (g group) on(w Wipe, erased fact.Fact) (names []string) {
	for name, locations := range g.items {
		if slices.ContainsFunc(locations, func(at Location) bool { return w.erases(at) == erased }) {
			names = append(names, name)
		}
	}
	return names
}

func list(names []string) string {
	slices.Sort(names)
	return plural.List(names, 20)
}
