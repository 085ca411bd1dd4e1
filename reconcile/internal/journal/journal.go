// Package journal derives from Git what a cluster's history and status say about commits: what each
// has changed, which were reverted, and which may be behind a failure.
package journal

import (
	"ichor.maesh.dev/internal/secret/scrub"
	"ichor.maesh.dev/internal/secret/sealed"
	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/reconcile/revisions"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos/secretbundle"
)

// Tracer examines the commits of one cluster. Set all of its exported fields. It is not safe for concurrent use.
type Tracer struct {
	Cluster  string
	Source   revisions.Source
	Commits  *revisions.History
	Scrubber *scrub.Scrubber
	// Applied returns the commit that the cluster is on, or nil, and Steps the commits on the way there and beyond.
	Applied func() *revisions.Contents
	Steps   func() []revisions.Step
	// Recorded returns the cluster's history.
	Recorded func() []clusterstate.HistoryEntry
	// Bundle and Identities render configs. While Identities returns nil, no settings are described.
	Bundle     func() *secretbundle.Bundle
	Identities func() *sealed.Identities

	unproved unproved
	// changes caches the result of changeBetween.
	changes map[[2]string]revisions.Change
	// fates caches the result of FatesOf while the newest entry is that of fatesAt.
	fates   map[string]status.Fate
	fatesAt string
	// origins caches what brought the change of each commit that the workloads hold.
	origins map[string]origin
	// refusal caches the result of revertOfRefusal.
	refusal refusal
	// described caches the result of ChangedSettings.
	described *statefile.ChangedSettings
}
