package reconcile

import (
	"cmp"
	"context"
	"errors"
	"reflect"
	"time"

	"ichor.maesh.dev/kube/storage/live"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/healthgate"
	"ichor.maesh.dev/statefile"
)

const (
	// storageInterval is how often an idle agent searches for storage systems, and storageTimeout bounds that.
	storageInterval = 5 * time.Minute
	storageTimeout  = 5 * time.Second
)

// storageSurvey is what the agent last found of a cluster's storage systems. It outlasts an outage of
// Kubernetes, during which nobody can install one.
type storageSurvey struct {
	// systems is nil if they are unknown, and problem is then why the last search failed.
	systems *live.Systems
	problem string
	tried   *statefile.Instant
	// api is the client that last read the Nodes.
	api live.API
}

// detectedStorage returns the survey for a decision. Without an outside view, there is no Kubernetes to search.
func (pp *pathProbes) detectedStorage(outside *core.Outside) healthgate.Detected {
	s := pp.storage
	if outside == nil {
		return healthgate.Detected{}
	}
	if s.systems == nil {
		return healthgate.Detected{Problem: cmp.Or(outside.Nodes.Problem, s.problem)}
	}
	return healthgate.Detected{Systems: *s.systems}
}

// observeStorage returns the cluster's storage systems, or nil if they are not known.
func (pp *pathProbes) observeStorage(ctx context.Context, api live.API) *live.Systems {
	survey := &pp.storage
	survey.api = api
	if survey.tried == nil || pp.clocks.Now().Passed(*survey.tried) >= storageInterval {
		pp.searchStorage(ctx, storageTimeout)
	}
	return survey.systems
}

// renewStorage searches again before a machine is disrupted, and reports whether that changed the input.
func (pp *pathProbes) renewStorage(ctx context.Context, in *core.Input) bool {
	outside := in.Outside()
	if outside == nil || outside.Nodes.Problem != "" {
		return false
	}
	pp.searchStorage(ctx, kubernetesLook)
	before := in.Gates.Storage
	in.Gates.Storage = pp.detectedStorage(outside)
	return !reflect.DeepEqual(before, in.Gates.Storage)
}

// searchStorage updates the survey. A failure keeps the systems that were found, but not their absence.
func (pp *pathProbes) searchStorage(ctx context.Context, timeout time.Duration) {
	survey, now := &pp.storage, pp.clocks.Now()
	survey.tried = &now
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	systems, err := live.FindSystems(ctx, survey.api)
	switch {
	case err == nil:
		survey.systems = systems
	case errors.Is(err, errors.ErrUnsupported): // A program's own client may be unable to evaluate any gate.
		survey.systems = &live.Systems{}
	case survey.systems == nil || survey.systems.None():
		survey.systems = nil
		survey.problem = pp.scrubber.Text(err.Error())
	}
}
