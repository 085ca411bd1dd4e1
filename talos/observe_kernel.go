package talos

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/cosi-project/runtime/pkg/resource"
	runtimeres "github.com/siderolabs/talos/pkg/machinery/resources/runtime"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/talos/machineconfig/kernelsettings"
	"ichor.maesh.dev/talos/machineconfig/talosrelease"
)

// A setting that has failed is read in every observation for kernelRetry, as Talos retries it, and
// then once in that time. Settings that are all in effect are read once per connection.
const kernelRetry = 10 * time.Minute

// knownKernel is the last read of the settings that one config declares.
type knownKernel struct {
	declared    map[string]string
	found       map[string]fact.Fact
	since, read time.Time
}

// kernel reads whether the declared sysctls, sysfs values and modules are in effect.
func (l *look) kernel(ctx context.Context) {
	o, kept := l.observation, l.cache()
	if o.Active == nil || o.TalosVersion == "" {
		return
	}
	declared, now := kernelsettings.Of(o.Active), o.At
	known := kept.kernel.Load()
	if known == nil || !maps.Equal(known.declared, declared) {
		known = &knownKernel{declared: declared, since: now}
	}
	open := slices.ContainsFunc(slices.Collect(maps.Values(known.found)), func(f fact.Fact) bool { return f != fact.Yes })
	settled := !open || known.read.Sub(known.since) >= kernelRetry && now.Sub(known.read) < kernelRetry
	switch {
	case len(declared) == 0:
		o.Kernel = map[string]fact.Fact{}
	case known.found != nil && settled:
		o.Kernel = known.found
	default:
		listsBuiltIn := talosrelease.AtLeast(o.TalosVersion, "v1.14")
		l.read(ctx, "reading its kernel settings", l.client.limits.read, func(ctx context.Context) (func(*Observation), error) {
			found, err := l.session.readKernel(ctx, declared, listsBuiltIn)
			if err != nil {
				return nil, err
			}
			kept.kernel.Store(&knownKernel{declared: declared, found: found, since: known.since, read: now})
			return func(o *Observation) { o.Kernel = found }, nil
		})
	}
}

func (s *Session) readKernel(ctx context.Context, declared map[string]string, listsBuiltIn bool) (map[string]fact.Fact, error) {
	platform, err := get[*runtimeres.PlatformMetadata](ctx, s.state, runtimeres.NamespaceName, runtimeres.PlatformMetadataType, runtimeres.PlatformMetadataID)
	if err == nil && platform.TypedSpec().Platform == "container" {
		return map[string]fact.Fact{}, nil // The kernel is the host's.
	}
	params, err := list[*runtimeres.KernelParamStatus](ctx, s.state, runtimeres.NamespaceName, runtimeres.KernelParamStatusType)
	if err != nil {
		return nil, err
	}
	current := map[string]string{}
	for _, param := range params {
		current[kernelsettings.OfParam(param.Metadata().ID())] = param.TypedSpec().Current
	}
	if slices.ContainsFunc(slices.Collect(maps.Keys(declared)), kernelsettings.IsModule) {
		kind := runtimeres.LoadedKernelModuleType
		if listsBuiltIn {
			kind = runtimeres.KernelModuleStatusType
		}
		modules, err := list[resource.Resource](ctx, s.state, runtimeres.NamespaceName, kind)
		if err != nil {
			return nil, err
		}
		for _, module := range modules {
			current[kernelsettings.OfModule(module.Metadata().ID())] = ""
		}
	}
	found := map[string]fact.Fact{}
	for id, want := range declared {
		switch value, listed := current[id]; {
		case listed && value == want:
			found[id] = fact.Yes
		case kernelsettings.IsModule(id) && !listsBuiltIn:
			found[id] = fact.Unknown
		default:
			found[id] = fact.No
		}
	}
	return found, nil
}
