package validate

import (
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos/machineconfig/talosrelease"
)

// checkControlPlaneNeeds reports the settings of a machine that its control planes do not support.
func checkControlPlaneNeeds(machines []renderedMachine) {
	refusesReadyz, oldTrustd := map[string]bool{}, map[string]bool{}
	for _, r := range machines {
		if r.machine.Spec.Role != schema.RoleControlPlane {
			continue
		}
		cluster := r.cluster.Metadata.Name
		refusesReadyz[cluster] = refusesReadyz[cluster] || r.RefusesReadyz
		oldTrustd[cluster] = oldTrustd[cluster] || !talosrelease.AtLeast(r.TalosVersion, "v1.15")
	}
	for _, r := range machines {
		cluster, at := r.cluster.Metadata.Name, place(&r.cluster.Source, "spec.patches")
		if r.ProbesReadyz && refusesReadyz[cluster] {
			r.groups.add(r.machine, ruleComponentSettings, Error, at,
				"KubePrism would use no API server, because it checks /readyz and a control plane refuses anonymous requests; "+
					"add the patch {apiVersion: v1alpha1, kind: KubePrismConfig, readinessCheck: false} to spec.patches.all")
		}
		if r.ChecksTrustd && oldTrustd[cluster] {
			r.groups.add(r.machine, ruleDocumentVersion, Error, at,
				"machine.features.trustdCheckExtKeyUsage needs Talos v1.15 on every control plane, or the worker gets no certificate; upgrade them first, or remove the field")
		}
	}
}
