package reconcile

import (
	"io"
	"net/netip"
	"time"

	"ichor.maesh.dev/problem/notice"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/decide"
	"ichor.maesh.dev/reconcile/engine/converge"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/ops"
	"ichor.maesh.dev/reconcile/forecast"
	"ichor.maesh.dev/reconcile/gate"
	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/validate"
)

// This file exports the released names of the internal packages.

// The input and the result of a decision.
type (
	Action         = core.Action
	ActionKind     = core.ActionKind
	BackupOrder    = core.BackupOrder
	Beginning      = core.Beginning
	Cluster        = core.Cluster
	ConfigView     = core.ConfigView
	KubernetesView = core.KubernetesView
	Listing        = core.Listing
	Operations     = core.Operations
	Plan           = core.Plan
	ResolvedIntent = core.ResolvedIntent
	RestoreOrder   = core.RestoreOrder
	RestoreView    = core.RestoreView
	Seen           = core.Seen
	Submitted      = core.Submitted
	Timing         = core.Timing
)

// QueuedOperation is a signed operation that the state may not have yet.
type QueuedOperation = status.QueuedOperation

// The plan that is shown before an operation is signed.
type (
	OperationPlan = ops.OperationPlan
	RestoreKnown  = ops.RestoreKnown
)

// The result of [Foretell].
type (
	Event    = forecast.Event
	Forecast = forecast.Forecast
	Step     = forecast.Step
)

// The gate and the adapters that it calls.
type (
	Gate       = gate.Gate
	Kubernetes = gate.Kubernetes
	Lease      = gate.Lease
	Nodes      = gate.Nodes
	Session    = gate.Session
	StateStore = gate.StateStore
)

// The status, as `ichor status -o json` prints it.
type (
	BackupRequestStatus = status.BackupRequestStatus
	BackupStatus        = status.BackupStatus
	ClusterStatus       = status.ClusterStatus
	CAStatus            = status.CAStatus
	CheckoutStatus      = status.CheckoutStatus
	Freshness           = status.Freshness
	Health              = status.Health
	Sync                = status.Sync
	IntentStatus        = status.IntentStatus
	LeaseStatus         = status.LeaseStatus
	MachineStatus       = status.MachineStatus
	MessageGroup        = status.MessageGroup
	OperationStatus     = status.OperationStatus
	OperationStepStatus = status.OperationStepStatus
	Problem             = status.Problem
	ProblemKind         = status.ProblemKind
	RefusedRevision     = status.RefusedRevision
	RevisionStatus      = status.RevisionStatus
	RolloutStatus       = status.RolloutStatus
	RotationStatus      = status.RotationStatus
	ShardCache          = status.ShardCache
	SnapshotStatus      = status.SnapshotStatus
	Status              = status.Status
	StatusReader        = status.StatusReader
	UpgradeStatus       = status.UpgradeStatus
	Verdict             = status.Verdict
	VerdictStatus       = status.VerdictStatus
)

// Notification is a message for people about a cluster or the agent.
type Notification = notice.Message

// Input is everything that a decision depends on. It is not an alias, so that its methods stay
// internal.
type Input core.Input

// The kinds of action.
const (
	ActBootstrap      = core.ActBootstrap
	ActConfirm        = core.ActConfirm
	ActCordon         = core.ActCordon
	ActDefragment     = core.ActDefragment
	ActDeleteNode     = core.ActDeleteNode
	ActEvict          = core.ActEvict
	ActFirstConfig    = core.ActFirstConfig
	ActForfeit        = core.ActForfeit
	ActReboot         = core.ActReboot
	ActRemoveMember   = core.ActRemoveMember
	ActReset          = core.ActReset
	ActResetMachine   = core.ActResetMachine
	ActRestartService = core.ActRestartService
	ActShutdown       = core.ActShutdown
	ActStage          = core.ActStage
	ActTry            = core.ActTry
	ActUncordon       = core.ActUncordon
	ActUpdateNode     = core.ActUpdateNode
)

// EventJoin is a control plane joining etcd.
const EventJoin = forecast.EventJoin

// DefaultMaxAge is how long a status stays valid without confirmation by an agent.
const DefaultMaxAge = status.DefaultMaxAge

// ParallelReads is how many clusters a command reads at once.
const ParallelReads = status.ParallelReads

// Trusted reports whether a machine in maintenance mode has its declared fingerprint or is in a
// trusted network.
func Trusted(m *schema.TalosMachine, fingerprint string, networks []netip.Prefix) bool {
	return converge.Trusted(m, fingerprint, networks)
}

// DefaultTiming returns the timeouts and intervals that agents use.
func DefaultTiming() Timing { return core.DefaultTiming() }

// Targets returns the machines to observe.
func Targets(c Cluster, s *statefile.State) []talos.Target { return core.Targets(c, s) }

// Decide returns the next state and the next actions for one cluster. It is a pure function.
func Decide(in Input) Plan { return decide.Decide(core.Input(in)) }

// Approve records in s when the machines of c were first approved.
func Approve(s *statefile.State, c Cluster, at time.Time) { forecast.Approve(s, c, at) }

// ClusterOf returns the documents of one cluster in a fleet.
func ClusterOf(fleet *schema.Fleet, name string, commit string) Cluster {
	return forecast.ClusterOf(fleet, name, commit)
}

// Foretell repeats Decide on modelled machines, on which every call succeeds, until nothing is left
// to do.
func Foretell(in Input) Forecast { return forecast.Foretell(core.Input(in)) }

// LeftAlone returns findings for the documents that the agent does not act on.
func LeftAlone(fleet *schema.Fleet) []validate.Finding { return forecast.LeftAlone(fleet) }

// Members returns the machines that are etcd members, and the numbers that decide quorum.
func Members(in Input) (machines []string, voters int, healthy int, need int) {
	return forecast.Members(core.Input(in))
}

// Settled returns the input that an agent would have once the cluster matches Git.
func Settled(in Input, configs map[string]ConfigView) Input {
	return Input(forecast.Settled(core.Input(in), configs))
}

// StoppedBy returns the clusters that the findings block.
func StoppedBy(findings []validate.Finding) validate.Stopped { return forecast.StoppedBy(findings) }

// Waiting returns the observation of a machine that waits in maintenance mode.
func Waiting(m *schema.TalosMachine, config ConfigView) Seen { return forecast.Waiting(m, config) }

// DescribeOperation returns the steps, warnings and blockers of an operation. The state may be nil.
func DescribeOperation(cluster Cluster, state *statefile.State, op *schema.TalosOperation, objections ...string) OperationPlan {
	return ops.DescribeOperation(cluster, state, op, objections...)
}

// DescribeRestore is [DescribeOperation] with what is known about the snapshot and the control
// planes.
func DescribeRestore(cluster Cluster, state *statefile.State, op *schema.TalosOperation, known RestoreKnown, objections ...string) OperationPlan {
	return ops.DescribeRestore(cluster, state, op, known, objections...)
}

// SeenForRestore converts observations for [RestoreKnown].
func SeenForRestore(observed map[string]talos.Observation) map[string]Seen {
	return ops.SeenForRestore(observed)
}

// FreshnessOf reports whether an agent still keeps the state current.
func FreshnessOf(s *statefile.State, h statefile.Heartbeat, now time.Time) *Freshness {
	return status.FreshnessOf(s, h, now)
}

// StatusOf returns the status of a cluster. The lease may be nil.
func StatusOf(s *statefile.State, lease *statefile.LeaseStatus) ClusterStatus {
	return status.StatusOf(s, lease)
}

// WriteJSON writes a status, or a part of one, as JSON.
func WriteJSON(w io.Writer, part any) error { return status.WriteJSON(w, part) }

// Untrusted returns why a machine in maintenance mode must not get a config where it responded, or "".
func Untrusted(m *schema.TalosMachine, seen talos.Observation, networks []netip.Prefix) string {
	return converge.Untrusted(m, seen, networks).Text(remedy.Renderer{Cluster: m.Spec.ClusterRef.Name})
}

// GoalTalos is the goal of a Talos upgrade in MachineStatus.Work.
const GoalTalos = status.GoalTalos

// The verdicts of a cluster.
const (
	VerdictOK      = status.VerdictOK
	VerdictPending = status.VerdictPending
	VerdictFault   = status.VerdictFault
)

// Unreadable returns the status of a cluster whose state has never been read.
func Unreadable(name string, err error) ClusterStatus { return status.Unreadable(name, err) }

// WithDeclared adds the clusters of a checkout that have no status. ids has their IDs by name.
func WithDeclared(clusters []ClusterStatus, ids map[string]string) []ClusterStatus {
	return status.WithDeclared(clusters, ids)
}
