package preflight

import (
	"ichor.maesh.dev/schema"
)

// Unrecoverable returns a warning and its remedy for a repository without a remote, unless one of
// the cluster's backups keeps a copy of its files.
func Unrecoverable(fleet *schema.Fleet, cluster string) (problem, fix string) {
	fix = "push the repository to a remote, or add a TalosEtcdBackup with 'includeFiles: true'"
	for _, b := range fleet.Backups {
		switch {
		case b.Spec.ClusterRef.Name != cluster:
		case b.Spec.IncludeFiles:
			return "", ""
		default:
			fix = "push the repository to a remote, or add 'includeFiles: true' to the spec in " + b.Source.File
		}
	}
	return "only this checkout has the secrets of " + cluster + ", and without them neither the cluster nor a snapshot opens", fix
}
