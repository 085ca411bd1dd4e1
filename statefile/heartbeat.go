package statefile

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"time"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/contract"
	"ichor.maesh.dev/statefile/objectstore"
)

// Progress is how recently an agent observed a cluster. An idle pass writes nothing, so the state
// cannot show that, and the lease alone shows only that the process is alive.
type Progress struct {
	// Current means that passes succeed, so each renewal of the lease confirms the state.
	Current bool `json:"current,omitempty"`
	// ObservedAt is the last successful pass, if known, when the cluster is not Current.
	ObservedAt time.Time `json:"observedAt,omitzero"`
	// Once means that `agent --once` made that pass, so no further one is expected.
	Once bool `json:"once,omitempty"`
	// Problem is why the last pass failed.
	Problem string `json:"problem,omitempty"`
	// Blocked is nil unless that failure lasts until a person acts. The cluster may have no state.
	Blocked *Blocked `json:"blocked,omitempty"`
	// Details are from the last successful pass, or nil.
	Details *clusterstate.Details `json:"details,omitempty"`
	// LastSuccess is the newest commit that the nodes have shown, or nil.
	LastSuccess *clusterstate.Commit `json:"lastSuccess,omitempty"`
	// Suspects is nil unless commits have changed machines since the last success, or one is held.
	Suspects *Suspects `json:"suspects,omitempty"`
	// Pulls are the commits since the last success that have [HistoryEntry.Pull]. It is nil if there are none.
	Pulls *[]string `json:"pulls,omitempty"`
	// HeldChanges is nil unless a commit is held or refused.
	HeldChanges *HeldChanges `json:"heldChanges,omitempty"`
	// Changed is nil unless a commit is held or has failed, and its settings are known.
	Changed *ChangedSettings `json:"changed,omitempty"`
	// ForgeProblem is why the forge refuses the agent's commit statuses, or "".
	ForgeProblem string `json:"forgeProblem,omitempty"`
	// Starts is nil unless the cluster has a problem whose start the state does not record.
	Starts *clusterstate.Starts `json:"starts,omitempty"`
	// Stop is nil unless a foreground run ended at a call that its plan had not listed.
	Stop *contract.Stop `json:"stop,omitempty"`
}

// Blocked is why an agent cannot manage a cluster.
type Blocked struct {
	Reason    string       `json:"reason"`
	Message   string       `json:"message"`
	Diagnosis diag.Message `json:"diagnosis,omitzero"`
	// Commit was the head of the branch.
	Commit string `json:"commit,omitempty"`
}

// Suspects are the commits that a failure can come from. Each list has the newest first.
type Suspects struct {
	// Commits have changed machines since the last success, and have not landed.
	Commits []SuspectCommit `json:"commits,omitempty"`
	// TooManySince is the last successful commit if too many have followed it to be listed, or else "".
	TooManySince string `json:"tooManySince,omitempty"`
	// Held maps a commit that the workloads hold to those that made its changes to the failing machines.
	Held map[string][]string `json:"held,omitempty"`
}

// SuspectCommit is a commit that changes machines.
type SuspectCommit struct {
	Commit string `json:"commit"`
	// Parts has the machines for each part that it changes. An empty list stands for all of them.
	Parts map[clusterstate.PartKind][]string `json:"parts"`
}

// HeldChanges maps a held or refused commit to the commits whose revert undoes its change, the newest first.
type HeldChanges map[string][]string

// ChangedSettings is what the commits that are suspected of a failure have changed for one machine.
type ChangedSettings struct {
	// Commits has the newest first.
	Commits []string `json:"commits"`
	Machine string   `json:"machine"`
	// Settings has a line for each of the first few, without secrets. More counts the others.
	Settings []string `json:"settings"`
	More     int      `json:"more,omitempty"`
}

// Runner is the kind of process that holds, or last held, a lease.
type Runner string

// The runners.
const (
	RunnerAgent Runner = "agent"
	RunnerOnce  Runner = "once"
	RunnerApply Runner = "apply"
)

// ShardProgress is what an agent reports about the clusters of a shard.
type ShardProgress struct {
	Clusters map[string]Progress
	// Once means that the agent runs with --once and has not failed.
	Once bool
	// Branch is nil until the agent has a revision.
	Branch *clusterstate.Branch
	// Announced are the reasons of the agent's own problems that were announced and have not ended.
	Announced []string
	Runner    Runner
}

// progressRecord is the content of leases/<shard>.progress.json.
type progressRecord struct {
	SchemaVersion int `json:"schemaVersion"`
	// Token is that of the lease that the record belongs to.
	Token     uint64               `json:"token"`
	Clusters  map[string]Progress  `json:"clusters"`
	Branch    *clusterstate.Branch `json:"branch,omitempty"`
	Announced []string             `json:"announced,omitempty"`
	Runner    Runner               `json:"runner,omitempty"`
}

func progressKey(shard int) string {
	return fmt.Sprintf("%s/%d.progress.json", objectstore.LeasesFolder, shard)
}

// readProgress returns nil if there is no record. A malformed one confirms no cluster.
func readProgress(ctx context.Context, store objectstore.Store, shard int, token uint64) (*progressRecord, error) {
	object, err := store.Get(ctx, progressKey(shard), "")
	if errors.Is(err, objectstore.ErrNotFound) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("reading the progress of shard %d: %w", shard, err)
	}
	var record progressRecord
	if json.Unmarshal(object.Data, &record) != nil {
		return &progressRecord{Token: token}, nil
	}
	return &record, nil
}

// publisher is the part of a Lease that writes the progress record. Lease.ticking guards it.
type publisher struct {
	report func() ShardProgress
	// inherit receives what earlier holders announced, before the first report. It may be nil.
	inherit func(announced []string)
	// previous is the lease as it was before this process took it; nil if there was none.
	previous *leaseRecord
	// inherited is what earlier holders observed; nil until it is read.
	inherited map[string]Progress
	written   []byte
}

// PublishProgress makes the holder call report after each renewal and before the release, and
// store the result if it changed.
func (l *Lease) PublishProgress(report func() ShardProgress) {
	l.ticking.Lock()
	defer l.ticking.Unlock()
	l.progress.report = report
}

// InheritAnnounced makes each takeover pass the previous holder's [ShardProgress.Announced] to inherit.
func (l *Lease) InheritAnnounced(inherit func(announced []string)) {
	l.ticking.Lock()
	defer l.ticking.Unlock()
	l.progress.inherit = inherit
}

// RenewedAt returns when this process last renewed the lease; zero if it never held it.
func (l *Lease) RenewedAt() time.Time {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.renewed.Wall
}

func (l *Lease) publish(ctx context.Context) error {
	p := l.progress
	if _, held := l.Age(); !held || p.report == nil {
		return nil
	}
	if p.inherited == nil {
		record, err := readProgress(ctx, l.store, l.opts.Shard, l.record.Token)
		if err != nil {
			return err
		}
		p.inherited = inheritProgress(record, p.previous)
		if record != nil && p.inherit != nil {
			p.inherit(record.Announced)
		}
	}
	report := p.report()
	data, err := json.Marshal(progressRecord{progressVersion, l.record.Token, mergeProgress(p.inherited, report), report.Branch, report.Announced, report.Runner})
	if err != nil || bytes.Equal(data, p.written) {
		return err
	}
	p.written = nil // a write that fails may still arrive
	if _, err := l.store.Put(ctx, progressKey(l.opts.Shard), data, objectstore.If{}); err != nil {
		return fmt.Errorf("writing the progress of shard %d: %w", l.opts.Shard, err)
	}
	p.written = data
	return nil
}

// inheritProgress freezes the previous holder's progress at its last heartbeat. A failover then
// causes no gap, and an agent that keeps restarting does not make an old state look fresh.
func inheritProgress(record *progressRecord, lease *leaseRecord) map[string]Progress {
	inherited := map[string]Progress{}
	if record == nil {
		return inherited
	}
	for name, p := range record.Clusters {
		if p.Current && lease != nil && lease.Token == record.Token {
			p.ObservedAt = lease.RenewedAt
		}
		inherited[name] = Progress{ObservedAt: p.ObservedAt, Once: p.Once}
	}
	return inherited
}

// mergeProgress combines an agent's report with what it inherited.
func mergeProgress(inherited map[string]Progress, report ShardProgress) map[string]Progress {
	merged := maps.Clone(inherited)
	for name, p := range report.Clusters {
		if before := inherited[name]; !p.Current && p.ObservedAt.IsZero() {
			p.ObservedAt, p.Once = before.ObservedAt, before.Once
		}
		merged[name] = p
	}
	for name, p := range merged {
		p.Once = p.Once && report.Once && p.Problem == ""
		merged[name] = p
	}
	return merged
}

// Heartbeat is the evidence that a cluster's state is still true.
type Heartbeat struct {
	Progress
	Lease LeaseStatus
	// RenewedAt is the last write of the lease, by its holder's clock.
	RenewedAt time.Time
	// Skew is how far the reader's clock is ahead of the holder's.
	Skew time.Duration
	// Branch is nil if the agent has not published it.
	Branch *clusterstate.Branch
	// Runner is empty if it is not known.
	Runner Runner
	// Outdated is set if the lease's last holder cannot read a state that this program writes.
	Outdated bool
}

// Running reports whether a process renews the lease at the reader's time now.
func (h Heartbeat) Running(now time.Time) bool {
	return h.Lease.Held && now.Add(-h.Skew).Sub(h.RenewedAt) <= LeaseTTL
}

// ReadHeartbeat reads the heartbeat of a cluster of this shard. [ErrNotFound] means that no agent
// ever held the lease. Use [ReadHeartbeats] for several clusters.
func ReadHeartbeat(ctx context.Context, store objectstore.Store, shard int, cluster string) (Heartbeat, error) {
	heartbeats, err := ReadHeartbeats(ctx, store, shard)
	return heartbeats.Of(cluster), err
}

// Heartbeats holds the heartbeats of the clusters of one shard.
type Heartbeats struct {
	shared   Heartbeat
	progress *progressRecord
}

// Of returns the heartbeat of a cluster.
func (h Heartbeats) Of(cluster string) Heartbeat {
	if h.progress != nil {
		h.shared.Progress, h.shared.Branch = h.progress.Clusters[cluster], h.progress.Branch
	}
	return h.shared
}

// Blocked returns the clusters that the agent cannot manage, in no order.
func (h Heartbeats) Blocked() (names []string) {
	if h.progress == nil {
		return nil
	}
	for name, p := range h.progress.Clusters {
		if p.Blocked != nil && clusterName.MatchString(name) {
			names = append(names, name)
		}
	}
	return names
}

// ReadHeartbeats reads the lease and the progress of a shard. [ErrNotFound] means that no agent ever
// held the lease.
func ReadHeartbeats(ctx context.Context, store objectstore.Store, shard int) (Heartbeats, error) {
	lease, modified, err := readLease(ctx, store, shard)
	if err != nil {
		return Heartbeats{}, err
	}
	progress, err := readProgress(ctx, store, shard, lease.Token)
	if err != nil {
		return Heartbeats{}, err
	}
	h := Heartbeat{Lease: *lease.status(), RenewedAt: lease.RenewedAt, Outdated: lease.SchemaVersion < leaseVersion}
	if server, is := store.(interface{ Skew() time.Duration }); is && !modified.IsZero() {
		// Both clocks are measured against the S3 server's. A folder is on the agent's own machine.
		h.Skew = server.Skew() + modified.Sub(lease.RenewedAt)
	}
	if progress == nil || progress.Token != lease.Token {
		return Heartbeats{shared: h}, nil // A lease alone does not show that its holder observes any cluster.
	}
	h.Runner = progress.Runner
	return Heartbeats{h, progress}, nil
}
