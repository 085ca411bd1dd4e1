package gate

import (
	"context"
	"errors"
	"fmt"
	"time"

	"ichor.maesh.dev/kube"
	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/talos"
)

// CAProber is the optional part of Nodes that a CA rotation needs.
type CAProber interface {
	ProbeCAs(ctx context.Context, target talos.Target, apiPort int) (talos.CAStage, error)
}

// PodRestarter is the optional part of Kubernetes that a rotation of its CA needs.
type PodRestarter interface {
	RestartSystemPods(ctx context.Context, caFingerprint string) (older []string, err error)
}

// ClientCAPruner is the optional part of Kubernetes that removes the last trust in an old CA.
type ClientCAPruner interface {
	PruneClientCAs(ctx context.Context, current, dropped string) error
}

var (
	_ ClientCAPruner = (*kube.Client)(nil)
	_ CAProber       = (*talos.Client)(nil)
	_ PodRestarter   = (*kube.Client)(nil)
)

// sendProbeCAs polls, because a server needs a moment to load its new certificates.
func sendProbeCAs(ctx context.Context, d delivery) error {
	prober, ok := d.gate.Nodes.(CAProber)
	if !ok {
		return errors.New("this Talos client cannot verify CAs")
	}
	var last error
	for {
		shown, err := prober.ProbeCAs(ctx, d.Target, d.Action.Port)
		switch {
		case err == nil && shown >= d.Action.Stage:
			return nil
		case err == nil:
			lacks := [...]string{"refuses certificates from the new CA", "serves a certificate from the old CA", "accepts certificates from the old CA"}
			last = fmt.Errorf("%s still %s", d.Action.Machine, lacks[shown])
		case last == nil || ctx.Err() == nil:
			last = err
		}
		select {
		case <-ctx.Done():
			return last
		case <-time.After(time.Second):
		}
	}
}

func sendRestartPods(ctx context.Context, d delivery) error {
	restarter, ok := d.gate.Kubernetes.(PodRestarter)
	if !ok {
		return errors.New("this Kubernetes client cannot restart pods")
	}
	older, err := restarter.RestartSystemPods(ctx, d.Action.Digest)
	if len(older) > 0 {
		*d.Output = d.gate.Scrubber.Text(kube.DescribeOlderPods(older))
	}
	return err
}

func sendPruneClientCAs(ctx context.Context, d delivery) error {
	pruner, ok := d.gate.Kubernetes.(ClientCAPruner)
	if !ok {
		return errors.New("this Kubernetes client cannot remove old CAs")
	}
	return pruner.PruneClientCAs(ctx, d.Action.Digest, d.Action.Facts[core.FactDroppedCA])
}
