package soak

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/gate"
	"ichor.maesh.dev/talos/secretbundle"
	"ichor.maesh.dev/test/model"
)

// withoutKubeletPath is a client whose checks take no time and have no result.
type withoutKubeletPath struct{ model.Kubernetes }

func (withoutKubeletPath) ReachKubelet(context.Context, string) (string, error) {
	return "", errors.ErrUnsupported
}

// withoutProbes has only the released methods, so the time servers and the registry are not asked.
type withoutProbes struct{ gate.Nodes }

func skipKubeletPath(s *scenario) {
	s.w.spoil = func(_ *process, c *reconcile.Config) {
		open := c.OpenKubernetes
		c.Timing = core.DefaultTiming()
		nodes := c.OpenNodes
		c.OpenNodes = func(bundle *secretbundle.Bundle) gate.Nodes { return withoutProbes{nodes(bundle)} }
		c.OpenKubernetes = func(bundle *secretbundle.Bundle, servers []string) (gate.Kubernetes, error) {
			api, err := open(bundle, servers)
			return withoutKubeletPath{api.(model.Kubernetes)}, err
		}
	}
}

func lengthenQuiet(by time.Duration) func(*scenario) {
	return func(s *scenario) {
		earlier := s.w.spoil
		s.w.spoil = func(p *process, c *reconcile.Config) {
			earlier(p, c)
			c.Timing.Quiet += by
		}
	}
}

// TestPathTimes prints its results like TestCheckTimes. Without -bench, it checks a small cluster.
func TestPathTimes(t *testing.T) {
	live := func(s *scenario) { s.pushLive() }
	if flag.Lookup("test.bench").Value.String() == "" {
		require.InEpsilon(t, rolloutTime(t, 2, true, live, skipKubeletPath), rolloutTime(t, 2, true, live), 0.05)
		return
	}
	// A quiet period ends only at one of the agent's passes, so the runs spread its end over the time between two.
	sizes := []int{8, 9, 10, 11, 12}
	var on, off time.Duration
	for n, workers := range sizes {
		later := lengthenQuiet(core.DefaultTiming().Busy * time.Duration(n) / time.Duration(len(sizes)))
		on += rolloutTime(t, workers, true, live, later)
		off += rolloutTime(t, workers, true, live, skipKubeletPath, later)
	}
	fmt.Printf("BenchmarkPathTimes/on 1 %.0f s-virtual\n", on.Seconds()/float64(len(sizes)))
	fmt.Printf("BenchmarkPathTimes/off 1 %.0f s-virtual\n", off.Seconds()/float64(len(sizes)))
}
