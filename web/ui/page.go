package ui

import (
	"net/http"
	"net/url"
	"regexp"
	"time"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/statefile/clusterstate"
)

// page is the input of layout.html.
type page struct {
	Title   string
	Crumbs  []Link
	Version string
	Signer  *Signer
	User    string
	// CommitURL and Inspect are those of the Site.
	CommitURL string
	Inspect   bool
	// FromAgent adds links to the agent's API.
	FromAgent bool
	// Live makes the page refresh itself.
	Live bool
	// ShowsStored is set if a status on the page is the result of a finished run.
	ShowsStored bool
	Rendered    instant
	Problems    []string
	Cluster     *clusterHeader
	// Tab selects one of the cluster's tabs. Without it, the page has its own heading.
	Tab     string
	Content any

	template string
	code     int
	now      time.Time
}

// Link is a breadcrumb, or a choice on a page that explains something.
type Link struct{ Text, URL string }

// clusterHeader is what all pages of a cluster show.
type clusterHeader struct {
	Name, URL             string
	Verdict, Health, Sync badge
	// Summary is the status message, unless the alert of a problem has it.
	Summary string
	// Active counts the operations that have not ended.
	Active int
	// Stale is set if no agent has confirmed the status recently.
	Stale        bool
	Confirmed    instant
	StaleBecause string
	// Stored is set if the status is the result of a finished run, and NotObserved may say why.
	Stored      bool
	NotObserved string
	// Agentless is set if 'ichor apply' manages the cluster, and Observed if this process has read the machines.
	Agentless, Observed bool
	// Starting is set until a run has reported, and AgentStopped while the cluster's agent is down.
	Starting, AgentStopped bool
	// Unattended says that nothing advances the cluster's work, or is empty.
	Unattended string
	// Checkout is the local commit that has not reached the cluster, or nil.
	Checkout *status.CheckoutStatus
}

// message is the content of a page that only explains something.
type message struct {
	Title, Text string
	Links       []Link
}

func (s *Site) newPage(r *http.Request, data Data) *page {
	now := s.Now()
	user := ""
	if s.User != nil {
		user = s.User(r)
	}
	return &page{
		User: user, CommitURL: s.CommitURL, Inspect: s.Inspect,
		Version: s.Version, Signer: s.Signer, FromAgent: data.Agent != nil, Problems: data.Problems,
		Live: r.URL.Query().Get("refresh") != "off", Rendered: instantOf(now, now), code: http.StatusOK, now: now,
	}
}

// commitLink is a commit and its page on the forge, if there is one.
type commitLink struct {
	clusterstate.Commit
	URL string
}

var commitHash = regexp.MustCompile(`^[0-9a-f]{7,64}$`)

// Link returns the input of the templates "commit" and "commit-hash".
func (p *page) Link(c clusterstate.Commit) commitLink {
	if p.CommitURL == "" || !commitHash.MatchString(c.Hash) {
		return commitLink{Commit: c}
	}
	return commitLink{c, p.CommitURL + c.Hash}
}

// enter makes p a page of a cluster.
func (p *page) enter(c *status.ClusterStatus) {
	p.Cluster = &clusterHeader{Name: c.Name, URL: ClusterURL(c.Name), Verdict: verdictBadge(c), Health: healthBadge(c), Sync: syncBadge(c), Confirmed: heartbeat(c, p.now)}
	p.Cluster.Summary = c.Detail()
	p.Cluster.Checkout = c.Checkout
	p.Cluster.Starting = starting(c)
	p.Cluster.Unattended = unattended(c)
	if leadsWithHold(c) {
		p.Cluster.Summary = c.Health.Message
	}
	if c.Checkout != nil && c.Ready {
		p.Cluster.Summary = c.Health.Message // The cluster's message would claim that it is in sync with Git.
	}
	if f := c.Freshness; f != nil {
		p.Cluster.Agentless = f.Agentless
		p.Cluster.AgentStopped = f.AgentStopped
		p.Cluster.Observed = f.Observed
		p.Cluster.Stale, p.Cluster.StaleBecause = f.Stale, f.Problem
		p.Cluster.Stored, p.Cluster.NotObserved, p.ShowsStored = f.Stored(), f.NotObserved, f.Stored()
	}
	p.Cluster.Active += xslices.Count(c.Operations, func(op status.OperationStatus) bool { return !ended(op) })
	p.Crumbs = []Link{{c.Name, p.Cluster.URL}}
}

func (p *page) show(template, title string, content any) {
	p.template, p.Title, p.Content = template, title, content
}

func (p *page) explain(code int, title, text string, links ...Link) {
	p.code = code
	p.show("message", title, message{title, text, links})
}

func (p *page) notFound(kind, name string) {
	p.explain(http.StatusNotFound, kind+" not found", "The state has no record of “"+name+"”.")
}

// Explain responds with a page that has only a message and shows nothing about the fleet.
func (s *Site) Explain(w http.ResponseWriter, r *http.Request, code int, title, text string, links ...Link) {
	p := s.newPage(r, Data{})
	p.Live, p.Signer, p.Version, p.User = false, nil, "", ""
	p.explain(code, title, text, links...)
	s.writePage(w, p)
}

// heartbeat returns when an agent or a run last confirmed the status, corrected for clock skew.
func heartbeat(c *status.ClusterStatus, now time.Time) instant {
	if f := c.Freshness; f != nil && f.ConfirmedAt != "" {
		return instantOf(now.Add(-time.Duration(f.AgeSeconds)*time.Second), now)
	}
	return instant{}
}

// ClusterURL returns the path of a cluster's page.
func ClusterURL(cluster string) string { return "/clusters/" + url.PathEscape(cluster) }

// MachineURL returns the path of a machine's page.
func MachineURL(cluster, machine string) string {
	return ClusterURL(cluster) + "/machines/" + url.PathEscape(machine)
}

// OperationURL returns the URL of an operation's page. It has part of the digest, because a refused
// file can have the name of another operation.
func OperationURL(cluster, name, digest string) string {
	return ClusterURL(cluster) + "/operations/" + url.PathEscape(name) + "?digest=" + url.QueryEscape(abbreviate(digest))
}
