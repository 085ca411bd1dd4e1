package reconcile

import (
	"context"
	"time"

	"ichor.maesh.dev/internal/rule/storage/live"
	"ichor.maesh.dev/statefile"
)

const (
	// storageInterval is how often the agent looks for storage systems, and storageTimeout bounds that.
	storageInterval = 5 * time.Minute
	storageTimeout  = 5 * time.Second
)

// storageSurvey is what the agent last found of a cluster's storage systems.
type storageSurvey struct {
	// systems is nil until a read has succeeded.
	systems *live.Systems
	tried   *statefile.Instant
}

// observeStorage returns the cluster's storage systems, or nil if they are not known.
func (pp *pathProbes) observeStorage(ctx context.Context, api live.API) *live.Systems {
	survey, now := &pp.storage, pp.agent.clocks.Now()
	if survey.tried != nil && now.Passed(*survey.tried) < storageInterval {
		return survey.systems
	}
	survey.tried = &now
	ctx, cancel := context.WithTimeout(ctx, storageTimeout)
	defer cancel()
	if systems, err := live.FindSystems(ctx, api); err == nil {
		survey.systems = systems
	}
	return survey.systems
}
