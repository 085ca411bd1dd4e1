package render

import (
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config/container"
	"go.yaml.in/yaml/v4"

	"ichor.maesh.dev/schema"
)

// controlPlaneFields are the fields of the main document that Talos refuses on a worker.
var controlPlaneFields = []struct{ complaint, path string }{
	{"etcd config is only allowed on control plane", "cluster.etcd"},
	{"Talos API Access can only be enabled on control plane", "machine.features.kubernetesTalosAPIAccess"},
	{"virtual (shared) IP is not allowed", "machine.network.interfaces.vip"},
	{"virtual (shared) IP is not allowed", "machine.network.interfaces.vlans.vip"},
}

// misplacedError is a setting that the validator refuses on a worker.
type misplacedError struct {
	setting, edit string
	// complaints are the validator's words, which can quote secrets.
	complaints string
}

func (e *misplacedError) Error() string {
	return fmt.Sprintf("%s is only for control planes; %s", e.setting, e.edit)
}

// misplacedSetting returns an error at the setting that the validator refuses on a worker, or nil.
func misplacedSetting(complaints string, patches []*loadedPatch) error {
	_, listed, _ := strings.Cut(complaints, "only allowed on control plane machines: [")
	kinds, _, _ := strings.Cut(listed, "]")
	for kind := range strings.FieldsSeq(kinds) {
		if patch, key := lastToSet(patches, kind, "kind"); patch != nil {
			return patch.problem(spotOf(key), &misplacedError{kind, patch.moveToControlPlanes("the document", ""), complaints})
		}
	}
	for _, field := range controlPlaneFields {
		if !strings.Contains(complaints, field.complaint) {
			continue
		}
		if patch, key := lastToSet(patches, "", field.path); patch != nil {
			return patch.problem(spotOf(key), &misplacedError{field.path, patch.moveToControlPlanes("it", field.path), complaints})
		}
	}
	return nil
}

// misplacedDeletion returns an error if a worker lacks the field that a patch deletes but a control plane has it, or nil.
func (r *renderer) misplacedDeletion(patch *loadedPatch, where spot, path string) error {
	if r.machine.Spec.Role != schema.RoleWorker {
		return nil
	}
	machine := *r.machine
	machine.Spec.Role = schema.RoleControlPlane
	controlPlane := &renderer{cluster: r.cluster, machine: &machine, bundle: r.bundle, options: r.options}
	base, err := controlPlane.generate()
	if err != nil {
		return nil //nolint:nilerr // The caller reports the worker's own error.
	}
	earlier := r.applied[:max(0, slices.Index(r.applied, patch))]
	if _, err := controlPlane.lay(base, append(slices.Clone(earlier), patch)); err != nil {
		return nil //nolint:nilerr // The deletion fails on a control plane too.
	}
	return patch.problem(where, fmt.Errorf("the patch deletes what only control planes have; %s", patch.moveToControlPlanes("the deletion", path)))
}

// moveToControlPlanes returns the edit for a part of the patch. It moves the whole patch only if
// workers lose nothing else: every setting is below path, or in a document for control planes.
func (p *loadedPatch) moveToControlPlanes(part, path string) string {
	mixed := false
	for _, document := range p.nodes {
		if isForControlPlanes(content(document)) {
			continue
		}
		eachScalar(document, nil, func(keys []string, _ *yaml.Node) {
			field := strings.Join(keys, ".")
			if field == "" || isIdentity(field) {
				return
			}
			if !strings.HasPrefix(field, path+".") {
				mixed = true
			}
		})
	}
	if mixed {
		return fmt.Sprintf("move %s to a separate patch under spec.patches.controlPlane", part)
	}
	return "list the patch under spec.patches.controlPlane instead"
}

func isForControlPlanes(root *yaml.Node) bool {
	kind := documentType(root)
	return kind != nil && kind.Implements(reflect.TypeFor[container.ControlplaneOnlyConfig]())
}
