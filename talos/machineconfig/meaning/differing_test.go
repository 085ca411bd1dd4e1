package meaning

import (
	"testing"

	"github.com/siderolabs/talos/pkg/machinery/config/configloader"
	"github.com/stretchr/testify/require"
)

func TestAsWritten_OmitsTheSectionOfANewField(t *testing.T) {
	const common = "version: v1alpha1\nmachine: {type: worker}\ncluster:\n  id: a\n"
	without, err := configloader.NewFromBytes([]byte(common))
	require.NoError(t, err)
	with, err := configloader.NewFromBytes([]byte(common + "  allowSchedulingOnControlPlanes: true\n"))
	require.NoError(t, err)

	for _, changes := range [][]Change{AsWritten(without, with), AsWritten(with, without)} {
		require.Len(t, changes, 1)
		require.Equal(t, "cluster.allowSchedulingOnControlPlanes", changes[0].Setting)
	}
}
