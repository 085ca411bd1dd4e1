package scaffold

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestChooseNetworks(t *testing.T) {
	for _, c := range []struct {
		hosts []string
		want  Networks
	}{
		{[]string{"192.168.1.10", "cp-1.example.com", "fd00::1"}, Networks{}},
		{[]string{"10.99.1.11"}, Networks{ServiceSubnet: "172.29.0.0/16"}},
		{[]string{"", "fd00:10::11", "169.254.1.1", "127.0.0.1"}, Networks{"fc00:db8:10::/56", "fc00:db8:20::/112"}},
		{[]string{"fc00:db8:10::11"}, Networks{"fd5e:c1a7:10::/56", "fc00:db8:20::/112"}},
		{[]string{"cp-1.example.com", "fe80::1"}, Networks{}},
		{[]string{"10.244.3.1"}, Networks{PodSubnet: "172.28.0.0/16"}},
		{[]string{"10.99.1.11", "172.29.0.4", "10.244.3.1"}, Networks{"172.28.0.0/16", "10.129.0.0/16"}},
	} {
		got, err := ChooseNetworks(c.hosts)
		require.NoError(t, err)
		require.Equal(t, c.want, got, c.hosts)
	}
	_, err := ChooseNetworks([]string{"10.96.0.1", "172.29.0.1", "10.129.0.1", "100.81.0.1"})
	require.Error(t, err)
}
