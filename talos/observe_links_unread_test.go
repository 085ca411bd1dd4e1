package talos

import (
	"errors"
	"testing"

	cosiv1alpha1 "github.com/cosi-project/runtime/api/v1alpha1"
	"github.com/cosi-project/runtime/pkg/state/protobuf/server"
	"github.com/stretchr/testify/require"
)

func TestObserve_LinksUnread(t *testing.T) {
	n := maintenanceNode(t)
	require.False(t, testClient(t).Observe(soon(t), n.target).LinksUnread)

	n.states = noLists{server.NewState(n.state)}
	n.restart()
	o := testClient(t).Observe(soon(t), n.target)
	require.True(t, o.LinksUnread)
	require.Contains(t, o.Problem, "reading its links")
}

// noLists fails every request for a list of resources.
type noLists struct{ cosiv1alpha1.StateServer }

func (noLists) List(*cosiv1alpha1.ListRequest, cosiv1alpha1.State_ListServer) error {
	return errors.New("cannot list")
}
