package runop

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/internal/text/bytesize"
	"ichor.maesh.dev/internal/text/printable"
	"ichor.maesh.dev/kube"
	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/problem/reason"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/ops"
	"ichor.maesh.dev/reconcile/engine/reclaim"
	"ichor.maesh.dev/reconcile/gate"
	"ichor.maesh.dev/reconcile/healthgate"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/render"
)

// ReclaimFacts are the live facts that a reclaim is drafted from.
type ReclaimFacts struct {
	// Seen is the machine, observed with talos.Target.Layouts.
	Seen talos.Observation
	// State is nil and Mark is empty if the state was not read.
	State *clusterstate.State
	Mark  string
	// RefusedDisk is the install disk, if the agent refuses it.
	RefusedDisk string
}

// ReclaimDraft is what a reclaim pins, and what the machine adds to its plan.
type ReclaimDraft struct {
	Reclaim                  *schema.Reclaim
	Lost, Warnings, Blockers []string

	target *Target
	facts  ReclaimFacts
}

// DraftReclaim selects what to erase from the target's machine. disks are the paths that the user named.
func DraftReclaim(target *Target, disks []string, facts ReclaimFacts) (*ReclaimDraft, error) {
	m, seen := target.Machine, facts.Seen
	name := m.Metadata.Name
	switch {
	case seen.Mode == talos.ModeUnknown || seen.UUID == "":
		return nil, usage("run this on a host that reaches the machine on port 50000; a configured machine also needs --age-identity",
			"cannot read the disks of %s: %s", name, cmp.Or(seen.Problem, "no response"))
	case m.Spec.UUID != "" && !strings.EqualFold(seen.UUID, m.Spec.UUID):
		return nil, usage("in "+m.Source.File+", "+reason.WrongMachineRemedy, "the machine at %s has UUID %s, but %s is declared with %s",
			m.Spec.Endpoint, seen.UUID, name, m.Spec.UUID)
	case seen.Disks == nil:
		return nil, usage("try again", "cannot read the disks of %s: %s", name, cmp.Or(seen.Problem, "no response"))
	}
	removed := len(disks) == 0 // Without the state, the agent checks that.
	if facts.State != nil {
		removed = facts.State.Machines[name] != nil && facts.State.Machines[name].Removed
	}
	d := &ReclaimDraft{Reclaim: &schema.Reclaim{Mode: ops.ReclaimMode(seen.Mode, removed)}, target: target, facts: facts}
	if seen.Mode == talos.ModeMaintenance {
		d.Reclaim.Fingerprint = seen.Fingerprint
	}
	if err := d.pin(disks); err != nil {
		return nil, err
	}
	if _, err := reclaim.Resolve(*d.Reclaim, seen.Disks); err != nil {
		d.Blockers = append(d.Blockers, err.Error())
	}
	if owner := render.StateAnnotationOf(seen.Active); owner != "" && facts.Mark != "" && owner != facts.Mark {
		d.Blockers = append(d.Blockers, fmt.Sprintf("%s is managed by another Ichor instance (state ID %s); reclaim it there", name, owner))
	}
	return d, nil
}

// pin selects the disks and lists what is lost and kept.
func (d *ReclaimDraft) pin(paths []string) error {
	name, mode, disks := d.target.Machine.Metadata.Name, d.Reclaim.Mode, d.facts.Seen.Disks
	if mode == schema.ReclaimRemoved && len(paths) > 0 {
		return usage(fmt.Sprintf("first run '%s'; name the disks once it is in maintenance mode", reclaim.Command(d.target.Cluster.Name(), name)),
			"%s was removed and still runs with its old config", name)
	}
	is := func(disk talos.Disk, path string) bool {
		return disk.Path == path || slices.Contains(disk.Symlinks, path)
	}
	for _, path := range paths {
		if !slices.ContainsFunc(disks, func(disk talos.Disk) bool { return is(disk, path) }) {
			return usage(d.chooseDisk(), "%s has no disk %s", name, printable.Text(path))
		}
	}
	for _, disk := range disks {
		named := slices.ContainsFunc(paths, func(path string) bool { return is(disk, path) })
		foreign := len(paths) == 0 && disk.Path == d.facts.RefusedDisk && d.facts.Seen.Preinstalled == fact.No
		pin := reclaim.Pin(mode, disk, named || foreign)
		switch {
		case len(pin.Erase) == 0 && named:
			return usage(d.chooseDisk(), "Talos finds no data to erase on %s of %s", disk.Path, name)
		case len(pin.Erase) > 0:
			d.Reclaim.Disks = append(d.Reclaim.Disks, pin)
		}
		d.list(disk, pin)
	}
	if len(d.Reclaim.Disks) > 0 || mode == schema.ReclaimRemoved {
		return nil
	}
	if mode == schema.ReclaimRunning {
		return usage(d.chooseDisk(), "%s is running, so only unused data disks that you name can be wiped", name)
	}
	return usage(d.chooseDisk(), "%s has no data of an earlier installation", name)
}

// list adds a disk's contents to the plan.
func (d *ReclaimDraft) list(disk talos.Disk, pin schema.ReclaimDisk) {
	var lost, kept []talos.BlockDevice
	for _, c := range reclaim.Contents(disk) {
		if slices.Contains(pin.Erase, c.Signature()) {
			lost = append(lost, c.BlockDevice)
		} else if c.Partition || c.Format != "gpt" {
			kept = append(kept, c.BlockDevice)
		}
	}
	if len(lost) > 0 {
		d.Lost = append(d.Lost, fmt.Sprintf("%s (%s): %s", disk.Path, pin, describeDevices(lost)))
	}
	if len(kept) > 0 && d.Reclaim.Mode != schema.ReclaimRunning && !disk.ReadOnly && !disk.CDROM {
		d.Warnings = append(d.Warnings, fmt.Sprintf("kept on %s: %s", disk.Path, describeDevices(kept)))
	}
}

func describeDevices(devices []talos.BlockDevice) string {
	each := make([]string, len(devices))
	for n, device := range devices {
		each[n] = strings.Join(strings.Fields(fmt.Sprint(device.Name, " ", device.Label, " ", device.Format, " ", bytesize.Text(device.Size))), " ")
	}
	return strings.Join(each, ", ")
}

// chooseDisk is the hint that lists the machine's disks.
func (d *ReclaimDraft) chooseDisk() string {
	var each []string
	for _, disk := range d.facts.Seen.Disks {
		if disk.ReadOnly || disk.CDROM || disk.Layout == nil {
			continue
		}
		holds := cmp.Or(strings.Join(disk.Contents, ", "), "empty")
		if disk.Layout.System {
			holds = "the system disk"
		} else if by := disk.Layout.Whole.UsedBy; by != "" {
			holds = "in use by " + by
		}
		each = append(each, fmt.Sprintf("%s (%s; %s)", disk.Path, bytesize.Text(disk.Size), holds))
	}
	return "name a disk with --disk; it has " + cmp.Or(strings.Join(each, ", "), "none that is writable")
}

// CheckOSDs blocks the draft if the machine's Node has Ceph OSDs. It calls open only if the agent
// would check for them too.
func (d *ReclaimDraft) CheckOSDs(ctx context.Context, open func(servers []string) (gate.Kubernetes, error)) {
	state, name := d.facts.State, d.target.Machine.Metadata.Name
	if !reclaim.MayHoldOSD(*d.Reclaim, d.facts.Seen.Disks) || state != nil && state.Bootstrap == nil {
		return
	}
	osds, problem := d.osds(ctx, open)
	if problem != "" {
		d.Warnings = append(d.Warnings, fmt.Sprintf("cannot check %s for Ceph OSDs from this host (%s); the agent checks before it wipes", name, problem))
	} else if why := display.Text(reclaim.OSDRefusal(name, osds)); why != "" {
		d.Blockers = append(d.Blockers, why)
	}
}

func (d *ReclaimDraft) osds(ctx context.Context, open func([]string) (gate.Kubernetes, error)) (osds []string, problem string) {
	name := d.target.Machine.Metadata.Name
	client, err := open(core.KubernetesServers(d.target.Cluster))
	if err != nil {
		return nil, err.Error()
	}
	nodes, err := client.Nodes(ctx)
	if err != nil {
		return nil, err.Error()
	}
	in := &core.Input{Cluster: d.target.Cluster, State: cmp.Or(d.facts.State, &clusterstate.State{}), Seen: map[string]core.Seen{name: {Observation: d.facts.Seen}}}
	var matched core.KubernetesView
	core.MatchNodes(&matched, in, nodes)
	node, known := matched.Nodes[name]
	if !known {
		node = kube.Node{Name: in.Hostname(name)}
	}
	view := healthgate.Observe(ctx, gate.AdaptKubernetes(client), healthgate.Request{AllOSDs: true})
	return view.FixedOSDsOn(node), view.OSDProblem
}
