package machined

import (
	"context"
	"fmt"
	"reflect"
	"sync"

	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/cosi-project/runtime/pkg/resource/meta"
	"github.com/cosi-project/runtime/pkg/safe"
	"github.com/cosi-project/runtime/pkg/state"
	"github.com/cosi-project/runtime/pkg/state/impl/inmem"
	"github.com/cosi-project/runtime/pkg/state/registry"
)

// resourceDefinitions is shared by all boots, because deriving the names of the types is slow.
var resourceDefinitions = sync.OnceValues(func() ([]*meta.ResourceDefinition, error) {
	var definitions []*meta.ResourceDefinition
	for _, r := range resourceTypes() {
		definition, err := meta.NewResourceDefinition(r.ResourceDefinition())
		if err != nil {
			return nil, fmt.Errorf("defining resource type %T: %w", r, err)
		}
		definitions = append(definitions, definition)
	}
	return definitions, nil
})

// newState makes a boot's resource state with the namespaces and types that Talos registers.
func newState(ctx context.Context) (state.State, error) {
	st := state.WrapCore(inmem.NewStateWithOptions(
		inmem.WithHistoryInitialCapacity(64), inmem.WithHistoryMaxCapacity(4096), inmem.WithHistoryGap(16),
	))
	namespaces, types := registry.NewNamespaceRegistry(st), registry.NewResourceRegistry(st)
	if err := namespaces.RegisterDefault(ctx); err != nil {
		return nil, fmt.Errorf("registering the resource namespaces: %w", err)
	}
	if err := types.RegisterDefault(ctx); err != nil {
		return nil, fmt.Errorf("registering the resource types: %w", err)
	}
	for _, ns := range namespaceNames() {
		if err := namespaces.Register(ctx, ns, ns); err != nil {
			return nil, fmt.Errorf("registering resource namespace %s: %w", ns, err)
		}
	}
	definitions, err := resourceDefinitions()
	if err != nil {
		return nil, err
	}
	for _, definition := range definitions {
		if err := st.Create(ctx, definition.DeepCopy(), state.WithCreateOwner(meta.Owner)); err != nil {
			return nil, fmt.Errorf("registering resource type %s: %w", definition.Metadata().ID(), err)
		}
	}
	return st, nil
}

// put makes a resource be there with the given content. What is there already and equal stays untouched, as Talos's
// controllers leave it, unless bump asks for a new version all the same.
func put[T resource.Resource](ctx context.Context, st state.State, r T, bump bool) (changed bool, err error) {
	old, err := st.Get(ctx, r.Metadata())
	if state.IsNotFoundError(err) {
		if err := st.Create(ctx, r); err != nil {
			return false, fmt.Errorf("creating %s: %w", r.Metadata(), err)
		}
		return true, nil
	}
	if err != nil {
		return false, fmt.Errorf("reading %s: %w", r.Metadata(), err)
	}
	if !bump && reflect.DeepEqual(old.Spec(), r.Spec()) {
		return false, nil
	}
	r.Metadata().SetVersion(old.Metadata().Version())
	if err := st.Update(ctx, r, state.WithUpdateOwner(old.Metadata().Owner())); err != nil {
		return false, fmt.Errorf("updating %s: %w", r.Metadata(), err)
	}
	return true, nil
}

// drop makes a resource not be there.
func drop(ctx context.Context, st state.State, r resource.Resource) (changed bool, err error) {
	if err = st.Destroy(ctx, r.Metadata()); err != nil && !state.IsNotFoundError(err) {
		return false, fmt.Errorf("destroying %s: %w", r.Metadata(), err)
	}
	return err == nil, nil
}

// get returns the content of a resource, nil when it isn't there.
func get[T resource.Resource](ctx context.Context, st state.State, r T) (T, bool) {
	found, err := safe.StateGet[T](ctx, st, r.Metadata())
	return found, err == nil
}
