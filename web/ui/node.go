package ui

import (
	"net/http"
	"slices"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/problem/reason"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
)

// nodeHeader is what all pages of a machine show.
type nodeHeader struct {
	machineRow
	Actions []actionLink
	// Inspect adds tabs, and View selects one. It is empty for the overview.
	Inspect bool
	View    string
}

func (s *Site) newNodeHeader(c *status.ClusterStatus, m *status.MachineStatus, view string) nodeHeader {
	h := nodeHeader{machineRow: newMachineRow(c, m), Inspect: s.Inspect && ValidName(m.Name), View: view}
	if s.Signer == nil {
		h.Approve = nil
	} else {
		h.Approve = offeredByID(subject{cluster: c, machine: m}, approveID)
		h.Actions = slices.DeleteFunc(offered(subject{cluster: c, machine: m}, schema.TargetMachine), func(a actionLink) bool { return a.ID == approveID })
	}
	return h
}

type nodeView struct {
	nodeHeader
	// Withheld explains why usual actions are missing.
	Withheld   string
	Database   string
	Machine    status.MachineStatus
	Cause      string
	Remedies   []remedy.Remedy
	Conditions []conditionRow
	Volumes    []volumeRow
	Operations []operationRow
}

type conditionRow struct {
	Type, Message string
	Remedies      []remedy.Remedy
	Status        badge
	Since         instant
}

type volumeRow struct {
	clusterstate.VolumeSummary
	Status badge
}

func newVolumeRow(v clusterstate.VolumeSummary) volumeRow {
	switch {
	case v.Ready:
		return volumeRow{v, badge{"Ready", toneOK}}
	case v.Phase == "failed" || v.Phase == "missing":
		return volumeRow{v, badge{"Not ready", toneBad}}
	}
	return volumeRow{v, badge{"Waiting", toneBusy}}
}

func (s *Site) nodePage(p *page, r *http.Request, c *status.ClusterStatus) {
	name := r.PathValue("machine")
	m := xslices.Find(c.Machines, func(m status.MachineStatus) bool { return m.Name == name })
	if m == nil {
		p.notFound("Machine", name)
		return
	}
	v := nodeView{nodeHeader: s.newNodeHeader(c, m, ""), Withheld: withheld(c, m), Machine: *m, Cause: countDown(display.Cause(m.Diagnose()), c.MachineDeadline(*m), p.now)}
	v.Remedies = machineRemedies(c, name, reason.Status.Of(m.Reason), m.Diagnose())
	var shown []remedy.Remedy
	if !m.Ready && !p.Cluster.Stale {
		shown = slices.Clone(v.Remedies)
	}
	if v.Inspect {
		v.Remedies = slices.DeleteFunc(v.Remedies, onlyInspects)
	}
	if member := memberOf(c, name); member != nil {
		v.Database = databaseSize(*member)
	}
	for n, condition := range m.Conditions {
		row := conditionRow{Type: condition.Type, Message: condition.Message, Since: instantOf(condition.Since, p.now)}
		switch {
		case n == 0:
			row.Status = badgeOf(reason.Status, m.Ready, m.Reason)
			if !m.Ready && !p.Cluster.Stale {
				row.Message = "" // The alert has it.
			}
		case condition.Status:
			row.Status = badgeOf(reason.Condition, false, condition.Type)
			row.Message = display.Cause(condition.Diagnose())
			if condition.Type == "Down" && c.Explains(*m) {
				row.Message = ""
			} else {
				row.Remedies = notAmong(shown, machineRemedies(c, name, reason.Condition.Of(condition.Type), condition.Diagnose()))
				shown = append(shown, row.Remedies...)
			}
		default:
			continue
		}
		v.Conditions = append(v.Conditions, row)
	}
	for _, volume := range m.Volumes {
		v.Volumes = append(v.Volumes, newVolumeRow(volume))
	}
	v.Operations = recent(c, slices.DeleteFunc(slices.Clone(c.Operations), func(op status.OperationStatus) bool {
		return op.Target != name || typeOf(op).Target != schema.TargetMachine
	}), p.now)
	p.Crumbs = append(p.Crumbs, Link{name, v.URL})
	p.show("node", name+" · "+c.Name, v)
}
