package talossim_test

import (
	"context"
	"os"
	"path/filepath"
	"testing"

	"github.com/cosi-project/runtime/pkg/safe"
	"github.com/siderolabs/talos/pkg/machinery/resources/cluster"
	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/test/talossim"
)

// A machine without an identity does not register with discovery, where workers find trustd.
func TestLostConfig_MachineKeepsItsIdentity(t *testing.T) {
	b := newBench(t, talossim.Options{First: "127.0.20.171", ControlPlanes: 1, TimeScale: 100})
	n := b.farm.Nodes()[0]
	identity := func() (id string) {
		b.eventually("an identity", func(ctx context.Context) error {
			r, err := safe.StateGetByID[*cluster.Identity](ctx, b.admin(n).COSI, cluster.LocalIdentity)
			if err == nil {
				id = r.TypedSpec().NodeID
			}
			return err
		})
		return id
	}
	b.configure(n)
	before := identity()

	require.NoError(t, n.PowerOff())
	require.NoError(t, os.Remove(filepath.Join(n.Dir(), "STATE", "config.yaml")))
	n.PowerOn()
	b.configure(n)
	require.Equal(t, before, identity())
}
