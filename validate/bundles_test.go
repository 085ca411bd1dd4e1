package validate

import (
	"bytes"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos/secretbundle"
	"ichor.maesh.dev/test/support/fleettest"
)

func TestNewConfigFindings_MalformedBootstrapToken(t *testing.T) {
	key := fleettest.NewKey()
	good := fleettest.Bundle()
	plain, err := good.Marshal()
	require.NoError(t, err)
	token := []byte(good.Secrets().Secrets.BootstrapToken)
	bad, err := secretbundle.Load(bytes.Replace(plain, token, bytes.Replace(token, []byte("."), []byte(","), 1), 1))
	require.NoError(t, err)
	fleetWith := func(bundle *secretbundle.Bundle) *schema.Fleet {
		fleet, problems := schema.Load(fstest.MapFS{
			"cluster.yaml": {Data: []byte(fleettest.Cluster("prod", fleettest.ID(bundle), "10.0.0.10", 1))},
			"secrets.age":  {Data: []byte(key.EncryptBundle(bundle))},
			"cp-1.yaml": {Data: []byte(`{apiVersion: ichor.maesh.dev/v1alpha1, kind: TalosMachine, metadata: {name: cp-1},
  spec: {clusterRef: {name: prod}, role: controlplane, endpoint: 10.0.0.11, install: {disk: /dev/sda}}}`)},
		}, []string{"."})
		require.Empty(t, problems)
		return fleet
	}

	findings, err := NewConfigFindings(fleetWith(good), fleetWith(bad), "prod", key.Identities)
	require.NoError(t, err)
	require.Len(t, findings, 1)
	require.Contains(t, findings[0].Message, "the bootstrap token is malformed")

	// A cluster that may already run with it is not stopped.
	for _, base := range []*schema.Fleet{nil, fleetWith(bad)} {
		findings, err := NewConfigFindings(base, fleetWith(bad), "prod", key.Identities)
		require.NoError(t, err)
		require.Empty(t, findings)
	}
}
