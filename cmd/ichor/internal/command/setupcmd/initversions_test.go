package setupcmd

import (
	"cmp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/machineconfig/talosrelease"
)

func TestInit_FollowsTheBootedVersion(t *testing.T) {
	names := strings.NewReplacer("NEWEST", talosrelease.Newest, "NEXT", talosrelease.Untested)
	for booted, want := range map[string]string{
		"NEWEST.0":                 "",
		"NEWEST.0 NEWEST.40":       "NEWEST.40",
		"NEXT.2 NEXT.1":            "NEXT.2",
		"NEXT.0 NEWEST.0":          "",
		"v1.13.2 NEWEST.0 v1.13.6": "v1.13.6",
		"v1.9.0 v1.99.0 unknown":   "",
	} {
		machines := xslices.Map(strings.Fields(names.Replace(booted)), func(version string) initMachine { return initMachine{booted: version} })
		require.Equal(t, names.Replace(want), cmp.Or(machineToFollow(machines), &initMachine{}).booted, booted)
	}
}

func TestInit_FollowsTheVersionOnADisk(t *testing.T) {
	onDisk := initMachine{booted: talosrelease.Newest + ".0", seen: talos.Observation{Preinstalled: fact.Yes}}
	require.Equal(t, onDisk.booted, cmp.Or(machineToFollow([]initMachine{onDisk}), &initMachine{}).booted)
}
