package talos

import (
	"context"
	"testing"

	"github.com/cosi-project/runtime/api/v1alpha1"
	"github.com/cosi-project/runtime/pkg/state/protobuf/server"
	"github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/resources/config"
	"github.com/siderolabs/talos/pkg/machinery/resources/network"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"ichor.maesh.dev/internal/helper/fact"
)

// lossyState loses the replies for one type of resource.
type lossyState struct {
	v1alpha1.StateServer
	lost string
}

func (s lossyState) Get(ctx context.Context, request *v1alpha1.GetRequest) (*v1alpha1.GetResponse, error) {
	if request.GetType() == s.lost {
		return nil, status.Error(codes.DeadlineExceeded, "context deadline exceeded")
	}
	return s.StateServer.Get(ctx, request)
}

func TestObserve_LostReplyWithholdsTheUUID(t *testing.T) {
	for lost, uuid := range map[string]string{"nothing": testUUID, config.MachineConfigType: "", network.HostnameStatusType: ""} {
		t.Run(lost, func(t *testing.T) {
			n := configuredNode(t)
			n.states = lossyState{StateServer: server.NewState(n.state), lost: lost}
			n.restart()
			o := testClient(t).Observe(soon(t), n.target)
			require.Equal(t, ModeConfigured, o.Mode, "it must not pass for a machine that is off")
			require.Equal(t, uuid, o.UUID, o.Problem)
		})
	}
}

func TestObserve_HungEtcdKeepsTheUUID(t *testing.T) {
	n := configuredNode(t)
	n.list = func(*machine.ListRequest, grpc.ServerStreamingServer[machine.FileInfo]) error {
		return status.Error(codes.DeadlineExceeded, "the disk hangs")
	}
	o := testClient(t).Observe(soon(t), n.target)
	require.Equal(t, fact.Unknown, o.Etcd.Data)
	require.Equal(t, testUUID, o.UUID)
}

func TestLocate_IncompleteAnswerIsNoSilence(t *testing.T) {
	answers := map[string]Observation{"old": {Mode: ModeConfigured, Problem: "timed out"}}
	seen := Locate(Target{Endpoint: "new", UUID: testUUID, Fallbacks: [3]string{"old"}}, func(at Target) Observation { return answers[at.Endpoint] })
	require.Equal(t, answers["old"], seen)
}
