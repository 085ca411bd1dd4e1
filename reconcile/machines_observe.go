package reconcile

import (
	"context"
	"sync"

	"ichor.maesh.dev/internal/network/nodeproxy"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/talos"
)

// Observer reads a machine's state until ctx is done. Unreadable parts are left unknown.
type Observer interface {
	Observe(ctx context.Context, target talos.Target) talos.Observation
}

// lookedAtOnce is how many machines of one cluster are looked at side by side.
const lookedAtOnce = 64

// Observe observes machines concurrently, each with its own timeout.
func Observe(ctx context.Context, nodes Observer, targets []talos.Target, timing core.Timing) map[string]talos.Observation {
	found := make(map[string]talos.Observation, len(targets))
	var mu sync.Mutex
	var group sync.WaitGroup
	slots := make(chan struct{}, lookedAtOnce)
	for _, target := range targets {
		slots <- struct{}{}
		group.Go(func() {
			defer func() { <-slots }()
			o := talos.Locate(target, func(target talos.Target) talos.Observation {
				bounded, cancel := context.WithTimeout(ctx, timing.Observe)
				defer cancel()
				return nodes.Observe(bounded, target)
			})
			mu.Lock()
			defer mu.Unlock()
			found[target.Name] = o
		})
	}
	group.Wait()
	markUnwitnessed(ctx, found)
	return found
}

// markUnwitnessed marks the silent machines behind a proxy through which nothing else responds. A
// tunnel that has lost its far end looks like machines that are off.
func markUnwitnessed(ctx context.Context, found map[string]talos.Observation) {
	proxy, _ := nodeproxy.Of(ctx) // The observations have the error.
	if proxy == nil {
		return
	}
	for _, o := range found {
		if o.Mode != talos.ModeUnknown {
			return
		}
	}
	if proxy.Works(ctx) {
		return
	}
	for name, o := range found {
		o.Unwitnessed = true
		found[name] = o
	}
}

// needLinks returns the targets that must be observed again with their links, which an ordinary pass does not read.
func needLinks(targets []talos.Target, seen map[string]core.Seen) (again []talos.Target) {
	for _, target := range targets {
		if target.ControlPlane && seen[target.Name].Config.ChangesAddresses {
			target.Links = true
			again = append(again, target)
		}
	}
	return again
}
