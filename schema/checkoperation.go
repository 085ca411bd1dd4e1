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
		d.problem(d.at("spec.clusterRef"), "spec.clusterRef.id is missing; it is the cluster's spec.id, so that the operation can reach no other")
	}
	d.checkBody(spec)
	d.checkTimes(spec)
	if spec.Node != nil {
		d.checkNode(*spec.Node)
	}
	if spec.EtcdRestore != nil {
		d.checkRestore(*spec.EtcdRestore)
	}
	if given, want := spec.Confirmation(); given != "" && want != "" && given != want {
		at := "spec." + spec.Type().Body + ".confirm"
		d.problem(d.at(at), "%s is %s, and the %s is %s; they must be the same", at, shown(given), spec.Type().Confirm, shown(want))
	}
}

// checkBody holds that exactly the body that belongs to the kind is present.
func (d *decoder) checkBody(spec OperationSpec) {
	body := spec.Kind.Body()
	if body == "" {
		return // the kind has a problem of its own
	}
	if !d.has("spec." + body) {
		d.problem(d.at("spec.kind"), "spec.kind is %s, and spec.%s is missing", spec.Kind, body)
	}
	for _, kind := range operationKinds() {
		if other := OperationKind(kind).Body(); other != body && d.has("spec."+other) {
			d.problem(d.at("spec."+other), "spec.%s doesn't belong to spec.kind %s; leave it out", other, spec.Kind)
		}
	}
}

func (d *decoder) checkTimes(spec OperationSpec) {
	if spec.CreatedAt.IsZero() || spec.ExpiresAt.IsZero() {
		return
	}
	age, most, why := spec.ExpiresAt.Sub(spec.CreatedAt), maxOperationAge, "an operation waits at most 7 days"
	if spec.NeedsOverride() {
		most, why = maxOverrideAge, "an operation that needs the override namespace waits at most 24 hours"
	}
	at := d.at("spec.expiresAt")
	switch {
	case age <= 0:
		d.problem(at, "spec.expiresAt is not after spec.createdAt")
	case age > most:
		d.problem(at, "spec.expiresAt is %s after spec.createdAt, and %s", age, why)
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
			d.problem(d.at(at), "%s is for action %s, and the action is %s; leave it out", at, either(nodeActions(f.name)), node.Action)
		case !d.has(at) && required:
			d.problem(d.at("spec.node.action"), "%s is missing; it must be %s", at, f.form.want)
		}
	}
	if t.Confirm != "" && !d.has("spec.node.confirm") {
		d.problem(d.at("spec.node.action"), "spec.node.confirm is missing; it must be the machine's name, because %s wipes it", node.Action)
	}
	if node.Action == ActionRemove && node.Gone && d.has("spec.node.then") {
		d.problem(d.at("spec.node.then"), "spec.node.then says what the machine does, and spec.node.gone that it is off for good; leave one out")
	}
}

func (d *decoder) checkRestore(restore RestoreOperation) {
	if d.has("spec.etcdRestore.controlPlanes") && len(restore.ControlPlanes) == 0 {
		d.problem(d.at("spec.etcdRestore.controlPlanes"), "spec.etcdRestore.controlPlanes is empty; name those that you saw, with their UUIDs")
	}
	for _, name := range slices.Sorted(maps.Keys(restore.Without)) {
		if restore.ControlPlanes[name] != "" {
			at := join("spec.etcdRestore.without", name)
			d.problem(d.at(at), "%s also stands in spec.etcdRestore.controlPlanes; a control plane is restored or off for good, not both", at)
		}
	}
}
