package submit

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/kube/storage"
	"ichor.maesh.dev/kube/storage/live"
	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/gate"
	"ichor.maesh.dev/reconcile/plan"
	"ichor.maesh.dev/reconcile/report/opplan"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos"
)

// inventoryTimeout bounds the reading of a cluster's volumes, once a machine is known to respond.
const inventoryTimeout = 20 * time.Second

// wipeFacts is what an operation may wipe, and where the cluster keeps its data.
type wipeFacts struct {
	inventory storage.Inventory
	// restored is the inventory of a restore's snapshot, and current that of the cluster. Either may be unknown.
	restored, current storage.Inventory
	// possible has every machine that the signature allows to be wiped, and those that are gone.
	possible []storage.Wipe
}

// prepareRestoreWipes prefers the cluster to the snapshot, because volumes may have moved since.
func (p *preparer) prepareRestoreWipes(ctx context.Context) {
	serves := false
	for _, m := range p.target.Cluster.Machines {
		name := m.Metadata.Name
		if m.Spec.Role != schema.RoleControlPlane || !m.Spec.Approved || p.record(name).Removed {
			continue
		}
		seen := p.known.Seen[name].Observation
		serves = serves || seen.APIServer.Ready == fact.Yes || seen.APIServer.Blocked
		wipe := p.withHostname(live.EtcdWipe(name, seen))
		if slices.Contains(p.request.Restore.Without, name) {
			wipe.Extent = storage.Gone
		}
		p.wipes.possible = append(p.wipes.possible, wipe)
	}
	if p.known.Opened == nil {
		p.wipes.inventory = storage.Unread("the cluster was not read, nor the snapshot: %s", p.known.NotOpened)
	}
	p.wipes.restored = p.wipes.inventory
	if !serves || p.OpenKubernetes == nil {
		return
	}
	p.wipes.current = p.readInventory(ctx, inventoryTimeout)
	if p.wipes.current.Known() {
		p.wipes.inventory = p.wipes.current
	}
}

// prepareNodeWipe observes the machine of a rejoin or a removal, and the cluster's volumes.
// It returns the observation, which may be empty.
func (p *preparer) prepareNodeWipe(ctx context.Context) (seen talos.Observation) {
	name := p.request.Target
	switch {
	case p.OpenKubernetes == nil:
		p.wipes.inventory = storage.Unread("the cluster was not contacted")
	case p.state == nil || len(p.IdentityFiles) == 0:
		p.wipes.inventory = storage.Unread("reading the cluster needs --state and --age-identity")
	case p.state.Bootstrap == nil:
		return seen // No pod has run yet.
	default:
		seen = p.observeMachine(ctx, name)
		timeout := inventoryTimeout
		if seen.Mode == talos.ModeUnknown {
			timeout = budgetTimeout // This host may have no route to the cluster.
		}
		p.wipes.inventory = p.readInventory(ctx, timeout)
	}
	wipe := live.RemovalWipe(name, seen)
	if p.request.Action == schema.ActionEtcdRejoin {
		wipe = live.EtcdWipe(name, seen)
	} else if p.request.EraseSystemDisk {
		wipe.Extent = storage.SystemDisk
	}
	wipe.Evicts = p.waitsForLonghorn(seen) && !p.request.SkipGates
	p.wipes.possible = []storage.Wipe{p.withHostname(wipe)}
	return seen
}

// waitsForLonghorn reports whether the agent will have Longhorn move replicas off a machine. It
// removes one that is down without that.
func (p *preparer) waitsForLonghorn(seen talos.Observation) bool {
	cluster := p.target.Cluster.Object
	if declared := cluster.Spec.Rollout.Storage; declared != nil && declared.Longhorn != nil {
		return true
	}
	_, ungated := cluster.Metadata.Annotations[schema.AnnotationUngatedStorage]
	return !ungated && seen.Mode == talos.ModeConfigured && len(p.wipes.inventory.Disks) > 0
}

// observeMachine returns an empty observation if the machine cannot be reached, or is another one.
func (p *preparer) observeMachine(ctx context.Context, name string) talos.Observation {
	bundle, _, err := p.openSecrets()
	if err != nil {
		return talos.Observation{}
	}
	client := talos.NewClient(bundle, talos.ClientOptions{Clock: p.Clock, Scrubber: p.Scrubber, ReadOnly: true})
	defer func() { _ = client.Close() }()
	ctx, cancel := context.WithTimeout(ctx, budgetTimeout)
	defer cancel()
	targets := slices.DeleteFunc(core.Targets(p.target.Cluster, p.state), func(t talos.Target) bool { return t.Name != name })
	for n := range targets {
		targets[n].Layouts = p.request.EraseSystemDisk
	}
	seen := reconcile.Observe(ctx, gate.NewNodes(client), targets, core.DefaultTiming())[name]
	if !talos.SameUUID(p.record(name).UUID, seen.UUID) {
		return talos.Observation{}
	}
	return seen
}

func (p *preparer) readInventory(ctx context.Context, timeout time.Duration) storage.Inventory {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return plan.StorageInventory(ctx, p.kubernetes, p.target.Cluster)
}

func (p *preparer) record(name string) *clusterstate.MachineState {
	if p.state == nil || p.state.Machines[name] == nil {
		return &clusterstate.MachineState{}
	}
	return p.state.Machines[name]
}

// withHostname takes the hostname of a machine that did not report it from the state, or else from Git.
func (p *preparer) withHostname(wipe storage.Wipe) storage.Wipe {
	wipe.Hostname = cmp.Or(wipe.Hostname, p.record(wipe.Machine).Hostname)
	if m := p.target.Cluster.Machine(wipe.Machine); m != nil {
		wipe.Hostname = cmp.Or(wipe.Hostname, m.Spec.Hostname, wipe.Machine)
	}
	return wipe
}

// needsAcceptance reports whether a restore may erase data besides etcd's that its signer must give up.
func (w wipeFacts) needsAcceptance(schedulable bool) bool {
	erasesPodData := slices.ContainsFunc(w.possible, func(wipe storage.Wipe) bool { return wipe.Extent != storage.EtcdOnly })
	return schedulable && erasesPodData || w.worst().NeedsAcceptance()
}

// worst returns the loss of a restore that wipes all that it may.
func (w wipeFacts) worst() storage.Loss {
	return storage.Destroyed(w.inventory, w.possible).WithRollback(w.restored, w.current)
}

// describeNode adds the loss of a rejoin or a removal to its plan. Typing the machine's name accepts it.
func (w wipeFacts) describeNode(plan *opplan.OperationPlan, returns bool) {
	loss := storage.Destroyed(w.inventory, w.possible)
	plan.Destroys = loss.Final
	plan.Lost = slices.Concat(plan.Lost, loss.Erased, loss.Unknown)
	if len(w.inventory.Disks) > 0 && slices.ContainsFunc(w.possible, func(wipe storage.Wipe) bool { return wipe.Evicts }) {
		plan.Warnings = append(plan.Warnings, "the wipe waits until Longhorn has moved the replicas that it needs, which takes a node with free space")
	}
	if returns {
		plan.Warnings = append(plan.Warnings, loss.Repairs...)
	}
}

// describeRestore adds the loss of a restore to its plan. The acceptance depends on all control
// planes, because the agent wipes all if etcd is unhealthy by the time that it starts.
func (w wipeFacts) describeRestore(plan *opplan.OperationPlan, accepted bool) {
	expected := w
	if len(plan.Wipes) > 0 {
		expected.possible = slices.DeleteFunc(slices.Clone(w.possible), func(wipe storage.Wipe) bool {
			return wipe.Extent != storage.Gone && !slices.Contains(plan.Wipes, wipe.Machine)
		})
	}
	expected.describeNode(plan, true)
	worst := w.worst()
	plan.Lost = append(plan.Lost, worst.Forgotten...)
	plan.Warnings = append(plan.Warnings, worst.Warnings...)
	const ifAll = "if etcd is unhealthy when the restore starts, so that all control planes are wiped: %s"
	for _, line := range worst.Final {
		if !slices.Contains(plan.Destroys, line) {
			plan.Destroys = append(plan.Destroys, fmt.Sprintf(ifAll, line))
		}
	}
	for _, line := range worst.Unknown {
		if !slices.Contains(plan.Lost, line) {
			plan.Lost = append(plan.Lost, fmt.Sprintf(ifAll, line))
		}
	}
	if worst.NeedsAcceptance() && !accepted && !plan.AsksLocalDataLoss {
		plan.Blockers = append(plan.Blockers, worst.Refusal()+"; accept this with --local-data-loss accepted")
	}
}
