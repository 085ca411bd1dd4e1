package manifests

import (
	"testing"

	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos"
)

func TestSelect(t *testing.T) {
	for id, builtin := range map[string]bool{
		"00-kubelet-bootstrapping-token": true, "05-flannel": true, "13-talos-service-account-crd": true,
		"05-https://example.com/cni.yaml": false, "30-https://example.com/cloud.yaml": false, "99-cilium": false,
	} {
		one := []talos.Manifest{{ID: id, Objects: []*unstructured.Unstructured{{}}}}
		require.Equal(t, builtin, len(Select(one, schema.ManifestsBuiltin).Selected) == 1, id)
		require.Len(t, Select(one, schema.ManifestsAll).Selected, 1)
		require.Len(t, Select(one, schema.ManifestsNone).Others, 1)
	}
}
