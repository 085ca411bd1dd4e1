package validate

import "ichor.maesh.dev/schema"

// ControlPlanesNeededWithout returns how many control planes must remain if a working one is removed. That is
// the cluster's count, or one fewer if the machine has the annotation allow-delete. Annotating
// several machines therefore never takes out more than one at a time. m is nil if its file
// is deleted, which has needed the annotation or a surplus.
func ControlPlanesNeededWithout(cluster *schema.TalosCluster, m *schema.TalosMachine) int {
	count := cluster.Spec.ControlPlane.Count
	if m == nil || AllowsDelete(m) {
		return count - 1
	}
	return count
}

// AllowsDelete reports whether a machine has the annotation allow-delete, with its own name.
func AllowsDelete(m *schema.TalosMachine) bool {
	value, annotated := m.Metadata.Annotations[schema.AnnotationAllowDelete]
	return annotated && value == m.Metadata.Name
}
