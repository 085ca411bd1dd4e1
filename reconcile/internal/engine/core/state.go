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
	c.Cluster.CAs = maps.Clone(s.Cluster.CAs)
	c.Authorities = maps.Clone(s.Authorities)
	c.Machines = cloneMap(s.Machines, cloneMachine)
	if c.Machines == nil {
		c.Machines = map[string]*statefile.MachineState{}
	}
	c.Joins = cloneMap(s.Joins, clonePointer)
	c.Backups = cloneMap(s.Backups, cloneBackup)
	c.Bootstrap = clonePointer(s.Bootstrap)
	c.Manifests = clonePointer(s.Manifests)
	c.Freeze = clonePointer(s.Freeze)
	if c.SharedWait = clonePointer(s.SharedWait); c.SharedWait != nil {
		c.SharedWait.Files = slices.Clone(s.SharedWait.Files)
	}
	if c.Succeeded = clonePointer(s.Succeeded); c.Succeeded != nil {
		c.Succeeded.Digests = cloneMap(s.Succeeded.Digests, slices.Clone[[]string])
	}
	c.InitialManifests = clonePointer(s.InitialManifests)
	c.KubeProxy = clonePointer(s.KubeProxy)
	c.LastRestore = clonePointer(s.LastRestore)
	c.UnlistedRefusals = clonePointer(s.UnlistedRefusals)
	c.Lock = clonePointer(s.Lock)
	c.Proved = maps.Clone(s.Proved)
	flights := s.AllFlights()
	for n := range flights {
		flights[n] = cloneFlight(flights[n])
	}
	own := flights[0]
	c.Intent = own.Intent
	c.Rollout = own.Rollout
	c.Rollback = own.Rollback
	c.Flights = append([]statefile.Flight(nil), flights[1:]...)
	c.Upgrade = clonePointer(s.Upgrade)
	if c.Upgrade != nil {
		c.Upgrade.Node = own.Node
		c.Upgrade.Component = own.Component
	}
	c.Rotation = clonePointer(s.Rotation)
	if c.Rotation != nil {
		c.Rotation.Proved = slices.Clone(s.Rotation.Proved)
	}
	c.Defragmentation = clonePointer(s.Defragmentation)
	if c.Defragmentation != nil {
		c.Defragmentation.Sent = slices.Clone(s.Defragmentation.Sent)
	}
	c.Soaks = clonePointer(s.Soaks)
	if c.Soaks != nil {
		c.Soaks.Talos.Millis = maps.Clone(s.Soaks.Talos.Millis)
		c.Soaks.Kubernetes.Millis = maps.Clone(s.Soaks.Kubernetes.Millis)
	}
	c.Cordons = slices.Clone(s.Cordons)
	c.Changed = slices.Clone(s.Changed)
	c.Handover = clonePointer(s.Handover)
	c.GateWaits = cloneGateWaits(s.GateWaits)
	c.Evictions = slices.Clone(s.Evictions)
	c.Operations = cloneOperations(s.Operations)
	c.Workloads = cloneWorkloads(s.Workloads)
	c.Trial = cloneTrial(s.Trial)
	c.Revision.NotYet = slices.Clone(s.Revision.NotYet)
	c.Revision.Refused = clonePointer(s.Revision.Refused)
	if c.Revision.Refused != nil {
		c.Revision.Refused.Findings = slices.Clone(s.Revision.Refused.Findings)
		c.Revision.Refused.Origins = slices.Clone(s.Revision.Refused.Origins)
	}
	return &c
}

func cloneFlight(f statefile.Flight) statefile.Flight {
	f.Intent = clonePointer(f.Intent)
	if f.Intent != nil {
		f.Intent.Facts = maps.Clone(f.Intent.Facts)
	}
	f.Rollout = clonePointer(f.Rollout)
	if f.Rollout != nil {
		f.Rollout.Evacuation = clonePointer(f.Rollout.Evacuation)
	}
	f.Node = clonePointer(f.Node)
	if f.Node != nil {
		f.Node.Evacuation = clonePointer(f.Node.Evacuation)
	}
	f.Rollback = clonePointer(f.Rollback)
	f.Component = clonePointer(f.Component)
	return f
}

func cloneMachine(m *statefile.MachineState) *statefile.MachineState {
	c := *m
	c.Conditions = slices.Clone(m.Conditions)
	c.FailedVolumes = slices.Clone(m.FailedVolumes)
	c.Deferred = slices.Clone(m.Deferred)
	c.Unhealthy = clonePointer(m.Unhealthy)
	c.Upgrade = clonePointer(m.Upgrade)
	c.DefaultEntry = clonePointer(m.DefaultEntry)
	c.FailedEntry = clonePointer(m.FailedEntry)
	c.UntestedPaths = maps.Clone(m.UntestedPaths)
	c.HeldImages = maps.Clone(m.HeldImages)
	c.Unproved = clonePointer(m.Unproved)
	c.Keys = clonePointer(m.Keys)
	c.FailedDrain = clonePointer(m.FailedDrain)
	c.Kernel = clonePointer(m.Kernel)
	if c.Kernel != nil {
		c.Kernel.Failed = slices.Clone(m.Kernel.Failed)
		c.Kernel.Loaded = slices.Clone(m.Kernel.Loaded)
	}
	c.Node = clonePointer(m.Node)
	if c.Node != nil {
		c.Node.Owned = slices.Clone(m.Node.Owned)
	}
	return &c
}

func cloneBackup(b *statefile.BackupState) *statefile.BackupState {
	c := *b
	c.Request = clonePointer(b.Request)
	c.Snapshots = slices.Clone(b.Snapshots)
	c.Attempt = clonePointer(b.Attempt)
	if c.Attempt != nil {
		c.Attempt.Snapshot = clonePointer(b.Attempt.Snapshot)
	}
	c.Drill = clonePointer(b.Drill)
	if c.Drill != nil {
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
	calls := len(p.Actions) > 0 || slices.ContainsFunc(p.Jobs, func(job Action) bool { return !Polled(job) })
	orders := len(p.Begin) > 0 || len(p.Backups) > 0 || p.Restore != nil
	if calls || orders {
		return false
	}
	return p.Resolved == nil && !p.Busy && SameState(state, p.Next)
}

// SameState reports whether two states are equal for a decision. It ignores fields that every write
// updates, and backup records, which are maintained outside of passes.
func SameState(a, b *statefile.State) bool {
	left, right := *a, *b
	for _, s := range []*statefile.State{&left, &right} {
		s.Audit = statefile.AuditHead{}
		s.Latest = time.Time{}
		s.Writer.Since = time.Time{}
		s.Backups = nil
		if len(s.Machines) == 0 {
			s.Machines = nil
		}
	}
	return reflect.DeepEqual(left, right)
}
