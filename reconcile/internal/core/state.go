package core

import (
	"errors"
	"maps"
	"reflect"
	"slices"
	"time"

	"ichor.maesh.dev/statefile"
)

// CloneState returns a deep copy of a state. Only the audit head, which belongs to package
// statefile, is shared.
func CloneState(s *statefile.State) *statefile.State {
	c := *s
	c.Cluster.CAs, c.Authorities = maps.Clone(s.Cluster.CAs), maps.Clone(s.Authorities)
	if c.Machines = cloneMap(s.Machines, cloneMachine); c.Machines == nil {
		c.Machines = map[string]*statefile.MachineState{}
	}
	c.Joins = cloneMap(s.Joins, clonePointer)
	c.Backups = cloneMap(s.Backups, cloneBackup)
	c.Bootstrap = clonePointer(s.Bootstrap)
	c.Manifests = clonePointer(s.Manifests)
	c.InitialManifests, c.KubeProxy = clonePointer(s.InitialManifests), clonePointer(s.KubeProxy)
	c.LastRestore, c.UnlistedRefusals = clonePointer(s.LastRestore), clonePointer(s.UnlistedRefusals)
	c.Lock, c.Proved = clonePointer(s.Lock), maps.Clone(s.Proved)
	flights := s.AllFlights()
	for n := range flights {
		flights[n] = cloneFlight(flights[n])
	}
	own := flights[0]
	c.Intent, c.Rollout, c.Rollback, c.Flights = own.Intent, own.Rollout, own.Rollback, append([]statefile.Flight(nil), flights[1:]...)
	if c.Upgrade = clonePointer(s.Upgrade); c.Upgrade != nil {
		c.Upgrade.Node, c.Upgrade.Component = own.Node, own.Component
	}
	if c.Rotation = clonePointer(s.Rotation); c.Rotation != nil {
		c.Rotation.Proved = slices.Clone(s.Rotation.Proved)
	}
	if c.Defragmentation = clonePointer(s.Defragmentation); c.Defragmentation != nil {
		c.Defragmentation.Sent = slices.Clone(s.Defragmentation.Sent)
	}
	if c.Soaks = clonePointer(s.Soaks); c.Soaks != nil {
		c.Soaks.Talos.Millis, c.Soaks.Kubernetes.Millis = maps.Clone(s.Soaks.Talos.Millis), maps.Clone(s.Soaks.Kubernetes.Millis)
	}
	c.Cordons, c.Changed, c.Handover = slices.Clone(s.Cordons), slices.Clone(s.Changed), clonePointer(s.Handover)
	c.GateWaits, c.Evictions = cloneGateWaits(s.GateWaits), slices.Clone(s.Evictions)
	c.Operations, c.Workloads = cloneOperations(s.Operations), cloneWorkloads(s.Workloads)
	c.Trial = cloneTrial(s.Trial)
	c.Revision.NotYet = slices.Clone(s.Revision.NotYet)
	if c.Revision.Refused = clonePointer(s.Revision.Refused); c.Revision.Refused != nil {
		c.Revision.Refused.Findings = slices.Clone(s.Revision.Refused.Findings)
	}
	return &c
}

func cloneFlight(f statefile.Flight) statefile.Flight {
	if f.Intent = clonePointer(f.Intent); f.Intent != nil {
		f.Intent.Facts = maps.Clone(f.Intent.Facts)
	}
	if f.Rollout = clonePointer(f.Rollout); f.Rollout != nil {
		f.Rollout.Evacuation = clonePointer(f.Rollout.Evacuation)
	}
	if f.Node = clonePointer(f.Node); f.Node != nil {
		f.Node.Evacuation = clonePointer(f.Node.Evacuation)
	}
	f.Rollback, f.Component = clonePointer(f.Rollback), clonePointer(f.Component)
	return f
}

func cloneMachine(m *statefile.MachineState) *statefile.MachineState {
	c := *m
	c.Conditions, c.FailedVolumes, c.Deferred = slices.Clone(m.Conditions), slices.Clone(m.FailedVolumes), slices.Clone(m.Deferred)
	c.Unhealthy, c.Upgrade, c.DefaultEntry = clonePointer(m.Unhealthy), clonePointer(m.Upgrade), clonePointer(m.DefaultEntry)
	c.HeldImages, c.Unproved = maps.Clone(m.HeldImages), clonePointer(m.Unproved)
	c.Keys = clonePointer(m.Keys)
	if c.Kernel = clonePointer(m.Kernel); c.Kernel != nil {
		c.Kernel.Failed, c.Kernel.Loaded = slices.Clone(m.Kernel.Failed), slices.Clone(m.Kernel.Loaded)
	}
	if c.Node = clonePointer(m.Node); c.Node != nil {
		c.Node.Owned = slices.Clone(m.Node.Owned)
	}
	return &c
}

func cloneBackup(b *statefile.BackupState) *statefile.BackupState {
	c := *b
	c.Request, c.Snapshots = clonePointer(b.Request), slices.Clone(b.Snapshots)
	if c.Attempt = clonePointer(b.Attempt); c.Attempt != nil {
		c.Attempt.Snapshot = clonePointer(b.Attempt.Snapshot)
	}
	if c.Drill = clonePointer(b.Drill); c.Drill != nil {
		c.Drill.Resources = maps.Clone(b.Drill.Resources)
	}
	return &c
}

func cloneMap[T any](m map[string]T, clone func(T) T) map[string]T {
	c := maps.Clone(m)
	for key, value := range m {
		c[key] = clone(value)
	}
	return c
}

func clonePointer[T any](p *T) *T {
	if p == nil {
		return nil
	}
	copied := *p
	return &copied
}

// ErrStale means that the state has changed since the decision.
var ErrStale = errors.New("the state changed after the decision was made; retrying")

// MachineKey returns the State.Joins key for repairing a machine that is not an etcd member.
func MachineKey(name string) string { return "machine/" + name }

// Idle reports whether a plan changes nothing.
func Idle(p Plan, state *statefile.State) bool {
	return len(p.Actions) == 0 && len(p.Jobs) == 0 && len(p.Begin) == 0 && len(p.Backups) == 0 && p.Restore == nil && p.Resolved == nil && !p.Busy && SameState(state, p.Next)
}

// SameState reports whether two states are equal for a decision. It ignores fields that every write
// updates, and backup records, which are maintained outside of passes.
func SameState(a, b *statefile.State) bool {
	left, right := *a, *b
	for _, s := range []*statefile.State{&left, &right} {
		s.Audit, s.Latest, s.Writer.Since = statefile.AuditHead{}, time.Time{}, time.Time{}
		s.Backups = nil
		if len(s.Machines) == 0 {
			s.Machines = nil
		}
	}
	return reflect.DeepEqual(left, right)
}
