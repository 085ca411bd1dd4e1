package clusterstate

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"ichor.maesh.dev/problem/diag"
)

// SchemaVersion is the version of the state's format that this program reads and writes.
const SchemaVersion = 2

// State is everything that the agent persists about one cluster. See docs/dev/formats.md for each
// field.
type State struct {
	SchemaVersion int             `json:"schemaVersion"`
	Cluster       ClusterIdentity `json:"cluster"`
	// Writer is the process allowed to act on the cluster. An agent that finds another writer
	// stops.
	Writer Writer `json:"writer"`
	// AgentOn is the machine that the writer runs on, or empty if it runs outside the cluster.
	AgentOn string `json:"agentOn,omitempty"`
	// Origin is "new" if every desired control plane was in maintenance mode and there was no
	// evidence of an earlier cluster, or "lost" if the cluster may have history that this state
	// lacks.
	Origin Origin `json:"origin,omitempty"`
	// Latest is the latest time recorded by any writer. Expiry checks never use an earlier time.
	Latest   time.Time                `json:"latest,omitzero"`
	Revision RevisionState            `json:"revision"`
	Ready    Readiness                `json:"ready"`
	Standing Standing                 `json:"standing,omitempty"`
	Machines map[string]*MachineState `json:"machines,omitempty"`
	// Bootstrap is written before the Bootstrap call and is never removed. Only a signed bootstrap replaces it.
	Bootstrap *BootstrapRecord `json:"bootstrap,omitempty"`
	// InitialNetworks identifies the pod network, service network and DNS domain that etcd starts with.
	// It is set from a change of those before etcd has data, until every machine has the ones in Git.
	InitialNetworks string `json:"initialNetworks,omitempty"`
	Lock            *Lock  `json:"lock,omitempty"`
	// Joins tracks the etcd members that have not finished joining, by hex member ID.
	Joins map[string]*JoinState `json:"joins,omitempty"`
	// Flights has all work in progress, by machine and in the order in which it began.
	Flights []Flight `json:"flights,omitempty"`
	// Proved counts the machines that have survived each change, with parallel workers or manual reboots.
	Proved map[string]int `json:"proved,omitempty"`
	// Cordons are left over from rollouts that ended before they could uncordon a node.
	Cordons []LeftCordon `json:"cordons,omitempty"`
	// GateWaits are the waits for health gates. Evictions are the Longhorn Nodes to restore.
	GateWaits []*GateWait       `json:"gateWaits,omitempty"`
	Evictions []ReplicaEviction `json:"evictions,omitempty"`
	// Trial is set while the effect of a change on the workloads is being checked.
	Trial *Trial `json:"trial,omitempty"`
	// FirstWorker ran the most workloads when the pending change began, and gets it before the other workers.
	FirstWorker string `json:"firstWorker,omitempty"`
	// Handover is set while the last working controller manager waits for a changed one.
	Handover *Handover `json:"handover,omitempty"`
	// Operations lists the signed operations in the order first seen. Finished ones are kept until
	// 30 days after they expire. RefusedMore counts the refusals that did not fit.
	Operations  []*OperationState `json:"operations,omitempty"`
	RefusedMore int               `json:"refusedMore,omitempty"`
	// UnlistedRefusals is set once a final refusal did not fit, until such operations have expired.
	UnlistedRefusals *UnlistedRefusals `json:"unlistedRefusals,omitempty"`
	// OperationsFrom is the first commit that was scanned for operation files. If Origin is "lost",
	// the files already in that commit are skipped.
	OperationsFrom string `json:"operationsFrom,omitempty"`
	// StateID is the [LocationHash] that the writer uses, for which commands sign their operations. It is
	// set once a machine has needed an adoption. A reader may reach the store at another address.
	StateID string `json:"stateID,omitempty"`
	// TakenOver is when this state last adopted a machine of another state, or gave a control plane its own ID.
	TakenOver time.Time `json:"takenOver,omitzero"`
	// LastRestore is the last etcd restore, whether by an agent or the CLI.
	LastRestore *RestoreRecord `json:"lastRestore,omitempty"`
	// RaisedRevision is the highest etcd revision that any restore was to start at. It is written
	// before the restore starts.
	RaisedRevision int64 `json:"raisedRevision,omitempty"`
	// Backups holds the state of each TalosEtcdBackup, by name.
	Backups map[string]*BackupState `json:"backups,omitempty"`
	Audit   AuditHead               `json:"audit"`
	// SingleAgent is set if the store lacks conditional writes and the agent runs with
	// --single-agent.
	SingleAgent bool `json:"singleAgent,omitempty"`
	// Upgrade is set from the commit that changes a version until every machine runs it.
	Upgrade *Upgrade `json:"upgrade,omitempty"`
	// Manifests is set while a sync is due, or has left objects alone.
	Manifests *ManifestSync `json:"manifests,omitempty"`
	// InitialManifests is set from just before the bootstrap until the objects exist.
	InitialManifests *InitialManifests `json:"initialManifests,omitempty"`
	// KubeProxy is set while kube-proxy is being removed.
	KubeProxy *KubeProxyRemoval `json:"kubeProxy,omitempty"`
	// Authorities lets commands show and check the CAs without the secrets bundle.
	Authorities Authorities `json:"authorities,omitempty"`
	// Rotation is set while a CA is rotated.
	Rotation *CARotation `json:"rotation,omitempty"`
	// Defragmentation is set while Git has a schedule for it.
	Defragmentation *Defragmentation `json:"defragmentation,omitempty"`
	// Observing is set while the applied commit has the cluster in observe mode.
	Observing bool `json:"observing,omitempty"`
	// Freeze is set while one of spec.rollout.freezes applies.
	Freeze *Freeze `json:"freeze,omitempty"`
	// Soaks is set while another cluster names this one in spec.rollout.after.
	Soaks *Soaks `json:"soaks,omitempty"`
	// Succeeded is set with Soaks, once a commit has succeeded.
	Succeeded *SucceededFiles `json:"succeeded,omitempty"`
	// SharedWait is set while no change starts, because of the cluster in spec.rollout.after.
	SharedWait *SharedWait `json:"sharedWait,omitempty"`
}

// Origin describes how a state was created.
type Origin string

// The origins of a state.
const (
	OriginNew  Origin = "new"
	OriginLost Origin = "lost"
)

// ClusterIdentity identifies the cluster that owns a state. A secrets bundle with a different
// fingerprint is rejected.
type ClusterIdentity struct {
	Name              string `json:"name"`
	ID                string `json:"id"`
	BundleFingerprint string `json:"bundleFingerprint"`
	// CAs are the SHA-256 fingerprints (hex) of the bundle's certificate authorities by name (os,
	// kubernetes, etcd, aggregator).
	CAs map[string]string `json:"cas,omitempty"`
}

// Writer identifies an agent process by a random ID generated at startup. Epoch counts the changes
// of writer.
type Writer struct {
	ID    string `json:"id"`
	Epoch uint64 `json:"epoch"`
	// Since is when this writer took over, by its own clock.
	Since time.Time `json:"since,omitzero"`
}

// RevisionState records the observed and applied revisions of the repository.
type RevisionState struct {
	Observed string `json:"observed,omitempty"`
	Applied  string `json:"applied,omitempty"`
	// Verified is the newest commit up to which all commits on the branch, from Applied on, have an
	// allowed signature. It is empty if signatures are not required.
	Verified string           `json:"verified,omitempty"`
	Refused  *RefusedRevision `json:"refused,omitempty"`
	// Problem is why the repository is currently unreadable, or empty.
	Problem diag.Message `json:"problem,omitzero"`
	// NotYet lists the documents that are ignored because they need an unimplemented feature.
	NotYet []string `json:"notYet,omitempty"`
}

// RefusedRevision records why the newest revision is not applied.
type RefusedRevision struct {
	Commit   string         `json:"commit"`
	Findings []diag.Message `json:"findings"`
	// Rewound is set if the commit is refused because the branch was force-pushed.
	Rewound bool `json:"rewound,omitempty"`
	// Origins are the commits that have brought the findings, the newest first. It is empty if they are not known.
	Origins []string `json:"origins,omitempty"`
}

// BootstrapRecord records the bootstrap of the cluster's etcd.
type BootstrapRecord struct {
	Machine string    `json:"machine"`
	UUID    string    `json:"uuid"`
	At      time.Time `json:"at"`
	// Done is when the target's etcd was observed with one member. It is zero until then.
	Done time.Time `json:"done,omitzero"`
	// Adopted reports whether etcd already existed when Ichor first observed the cluster.
	Adopted bool `json:"adopted,omitempty"`
	// Rebuild is set if the cluster had, or may have had, an earlier etcd.
	Rebuild bool `json:"rebuild,omitempty"`
	// Wait is set from a call that has ended without etcd data until Done.
	Wait BootstrapWait `json:"wait,omitzero"`
	// AwaitsKubernetes is set from the bootstrap until an API server has run.
	AwaitsKubernetes bool `json:"awaitsKubernetes,omitempty"`
	// FirstKubernetes is the version with which the first one answered, while other machines still lack it.
	FirstKubernetes string `json:"firstKubernetes,omitempty"`
	// LateWorkers is set if Git left that version before every worker had it, until each has been Ready.
	LateWorkers bool `json:"lateWorkers,omitempty"`
}

// BootstrapWait follows a machine whose etcd has not started after a bootstrap.
type BootstrapWait struct {
	// AcceptedIn is the last boot in which the machine accepted a bootstrap.
	AcceptedIn string `json:"acceptedIn,omitempty"`
	// Progress identifies how far the machine has come, and Since is when that last changed.
	Progress string    `json:"progress"`
	Since    time.Time `json:"since"`
	// Refusal is the error of the last call, and Failure that of the etcd service, since then.
	Refusal diag.Message `json:"refusal,omitzero"`
	Failure diag.Message `json:"failure,omitzero"`
}

// Lock is the cluster lock, which serializes disruptive actions.
type Lock struct {
	Holder string       `json:"holder"`
	Reason diag.Message `json:"reason"`
	Since  time.Time    `json:"since"`
}

// JoinState tracks a member that is joining etcd.
type JoinState struct {
	Machine   string    `json:"machine,omitempty"`
	FirstSeen time.Time `json:"firstSeen"`
	// Acts counts the repair actions taken.
	Acts int `json:"acts,omitempty"`
	// Step is empty unless a repair is in progress.
	Step JoinStep `json:"step,omitempty"`
	// BootID identifies the boot that was sent the last reset or reboot.
	BootID string    `json:"bootID,omitempty"`
	ActAt  time.Time `json:"actAt,omitzero"`
}

// JoinStep is the step of a member's repair.
type JoinStep string

// The steps.
const (
	JoinRemove  JoinStep = "remove"  // Its removal from etcd has started.
	JoinRemoved JoinStep = "removed" // It has left etcd. Any remaining data is wiped next.
	JoinReset   JoinStep = "reset"   // Its machine's EPHEMERAL was reset.
	JoinReboot  JoinStep = "reboot"  // Its machine had no data and a dead etcd service, and was rebooted.
)

// AuditHead is the end of the chain of audit events.
type AuditHead struct {
	// Sequence is the number of the last event, and Hash the SHA-256 (hex) of its content.
	Sequence uint64 `json:"sequence"`
	Hash     string `json:"hash,omitempty"`
	// Pending holds the latest events, which may not have their own objects yet.
	Pending []PendingEvent `json:"pending,omitempty"`
}

// PendingEvent is an event whose object may not exist yet. It is written to the state atomically
// with the change that it describes.
type PendingEvent struct {
	Nonce   string          `json:"nonce"`
	Content json.RawMessage `json:"content"`
}

// Time returns the later of now and s.Latest, so that setting the clock back cannot undo an expiry.
func (s *State) Time(now time.Time) time.Time {
	if s.Latest.After(now) {
		return s.Latest
	}
	return now
}

// Hole names an entry that is null, which no agent writes, and which whoever works with the state would stumble over; empty: there is none.
// A state may be looked at without its seal, so it may be anybody's.
func (s *State) Hole() string {
	if slices.Contains(s.Operations, nil) {
		return "an operation"
	}
	if slices.ContainsFunc(s.Flights, func(f Flight) bool {
		return f.Machine() == "" || s.Upgrade == nil && f.Upgrades()
	}) {
		return "a flight"
	}
	if t := s.Trial; t != nil {
		if hole := emptyIn("the changed machine", t.Machines); hole != "" {
			return hole
		}
	}
	if slices.Contains(s.GateWaits, nil) {
		return "a gate wait"
	}
	return cmp.Or(emptyIn("the machine", s.Machines), emptyIn("the backup", s.Backups), emptyIn("the member", s.Joins))
}

func emptyIn[T any](what string, entries map[string]*T) string {
	for name, entry := range entries {
		if entry == nil {
			return fmt.Sprintf("%s %.80q", what, name)
		}
	}
	return ""
}
