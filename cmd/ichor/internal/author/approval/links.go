package approval

import (
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/machineconfig/transition"
	"ichor.maesh.dev/talos/render"
)

// LinkProblem returns what is wrong with the links that a machine's config names, or "". withheld is set
// if the agent will not send it as a first config. It needs no secrets, so it finds nothing if a patch is encrypted.
func LinkProblem(fleet *schema.Fleet, m *schema.TalosMachine, seen talos.Observation) (problem string, withheld bool) {
	cluster := fleet.Cluster(m.Spec.ClusterRef.Name)
	if cluster == nil || seen.Links == nil {
		return "", false
	}
	bundle, err := standInBundle()
	if err != nil {
		return "", false
	}
	rendered, err := render.Render(cluster, m, bundle, render.Options{Read: fleet.ReadRef, Platform: "cloud"}) // A patch may name the install disk.
	if err != nil {
		return "", false
	}
	problem, withheld = seen.CheckLinks(m.Metadata.Name, rendered)
	return problem, withheld && seen.Mode == talos.ModeMaintenance && !transition.MissingLink.AllowedBy(cluster)
}

// LinkWarning is LinkProblem as one message with its remedy.
func LinkWarning(fleet *schema.Fleet, m *schema.TalosMachine, seen talos.Observation) string {
	switch problem, withheld := LinkProblem(fleet, m, seen); {
	case withheld:
		return problem + "; its config is withheld until you correct the patch"
	case problem != "":
		return problem + "; check its patches"
	}
	return ""
}
