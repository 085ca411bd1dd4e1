package schema

import (
	"maps"
	"reflect"
	"slices"
	"time"
)

// The longest time that an operation may wait for its start. An override wipes or rewinds, and must not lie around.
const (
	maxOperationAge = 7 * 24 * time.Hour
	maxOverrideAge  = 24 * time.Hour
)

func (d *decoder) checkOperation(spec OperationSpec) {
	if !d.has("spec.clusterRef.id") && d.has("spec.clusterRef") {
		d.problem(d.at("spec.clusterRef"), "spec.clusterRef.id is missing; set it to the cluster's spec.id, which "+
			"binds the operation to that cluster")
	}
	d.checkBody(spec)
	d.checkTimes(spec)
	if spec.Node != nil {
		d.checkNode(*spec.Node)
	}
	if spec.EtcdRestore != nil {
		d.checkRestore(*spec.EtcdRestore)
	}
	if spec.Shutdown != nil {
		d.checkShutdown(*spec.Shutdown)
	}
	if given, want := spec.Confirmation(); given != "" && want != "" && given != want {
		at := "spec." + spec.Type().Body + ".confirm"
		d.problem(d.at(at), "%s is %s, but the %s is %s; they must match", at, shown(given), spec.Type().Confirm, shown(want))
	}
}

// checkBody holds that exactly the body that belongs to the kind is present.
func (d *decoder) checkBody(spec OperationSpec) {
	body := spec.Kind.Body()
	if body == "" {
		return // the kind has a problem of its own
	}
	if !d.has("spec." + body) {
		d.problem(d.at("spec.kind"), "spec.kind is %s, but spec.%s is missing", spec.Kind, body)
	}
	for _, kind := range operationKinds() {
		if other := OperationKind(kind).Body(); other != body && d.has("spec."+other) {
			d.problem(d.at("spec."+other), "spec.%s is not allowed with spec.kind %s; remove it", other, spec.Kind)
		}
	}
}

func (d *decoder) checkTimes(spec OperationSpec) {
	if spec.CreatedAt.IsZero() || spec.ExpiresAt.IsZero() {
		return
	}
	age, most, why := spec.ExpiresAt.Sub(spec.CreatedAt), maxOperationAge, "an operation must expire within 7 days"
	if spec.NeedsOverride() {
		most, why = maxOverrideAge, "an operation that needs the override namespace must expire within 24 hours"
	}
	at := d.at("spec.expiresAt")
	switch {
	case age <= 0:
		d.problem(at, "spec.expiresAt must be after spec.createdAt")
	case age > most:
		d.problem(at, "spec.expiresAt is %s after spec.createdAt, but %s", age, why)
	}
}

func (d *decoder) checkNode(node NodeOperation) {
	if node.Action == "" {
		return // it has a problem of its own
	}
	t := OperationNode.Type(node.Action)
	for _, f := range d.layouts.of(reflect.TypeOf(node)).fields {
		required := slices.ContainsFunc(t.Options, func(o OperationOption) bool { return o.Field == f.name && o.Required })
		switch at := "spec.node." + f.name; {
		case d.has(at) && !f.required && !t.accepts(f.name):
			d.problem(d.at(at), "%s is only for action %s, not %s; remove it", at, either(nodeActions(f.name)), node.Action)
		case !d.has(at) && required:
			d.problem(d.at("spec.node.action"), "%s is missing; it must be %s", at, f.form.want)
		}
	}
	if t.Confirm != "" && !d.has("spec.node.confirm") {
		d.problem(d.at("spec.node.action"), "spec.node.confirm is missing; it must be the machine's name, because %s wipes it", node.Action)
	}
	if node.Action == ActionReclaim {
		d.checkReclaim(node.Reclaim)
	}
	if node.Gone && node.EraseSystemDisk {
		d.problem(d.at("spec.node.eraseSystemDisk"), "spec.node.eraseSystemDisk cannot be combined with spec.node.gone, which means that "+
			"the machine is permanently off; remove one of them")
	}
	if node.Action == ActionRemove && node.Gone && d.has("spec.node.then") {
		d.problem(d.at("spec.node.then"), "spec.node.then cannot be combined with spec.node.gone, which means that "+
			"the machine is permanently off; remove one of them")
	}
}

func (d *decoder) checkRestore(restore RestoreOperation) {
	if d.has("spec.etcdRestore.controlPlanes") && len(restore.ControlPlanes) == 0 {
		d.problem(d.at("spec.etcdRestore.controlPlanes"), "spec.etcdRestore.controlPlanes is empty; list the control "+
			"planes to restore, with their UUIDs")
	}
	if _, listed := restore.ControlPlanes[restore.Target]; restore.Target != "" && !listed {
		d.problem(d.at("spec.etcdRestore.target"), "spec.etcdRestore.target is not listed in spec.etcdRestore.controlPlanes; "+
			"name one of those, or omit it")
	}
	for _, name := range slices.Sorted(maps.Keys(restore.Without)) {
		if restore.ControlPlanes[name] != "" {
			at := join("spec.etcdRestore.without", name)
			d.problem(d.at(at), "%s is also listed in spec.etcdRestore.controlPlanes; a control plane is either "+
				"restored or permanently off", at)
		}
	}
}
