package ui

import (
	"cmp"
	"net/http"
	"slices"
	"time"

	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/problem/reason"
	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/readout"
)

const (
	machinesPerPage  = 50
	recentOperations = 5
	// listLimit bounds lists of findings and conditions. The API has all entries.
	listLimit = 20
)

type clusterView struct {
	ID, Seal, Holder string
	// ByApply is set if no agent manages the cluster.
	ByApply bool
	// Problems are the worst ones, and MoreProblems counts the rest.
	Problems               []problemRow
	MoreProblems           int
	Talos, Kubernetes      string
	Revision               status.RevisionStatus
	Applied, Refused       clusterstate.Commit
	Findings, Ignored      excerpt
	Health                 status.Health
	Sync                   status.Sync
	Freeze                 *status.Freeze
	HealthBadge, SyncBadge badge
	// FailedSince is the last successful commit if any of the many after it may have failed.
	FailedSince string
	// Held explains why approved control planes are not installed.
	Held       excerpt
	Conditions excerpt
	Progress   []progress

	Count    count
	Filter   filter
	Machines []machineRow
	Pager    pager

	Etcd    etcdView
	Backups []backupSummary
	CAs     []caRow
	// Lock and Waiting are nil unless the cluster lock is held or a call is unresolved.
	Lock                    *status.Lock
	Waiting                 *status.IntentStatus
	LockSince, WaitingSince instant
	// Call is the action of Waiting in words.
	Call string

	Operations []operationRow
	Downloads  []download
	Danger     []actionLink
}

type machineRow struct {
	Name, URL, Role, Address string
	Talos, Kubernetes        string
	Status                   badge
	// Message explains a status other than Ready.
	Message string
	Leader  bool
	// Cordoned is set if the Node takes no new pods.
	Cordoned bool
	// Differs is set if the status shows that the machine differs from Git.
	Differs bool
	Approve []actionLink
}

type backupSummary struct {
	Name        string
	Status      badge
	LastSuccess instant
}

type caRow struct {
	Name, Date string
	Expires    instant
	// Soon matches the example alert.
	Soon bool
}

func (s *Site) clusterPage(p *page, r *http.Request, c *status.ClusterStatus) {
	v := clusterView{
		ID: c.ID, Seal: c.Seal, Holder: c.Lease.Holder, Revision: c.Revision,
		Health: c.Health, Sync: c.Sync, Freeze: c.Freeze, HealthBadge: healthBadge(c), SyncBadge: syncBadge(c),
		Ignored: excerptOf(c.Revision.NotYet, listLimit), Progress: progressOf(c, p.now), Count: countMachines(c),
		Filter: filter{"Filter machines", r.URL.Query().Get("q")}, Etcd: newEtcdView(c), Lock: c.Lock, Waiting: c.Waiting,
		Danger: offered(subject{cluster: c}, schema.TargetCluster),
	}
	v.FailedSince = c.FailsOneOfManySince()
	v.ByApply = c.Freshness != nil && c.Freshness.ByApply
	v.Problems, v.MoreProblems = problemRows(c, p.now)
	v.Talos, v.Kubernetes = c.Versions()
	v.Downloads = s.downloads(c.Name)
	if refused := c.Revision.Refused; refused != nil {
		v.Applied, v.Refused = c.Commit(c.Revision.Applied), c.Commit(refused.Commit)
		v.Findings = excerptOf(refused.Findings, listLimit)
	}
	if c.Lock != nil {
		v.LockSince = instantOf(c.Lock.Since, p.now)
	}
	if c.Waiting != nil {
		v.Call = describeCall(c.Waiting.Action)
		v.WaitingSince = parseInstant(c.Waiting.Since, p.now)
	}
	var conditions, held []string
	for _, group := range c.ConditionGroups() {
		if !reason.Condition.Of(group.Label).Is(reason.Degrades) && !hasProblem(c, group.Label) {
			group.Label = inWords(group.Label)
			conditions = append(conditions, group.String())
		}
	}
	for n, m := range c.Machines {
		if m.Reason == "ControlPlaneOverCap" {
			held = append(held, m.Message)
		}
		if row := newMachineRow(c, &c.Machines[n]); v.Filter.matches(m.Name, m.Role, row.Role, m.Address, m.Reason, inWords(row.Status.Text), m.TalosVersion, m.KubernetesVersion) {
			row.Message = countDown(row.Message, c.MachineDeadline(m), p.now)
			if c.Explains(m) {
				row.Message = ""
			}
			v.Machines = append(v.Machines, row)
		}
	}
	v.Conditions, v.Held = excerptOf(conditions, listLimit), excerptOf(held, listLimit)
	// Only problems move up, so that rows keep their places during a rollout.
	slices.SortStableFunc(v.Machines, func(a, b machineRow) int {
		return cmp.Compare(max(b.Status.Tone, toneBusy), max(a.Status.Tone, toneBusy))
	})
	v.Machines, v.Pager = paginate(v.Machines, machinesPerPage, r.URL.Query(), "page")
	for _, b := range c.Backups {
		v.Backups = append(v.Backups, backupSummary{b.Name, badgeOf(reason.Backup, b.Ready, b.Reason), parseInstant(b.LastSuccess, p.now)})
	}
	for _, ca := range c.CAs {
		at := status.ParseTime(ca.ExpiresAt)
		name := cmp.Or(map[string]string{"os": "Talos", "etcd": "etcd"}[ca.Name], capitalize(ca.Name))
		v.CAs = append(v.CAs, caRow{name, at.Format(time.DateOnly), instantOf(at, p.now), at.Sub(p.now) < 90*24*time.Hour})
	}
	v.Operations = recent(c, c.Operations, p.now)
	p.Tab = "overview"
	p.show("cluster", c.Name, v)
}

func recent(c *status.ClusterStatus, operations []status.OperationStatus, now time.Time) []operationRow {
	operations = byRelevance(operations)
	return operationRows(c, operations[:min(len(operations), recentOperations)], now)
}

func newMachineRow(c *status.ClusterStatus, m *status.MachineStatus) machineRow {
	row := machineRow{
		Name: m.Name, URL: MachineURL(c.Name, m.Name), Role: m.Role, Address: m.Address,
		Status: badgeOf(reason.Status, m.Ready, m.Reason), Leader: leader(c) == m.Name, Cordoned: m.Cordoned,
	}
	row.Talos, row.Kubernetes = m.Versions()
	switch schema.Role(m.Role) {
	case schema.RoleControlPlane:
		row.Role = "Control plane"
	case schema.RoleWorker:
		row.Role = "Worker"
	}
	if !m.Ready {
		row.Message = display.Cause(m.Diagnose()) // Its own page has the remedies.
	} else if awaitsUpgrade(m) {
		row.Status = badge{"UpgradePending", toneIdle}
	}
	row.Differs = ValidName(m.Name) && differs(m)
	if awaitsApproval(*m) {
		row.Approve = offeredByID(subject{cluster: c, machine: m}, approveID)
	}
	return row
}

func awaitsUpgrade(m *status.MachineStatus) bool {
	return slices.ContainsFunc(m.Conditions, func(c readout.Shown) bool { return c.Status && c.Type == "UpgradePending" })
}

func differs(m *status.MachineStatus) bool {
	for _, condition := range m.Conditions {
		if condition.Status && (condition.Type == "Drifted" || condition.Type == "DiffersFromGit") {
			return true
		}
	}
	return slices.Contains([]string{"Adopting", "ChangePending", "ChangeRefused", "RebootRequired"}, m.Reason)
}
