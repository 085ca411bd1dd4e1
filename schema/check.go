package schema

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"ichor.maesh.dev/schema/schematic"
)

// check looks at what no single field can say. A field that had a problem of its own is empty here, and is passed over.
func (d *decoder) check(object any) {
	switch o := object.(type) {
	case *TalosCluster:
		d.checkMeta(o.Metadata)
		d.checkClusterName(o.Metadata.Name)
		d.checkCluster(o.Spec)
	case *TalosMachine:
		d.checkMeta(o.Metadata)
		d.checkNoID(o.Spec.ClusterRef)
		d.checkMachine(o.Spec)
	case *TalosEtcdBackup:
		d.checkMeta(o.Metadata)
		d.checkNoID(o.Spec.ClusterRef)
		d.checkRetention(o.Spec)
		d.checkOneOf("spec.destination", "s3", "directory")
	case *TalosOperation:
		d.checkMeta(o.Metadata)
		d.checkOperation(o.Spec)
	case *Policy:
		d.checkMeta(o.Metadata)
		d.checkRules(o.Spec)
	case *PolicyTest:
		d.checkMeta(o.Metadata)
		d.checkCases(o.Spec)
	}
}

// has says whether a field was given.
func (d *decoder) has(field string) bool {
	_, ok := d.fields[field]
	return ok
}

// checkMeta refuses annotations in Ichor's own domain that Ichor doesn't know, and a pause without a reason.
func (d *decoder) checkMeta(meta ObjectMeta) {
	for _, name := range slices.Sorted(maps.Keys(meta.Annotations)) {
		at := join("metadata.annotations", name)
		switch {
		case name == AnnotationPaused && strings.TrimSpace(meta.Annotations[name]) == "":
			d.problem(d.at(at), "%s is empty; set it to the reason for the pause", at)
		case strings.HasPrefix(name, AnnotationDomain) && AnnotationKinds[name] == nil:
			known := slices.Sorted(maps.Keys(AnnotationKinds))
			hint := DidYouMean(name, known)
			if hint == "" {
				hint = "; the known annotations are " + strings.Join(known, ", ")
			}
			d.problem(d.at(at), "unknown annotation %s%s", shown(name), hint)
		}
	}
}

// checkNoID keeps the cluster's ID to operations: elsewhere it would be accepted and ignored.
func (d *decoder) checkNoID(ref ClusterRef) {
	if ref.ID != "" {
		d.problem(d.at("spec.clusterRef.id"), "spec.clusterRef.id is only for operations; remove it")
	}
}

// checkClusterName keeps the names of clusters apart from what else stands beside their folders in the state (docs/dev/formats.md).
func (d *decoder) checkClusterName(name string) {
	if name == "leases" {
		d.problem(d.at("metadata.name"), "the cluster name leases is reserved for the agents' leases in the state; "+
			"choose another name")
	}
}

func (d *decoder) checkCluster(spec ClusterSpec) {
	d.checkPatches("spec.patches.all", spec.Patches.All)
	d.checkPatches("spec.patches.controlPlane", spec.Patches.ControlPlane)
	d.checkPatches("spec.patches.worker", spec.Patches.Worker)
	d.checkInstaller(spec.Install.Image)
	d.checkGates(spec.Rollout.Gates)
	d.checkWorkloads(spec.Rollout.Workloads)
	d.checkFreezes(spec.Rollout.Freezes)
	if n := spec.Network; n.DisablesKubeProxy() && (n.CNI == "flannel" || !d.has("spec.network.cni")) {
		d.problem(d.at("spec.network.kubeProxy"), "spec.network.kubeProxy is false, but Flannel needs kube-proxy; "+
			"remove the field, or set spec.network.cni to none and install a CNI that replaces kube-proxy")
	}
}

func (d *decoder) checkInstaller(image string) {
	if _, id := schematic.SplitImage(image); id != "" && d.has("spec.install.schematic") {
		d.problem(d.at("spec.install.image"), "spec.install.image ends with a schematic ID, and spec.install.schematic is set; remove one of them")
	}
}

func (d *decoder) checkGates(gates []HealthGate) {
	seen := map[string]bool{}
	for i, gate := range gates {
		at := fmt.Sprintf("spec.rollout.gates[%d]", i)
		if seen[gate.Name] && gate.Name != "" {
			d.problem(d.at(at+".name"), "%s.name repeats %s; give each gate its own name", at, shown(gate.Name))
		}
		seen[gate.Name] = true
		if gate.Resource.APIVersion == "v1" && strings.EqualFold(gate.Resource.Kind, "Secret") {
			d.problem(d.at(at+".resource.kind"), "%s cannot select Secrets, because its status could reveal their content", at)
		}
		if d.has(at+".resource.name") && d.has(at+".resource.selector") {
			d.problem(d.at(at+".resource.selector"), "%s.resource has both name and selector; remove one of them", at)
		}
		if gate.Hold() >= gate.Limit() {
			d.problem(d.at(at+".timeout"), "%s times out after %s, before it has held for %s; raise timeout or lower for", at, gate.Limit(), gate.Hold())
		}
	}
}

// checkPatches holds that each patch is either a file or inline.
func (d *decoder) checkPatches(at string, patches []Patch) {
	for i := range patches {
		d.checkOneOf(fmt.Sprintf("%s[%d]", at, i), "file", "inline")
	}
}

// checkOneOf requires exactly one of two fields in the mapping at the given path.
func (d *decoder) checkOneOf(at, first, second string) {
	switch a, b := d.has(at+"."+first), d.has(at+"."+second); {
	case a && b:
		d.problem(d.at(at), "%s has both %s and %s; remove one of them", at, first, second)
	case !a && !b && d.has(at):
		d.problem(d.at(at), "%s has neither %s nor %s; set one of them", at, first, second)
	}
}

func (d *decoder) checkMachine(spec MachineSpec) {
	d.checkPatches("spec.patches", spec.Patches)
	if spec.Install != nil {
		d.checkInstaller(spec.Install.Image)
	}
	if d.has("spec.install.disk") && d.has("spec.install.diskSelector") {
		d.problem(d.at("spec.install.diskSelector"), "spec.install has both disk and diskSelector; remove one of them")
	}
	if d.has("spec.install.diskSelector") && spec.Install != nil && len(spec.Install.DiskSelector) == 0 {
		d.problem(d.at("spec.install.diskSelector"), "spec.install.diskSelector is empty and would match any disk; "+
			"select a disk, or remove the field")
	}
	seen := map[string]bool{}
	for i, taint := range spec.Taints {
		if seen[taint] && taint != "" {
			at := fmt.Sprintf("spec.taints[%d]", i)
			d.problem(d.at(at), "%s repeats %s; remove the duplicate", at, shown(taint))
		}
		seen[taint] = true
	}
}

// checkRetention refuses to keep nothing.
func (d *decoder) checkRetention(spec BackupSpec) {
	if last, daily, weekly := spec.Kept(); last == 0 && daily == 0 && weekly == 0 {
		d.problem(d.at("spec.retention.keepLast"), "spec.retention keeps no snapshots; keep at least one, or suspend "+
			"the backup")
	}
}

func (d *decoder) checkRules(spec PolicySpec) {
	if d.has("spec.rules") && len(spec.Rules) == 0 {
		d.problem(d.at("spec.rules"), "spec.rules is empty; add a rule, or delete the policy")
	}
	first := map[string]int{}
	for i, rule := range spec.Rules {
		at := fmt.Sprintf("spec.rules[%d].name", i)
		if before, twice := first[rule.Name]; twice && rule.Name != "" {
			d.problem(d.at(at), "%s is %s, the same as spec.rules[%d].name; give each rule its own name", at, shown(rule.Name), before)
			continue
		}
		first[rule.Name] = i
	}
}

// checkCases refuses a test that shows nothing, and two cases of one name.
func (d *decoder) checkCases(spec PolicyTestSpec) {
	if d.has("spec.cases") && len(spec.Cases) == 0 {
		d.problem(d.at("spec.cases"), "spec.cases is empty; add a case, or delete the test")
	}
	first := map[string]int{}
	for i, c := range spec.Cases {
		at := fmt.Sprintf("spec.cases[%d].name", i)
		if before, twice := first[c.Name]; twice && c.Name != "" {
			d.problem(d.at(at), "%s is the same as in spec.cases[%d]; give each case its own name", at, before)
			continue
		}
		first[c.Name] = i
	}
}
