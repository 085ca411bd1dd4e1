package kubemerge

import (
	"testing"

	"github.com/stretchr/testify/require"
	clientcmdapi "k8s.io/client-go/tools/clientcmd/api"
)

func TestChooseNames_TakesNothingOfAnotherCluster(t *testing.T) {
	access := Access{ClusterID: "id", ClusterName: "prod", UserName: "admin", Cluster: &clientcmdapi.Cluster{Server: "https://new:6443"}}
	moved := access
	moved.Cluster = &clientcmdapi.Cluster{Server: "https://old:6443"}
	own, err := moved.clusterEntry(nil)
	require.NoError(t, err)

	for name, test := range map[string]struct {
		cluster *clientcmdapi.Cluster
		context *clientcmdapi.Context
		want    string
	}{
		"a free name":                      {want: "prod"},
		"its own entry at an old endpoint": {cluster: own, want: "prod"},
		"another cluster":                  {cluster: moved.Cluster, want: "prod-1"},
		"a context that awaits the name":   {context: &clientcmdapi.Context{Cluster: "prod", AuthInfo: "other"}, want: "prod-1"},
		"a context that shares the user":   {cluster: own, context: &clientcmdapi.Context{Cluster: "lab", AuthInfo: "admin@prod"}, want: "prod-1"},
	} {
		config := clientcmdapi.NewConfig()
		if test.cluster != nil {
			config.Clusters["prod"] = test.cluster
		}
		if test.context != nil {
			config.Contexts["other"] = test.context
		}
		require.Equal(t, names{test.want, "admin@" + test.want, "admin@" + test.want}, access.chooseNames(config), name)
	}
}
