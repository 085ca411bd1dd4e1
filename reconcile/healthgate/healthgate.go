// Package healthgate observes a cluster's health gates and storage systems. It reports what the
// Kubernetes API shows at one moment. Waiting and timeouts are the caller's.
package healthgate

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/internal/text/printable"
	"ichor.maesh.dev/kube"
	"ichor.maesh.dev/schema"
)

// The names of the built-in gates. A declared gate cannot have a slash in its name.
const (
	Longhorn  = "storage/longhorn"
	Eviction  = "storage/longhorn-eviction"
	Ceph      = "storage/rook-ceph"
	Detection = "storage/detection"
)

// API is the part of a Kubernetes client that gates need. *kube.Client implements it.
type API interface {
	Objects(ctx context.Context, q kube.Query) ([]unstructured.Unstructured, error)
	PatchSpec(ctx context.Context, p kube.SpecPatch) error
}

var errNoAPI = errors.New("no Kubernetes client is available")

// Gate is a declared or built-in gate.
type Gate struct {
	Name string
	// Hold is how long the gate must stay open, and Timeout when it counts as blocked.
	Hold, Timeout time.Duration
}

// Of returns the gates of a cluster.
func Of(spec schema.RolloutSpec) (gates []Gate) {
	gates = xslices.Map(spec.Gates, func(g schema.HealthGate) Gate { return Gate{g.Name, g.Hold(), g.Limit()} })
	if s := spec.Storage; s != nil && s.Longhorn != nil {
		gates = append(gates, Gate{Longhorn, min(longhornHold, s.Limit()/2), s.Limit()})
	}
	if s := spec.Storage; s != nil && s.RookCeph != nil {
		gates = append(gates, Gate{Ceph, 0, s.Limit()})
	}
	return gates
}

// Names lists the gates of a cluster for a plan. It is empty if there are none.
func Names(spec schema.RolloutSpec) string {
	names := xslices.Map(Of(spec), func(g Gate) string { return g.Name })
	return strings.Join(names, ", ")
}

// Result is one evaluation of a gate. The zero value is a closed gate.
type Result struct {
	Open bool
	// Error is set if the gate cannot be evaluated although the API responds.
	Error bool
	// Message is why the gate is not open.
	Message string
	// Checked is when Rook last read Ceph's health, by its own clock. It is zero for other gates.
	Checked time.Time
}

// maxMessage limits a message in runes, since it may quote the cluster.
const maxMessage = 500

func closed(format string, args ...any) Result {
	return Result{Message: fmt.Sprintf("%.*s", maxMessage, printable.Text(fmt.Sprintf(format, args...)))}
}

// failed converts an error. An API outage is normal during a reboot, so it only closes the gate.
func failed(err error) Result {
	r := closed("%s", err)
	r.Error = !errors.Is(err, kube.ErrUnavailable)
	return r
}

// summarize lists the first few items in sorted order, so that messages stay short and stable.
func summarize(items []string) string {
	slices.Sort(items)
	return plural.List(items, 5)
}
