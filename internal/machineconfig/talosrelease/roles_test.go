package talosrelease

import (
	"testing"

	timeapi "github.com/siderolabs/talos/pkg/machinery/api/time"
	"github.com/stretchr/testify/require"
)

func TestDeniesReader(t *testing.T) {
	for version, want := range map[string]bool{
		"v1.12.12": false, "v1.13.10": false, "v1.13.11": true, "v1.14.2": false, "v1.14.3": true, Latest: true, Untested + ".0": true,
	} {
		require.Equal(t, want, DeniesReader(version, timeapi.TimeService_TimeCheck_FullMethodName), version)
		require.False(t, DeniesReader(version, timeapi.TimeService_Time_FullMethodName), version)
	}
}
