package diagnosecmd

import (
	"context"

	"ichor.maesh.dev/cmd/ichor/internal/checkout/access"
	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/internal/secret/scrub"
	"ichor.maesh.dev/schema"
)

// revealApplied returns the fleet at the applied commit, and that commit, if the files in dir lack
// one of its machines. It returns nil if they do not, or if there is no state to name the commit.
func revealApplied(ctx context.Context, state *cli.StateFlags, dir string, paths []string, files *schema.Fleet, cluster, machine string) (*schema.Fleet, string, error) {
	if state.URL == "" {
		return nil, "", nil
	}
	ctx, cancel := context.WithTimeout(ctx, supportStateTimeout)
	defer cancel()
	scrubber := scrub.New()
	store, err := state.Open(ctx, scrubber)
	if err != nil {
		return nil, "", err
	}
	defer store.Close()
	checkout, _ := gitsource.OpenCheckout(dir) // Reveal reports a missing one if it needs it.
	fleet, commit, err := access.Applied{Store: store, Checkout: checkout, Paths: paths, Newest: files}.Reveal(ctx, cluster, machine)
	return fleet, commit, scrubber.Error(err)
}
