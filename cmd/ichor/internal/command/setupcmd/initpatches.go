package setupcmd

import (
	"cmp"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/constants"
	"go.yaml.in/yaml/v4"

	"ichor.maesh.dev/cmd/ichor/internal/author/scaffold"
	"ichor.maesh.dev/internal/yaml/yamllimit"
	"ichor.maesh.dev/internal/yaml/yamlnode"
	"ichor.maesh.dev/schema"
)

// initPatches has the documents of the --patch files for each role. What init would choose itself
// yields to them. A flag that contradicts them fails the validation of the new files instead.
type initPatches map[schema.Role][]*yaml.Node

func parseInitPatches(patches schema.PatchesSpec, files map[string][]byte) initPatches {
	parsed := initPatches{}
	for role, own := range map[schema.Role][]schema.Patch{schema.RoleControlPlane: patches.ControlPlane, schema.RoleWorker: patches.Worker} {
		for _, patch := range slices.Concat(patches.All, own) {
			documents, _ := yamllimit.Parse(files[patch.File]) // Validation reports an invalid patch.
			for _, document := range documents {
				parsed[role] = append(parsed[role], document.Content...)
			}
		}
	}
	return parsed
}

// last returns the last value that a role's patches have at one of the paths, or nil. A path is a
// list of keys with spaces between them. It starts with the document's kind, if there is one.
func (p initPatches) last(role schema.Role, paths ...string) (value *yaml.Node) {
	for _, root := range p[role] {
		for _, path := range paths {
			keys := strings.Fields(path)
			if kind := yamlnode.Text(root, "kind"); kind == keys[0] {
				keys = keys[1:]
			}
			value = cmp.Or(yamlnode.Child(root, keys...), value)
		}
	}
	return value
}

func (p initPatches) setEverywhere(paths ...string) bool {
	return p.last(schema.RoleControlPlane, paths...) != nil && p.last(schema.RoleWorker, paths...) != nil
}

// allowScheduling reports whether the patches let workloads run on control planes.
func (p initPatches) allowScheduling() bool {
	allowed := p.last(schema.RoleControlPlane, "cluster allowSchedulingOnControlPlanes", "cluster allowSchedulingOnMasters")
	untainted := p.last(schema.RoleControlPlane, "KubeNodeConfig taints $patch", "KubeNodeConfig taints "+constants.LabelNodeRoleControlPlane+" $patch")
	return yamlnode.Text(allowed) == "true" || untainted != nil
}

// decideLoadBalancers reports whether the patches set or delete the label that excludes control planes from load balancers.
func (p initPatches) decideLoadBalancers() bool {
	return p.last(schema.RoleControlPlane, "machine nodeLabels "+constants.LabelExcludeFromExternalLB, "machine nodeLabels $patch",
		"KubeNodeConfig labels "+constants.LabelExcludeFromExternalLB, "KubeNodeConfig labels $patch") != nil
}

// upkeep returns a preset's settings without those that the patches set.
func (p initPatches) upkeep(preset scaffold.Upkeep) scaffold.Upkeep {
	if p.last(schema.RoleControlPlane, "cluster etcd extraArgs quota-backend-bytes", "EtcdMemberConfig extraArgs quota-backend-bytes") != nil {
		preset.EtcdQuota = 0
	}
	return preset
}

// yieldTo drops what a preset or a booted image has chosen, if the patches decide it.
func (f *initFlags) yieldTo(p initPatches, machines []initMachine) {
	if !f.setup.flags.Changed("schedulable") && p.allowScheduling() {
		f.schedulable = true
	}
	installer := []string{"machine install image", "UnattendedInstallConfig installer image"}
	allPatched := len(machines) > 0
	for n, m := range machines {
		if p.last(m.role, installer...) == nil {
			allPatched = false
		} else {
			machines[n].image = ""
		}
	}
	if allPatched && !f.setup.flags.Changed("install-image") {
		f.installImage = ""
	}
}
