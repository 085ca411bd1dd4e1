// Package kubecheck finds uses of what the next Kubernetes minor version removes.
package kubecheck

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/siderolabs/go-kubernetes/kubernetes/upgrade"
	"k8s.io/client-go/rest"

	"ichor.maesh.dev/internal/plural"
	"ichor.maesh.dev/internal/printable"
)

// Cluster gives access to what the checks read.
type Cluster struct {
	ControlPlanes, Workers []string
	// State returns a machine's resources. Each is used only until the next call.
	State upgrade.StateProvider
	// API is nil to check the machines only.
	API *rest.Config
}

// Run returns an error that names each removed API, flag, feature gate and admission plugin in use.
func Run(ctx context.Context, c Cluster, from, to string) error {
	path, err := upgrade.NewPath(from, to)
	if err != nil {
		return err
	}
	checks, err := upgrade.NewChecksWithStateProvider(path, c.State, c.API, c.ControlPlanes, c.Workers, func(string, ...any) {})
	if err != nil {
		return err
	}
	err = checks.Run(ctx)
	if removed, ok := errors.AsType[upgrade.ComponentRemovedItemsError](err); ok {
		return fmt.Errorf("it removes %s; remove them from the patches or the cluster", describe(removed))
	}
	if err != nil {
		return fmt.Errorf("the checks could not run: %.400s", printable.Text(err.Error()))
	}
	return nil
}

func describe(removed upgrade.ComponentRemovedItemsError) string {
	machines := map[string][]string{}
	for kind, items := range map[string][]upgrade.ComponentItem{
		"flag --": removed.CLIFlags, "feature gate ": removed.FeatureGates, "admission plugin ": removed.AdmissionFlags,
	} {
		for _, item := range items {
			what := fmt.Sprintf("the %s %s%s", item.Component, kind, item.Value)
			machines[what] = append(machines[what], item.Node)
		}
	}
	var parts []string
	for what, names := range machines {
		if len(names) > 3 {
			names = append(names[:3], fmt.Sprintf("%d more", len(names)-3))
		}
		parts = append(parts, fmt.Sprintf("%s (%s)", what, strings.Join(names, ", ")))
	}
	for resource, count := range removed.APIResources {
		parts = append(parts, fmt.Sprintf("the API %s (%s)", resource, plural.Of(count, "object", "objects")))
	}
	slices.Sort(parts)
	return strings.Join(parts, ", ")
}
