package flagset

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestCheckKubernetes(t *testing.T) {
	own := map[string]string{
		"kube-apiserver": "--event_ttl=2h", "kube-controller-manager": "--node-cidr-mask-size=25",
		"kube-scheduler": "--write-config-to=x", "kubelet": "--max-pods=50",
	}
	for program := range own {
		for owner, arg := range own {
			err := CheckKubernetes(program, []string{"--v=2", arg})
			require.Equal(t, program == owner, err == nil, "%s %s: %v", program, arg, err)
		}
	}
}

func TestParseEtcd(t *testing.T) {
	config, err := ParseEtcd(Format(map[string][]string{"quota-backend-bytes": {"4096"}, "initial-cluster-state": {"new"}}))
	require.NoError(t, err)
	require.EqualValues(t, 4096, config.QuotaBackendBytes)
	for _, arg := range []string{"--no-such-flag=1", "--quota-backend-bytes=8GB"} {
		_, err = ParseEtcd([]string{arg})
		require.Error(t, err, arg)
	}
}
