package soak

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/testing/model"
	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/talos"
)

// withoutKubeletPath is a client whose checks take no time and have no result.
type withoutKubeletPath struct{ model.Kubernetes }

func (withoutKubeletPath) ReachKubelet(context.Context, string) (string, error) {
	return "", errors.ErrUnsupported
}

func skipKubeletPath(s *scenario) {
	s.w.spoil = func(_ *process, c *reconcile.Config) {
		open := c.OpenKubernetes
		c.Timing = reconcile.DefaultTiming()
		c.OpenKubernetes = func(bundle *talos.Bundle, servers []string) (reconcile.Kubernetes, error) {
			api, err := open(bundle, servers)
			return withoutKubeletPath{api.(model.Kubernetes)}, err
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
	fmt.Printf("BenchmarkPathTimes/on 1 %.0f s-virtual\n", rolloutTime(t, 10, true, live).Seconds())
	fmt.Printf("BenchmarkPathTimes/off 1 %.0f s-virtual\n", rolloutTime(t, 10, true, live, skipKubeletPath).Seconds())
}
