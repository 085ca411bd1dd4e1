package upgrade

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
)

func TestSoakWait(t *testing.T) {
	type soak = clusterstate.SkippedSoak
	now := time.Date(2027, 1, 1, 12, 0, 0, 0, time.UTC)
	for name, c := range map[string]struct {
		staging          string
		soaked, age      time.Duration
		mixed, unhealthy bool
		// controlPlanes are the versions of this cluster's, if not both v1.13.6.
		controlPlanes []string
		skipped       []soak
		want          string
	}{
		"soaked":                  {staging: "v1.13.10", soaked: 72 * time.Hour},
		"soaking":                 {staging: "v1.13.10", soaked: 70 * time.Hour, age: 4 * time.Minute, want: "until about 2027-01-01 13:57Z"},
		"older":                   {staging: "v1.13.9", want: "not all of its machines"},
		"a newer canary":          {staging: "v1.13.10", mixed: true, want: "not all of its machines"},
		"soaked, and moving on":   {staging: "v1.13.10", soaked: 72 * time.Hour, mixed: true},
		"soaked, and going back":  {staging: "v1.13.9", soaked: 72 * time.Hour, mixed: true, want: "not all of its machines"},
		"soaked, and now failing": {staging: "v1.13.10", soaked: 72 * time.Hour, unhealthy: true, want: "it is not healthy"},
		"soaked, and now stale":   {staging: "v1.13.10", soaked: 72 * time.Hour, age: 16 * time.Minute, want: "no agent has observed it since 2027-01-01 11:44Z"},
		"written in the future":   {staging: "v1.13.10", soaked: 72 * time.Hour, age: -time.Hour, want: "no agent has observed it"},
		"soaked, and moved on":    {staging: "v1.14.0", soaked: 72 * time.Hour, unhealthy: true, age: time.Hour},
		"moved on too early":      {staging: "v1.14.0", soaked: 71 * time.Hour, want: "it moved on to v1.14.0"},
		"half of the way":         {staging: "v1.13.9", controlPlanes: []string{"v1.13.10", "v1.13.6"}, want: "not all of its machines"},
		"only workers are left":   {staging: "v1.13.9", controlPlanes: []string{"v1.13.10", "v1.13.10"}},
		"a new cluster":           {staging: "v1.13.9", controlPlanes: []string{"", ""}},
		"overridden":              {staging: "v1.13.9", skipped: []soak{{Stage: "Kubernetes", Version: "v1.36.3"}, {Stage: "Talos", Version: "v1.13.10"}}},
		"another is overridden":   {staging: "v1.13.9", skipped: []soak{{Stage: "Talos", Version: "v1.13.100"}}, want: "not all of its machines"},
	} {
		t.Run(name, func(t *testing.T) {
			if c.controlPlanes == nil {
				c.controlPlanes = []string{"v1.13.6", "v1.13.6"}
			}
			cluster := &schema.TalosCluster{}
			cluster.Spec.Rollout.After = &schema.AfterSpec{Cluster: "staging", Soak: schema.Duration(72 * time.Hour)}
			d := &steps.Decision{In: &core.Input{Now: now, Timing: core.DefaultTiming(), Cluster: core.Cluster{Object: cluster}}, Wanted: []string{"a", "b"},
				Next: &clusterstate.State{Upgrade: &clusterstate.Upgrade{SkippedSoaks: c.skipped},
					Machines: map[string]*clusterstate.MachineState{"a": {TalosVersion: c.controlPlanes[0]}, "b": {TalosVersion: c.controlPlanes[1]}}}}
			d.In.Promotion().Upstream = &core.Upstream{Soaks: &clusterstate.Soaks{ObservedAt: now.Add(-c.age), Healthy: !c.unhealthy,
				Talos: clusterstate.Soak{Version: c.staging, Mixed: c.mixed, Millis: map[string]int64{"v1.13.10": c.soaked.Milliseconds()}}}}
			got := display.Text(soakWait(d, clusterstate.StageTalos, "v1.13.10", "a"))
			require.Equal(t, c.want == "", got == "", got)
			require.Contains(t, got, c.want)
		})
	}
}

func TestSoakWait_GitAndFailuresComeFirst(t *testing.T) {
	cluster, staging := &schema.TalosCluster{}, &schema.TalosCluster{}
	cluster.Spec.TalosVersion, cluster.Spec.Rollout.After = "v1.13.10", &schema.AfterSpec{Cluster: "staging"}
	d := &steps.Decision{In: &core.Input{Timing: core.DefaultTiming(), Cluster: core.Cluster{Object: cluster}}, Wanted: []string{"a"},
		Next: &clusterstate.State{Machines: map[string]*clusterstate.MachineState{"a": {TalosVersion: "v1.13.6"}}}}
	// The record alone permits the version, because staging has soaked it and moved on.
	upstream := &core.Upstream{Object: staging, Soaks: &clusterstate.Soaks{Talos: clusterstate.Soak{Version: "v1.14.0"}}}
	d.In.Promotion().Upstream = upstream

	staging.Spec.TalosVersion = "v1.13.9"
	require.Contains(t, display.Text(soakWait(d, clusterstate.StageTalos, "v1.13.10", "a")), "it declares only v1.13.9")
	staging.Spec.TalosVersion = "v1.13.10"
	require.Empty(t, display.Text(soakWait(d, clusterstate.StageTalos, "v1.13.10", "a")))
	upstream.Problem = "its commit has failed"
	require.Contains(t, display.Text(soakWait(d, clusterstate.StageTalos, "v1.13.10", "a")), upstream.Problem)
}

func TestCredit(t *testing.T) {
	var record clusterstate.Soak
	run := func(elapsed time.Duration, versions ...string) {
		now := lowest(versions)
		now.Millis = credit(record, now, 0)
		record = now
		record.Millis = credit(record, now, elapsed)
	}
	run(time.Second, "v1.13.9", "")
	run(time.Hour, "v1.13.10", "v1.13.9")
	run(2*time.Second, "v1.13.10")
	run(time.Hour, "v1.13.10", "v1.13.8")
	require.Equal(t, map[string]int64{"v1.13.9": 1000, "v1.13.10": 2000}, record.Millis, "mixed versions add nothing, and lose nothing")
	run(time.Second, "v1.13.9")
	require.Equal(t, map[string]int64{"v1.13.9": 2000}, record.Millis, "a downgrade forgets the newer version")
	for n := range 2 * maxSoaks {
		run(time.Second, fmt.Sprint("v1.14.", n))
	}
	require.Len(t, record.Millis, maxSoaks)
	require.Contains(t, record.Millis, fmt.Sprint("v1.14.", maxSoaks))
}
