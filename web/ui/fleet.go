package ui

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"time"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/problem/reason"
	"ichor.maesh.dev/reconcile/report/status"
)

const clustersPerPage = 50

type fleetView struct {
	// Stored counts the clusters whose status is the result of a finished run.
	Stored                      int
	Clusters, Machines, Backups count
	Attention, Active, Stale    int
	// Verdict is the worst of all clusters.
	Verdict  status.VerdictStatus
	Filter   filter
	Rows     []clusterRow
	Pager    pager
	Agent    *Agent
	LastPoll instant
}

// count is how many of some objects are in a good state.
type count struct{ Ready, Total int }

func (c *count) add(ready bool) {
	c.Total++
	if ready {
		c.Ready++
	}
}

type clusterRow struct {
	Verdict, Health, Sync badge
	Name, URL             string
	// Message is the cause of the worst problem, or else what keeps the cluster from being Ready.
	Message string
	// Flags are the reasons of the problems, and a pending approval.
	Flags             []flag
	Machines          count
	Talos, Kubernetes string
	HasBackup         bool
	LastBackup        instant
	Heartbeat         instant
	Stale             bool
	Agentless         bool
}

// maxFlags is how many reasons a cluster's row shows.
const maxFlags = 4

type flag struct {
	badge
	URL string
}

func (s *Site) fleetPage(w http.ResponseWriter, r *http.Request) {
	data := s.Read(r.Context(), "")
	p := s.newPage(r, data)
	v := fleetView{Filter: filter{"Filter clusters", r.URL.Query().Get("q")}, Agent: data.Agent, Verdict: status.VerdictOK}
	if data.Agent != nil {
		v.LastPoll = parseInstant(data.Agent.LastPoll, p.now)
	}
	for n := range data.Clusters {
		row := newClusterRow(&data.Clusters[n], p.now)
		v.tally(&data.Clusters[n], row)
		fields := []string{row.Name, data.Clusters[n].Reason, row.Verdict.Text, row.Health.Text, row.Sync.Text, row.Talos, row.Kubernetes}
		for _, f := range row.Flags {
			fields = append(fields, f.Text, inWords(f.Text))
		}
		if v.Filter.matches(fields...) {
			v.Rows = append(v.Rows, row)
		}
	}
	slices.SortFunc(v.Rows, func(a, b clusterRow) int {
		return cmp.Or(cmp.Compare(b.Verdict.Tone, a.Verdict.Tone), cmp.Compare(a.Name, b.Name))
	})
	v.Rows, v.Pager = paginate(v.Rows, clustersPerPage, r.URL.Query(), "page")
	title := "Fleet"
	if v.Attention > 0 {
		title = fmt.Sprintf("(%d) Fleet", v.Attention)
	}
	p.ShowsStored = v.Stored > 0
	p.show("fleet", title, v)
	s.writePage(w, p)
}

// tally adds a cluster to the totals.
func (v *fleetView) tally(c *status.ClusterStatus, row clusterRow) {
	v.Clusters.add(c.Health.Status == reason.HealthHealthy)
	v.Machines.Ready += row.Machines.Ready
	v.Machines.Total += row.Machines.Total
	for _, b := range c.Backups {
		v.Backups.add(b.Ready)
	}
	v.Active += xslices.Count(c.Operations, func(op status.OperationStatus) bool { return !ended(op) })
	v.Verdict = v.Verdict.Worse(c.Verdict.Status)
	if c.NeedsAttention() {
		v.Attention++
	}
	if row.Stale {
		v.Stale++
	}
	if c.Freshness != nil && c.Freshness.Stored() {
		v.Stored++
	}
}

func newClusterRow(c *status.ClusterStatus, now time.Time) clusterRow {
	row := clusterRow{
		Name: c.Name, URL: ClusterURL(c.Name), Verdict: verdictBadge(c), Health: healthBadge(c), Sync: syncBadge(c), Machines: countMachines(c),
		HasBackup: len(c.Backups) > 0, Heartbeat: heartbeat(c, now), Stale: c.Freshness != nil && c.Freshness.Stale,
	}
	row.Talos, row.Kubernetes = c.Versions()
	if leadsWithHold(c) {
		row.Message = c.Health.Message
	} else if len(c.Problems) > 0 {
		row.Message = c.Problems[0].Cause
	} else if !c.Ready {
		row.Message = c.Message
	} else if c.Verdict.Message != "" {
		row.Message = c.Verdict.Message
	} else if c.Checkout != nil {
		row.Message = c.Checkout.Message
	}
	row.Agentless = c.Freshness != nil && c.Freshness.Agentless
	pages := map[status.ProblemKind]string{"operation": "/operations", "backup": "/backups"}
	for _, p := range c.Problems {
		if f := (flag{problemBadge(p), row.URL + pages[p.Kind]}); len(row.Flags) < maxFlags && !slices.Contains(row.Flags, f) {
			row.Flags = append(row.Flags, f)
		}
	}
	if slices.ContainsFunc(c.Machines, awaitsApproval) {
		row.Flags = append(row.Flags, flag{badge{"Approval pending", toneWarn}, row.URL})
	}
	if c.Freeze != nil {
		row.Flags = append(row.Flags, flag{badge{"Frozen", toneIdle}, row.URL})
	}
	row.LastBackup = instantOf(c.LastBackup(), now)
	return row
}

// countMachines leaves out machines that are not part of the cluster yet, or any more.
func countMachines(c *status.ClusterStatus) (machines count) {
	for _, m := range c.Machines {
		if m.Reason != "NotApproved" && !m.Removed {
			machines.add(m.Healthy)
		}
	}
	return machines
}
