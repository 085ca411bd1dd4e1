package operator

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"ichor.maesh.dev/cmd/ichor/internal/operate/submit"
	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/reconcile/setup"
	"ichor.maesh.dev/statefile"
)

const (
	// sealerRetry is the least time between two reads of the fleet for a missing sealer.
	sealerRetry = time.Minute
	// gitTimeout is how long the Git server may take before the checkout is read instead.
	gitTimeout = 4 * time.Second
)

// sealers verify the integrity of states. A cluster's sealer never changes, so the pages keep
// working when Git is down.
type sealers struct {
	config Config

	mu       sync.Mutex
	known    map[string]*statefile.Sealer
	problems map[string]error
	// err is why the last read of the fleet, at tried, failed.
	err   error
	tried time.Time
}

func (s *sealers) get(ctx context.Context, cluster string) (*statefile.Sealer, error) {
	if len(s.config.IdentityFiles) == 0 {
		return nil, errors.New("no --age-identity was given")
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.known[cluster] == nil && (s.tried.IsZero() || elapsed(s.config.Clock, s.tried) >= sealerRetry) {
		s.err, s.tried = s.load(ctx), s.config.Clock.Now()
	}
	switch {
	case s.known[cluster] != nil:
		return s.known[cluster], nil
	case s.err != nil:
		return nil, s.err
	case s.problems[cluster] != nil:
		return nil, s.problems[cluster]
	}
	return nil, fmt.Errorf("the repository has no TalosCluster %s", cluster)
}

func (s *sealers) load(ctx context.Context) error {
	identities, err := setup.LoadIdentities(s.config.IdentityFiles)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, gitTimeout)
	defer cancel()
	workspace, err := submit.OpenWorkspace(ctx, s.config.Workspace)
	if err != nil {
		return err
	}
	defer workspace.Close()
	if s.known == nil {
		s.known, s.problems = map[string]*statefile.Sealer{}, map[string]error{}
	}
	for _, cluster := range workspace.Fleet.Clusters {
		name := cluster.Metadata.Name
		if s.known[name] != nil {
			continue
		}
		bundle, err := reconcile.OpenBundle(workspace.Fleet, cluster, identities)
		if err == nil {
			s.config.Scrubber.Add(bundle.Scalars()...)
			s.known[name], err = setup.Sealer(bundle)
		}
		s.problems[name] = err
	}
	return nil
}
