package uplink_test

import (
	"testing"

	"github.com/siderolabs/talos/pkg/machinery/config/configloader"
	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/test/support/fleettest"
	"ichor.maesh.dev/test/support/uplink"
)

func TestUplink(t *testing.T) {
	gateway, names := fleettest.GatewayPatch(uplink.DeadGateway), fleettest.NameServerPatch(uplink.DeadNameServer)
	localTime := "---\n" + fleettest.TimeServerPatch(uplink.LocalTimeServer)
	for name, test := range map[string]struct {
		config          string
		pulls, getsTime bool
	}{
		"a gateway":                 {fleettest.GatewayPatch("10.0.1.1"), true, true},
		"no gateway":                {gateway, false, false},
		"no DNS":                    {names, false, false},
		"no gateway and local time": {gateway + localTime, false, true},
		"no DNS and local time":     {names + localTime, false, true},
		"no time":                   {fleettest.TimeServerPatch(uplink.DeadTimeServer), true, false},
	} {
		config, err := configloader.NewFromBytes([]byte(test.config))
		require.NoError(t, err, name)
		require.Equal(t, test.pulls, uplink.Of(config).Reach("ghcr.io") == nil, name)
		require.Equal(t, test.getsTime, uplink.Of(config).GetsTime(), name)
	}
}
