package opplan

import (
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/render"
)

func TestPartitions_NamesWhatEachMachineLoses(t *testing.T) {
	dedicated := core.Seen{Observation: talos.Observation{Installation: render.Installation{Dedicated: "ETCD"}}}
	d := &description{known: &RestoreKnown{Seen: map[string]core.Seen{"cp-1": dedicated, "cp-2": {}}}}
	require.Equal(t, "only the ETCD partition", d.partitions("cp-1"))
	require.Equal(t, "EPHEMERAL", d.partitions("cp-2"))
	require.Equal(t, "only the ETCD partition on cp-1, and EPHEMERAL on the others", d.partitions("cp-1", "cp-2"))
}
