package gate

import (
	"cmp"
	"context"
	"errors"

	"ichor.maesh.dev/kube"
)

// defaultSandboxImage is that of Talos 1.14. A machine that does not name its own pulls this one.
const defaultSandboxImage = "registry.k8s.io/pause:3.10.2"

func sendProbePod(ctx context.Context, d delivery) error {
	err := d.api.ProbePod(ctx, d.Action.Node, cmp.Or(sandboxImage(ctx, d), defaultSandboxImage))
	if skipped, is := errors.AsType[*kube.ProbeSkippedError](err); is {
		*d.Output = d.gate.Scrubber.Text(skipped.Why)
		return nil
	}
	return err
}

// sandboxImage returns "" if the machine does not say.
func sandboxImage(ctx context.Context, d delivery) string {
	ctx, cancel := context.WithTimeout(ctx, d.gate.Timing.Call)
	defer cancel()
	image, err := AdaptNodes(d.gate.Nodes).SandboxImage(ctx, d.Target)
	if err != nil {
		d.gate.Log.Debug("cannot read the sandbox image", "machine", d.Action.Machine, "error", err)
	}
	return image
}
