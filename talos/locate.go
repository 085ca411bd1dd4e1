package talos

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync"
)

// Locate observes a machine at its endpoint or, failing that, at the first fallback where it
// reports its UUID. If there is none, it returns the observation of the endpoint.
func Locate(target Target, observe func(Target) Observation) Observation {
	seen := observe(target)
	if target.UUID == "" || strings.EqualFold(seen.UUID, target.UUID) {
		return seen
	}
	for n, endpoint := range target.Fallbacks {
		if endpoint == "" || endpoint == target.Endpoint || slices.Contains(target.Fallbacks[:n], endpoint) {
			continue
		}
		there := target
		there.Endpoint = endpoint
		found := observe(there)
		if strings.EqualFold(found.UUID, target.UUID) {
			found.FoundAt = endpoint
			return found
		}
		if found.Mode != ModeUnknown && found.UUID == "" {
			seen = found // It may be the machine, which must then not pass for one that is off.
		}
	}
	return seen
}

// WithFallbacks returns machines that use the fallbacks of the targets, by name, and dial each
// machine where they last observed it.
func WithFallbacks[S any](machines Machines[S], targets []Target) Machines[S] {
	l := &locator[S]{machines: machines, targets: map[string]Target{}}
	for _, target := range targets {
		l.targets[target.Name] = target
	}
	return l
}

type locator[S any] struct {
	machines Machines[S]
	targets  map[string]Target
	foundAt  sync.Map
}

func (l *locator[S]) Observe(ctx context.Context, target Target) Observation {
	target.UUID, target.Fallbacks = l.targets[target.Name].UUID, l.targets[target.Name].Fallbacks
	seen := Locate(target, func(t Target) Observation { return l.machines.Observe(ctx, t) })
	l.foundAt.Store(target.Name, seen.FoundAt)
	return seen
}

func (l *locator[S]) Dial(ctx context.Context, target Target) (S, error) {
	return l.machines.Dial(ctx, l.located(target))
}

func (l *locator[S]) DialMaintenance(ctx context.Context, target Target, fingerprint string) (S, error) {
	return l.machines.DialMaintenance(ctx, l.located(target), fingerprint)
}

func (l *locator[S]) located(target Target) Target {
	if endpoint, ok := l.foundAt.Load(target.Name); ok {
		target.Endpoint = cmp.Or(endpoint.(string), target.Endpoint)
	}
	return target
}
