package migrate

import (
	"fmt"
	"io"
	"slices"
	"testing/fstest"

	"ichor.maesh.dev/cmd/ichor/internal/author/scaffold"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/internal/text/printable"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos/secretbundle"
)

// ConvertPatches converts the old-form patches among a new cluster's files, as 'ichor migrate' would.
// It leaves other mistakes to the caller's validation.
func ConvertPatches(files map[string][]byte, bundle *secretbundle.Bundle, notes io.Writer) error {
	tree := fstest.MapFS{}
	for name, data := range files {
		tree[name] = &fstest.MapFile{Data: data}
	}
	fleet, _ := schema.Load(tree, []string{"."})
	if len(fleet.Broken) > 0 || len(fleet.Clusters) != 1 {
		return nil
	}
	for n, role := range rolesWithoutMachine(fleet) {
		name := "a-future-" + string(role)
		data, err := scaffold.Machine{Name: name, Hostname: name, Cluster: fleet.Clusters[0].Metadata.Name, Role: role,
			Endpoint: fmt.Sprintf("192.0.2.%d", n+1), UUID: fmt.Sprintf("00000000-0000-4000-8000-%012d", n+1)}.YAML()
		if err != nil {
			return failure.New(err, "")
		}
		tree[name+".yaml"] = &fstest.MapFile{Data: data}
	}
	fleet, _ = schema.Load(tree, []string{"."})
	plan, err := PrepareNew(fleet, fleet.Clusters[0], bundle)
	if err != nil {
		return failure.New(fmt.Errorf("cannot convert the old-form patches: %s", err.Error()),
			"nothing was written; correct the patch, or write that setting in the new form (docs/upgrades.md#old-style-patches)")
	}
	for _, file := range plan.Files {
		files[file.Name] = file.Data
		if file.Old != nil && file.Name != fleet.Clusters[0].Source.File {
			fmt.Fprintf(notes, "converting the copy %s to the form of contract %s\n", printable.Text(file.Name), plan.From)
		}
	}
	return nil
}

// rolesWithoutMachine returns the roles that need a placeholder machine, so that every patch is verified.
func rolesWithoutMachine(fleet *schema.Fleet) []schema.Role {
	roles := []schema.Role{schema.RoleControlPlane}
	if len(fleet.Clusters[0].Spec.Patches.Worker) > 0 {
		roles = append(roles, schema.RoleWorker)
	}
	return slices.DeleteFunc(roles, func(role schema.Role) bool {
		return slices.ContainsFunc(fleet.Machines, func(m *schema.TalosMachine) bool { return m.Spec.Role == role })
	})
}
