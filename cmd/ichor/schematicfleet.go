package main

import (
	"context"
	"errors"
	"fmt"

	"ichor.maesh.dev/cmd/ichor/internal/author/factory"
	"ichor.maesh.dev/cmd/ichor/internal/checkout/change"
	"ichor.maesh.dev/internal/helper/failure"
)

// pushFleet registers the schematics of the fleet in dir, and checks the versions that differ from its base.
func (a *app) pushFleet(ctx context.Context, check *factory.Check, dir, base string) error {
	c, err := change.Load(dir, a.paths, base, a.getenv)
	if err != nil {
		return err
	}
	defer c.Close()
	if len(c.Proposal.Fleet.Clusters) == 0 || len(c.Proposal.Fleet.Broken) > 0 {
		return failure.New(errors.New("the fleet has no cluster, or objects that cannot be read"), "run 'ichor validate', or name a schematic file")
	}
	var unchanged []factory.Image
	if c.Old != nil {
		unchanged = factory.Images(c.Old)
	}
	failed := false
	check.Report = func(r factory.Result) {
		switch failed = failed || r.Failed; {
		case r.Failed:
			fmt.Fprintf(a.err, "error: %s\n", a.clean(r.Problem.Error()))
		case r.Problem != nil:
			fmt.Fprintf(a.err, "warning: %s\n", a.clean(r.Problem.Error()))
		default:
			fmt.Fprintln(a.out, a.clean(r.Done))
		}
	}
	if err := check.Run(ctx, factory.Images(c.Proposal.Fleet), unchanged); err != nil {
		return failure.New(err, "correct --factory")
	}
	if failed {
		return errNo
	}
	return nil
}
