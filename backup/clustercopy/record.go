package clustercopy

import (
	"fmt"
	"time"
)

// RecordKey is the name of the [Record] in a backup destination.
const RecordKey = "cluster-files.json"

// Origin is the commit that files were read from. It is zero if a copy does not record it.
type Origin struct {
	Commit    string    `json:"commit,omitempty"`
	Committed time.Time `json:"committed,omitzero"`
}

// Describe names the commit and its time.
func (o Origin) Describe() string {
	if o.Commit == "" {
		return "an unrecorded commit"
	}
	return fmt.Sprintf("commit %.12s of %s", o.Commit, o.Committed.UTC().Format("2006-01-02 15:04 UTC"))
}

// Version identifies the files of a copy.
type Version struct {
	Origin
	Digest string `json:"digest"`
}

// Version returns the origin and digest of the copy.
func (c *Copy) Version() Version { return Version{c.Origin, c.Digest()} }

// Record states what the copies should contain. It is written before them, so a copy whose write
// failed is known to be outdated.
type Record struct {
	Applied    Version `json:"applied"`
	Successful Version `json:"successful,omitzero"`
	// Snapshot was the newest in the index. A newer one shows that the record may be outdated too.
	Snapshot string `json:"snapshot,omitempty"`
}

// Evidence is what a destination's authenticated objects say about its copies.
type Evidence struct {
	// Record is nil if it is missing or not authentic.
	Record *Record
	// NewestSnapshot is empty if there is no index, or it lists nothing.
	NewestSnapshot string
}

// Freshness is the result of comparing a copy with the evidence.
type Freshness int

// The results of [Evidence.Compare].
const (
	Unproved Freshness = iota
	Current
	Outdated
)

// Compare reports whether a copy has the files of the applied commit. The text completes a sentence
// that starts with "the copy".
func (e Evidence) Compare(v Version) (Freshness, string) {
	if e.Record == nil {
		return Unproved, "may be outdated: there is no authentic " + RecordKey + " to compare it with"
	}
	if v.Digest != e.Record.Applied.Digest {
		return Outdated, "is outdated: the cluster has moved to " + e.Record.Applied.Describe()
	}
	if e.Record.Snapshot < e.NewestSnapshot {
		return Unproved, "may be outdated: it was not confirmed after snapshot " + e.NewestSnapshot
	}
	if e.NewestSnapshot == "" {
		return Unproved, "may be outdated: there is no index of snapshots to compare it with"
	}
	return Current, "matches the backup's record as of snapshot " + e.NewestSnapshot
}
