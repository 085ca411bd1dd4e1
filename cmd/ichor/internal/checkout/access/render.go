package access

import (
	"fmt"
	"strings"

	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/reconcile/setup"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos/render"
)

// FindMachine returns a machine of a fleet. cluster may be empty if only one has a machine with
// that name.
func FindMachine(fleet *schema.Fleet, cluster, name string) (*schema.TalosMachine, error) {
	var machine *schema.TalosMachine
	var clusters []string
	for _, m := range fleet.Machines {
		if of := m.Spec.ClusterRef.Name; m.Metadata.Name == name && (cluster == "" || of == cluster) && fleet.Cluster(of) != nil {
			machine, clusters = m, append(clusters, of)
		}
	}
	switch {
	case machine == nil:
		return nil, failure.New(fmt.Errorf("the fleet has no machine %s", name), "check --fleet and --cluster; 'ichor validate' reports files that cannot be read")
	case len(clusters) > 1:
		return nil, failure.New(fmt.Errorf("%s is in several clusters: %s", name, strings.Join(clusters, ", ")), "choose one with --cluster")
	}
	return machine, nil
}

// Render returns the config that a fleet declares for the machine that [FindMachine] selects.
func Render(fleet *schema.Fleet, cluster, name string, identityFiles []string) (*render.Rendered, error) {
	machine, err := FindMachine(fleet, cluster, name)
	if err != nil {
		return nil, err
	}
	identities, err := setup.LoadIdentities(identityFiles)
	if err != nil {
		return nil, err
	}
	object := fleet.Cluster(machine.Spec.ClusterRef.Name)
	bundle, err := reconcile.OpenBundle(fleet, object, identities)
	if err != nil {
		return nil, err
	}
	return render.Render(object, machine, bundle, render.Options{Read: fleet.ReadRef, Identities: identities})
}
