package statefile

import (
	"context"
	"fmt"
	"slices"

	"ichor.maesh.dev/internal/helper/parallel"
	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/statefile/objectstore"
)

// Clusters returns the sorted names of the clusters that have a state in store. It does not read
// the states, and skips other objects because audit events can be numerous.
func Clusters(ctx context.Context, store objectstore.Store) ([]string, error) {
	dirs, err := objectstore.TopDirectories(ctx, store)
	if err != nil {
		return nil, fmt.Errorf("listing the clusters of the state: %w", err)
	}
	slices.Sort(dirs) // "a-2/" comes before "a/"
	names := slices.DeleteFunc(slices.Compact(dirs), func(name string) bool { return !clusterName.MatchString(name) || name == objectstore.LeasesFolder })
	names, err = parallel.Map(ctx, objectstore.AtOnce, names, func(ctx context.Context, name string) (string, error) {
		if found, err := objectstore.FirstKey(ctx, store, stateKey(name), ""); found != stateKey(name) {
			return "", err
		}
		return name, nil
	})
	if err != nil {
		return nil, fmt.Errorf("listing the clusters of the state: %w", err)
	}
	return xslices.Filter(names, func(name string) bool { return name != "" }), nil
}
