package ui

import (
	"cmp"
	"net/http"
	"slices"
	"strings"
	"time"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/internal/text/duration"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/reason"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
)

const operationsPerPage = 20

type operationsView struct {
	Filter      filter
	Rows        []operationRow
	Pager       pager
	RefusedMore int
}

type operationRow struct {
	Title, Name, URL, Signer string
	Status                   badge
	// Detail is what an operation is doing, or why it paused or was refused.
	Detail   string
	At       instant
	Duration string
	// Interrupted is set if the operation has started, and no process is left to run it.
	Interrupted bool
}

type operationView struct {
	operationRow
	Operation status.OperationStatus
	// Failure is why the operation paused or was refused.
	Failure  string
	Remedies []remedy.Remedy
	// SignerKey is the key, and where it is listed in the allowed signers.
	SignerKey                        string
	TargetURL                        string
	Seen, Started, Finished, Expires instant
	SnapshotTime                     instant
	Steps                            []stepRow
	Actions                          []actionLink
}

func (s *Site) operationsPage(p *page, r *http.Request, c *status.ClusterStatus) {
	v := operationsView{Filter: filter{"Filter operations", r.URL.Query().Get("q")}, RefusedMore: c.OperationsRefusedMore}
	operations := slices.DeleteFunc(byRelevance(c.Operations), func(op status.OperationStatus) bool {
		return !v.Filter.matches(op.Name, operationTitle(c, op), op.Phase, op.Signer, op.Reason)
	})
	operations, v.Pager = paginate(operations, operationsPerPage, r.URL.Query(), "page")
	v.Rows = operationRows(c, operations, p.now)
	p.Tab = "operations"
	p.show("operations", "Operations · "+c.Name, v)
}

func (s *Site) operationPage(p *page, r *http.Request, c *status.ClusterStatus) {
	name := r.PathValue("operation")
	p.Crumbs = append(p.Crumbs, Link{"Operations", p.Cluster.URL + "/operations"})
	op := findOperation(c, name, r.URL.Query().Get("digest"))
	if op == nil {
		p.notFound("Operation", name)
		return
	}
	v := operationView{
		operationRow: newOperationRow(c, *op, p.now), Operation: *op, Steps: stepRows(*op, interrupted(c, *op), p.now),
		Seen: parseInstant(op.FirstSeen, p.now), Started: parseInstant(op.StartedAt, p.now), Finished: parseInstant(op.FinishedAt, p.now),
		SnapshotTime: parseInstant(op.SnapshotTime, p.now), Actions: offered(subject{cluster: c, operation: op}, schema.TargetOperation),
	}
	_, key, _ := strings.Cut(op.Signer, " (")
	v.SignerKey = strings.TrimSuffix(key, ")")
	if paused(*op) || op.Phase == string(clusterstate.OperationRefused) {
		v.Failure = v.Detail
		v.Remedies = remediesFor(c, "", reason.Refusal.Of(op.FailureReason), diag.None)
	}
	if op.StartedAt == "" && !ended(*op) {
		v.Expires = parseInstant(op.ExpiresAt, p.now)
	}
	switch typeOf(*op).Target {
	case schema.TargetMachine:
		v.TargetURL = MachineURL(c.Name, op.Target)
	case schema.TargetBackup:
		v.TargetURL = p.Cluster.URL + "/backups"
	case schema.TargetOperation:
		v.TargetURL = OperationURL(c.Name, op.Target, "")
	}
	p.Crumbs = append(p.Crumbs, Link{name, v.URL})
	p.show("operation", v.Title+" · "+v.Status.Text, v)
}

// findOperation prefers an accepted operation to a refused one of the same name.
func findOperation(c *status.ClusterStatus, name, digestPrefix string) (found *status.OperationStatus) {
	for n, op := range c.Operations {
		if op.Name == name && strings.HasPrefix(op.Digest, digestPrefix) && (found == nil || op.Phase != string(clusterstate.OperationRefused)) {
			found = &c.Operations[n]
		}
	}
	return found
}

// byRelevance returns the unfinished operations and then the others, each newest first.
func byRelevance(operations []status.OperationStatus) []status.OperationStatus {
	var active, past []status.OperationStatus
	for _, op := range slices.Backward(operations) {
		if ended(op) {
			past = append(past, op)
		} else {
			active = append(active, op)
		}
	}
	return append(active, past...)
}

func operationRows(c *status.ClusterStatus, operations []status.OperationStatus, now time.Time) []operationRow {
	return xslices.Map(operations, func(op status.OperationStatus) operationRow { return newOperationRow(c, op, now) })
}

func newOperationRow(c *status.ClusterStatus, op status.OperationStatus, now time.Time) operationRow {
	row := operationRow{
		Title: operationTitle(c, op), Name: op.Name, URL: OperationURL(c.Name, op.Name, op.Digest), Signer: principal(op.Signer),
		Status: phaseBadge(op.Phase), At: parseInstant(cmp.Or(op.StartedAt, op.FirstSeen), now),
	}
	switch {
	case interrupted(c, op):
		row.Interrupted = true
		row.Status = badge{"Interrupted", toneWarn}
		row.Detail = unattended(c)
		return row
	case paused(op):
		row.Detail = cmp.Or(op.FailureReason, op.Message)
	case !ended(op) || op.Phase == string(clusterstate.OperationRefused):
		row.Detail = cmp.Or(op.Message, op.FailureReason)
	}
	if op.StartedAt != "" && (op.FinishedAt != "" || unattended(c) == "") {
		row.Duration = duration.Age(cmp.Or(status.ParseTime(op.FinishedAt), now).Sub(status.ParseTime(op.StartedAt)))
	}
	return row
}

func typeOf(op status.OperationStatus) schema.OperationType {
	return schema.OperationKind(op.Kind).Type(op.Action)
}

func operationTitle(c *status.ClusterStatus, op status.OperationStatus) string {
	a := xslices.Find(actions, func(a action) bool {
		return op.Kind != "" && string(a.kind) == op.Kind && a.operationType().Action == op.Action
	})
	if a != nil {
		return a.titleFor(c, op.Target)
	}
	return cmp.Or(capitalize(strings.TrimSpace(cmp.Or(op.Action, op.Kind)+" "+op.Target)), op.Name)
}

// principal returns a signer without its key and position in the allowed signers.
func principal(signer string) string {
	name, _, _ := strings.Cut(signer, " (")
	return name
}

func interrupted(c *status.ClusterStatus, op status.OperationStatus) bool {
	return op.Phase == string(clusterstate.OperationRunning) && unattended(c) != ""
}

func capitalize(text string) string {
	if text == "" || text[0] < 'a' || text[0] > 'z' {
		return text
	}
	return strings.ToUpper(text[:1]) + text[1:]
}
