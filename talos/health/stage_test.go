package health

import (
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/talos"
)

func TestDescribeStage_NamesServicesOnlyDuringABoot(t *testing.T) {
	services := []talos.Service{
		{ID: "apid", State: "Running", Healthy: fact.Yes},
		{ID: "dashboard", State: "Running"},
		{ID: "ext-once", State: "Finished"},
		{ID: Etcd, State: "Preparing"},
		{ID: "ext-nut-client", State: "Waiting", Message: "Waiting for extension service config"},
	}
	for stage, want := range map[string]string{
		"booting":   "the machine is booting, and waits for ext-nut-client (Waiting for extension service config)",
		"rebooting": "the machine is rebooting",
	} {
		require.Equal(t, want, describeStage(talos.Observation{Stage: stage, Services: services}))
	}
	require.Equal(t, "the machine is booting", describeStage(talos.Observation{Stage: "booting", Services: services[:4]}))
}
