package migrate

import (
	"cmp"

	"github.com/siderolabs/talos/pkg/machinery/constants"
	"go.yaml.in/yaml/v4"

	"ichor.maesh.dev/internal/yaml/yamlnode"
	"ichor.maesh.dev/talos/machineconfig/moves"
)

// In the old form, Talos adds a control plane's role label and taint itself. In the new form, they
// are ordinary entries of KubeNodeConfig.
const (
	nodeKind = "KubeNodeConfig"
	roleKey  = constants.LabelNodeRoleControlPlane
)

// scheduling has the two old fields that remove the taint. Nil is unset.
type scheduling struct {
	onControlPlanes, onMasters *bool
}

func (s *scheduling) allowed() bool { return *cmp.Or(s.onControlPlanes, s.onMasters, new(false)) }

// follow makes the fields agree with a taint that the spec or a new-form patch has decided.
func (s *scheduling) follow(allowed bool) {
	if s.allowed() == allowed {
		return
	}
	*s = scheduling{}
	if allowed {
		s.onControlPlanes = new(true)
	}
}

// followDocuments applies what new-form documents do to the taint.
func (s *scheduling) followDocuments(documents []*yaml.Node) {
	for _, d := range documents {
		if yamlnode.Text(d.Content[0], "kind") != nodeKind {
			continue
		}
		taints := yamlnode.Child(d.Content[0], "taints")
		if isDeletion(taints) {
			s.follow(true)
		} else if taint := yamlnode.Child(taints, roleKey); taint != nil {
			s.follow(isDeletion(taint))
		}
	}
}

// field returns the field that a move of type [moves.Scheduling] reads.
func (s *scheduling) field(m moves.Move) **bool {
	if m.From == "cluster.allowSchedulingOnMasters" {
		return &s.onMasters
	}
	return &s.onControlPlanes
}

// set applies a patch's value, and reports whether it is a boolean or a deletion.
func (s *scheduling) set(m moves.Move, value *yaml.Node) bool {
	*s.field(m) = nil
	return isDeletion(value) || value.Decode(s.field(m)) == nil
}

// keepRole writes the label and taint that a control plane has after the old-form document old.
// tainted tells whether it had the taint before.
func (p *patch) keepRole(old *yaml.Node, tainted bool) {
	if isDeletion(yamlnode.Child(old, "machine", "nodeLabels")) {
		p.restoreRole("labels", "")
	}
	wanted := !p.earlier.scheduling.allowed()
	switch {
	case isDeletion(yamlnode.Child(old, "machine", "nodeTaints")):
		if wanted {
			p.restoreRole("taints", constants.TaintEffectNoSchedule)
		}
	case wanted && !tainted:
		set(ensure(p.root(nodeKind, true), "taints"), scalar(roleKey), scalar(constants.TaintEffectNoSchedule))
	case tainted && !wanted:
		set(ensure(p.root(nodeKind, true), "taints"), scalar(roleKey), deletion())
	}
}

// restoreRole adds the role to a map that the patch deletes. One patch cannot do both, so this goes
// to the control planes' patch, which follows it.
func (p *patch) restoreRole(field, value string) {
	set(ensure(p.rootIn(&p.controlPlane, nodeKind), field), scalar(roleKey), quoted(value))
}
