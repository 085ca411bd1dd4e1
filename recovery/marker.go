package recovery

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/clusterstate"
)

// markerVersion is the version of the marker's format that this program reads and writes, markerKind what tells it from another restore's.
const (
	markerVersion = 1
	markerKind    = "recover-cluster"
)

// keptIntents is how many intents of each action on each machine the marker keeps; each counts its attempts itself.
const keptIntents = 4

// Phase is the current stage of a recovery.
type Phase string

// The phases.
const (
	// PhaseLeaving removes all members but the holder from a working etcd, so that they keep their
	// other data.
	PhaseLeaving Phase = "leaving"
	// PhaseConfiguring ensures that the control planes have a config and no etcd data.
	PhaseConfiguring Phase = "configuring"
	// PhaseRecovering uploads the snapshot to the target and starts etcd from it.
	PhaseRecovering Phase = "recovering"
	// PhaseJoining waits for the other control planes to join the recovered target.
	PhaseJoining Phase = "joining"
	// PhaseReconciling waits for the Kubernetes API, then restarts surviving kubelets and network
	// pods to refresh their caches.
	PhaseReconciling Phase = "reconciling"
	// PhaseCancelling rejoins the members that left the old etcd.
	PhaseCancelling Phase = "cancelling"
	// PhaseDone means that the restore has ended.
	PhaseDone Phase = backup.MarkerDone
)

// Marker is the persisted state of a recovery. See docs/dev/formats.md for each field.
type Marker struct {
	SchemaVersion int    `json:"schemaVersion"`
	Kind          string `json:"kind"`
	Phase         Phase  `json:"phase"`
	// ID identifies the recovery as the holder of the cluster lock: "recover:" and 16 hex digits.
	ID      string  `json:"id"`
	Cluster Cluster `json:"cluster"`
	// Operation is the digest of the signed operation that an agent runs, or empty for a CLI
	// restore.
	Operation string `json:"operation,omitempty"`
	// Driver is the process allowed to act. A process that finds another driver stops.
	Driver Driver    `json:"driver"`
	Began  time.Time `json:"began"`
	// Resumed is when an operator last resumed the operation or reran the command, and Pause is the
	// pause that this ended. Timeouts count from Resumed, or else from Began, so a crash does not
	// extend them.
	Resumed time.Time `json:"resumed,omitzero"`
	Pause   int       `json:"pause,omitempty"`
	// Ended is when the restore ended. Cancelled reports whether a cancel ended it.
	Ended     time.Time `json:"ended,omitzero"`
	Cancelled bool      `json:"cancelled,omitempty"`
	Snapshot  Snapshot  `json:"snapshot"`
	// Machines are the control planes, by name. Only these and Workers are affected.
	Machines []Machine `json:"machines"`
	// Workers are the machines whose kubelets must be up to date afterwards. No other Talos service
	// is restarted on them.
	Workers []Machine `json:"workers,omitempty"`
	// Target is the machine that recovers from the snapshot.
	Target string `json:"target"`
	// Wipe names the machines whose etcd data may be erased.
	Wipe []string `json:"wipe,omitempty"`
	// Holder is the control plane that runs the old etcd until all others have left, and is then
	// the only one wiped. It can be the target, and is empty if all are wiped.
	Holder string `json:"holder,omitempty"`
	// Own is the control plane, if any, that hosted the agent that started the restore. Unless it
	// is the target, it keeps its old data until the others have joined, because wiping it stops
	// the agent.
	Own string `json:"own,omitempty"`
	// Downgrade is the Kubernetes version that replaces any newer minor version on the machines, or empty.
	Downgrade string `json:"downgrade,omitempty"`
	// Pinned is the key of the snapshot copy that is exempt from retention, if any.
	Pinned string `json:"pinned,omitempty"`
	// Intents are the calls started so far, oldest first.
	Intents []Intent `json:"intents,omitempty"`
	// Drains holds the progress of the drain before each machine's reboot, by name.
	Drains map[string]*Drain `json:"drains,omitempty"`
	// Recovered is set once the target's etcd answered.
	Recovered *Recovered `json:"recovered,omitempty"`
	// Survivors is set once the Kubernetes API of that etcd answered.
	Survivors *Survivors `json:"survivors,omitempty"`
	// Notes describe skipped or incomplete steps. They are reported at the end.
	Notes []string `json:"notes,omitempty"`
	// Unhealthy describes the control planes that were not healthy when it ended.
	Unhealthy string `json:"unhealthy,omitempty"`
	// Problem is why the last run stopped.
	Problem string `json:"problem,omitempty"`
}

// Resume records that an operator resumed the restore. The recorded time follows every intent, even
// those from a driver whose clock was ahead.
func (m *Marker) Resume(at time.Time, pause int) {
	at = at.UTC().Round(0).Truncate(time.Millisecond)
	for _, e := range m.Drains {
		if !e.Drained && e.Undrained == "" {
			e.Since = at
		}
	}
	for _, i := range m.Intents {
		if !i.At.Before(at) {
			at = i.At.UTC().Truncate(time.Millisecond).Add(time.Millisecond)
		}
	}
	m.Resumed, m.Pause = at, pause
}

// Restored returns the record of a finished restore, or nil if the old etcd was not replaced.
func (m *Marker) Restored() *clusterstate.RestoreRecord {
	if m.Recovered == nil {
		return nil
	}
	return &clusterstate.RestoreRecord{At: m.Ended, Snapshot: m.Snapshot.Name, Target: m.Target}
}

// counts is since when the limits count.
func (m *Marker) counts() time.Time {
	if m.Resumed.After(m.Began) {
		return m.Resumed
	}
	return m.Began
}

// note keeps a sentence for the end, once.
func (m *Marker) note(line string) {
	if line != "" && !slices.Contains(m.Notes, line) {
		m.Notes = append(m.Notes, line)
	}
}

// Cluster identifies the cluster being recovered.
type Cluster struct {
	Name string `json:"name"`
	ID   string `json:"id"`
}

// Snapshot describes the snapshot being restored.
type Snapshot struct {
	// Name is the object or file name.
	Name string `json:"name"`
	// SHA256 is the hex digest of the input, whether encrypted or not.
	SHA256 string `json:"sha256"`
	// Revision and Keys describe the original content. Raised is the revision set before the
	// upload, or zero if it is unchanged.
	Revision int64 `json:"revision"`
	Keys     int64 `json:"keys"`
	Raised   int64 `json:"raised,omitempty"`
	// Before is the highest raised revision of earlier restores. Later restores must not start
	// below it either.
	Before int64 `json:"before,omitempty"`
}

// Raise records after, the revision of the uploaded snapshot, and last, the highest raised revision
// of earlier restores or zero.
func (s *Snapshot) Raise(after, last int64) {
	s.Raised, s.Before = 0, last
	if after != s.Revision {
		s.Raised = after
	}
}

// Highest returns the highest raised revision of this and earlier restores.
func (s Snapshot) Highest() int64 { return max(s.Raised, s.Before) }

// at is the revision at which the recovered etcd begins.
func (s Snapshot) at() int64 { return max(s.Revision, s.Raised) }

// Machine is a control plane of the recovered cluster.
type Machine struct {
	Name     string `json:"name"`
	Endpoint string `json:"endpoint"`
	// UUID is lowercase. If none is declared, it is the first one observed.
	UUID string `json:"uuid"`
}

// Recovered describes the restored etcd.
type Recovered struct {
	// Member is the target's ID, in hex.
	Member string    `json:"member"`
	At     time.Time `json:"at"`
	// Verified is the result of comparing its keys with the snapshot's.
	Verified string `json:"verified,omitempty"`
	// Boots holds each control plane's boot ID at that time, by name, to detect later reboots.
	Boots map[string]string `json:"boots,omitempty"`
}

// Survivors are the clients that kept running through the restore. Their caches may be silently
// stale.
type Survivors struct {
	// Since is when the Kubernetes API of the recovered etcd first answered.
	Since time.Time `json:"since"`
	// Kubelets run on the machines that were neither wiped nor rebooted. Pods are the CNI and
	// kube-proxy pods on those machines.
	Kubelets []SurvivingKubelet `json:"kubelets,omitempty"`
	Pods     []SurvivingPod     `json:"pods,omitempty"`
}

// SurvivingKubelet is a kubelet that kept running through the restore.
type SurvivingKubelet struct {
	Machine string `json:"machine"`
	// BootID is the machine's boot ID at that time, or empty if it did not respond.
	BootID string `json:"bootID,omitempty"`
}

// SurvivingPod is a DaemonSet pod that kept running through the restore. Deleting it recreates it.
type SurvivingPod struct {
	DaemonSet string `json:"daemonSet"`
	Name      string `json:"name"`
	UID       string `json:"uid"`
	Node      string `json:"node"`
	Machine   string `json:"machine"`
}

// Intent is a call that is about to be made. It is in the marker before the call.
type Intent struct {
	Nonce   string     `json:"nonce"`
	Action  ActionKind `json:"action"`
	Machine string     `json:"machine"`
	UUID    string     `json:"uuid"`
	// BootID identifies the target boot. In maintenance mode, it is the certificate fingerprint.
	BootID  string            `json:"bootID"`
	Facts   map[string]string `json:"facts,omitempty"`
	Attempt int               `json:"attempt"`
	// Driver and Epoch identify the process that makes the call.
	Driver    string    `json:"driver"`
	Epoch     uint64    `json:"epoch"`
	At        time.Time `json:"at"`
	Outcome   Outcome   `json:"outcome,omitempty"`
	Message   string    `json:"message,omitempty"`
	OutcomeAt time.Time `json:"outcomeAt,omitzero"`
}

// ErrOtherRestore means that the marker belongs to a kind of restore that this program cannot
// resume.
var ErrOtherRestore = errors.New("the marker belongs to another kind of restore")

// DecodeMarker parses a marker. Errors include [ErrOtherRestore] and [statefile.ErrNewerSchema].
func DecodeMarker(content json.RawMessage) (*Marker, error) {
	var probe struct {
		SchemaVersion int    `json:"schemaVersion"`
		Kind          string `json:"kind"`
		Phase         string `json:"phase"`
	}
	if err := json.Unmarshal(content, &probe); err != nil {
		return nil, fmt.Errorf("cannot read the restore marker: %w", err)
	}
	if probe.Kind != markerKind {
		return nil, fmt.Errorf("%w: %.40q, in phase %.40q", ErrOtherRestore, probe.Kind, probe.Phase)
	}
	if probe.SchemaVersion > markerVersion {
		return nil, fmt.Errorf("the restore marker has version %d: %w; this ichor supports %d", probe.SchemaVersion, statefile.ErrNewerSchema, markerVersion)
	}
	decoder := json.NewDecoder(bytes.NewReader(content))
	decoder.DisallowUnknownFields()
	var m Marker
	if err := decoder.Decode(&m); err != nil {
		return nil, fmt.Errorf("cannot read the restore marker: %w: %w", err, statefile.ErrNewerSchema)
	}
	if _, err := decoder.Token(); !errors.Is(err, io.EOF) {
		return nil, errors.New("cannot read the restore marker: it has trailing data")
	}
	return &m, nil
}

func (m *Marker) clone() *Marker {
	data, err := json.Marshal(m)
	if err != nil {
		panic(err) // plain values only
	}
	var out Marker
	if err := json.Unmarshal(data, &out); err != nil {
		panic(err)
	}
	return &out
}

// machine gives a machine by name, or nil.
func (m *Marker) machine(name string) *Machine {
	return xslices.Find(m.Machines, func(other Machine) bool { return other.Name == name })
}

// anyone gives a control plane or a worker by name, or nil.
func (m *Marker) anyone(name string) *Machine {
	if found := m.machine(name); found != nil {
		return found
	}
	return xslices.Find(m.Workers, func(other Machine) bool { return other.Name == name })
}

// last gives the newest intent of an action on a machine, or nil.
func (m *Marker) last(action ActionKind, machine string) *Intent {
	for n := range slices.Backward(m.Intents) {
		if i := &m.Intents[n]; i.Action == action && i.Machine == machine {
			return i
		}
	}
	return nil
}

// begin notes an intent, which is none from before the last resume, however far behind the clock that stamps it is. Where there are many of its
// kind one is forgotten: the oldest that was refused, else the oldest.
func (m *Marker) begin(i Intent) {
	if i.At.Before(m.Resumed) {
		i.At = m.Resumed
	}
	var same []int
	for n, had := range m.Intents {
		if had.Action == i.Action && had.Machine == i.Machine {
			same = append(same, n)
		}
	}
	if len(same) >= keptIntents {
		drop := same[0]
		for _, n := range same {
			if m.Intents[n].Outcome == OutcomeRefused {
				drop = n
				break
			}
		}
		m.Intents = slices.Delete(m.Intents, drop, drop+1)
	}
	m.Intents = append(m.Intents, i)
}

// find gives the intent with a nonce, or nil.
func (m *Marker) find(nonce string) *Intent {
	return xslices.Find(m.Intents, func(i Intent) bool { return i.Nonce == nonce })
}

// Leave permanently excludes machines from the recovery. The target cannot be excluded once it may
// have started to recover, nor the holder during PhaseLeaving.
func (m *Marker) Leave(names []string) error {
	for _, name := range names {
		if m.machine(name) == nil {
			continue
		}
		begun := slices.ContainsFunc(m.Intents, func(i Intent) bool {
			return i.Action == ActRecover && i.Machine == name && i.Outcome != OutcomeRefused
		})
		if name == m.Target && begun {
			return fmt.Errorf("cannot exclude %s: it was asked to recover etcd and could come back with that data, "+
				"so no other control plane may recover", name)
		}
		if name == m.Holder && m.Phase == PhaseLeaving {
			return fmt.Errorf("cannot exclude %s: it runs the old etcd while the others leave", name)
		}
		m.Machines = slices.DeleteFunc(m.Machines, func(one Machine) bool { return one.Name == name })
		if len(m.Machines) == 0 {
			return errors.New("no control plane would be left")
		}
		if name == m.Target {
			m.Target = m.Machines[0].Name
		}
	}
	return nil
}
