package healthgate

import (
	"context"
	"errors"
	"fmt"
	"path"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"

	"ichor.maesh.dev/kube"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/validate"
)

// Request is what to observe.
type Request struct {
	Spec schema.RolloutSpec
	// OtherCeph has the namespaces of further CephClusters, which the Ceph gate covers too.
	OtherCeph []string
	// OSDs requests the placement of Ceph's OSDs, which only a removal or a cluster shutdown needs.
	OSDs bool
	// AllOSDs requests the OSDs of every namespace, even if Spec declares no Ceph.
	AllOSDs bool
	// LonghornNamespaces have evictions to undo. Spec may no longer name them.
	LonghornNamespaces []string
}

// View is one observation.
type View struct {
	// Results has an entry for each gate, by name.
	Results map[string]Result
	// LonghornNodes is keyed by namespace. A namespace that could not be read is absent.
	LonghornNodes map[string]LonghornNodes
	// OSDs lists Ceph's OSDs by Node name or hostname label.
	OSDs map[string][]string
	// OSDProblem is why Request.AllOSDs could not be met, or "".
	OSDProblem string

	portableOSDs map[string]bool
	// longhornData lists the names of replicas and shards by node.
	longhornData map[string][]string
	// The other fields are complete if longhornRead is set.
	longhornRead     bool
	volumes          []longhornVolume
	replicas, shards []longhornReplica
	drainPolicy      string
}

// HoldsData reports whether a node has Longhorn replicas, shards or Ceph OSDs.
func (v *View) HoldsData(node kube.Node) bool {
	for _, nodes := range v.LonghornNodes {
		for _, disk := range nodes[node.Name].Status.Disks {
			if disk != nil && len(disk.Replicas) > 0 {
				return true
			}
		}
	}
	return len(v.longhornData[node.Name])+len(v.OSDsOn(node)) > 0
}

// Observe evaluates every gate once. Without an API, each reports an error.
func Observe(ctx context.Context, api API, r Request) *View {
	o := observer{api, &View{
		Results: map[string]Result{}, LonghornNodes: map[string]LonghornNodes{}, OSDs: map[string][]string{},
		portableOSDs: map[string]bool{}, longhornData: map[string][]string{},
	}}
	for _, gate := range r.Spec.Gates {
		o.Results[gate.Name] = o.declared(ctx, gate)
	}
	if s := r.Spec.Storage; s != nil && s.Longhorn != nil {
		o.Results[Longhorn] = o.longhorn(ctx, s.Longhorn.NamespaceOrDefault())
	}
	if s := r.Spec.Storage; s != nil && s.RookCeph != nil {
		o.Results[Ceph] = o.allCeph(ctx, r)
	}
	if r.AllOSDs {
		if err := o.readOSDs(ctx, ""); err != nil {
			o.OSDProblem = err.Error()
		}
	}
	for _, namespace := range r.LonghornNamespaces {
		if o.LonghornNodes[namespace] == nil {
			_ = o.readLonghornNodes(ctx, namespace) // The caller sees that it is absent, and retries.
		}
	}
	return o.View
}

type observer struct {
	api API
	*View
}

// notServedError means that the cluster does not have a kind.
type notServedError struct{ kube.Query }

func (e notServedError) Error() string {
	return fmt.Sprintf("the Kubernetes API has no kind %s in %s", e.Kind, e.APIVersion)
}

func (o observer) objects(ctx context.Context, q kube.Query) ([]unstructured.Unstructured, error) {
	if o.api == nil {
		return nil, errNoAPI
	}
	objects, err := o.api.Objects(ctx, q)
	if errors.Is(err, kube.ErrNotFound) {
		err = notServedError{q}
	}
	return objects, err
}

// list decodes the selected objects. A field of the wrong type is an error, not an empty value.
func list[T any](ctx context.Context, o observer, q kube.Query) ([]T, error) {
	objects, err := o.objects(ctx, q)
	if err != nil {
		return nil, err
	}
	decoded := make([]T, len(objects))
	for n, object := range objects {
		if err := runtime.DefaultUnstructuredConverter.FromUnstructured(object.Object, &decoded[n]); err != nil {
			return nil, fmt.Errorf("cannot decode %s %s: %w", q.Kind, object.GetName(), err)
		}
	}
	return decoded, nil
}

func (o observer) declared(ctx context.Context, gate schema.HealthGate) Result {
	expr, err := validate.CompileGate(gate.Expr)
	if err != nil {
		return failed(err)
	}
	r := gate.Resource
	objects, err := o.objects(ctx, kube.Query{APIVersion: r.APIVersion, Kind: r.Kind, Namespace: r.Namespace, Name: r.Name, Labels: r.Selector})
	if err != nil {
		return failed(err)
	}
	if len(objects) == 0 {
		return closed("no %s matches", r.Kind)
	}
	var failing []string
	for _, object := range objects {
		name := path.Join(object.GetNamespace(), object.GetName())
		switch holds, err := expr.Eval(ctx, object.Object); {
		case err != nil:
			return failed(fmt.Errorf("the expression fails on %s %s: %w", r.Kind, name, err))
		case !holds:
			failing = append(failing, name)
		}
	}
	if len(failing) > 0 {
		return closed("the expression is false for %s %s", r.Kind, summarize(failing))
	}
	return Result{Open: true}
}
