package ui

import (
	"net/http"
	"slices"

	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/schema"
)

type nodeView struct {
	machineRow
	Machine    reconcile.MachineStatus
	Conditions []conditionRow
	Actions    []actionLink
	Operations []operationRow
}

type conditionRow struct {
	Type, Message string
	Status        badge
	Since         instant
}

func (s *Site) nodePage(p *page, r *http.Request, c *reconcile.ClusterStatus) {
	name := r.PathValue("machine")
	m := find(c.Machines, func(m reconcile.MachineStatus) bool { return m.Name == name })
	if m == nil {
		p.notFound("Machine", name)
		return
	}
	v := nodeView{machineRow: newMachineRow(c, m), Machine: *m}
	v.Actions = slices.DeleteFunc(offered(subject{cluster: c, machine: m}, schema.TargetMachine), func(a actionLink) bool { return a.ID == approveID })
	for n, condition := range m.Conditions {
		row := conditionRow{Type: condition.Type, Message: condition.Message, Since: instantOf(condition.Since, p.now)}
		switch {
		case n == 0:
			row.Status = v.Status
		case condition.Status:
			row.Status = badge{condition.Type, toneWarn}
		default:
			continue
		}
		v.Conditions = append(v.Conditions, row)
	}
	v.Operations = recent(c, slices.DeleteFunc(slices.Clone(c.Operations), func(op reconcile.OperationStatus) bool {
		return op.Target != name || typeOf(op).Target != schema.TargetMachine
	}), p.now)
	p.Crumbs = append(p.Crumbs, link{name, v.URL})
	p.show("node", name+" · "+c.Name, v)
}
