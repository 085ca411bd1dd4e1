package talos

import (
	"testing"

	"github.com/siderolabs/talos/pkg/machinery/resources/cluster"
	"github.com/siderolabs/talos/pkg/machinery/resources/hardware"
	runtimeres "github.com/siderolabs/talos/pkg/machinery/resources/runtime"
	"github.com/stretchr/testify/require"
)

func TestObserve_DerivesAUUIDOnlyInAContainer(t *testing.T) {
	for name, test := range map[string]struct {
		start                  func(testing.TB) *fakeNode
		platform, nodeID, want string
	}{
		"container":        {configuredNode, "container", "a", "4967c2ef-8ff7-5231-9257-377a89c33a74"},
		"empty identity":   {configuredNode, "container", "", ""},
		"maintenance mode": {maintenanceNode, "container", "a", ""},
		"booting metal":    {configuredNode, "metal", "a", ""},
		"unknown platform": {configuredNode, "", "a", ""},
	} {
		t.Run(name, func(t *testing.T) {
			n := test.start(t)
			n.platform = test.platform
			require.NoError(t, n.state.Destroy(t.Context(), hardware.NewSystemInformation(hardware.SystemInformationID).Metadata()))
			identity := cluster.NewIdentity(cluster.NamespaceName, cluster.LocalIdentity)
			identity.TypedSpec().NodeID = test.nodeID
			n.put(identity)
			// The metadata can be that of an earlier boot, so it must not count.
			metadata := runtimeres.NewPlatformMetadataSpec(runtimeres.NamespaceName, runtimeres.PlatformMetadataID)
			metadata.TypedSpec().Platform = "container"
			n.put(metadata)

			client := testClient(t)
			require.Equal(t, test.want, client.Observe(soon(t), n.target).UUID)
			session, err := client.reach(soon(t), n.target)
			require.NoError(t, err)
			_, err = session.UUID(soon(t))
			require.Error(t, err, "no change passes its identity check")
		})
	}
}
