package importer

import (
	"maps"
	"slices"
	"strings"

	k8sconfig "github.com/siderolabs/talos/pkg/machinery/config/types/k8s"

	"ichor.maesh.dev/cmd/ichor/internal/author/configdiff"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos/machineconfig/noderestriction"
)

// takeRestricted removes from a worker's config the taints and labels that Kubernetes does not let
// it set. They move to the TalosMachine, and the agent sets them through the Kubernetes API.
func (b *builder) takeRestricted(m *machine) {
	if m.role() != schema.RoleWorker {
		return
	}
	edited := m.Config.Clone()
	//lint:ignore SA1019 Configs before contract v1.14 use these fields.
	labels, taints := edited.RawV1Alpha1().MachineConfig.MachineNodeLabels, edited.RawV1Alpha1().MachineConfig.MachineNodeTaints
	for _, document := range edited.Documents() {
		if node, ok := document.(*k8sconfig.KubeNodeConfigV1Alpha1); ok {
			labels, taints = node.LabelsConfig, node.TaintsConfig
		}
	}
	public := func(key, value string, fields ...string) bool {
		return !b.Secrets.In(key+" "+value) && !slices.ContainsFunc(fields, func(field string) bool {
			return slices.ContainsFunc(m.Secret, configdiff.At(field).Below(key).Overlaps)
		})
	}
	m.labels = map[string]string{}
	for key, value := range labels {
		if !noderestriction.AllowsLabel(key) && public(key, value, "machine.nodeLabels", "KubeNodeConfig.labels") {
			m.labels[key] = value
			delete(labels, key)
		}
	}
	for _, key := range slices.Sorted(maps.Keys(taints)) {
		if value := taints[key]; public(key, value, "machine.nodeTaints", "KubeNodeConfig.taints") {
			if !strings.Contains(value, ":") {
				value = ":" + value
			}
			m.taints = append(m.taints, strings.Replace(key+"="+value, "=:", ":", 1))
			delete(taints, key)
		}
	}
	if moved := append(slices.Sorted(maps.Keys(m.labels)), m.taints...); len(moved) > 0 {
		m.Config = edited
		b.Notef("%s: a worker may not set %s on its own Node, so the TalosMachine declares it instead; 'ichor cluster adopt' accepts this config change",
			m.Origin, strings.Join(moved, ", "))
	}
}

// withoutTaints returns a machine whose config can be compared with its source: declared taints
// add registerWithTaints.
func withoutTaints(object schema.TalosMachine) *schema.TalosMachine {
	object.Spec.Taints = nil
	return &object
}
