package validate

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos/machineconfig/talosrelease"
	"ichor.maesh.dev/test/support/rulefleet"
)

func TestCheck_UpgradeRules(t *testing.T) {
	engine, err := New()
	require.NoError(t, err)
	fleet := func(cluster, machine string) string {
		return "cluster prod kubernetes=v1.33.1 contract=v1.10 " + cluster + "\nmachine prod/w-1 approved " + machine
	}
	const legacy = "image=" + schema.LegacyInstaller
	const upgrade = "\nremove prod/w-1 name=op action=upgrade " + legacy + ":v1.13.6"
	plain := fleet("", "")
	for name, c := range map[string]struct{ old, proposed, want string }{
		"canary":                 {plain, fleet("", "talos=v1.14.3"), ""},
		"canary is promoted":     {fleet("", "talos=v1.14.3"), fleet("talos=v1.14.3", ""), ""},
		"canary is reverted":     {fleet("", "talos=v1.14.3"), plain, "warning talos-upgrade w-1"},
		"canary too far":         {"", fleet("talos=v1.12.4", "talos=v1.14.3"), "error talos-skew w-1"},
		"unknown canary":         {"", fleet("talos="+talosrelease.Latest, "talos="+untested), "error talos-version w-1"},
		"hold":                   {plain, fleet("talos=v1.14.3", "talos=v1.13.6"), ""},
		"hold too far":           {fleet("", "talos=v1.12.4"), fleet("talos=v1.14.3", "talos=v1.12.4"), "error talos-skew w-1"},
		"released hold skips":    {fleet("", "talos=v1.12.4"), fleet("talos=v1.14.3", ""), "error talos-upgrade w-1"},
		"hold and Kubernetes":    {"", fleet("kubernetes=v1.36.2", "talos=v1.12.4"), "error kubernetes-version w-1"},
		"hold and contract":      {"", fleet("contract=v1.13", "talos=v1.12.4"), "error contract-version w-1"},
		"old cluster":            {"", fleet("talos=v1.10.5", ""), "warning talos-too-old prod"},
		"old machine":            {"", fleet("talos=v1.11.0", "talos=v1.10.5"), "warning talos-too-old w-1"},
		"Talos is lowered":       {plain, fleet("talos=v1.12.4", ""), "warning talos-upgrade prod"},
		"Talos skips":            {fleet("talos=v1.11.5", ""), plain, "error talos-upgrade prod"},
		"Kubernetes is lowered":  {plain, fleet("kubernetes=v1.32.0", ""), "warning kubernetes-upgrade prod"},
		"legacy installer":       {"", fleet(legacy, "talos=v1.13.7"), ""},
		"legacy on 1.14":         {"", fleet(legacy+" talos=v1.14.3", ""), "error installer-image prod"},
		"legacy canary":          {"", fleet(legacy, "talos=v1.14.3"), "error installer-image w-1"},
		"legacy schematic":       {"", fleet(legacy, "schematic=abc"), "error installer-image w-1"},
		"image as in Git":        {plain, plain + upgrade, ""},
		"image differs":          {plain, fleet("", "talos=v1.13.7") + upgrade, "error upgrade-image op"},
		"bump after operation":   {plain + upgrade, fleet("talos=v1.13.7", "") + upgrade, ""},
		"old operation, no base": {"", fleet("talos=v1.13.7", "") + upgrade, ""},
	} {
		t.Run(name, func(t *testing.T) {
			var old *schema.Fleet
			if c.old != "" {
				old = rulefleet.Parse(t, c.old)
			}
			var got []string
			for _, f := range engine.Check(old, rulefleet.Parse(t, c.proposed)) {
				require.False(t, f.failed, f.Message)
				require.Contains(t, f.Message, "v1.")
				got = append(got, fmt.Sprint(f.Severity, " ", f.Rule, " ", f.Name))
			}
			require.Equal(t, c.want, strings.Join(got, ", "))
		})
	}
}

func TestCheck_WithRunningVersions(t *testing.T) {
	engine, err := New()
	require.NoError(t, err)
	low, high := rulefleet.Parse(t, "cluster prod kubernetes=v1.34.2"), rulefleet.Parse(t, "cluster prod kubernetes=v1.36.2")
	runs := func(a, b string) Running { return Running{Kubernetes: map[string]string{"cp-1": a, "w-1": b}} }
	for name, c := range map[string]struct {
		running Running
		want    Severity
	}{
		"no node skips":        {runs("v1.36.2", "v1.35.0"), Warning},
		"one node skips":       {runs("v1.36.2", "v1.34.2"), Error},
		"versions are unknown": {runs("", ""), Error},
		"nothing is installed": {Running{Uninstalled: true}, Warning},
	} {
		findings := engine.Check(low, high, WithRunning("prod", c.running))
		require.Len(t, findings, 1, name)
		require.Equal(t, c.want, findings[0].Severity, name)
	}
	lowered := engine.Check(high, low, WithRunning("prod", runs("v1.34.2", "v1.36.2")))
	require.Len(t, lowered, 1)
	require.Equal(t, Warning, lowered[0].Severity)
	require.Contains(t, lowered[0].Message, "(w-1 was last seen with v1.36.2)")
}
