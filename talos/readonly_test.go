package talos

import (
	"testing"

	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"ichor.maesh.dev/talos/connection"
	"ichor.maesh.dev/talos/secretbundle"
)

func TestReadOnly_SendsOnlyReadsAndTryDryRuns(t *testing.T) {
	n := configuredNode(t)
	n.apply = func(*machineapi.ApplyConfigurationRequest) (*machineapi.ApplyConfigurationResponse, error) {
		return nil, status.Error(codes.InvalidArgument, "this config change can't be applied in immediate mode\ndiff:\n+ x")
	}
	client := NewClient(testBundle(), ClientOptions{ReadOnly: true})
	client.limits = testClient(t).limits
	defer client.Close()
	seen := client.Observe(soon(t), n.target)
	require.Equal(t, ModeConfigured, seen.Mode)
	require.Equal(t, testClient(t).Observe(soon(t), n.target).Problem, seen.Problem)
	session, err := client.Dial(soon(t), n.target, secretbundle.RoleAdmin)
	require.NoError(t, err)
	defer session.Close()

	try, staged := ApplyRequest{Config: []byte("x"), Mode: ApplyTry}, ApplyRequest{Config: []byte("x"), Mode: ApplyStaged}
	require.ErrorContains(t, session.DryRun(soon(t), try), "can't be applied in immediate mode", "the machine must get a dry run")
	_, install := session.Install(soon(t), "ghcr.io/siderolabs/installer:v1.13.7")
	for name, err := range map[string]error{
		"staged dry run": session.DryRun(soon(t), staged),
		"try":            session.ApplyConfig(soon(t), try),
		"reboot":         session.Reboot(soon(t), RebootDefault),
		"stream":         install,
	} {
		require.ErrorIs(t, err, connection.ErrNotSent, name)
		require.ErrorContains(t, err, "read-only", name)
	}
}
