package setupcmd

import (
	"context"
	"errors"
	"fmt"

	"ichor.maesh.dev/cmd/ichor/internal/author/factory"
	"ichor.maesh.dev/cmd/ichor/internal/checkout/change"
	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/internal/helper/failure"
)

// pushFleet registers the schematics of the fleet in dir, and checks the versions that differ from its base.
func pushFleet(ctx context.Context, a *cli.App, check *factory.Check, dir, base string) error {
	c, err := change.Load(dir, a.Paths, base, a.Getenv)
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
			fmt.Fprintf(a.Err, "error: %s\n", a.Clean(r.Problem.Error()))
		case r.Problem != nil:
			fmt.Fprintf(a.Err, "warning: %s\n", a.Clean(r.Problem.Error()))
		default:
			fmt.Fprintln(a.Out, a.Clean(r.Done))
		}
	}
	if err := check.Run(ctx, factory.Images(c.Proposal.Fleet), unchanged); err != nil {
		return failure.New(err, "correct --factory")
	}
	if failed {
		return cli.ErrNo
	}
	return nil
}
