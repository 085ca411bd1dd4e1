package ui

import (
	"context"
	"net/http"
	"slices"
	"time"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/internal/secret/scrub"
	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/statefile/clusterstate"
)

// Site serves the pages. It does no access control.
type Site struct {
	// Read returns the named cluster, or all clusters if the name is empty. It may return more.
	Read func(ctx context.Context, cluster string) Data
	// History returns a cluster's commits and upgrades, oldest first. After an error, they may be old.
	History func(ctx context.Context, cluster string) ([]clusterstate.HistoryEntry, error)
	Now     func() time.Time
	// Scrubber redacts every text on a page.
	Scrubber *scrub.Scrubber
	Version  string
	// CommitURL, followed by a hash, is the page of a commit on the forge. It may be empty.
	CommitURL string
	// Signer is nil if the site is read-only. Its pages then offer no actions.
	Signer *Signer
	// Inspect offers a machine's services, logs and config, and downloads. The server must handle the
	// POSTs for them. The agent never sets it.
	Inspect bool
	// User, if set, returns who is signed in, or "". Pages then offer a POST to /auth/logout.
	User func(*http.Request) string
}

// Data is what the pages show. They do not modify it.
type Data struct {
	Clusters []status.ClusterStatus
	// Problems explain why Clusters may be old or incomplete.
	Problems []string
	// Agent is set if an agent serves the site.
	Agent *Agent
}

// Agent describes the agent that serves the site.
type Agent struct {
	// Commit, Subject and Author describe the newest commit. LastPoll is in RFC 3339.
	Commit, Subject, Author, LastPoll string
	Leases                            []Lease
}

// Newest returns the newest commit.
func (a *Agent) Newest() clusterstate.Commit {
	return clusterstate.Commit{Hash: a.Commit, Subject: a.Subject, Author: a.Author}
}

// Lease is the lease of one shard.
type Lease struct {
	Shard  int
	Held   bool
	Holder string
}

// Active reports whether the agent holds a lease.
func (a *Agent) Active() bool {
	return slices.ContainsFunc(a.Leases, func(l Lease) bool { return l.Held })
}

// Signer describes how operations are signed and delivered.
type Signer struct {
	// Key is the key's fingerprint, and Destination is a phrase such as "branch main".
	Key, Destination string
}

// Register adds the pages and their assets to a mux.
func (s *Site) Register(mux *http.ServeMux) {
	mux.HandleFunc("/{$}", s.fleetPage)
	mux.HandleFunc("/clusters/{cluster}", s.inCluster(s.clusterPage))
	mux.HandleFunc("/clusters/{cluster}/machines/{machine}", s.inCluster(s.nodePage))
	mux.HandleFunc("/clusters/{cluster}/backups", s.inCluster(s.backupsPage))
	mux.HandleFunc("/clusters/{cluster}/operations", s.inCluster(s.operationsPage))
	mux.HandleFunc("/clusters/{cluster}/history", s.inCluster(s.historyPage))
	mux.HandleFunc("/clusters/{cluster}/operations/{operation}", s.inCluster(s.operationPage))
	mux.HandleFunc("/clusters/{cluster}/actions/{action}", s.inCluster(s.actionPage))
	if s.Inspect {
		mux.HandleFunc("/clusters/{cluster}/machines/{machine}/{view}", s.inCluster(s.inspectPage))
	}
	mux.HandleFunc("/style.css", serveAsset)
	mux.HandleFunc("/app.js", serveAsset)
	mux.HandleFunc("/icon.svg", serveAsset)
}

// SetHeaders sets the security headers for any response of a server that has a Site.
func SetHeaders(h http.Header) {
	h.Set("Content-Security-Policy", "default-src 'none'; script-src 'self'; connect-src 'self'; style-src 'self'; img-src 'self'; "+
		"base-uri 'none'; form-action 'self'; frame-ancestors 'none'")
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("X-Frame-Options", "DENY")
	h.Set("Referrer-Policy", "no-referrer")
	h.Set("Cross-Origin-Opener-Policy", "same-origin")
	h.Set("Cross-Origin-Resource-Policy", "same-origin")
	h.Set("Cache-Control", "no-store")
}

// inCluster adapts a function that fills in a page of one cluster.
func (s *Site) inCluster(fill func(*page, *http.Request, *status.ClusterStatus)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		name := r.PathValue("cluster")
		data := s.Read(r.Context(), name)
		p := s.newPage(r, data)
		if c := xslices.Find(data.Clusters, func(c status.ClusterStatus) bool { return c.Name == name }); c != nil {
			c = new(duringRestore(*c))
			p.enter(c)
			fill(p, r, c)
		} else {
			p.notFound("Cluster", name)
		}
		s.writePage(w, p)
	}
}
