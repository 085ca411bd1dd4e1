package kube

import (
	"context"
	"net"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestErrOtherName_NeedsTheClustersCA(t *testing.T) {
	t.Parallel()
	servers := serve(t, newFakeCluster(t), nil)
	readThroughName := func(ca []byte) error {
		client := servers.client(t, func(o *Options) { o.Servers, o.CA = []string{"api.example.com"}, ca })
		client.SetDialer(func(ctx context.Context, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "tcp", servers.addresses[0])
		})
		_, err := client.Revision(t.Context())
		require.ErrorIs(t, err, ErrUnavailable)
		return err
	}
	require.ErrorIs(t, readThroughName(servers.authority.pem), ErrOtherName)
	require.NotErrorIs(t, readThroughName(newAuthority(t).pem), ErrOtherName)
}
