package status

import (
	"time"

	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/statefile/clusterstate"
)

// These records of the state are in the JSON output, which must not change with the state's format.

// Lock is the cluster lock.
type Lock struct {
	Holder string    `json:"holder"`
	Reason string    `json:"reason"`
	Since  time.Time `json:"since"`
}

func lockOf(l *clusterstate.Lock) *Lock {
	if l == nil {
		return nil
	}
	return &Lock{Holder: l.Holder, Reason: display.Text(l.Reason), Since: l.Since}
}

// Freeze is the freeze that applied at the last observation.
type Freeze struct {
	// Until is when changes resume, after any freezes that overlap this one.
	Until  time.Time `json:"until"`
	Reason string    `json:"reason,omitempty"`
}

func freezeOf(f *clusterstate.Freeze) *Freeze {
	if f == nil {
		return nil
	}
	return &Freeze{Until: f.Until, Reason: display.Text(f.Reason)}
}

// Drill is the result of restoring a snapshot into a temporary etcd.
type Drill struct {
	Snapshot  string           `json:"snapshot"`
	At        time.Time        `json:"at"`
	Passed    bool             `json:"passed"`
	Problem   string           `json:"problem,omitempty"`
	Keys      int64            `json:"keys,omitempty"`
	Revision  int64            `json:"revision,omitempty"`
	Resources map[string]int64 `json:"resources,omitempty"`
}

func drillOf(d *clusterstate.BackupDrill) *Drill {
	if d == nil {
		return nil
	}
	return &Drill{Snapshot: d.Snapshot, At: d.At, Passed: d.Passed, Problem: display.Text(d.Problem), Keys: d.Keys, Revision: d.Revision, Resources: d.Resources}
}
