package gate

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"ichor.maesh.dev/kube"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/schema/initialmanifest"
)

// sendCreateManifests tries every object, so that one mistake does not keep the CNI from starting.
func sendCreateManifests(ctx context.Context, d delivery) error {
	if err := d.Manifests.Err(); err != nil {
		return err
	}
	var rejected, waiting []string
	for _, o := range d.Manifests.Objects {
		if age, held := d.gate.Lease.Age(); !held || age >= FreshLease {
			return fmt.Errorf("%w: the lease expired", ErrRefused)
		}
		created, err := d.api.CreateObject(ctx, kube.NewObject{Object: o.Unstructured, Namespace: o.DefaultedNamespace(),
			FieldManager: o.FieldManager(), Confidential: o.Encrypted})
		if errors.Is(err, errMissing) {
			return err
		}
		where := initialmanifest.Where(o.At)
		if created {
			d.gate.Log.Info("created object", "object", o.String(), "file", where)
		}
		if _, refused := errors.AsType[*kube.RejectedError](err); refused {
			rejected = append(rejected, fmt.Sprintf("%s: the API rejected %s: %s", where, o, err))
		} else if err != nil {
			waiting = append(waiting, fmt.Sprintf("%s: %s: %s", where, o, err))
		}
		if errors.Is(err, kube.ErrUnavailable) || ctx.Err() != nil {
			break
		}
	}
	if len(rejected) > 0 {
		return firstOf(rejected)
	}
	if len(waiting) > 0 {
		*d.Output = core.JobWaiting
		return firstOf(waiting)
	}
	return ctx.Err()
}

func firstOf(problems []string) error {
	const shown = 3
	if len(problems) > shown {
		problems = append(problems[:shown], fmt.Sprintf("and %d more", len(problems)-shown))
	}
	return errors.New(strings.Join(problems, "; "))
}

// probeKubeProxy checks again that the DaemonSet is the one decided on, and is still replaced.
func (g *Gate) probeKubeProxy(ctx context.Context, c Call, a Attempt) (TalosSession, Attempt, error) {
	if g.Kubernetes == nil {
		return nil, a, fmt.Errorf("cannot delete kube-proxy: %w", ErrNoKubernetes)
	}
	proxy, err := AdaptKubernetes(g.Kubernetes).KubeProxy(ctx)
	if err == nil && proxy.Needed != "" {
		err = errors.New(proxy.Needed)
	}
	if err != nil {
		return nil, a, fmt.Errorf("cannot delete kube-proxy: %w", err)
	}
	a.Facts = map[string]string{core.FactDaemonSet: proxy.UID}
	a.UUID, a.Boot = c.Declared, c.Action.Boot // No machine receives the call.
	return nobody{}, a, nil
}

func sendDeleteKubeProxy(ctx context.Context, d delivery) error {
	return d.api.DeleteKubeProxy(ctx, d.Action.Facts[core.FactDaemonSet])
}
