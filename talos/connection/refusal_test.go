package connection

import (
	"io"
	"testing"

	cosiapi "github.com/cosi-project/runtime/api/v1alpha1"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

func TestRefusal_NamesRoleAndResource(t *testing.T) {
	denied := status.Error(codes.PermissionDenied, "not authorized")
	read := access{"os:reader", cosiapi.State_List_FullMethodName, &cosiapi.ListRequest{Type: "StaticPods.kubernetes.talos.dev"}}
	call := access{"os:reader", "/time.TimeService/TimeCheck", nil}
	require.EqualError(t, read.check(nil, denied), "os:reader cannot read StaticPods.kubernetes.talos.dev: not authorized")
	require.EqualError(t, call.check(nil, denied), "os:reader cannot call TimeCheck: not authorized")
	require.Equal(t, codes.PermissionDenied, status.Code(call.check(nil, denied)))
	require.Same(t, io.EOF, read.check(nil, io.EOF))

	reply := &cosiapi.ListResponse{Resource: &cosiapi.Resource{Metadata: &cosiapi.Metadata{}}}
	require.NoError(t, read.check(reply, nil))
	reply.Resource.Metadata.Annotations = map[string]string{"talos.dev/redacted": "true"}
	require.ErrorIs(t, read.check(reply, nil), ErrRedacted)
	require.EqualError(t, read.check(reply, nil), "os:reader cannot read StaticPods.kubernetes.talos.dev: Talos has redacted it")
}
