package gate

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/siderolabs/go-kubernetes/kubernetes/upgrade"
	"k8s.io/client-go/rest"

	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/internal/text/printable"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
)

func sendCheckKubernetes(ctx context.Context, d delivery) error {
	return checkRemovedAPIs(ctx, d.api.RESTConfig(), d.Action.Facts["from"], d.Action.Facts["to"])
}

// checkRemovedAPIs returns an error that names each removed API that has objects. A nil api has none.
func checkRemovedAPIs(ctx context.Context, api *rest.Config, from, to string) error {
	path, err := upgrade.NewPath(from, to)
	if err != nil {
		return err
	}
	if !path.IsSupported() { // The library would check nothing and report success.
		return diag.Wrap(fmt.Errorf("this Ichor does not know which APIs are removed between %s and %s", from, to),
			remedy.Do("use a newer Ichor"), remedy.Run("talosctl upgrade-k8s"))
	}
	// Without nodes, the library checks only the APIs. Package kuberelease checks the rest.
	checks, err := upgrade.NewChecks(path, nil, api, nil, nil, func(string, ...any) {})
	if err != nil {
		return err
	}
	err = checks.Run(ctx)
	if removed, ok := errors.AsType[upgrade.ComponentRemovedItemsError](err); ok {
		var parts []string
		for resource, count := range removed.APIResources {
			parts = append(parts, fmt.Sprintf("the API %s (%s)", resource, plural.Of(count, "object", "objects")))
		}
		slices.Sort(parts)
		return diag.Wrap(fmt.Errorf("it removes %s", strings.Join(parts, ", ")),
			remedy.Do("delete those objects"))
	}
	if err != nil {
		return fmt.Errorf("the checks could not run: %.400s", printable.Text(err.Error()))
	}
	return nil
}
