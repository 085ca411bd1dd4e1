package gate

import (
	"context"
	"errors"
	"reflect"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/kube"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/connection"
)

// The clients of these tests embed a nil interface, so a call that reaches a released method panics.

func TestAdapt_MissingCallsFailUnsent(t *testing.T) {
	for released, adapted := range map[reflect.Type]any{
		reflect.TypeFor[Session]():    adaptSession(struct{ Session }{}),
		reflect.TypeFor[Nodes]():      AdaptNodes(struct{ Nodes }{}),
		reflect.TypeFor[Kubernetes](): AdaptKubernetes(struct{ Kubernetes }{}),
	} {
		client, called := reflect.ValueOf(adapted), 0
		for i := range client.NumMethod() {
			name, method := client.Type().Method(i).Name, client.Method(i)
			if _, old := released.MethodByName(name); old || method.Type().NumIn() == 0 || name == "AwaitFirstInstall" {
				continue
			}
			var args []reflect.Value
			for n := range method.Type().NumIn() {
				args = append(args, reflect.Zero(method.Type().In(n)))
			}
			results := method.Call(args)
			err, _ := results[len(results)-1].Interface().(error)
			require.ErrorIs(t, err, errors.ErrUnsupported, name)
			require.ErrorIs(t, err, connection.ErrNotSent, name)
			called++
		}
		require.Positive(t, called, released)
	}
}

func TestAdapt_KeepsCompleteAndAbsentClients(t *testing.T) {
	session, client := &talos.Session{}, &kube.Client{}
	require.Same(t, session, adaptSession(session))
	require.Same(t, client, AdaptKubernetes(client))
	require.True(t, AdaptKubernetes(nil) == nil)
}

// installOnly has the upgrade calls, but none of those that follow an installer.
type installOnly struct {
	Session
	installs
	calls []string
}

func (s *installOnly) PullImage(context.Context, talos.ImageStore, string) (string, error) {
	s.calls = append(s.calls, "PullImage")
	return "digest", nil
}

func (s *installOnly) LegacyUpgrade(context.Context, string, talos.RebootMode) error {
	s.calls = append(s.calls, "LegacyUpgrade")
	return nil
}

func TestAdapt_OlderCallsReplaceNewerOnes(t *testing.T) {
	released := &installOnly{}
	session := adaptSession(released)
	digest, err := session.RefreshImage(t.Context(), talos.SystemImages, "image")
	require.NoError(t, err)
	require.Equal(t, "digest", digest)
	require.NoError(t, session.AwaitFirstInstall(t.Context()))

	err = session.LegacyUpgradeAndWait(t.Context(), "image", talos.RebootDefault)
	require.Error(t, err, "the install must not count as successful")
	require.NotErrorIs(t, err, connection.ErrNotSent, "the call must not be sent again")
	require.Equal(t, []string{"PullImage", "LegacyUpgrade"}, released.calls)
}
