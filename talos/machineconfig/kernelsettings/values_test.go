package kernelsettings_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/talos/machineconfig/kernelsettings"
)

func TestPath(t *testing.T) {
	require.Equal(t, "/proc/sys/net/ipv4/ip_forward", kernelsettings.Path("sysctl net.ipv4.ip_forward"))
	require.Equal(t, "/proc/sys/net/ipv4/ip_forward", kernelsettings.Path("sysctl net/ipv4/ip_forward"))
	require.Equal(t, "/sys/kernel/mm/ksm/run", kernelsettings.Path("sysfs kernel.mm.ksm.run"))
}

func TestInEffect(t *testing.T) {
	for _, c := range []struct {
		declared, content string
		want              bool
	}{
		{"0", "0\n", true},
		{"0", "1\n", false},
		{"4096 87380 6291456", "4096\t87380\t6291456\n", true},
		{"madvise", "always [madvise] never\n", true},
		{"never", "always [madvise] never\n", false},
	} {
		require.Equal(t, c.want, kernelsettings.InEffect(c.declared, c.content), "%q in %q", c.declared, c.content)
	}
}
