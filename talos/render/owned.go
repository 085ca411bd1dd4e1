package render

import (
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	siderox509 "github.com/siderolabs/crypto/x509"
	"github.com/siderolabs/talos/pkg/machinery/config"
	etcdconfig "github.com/siderolabs/talos/pkg/machinery/config/types/etcd"
	k8sconfig "github.com/siderolabs/talos/pkg/machinery/config/types/k8s"
	"github.com/siderolabs/talos/pkg/machinery/config/types/v1alpha1"
	"go.yaml.in/yaml/v4"
)

// owned are the fields that come from the bundle or from the declared machine alone.
var owned = map[string]string{
	"machine.ca":                                 "the secrets bundle",
	"machine.acceptedCAs":                        "the secrets bundle",
	"machine.token":                              "the secrets bundle",
	"machine.type":                               "spec.role",
	"cluster.id":                                 "the secrets bundle",
	"cluster.secret":                             "the secrets bundle",
	"cluster.token":                              "the secrets bundle",
	"cluster.aescbcEncryptionSecret":             "the secrets bundle",
	"cluster.secretboxEncryptionSecret":          "the secrets bundle",
	"cluster.ca":                                 "the secrets bundle",
	"cluster.acceptedCAs":                        "the secrets bundle",
	"cluster.aggregatorCA":                       "the secrets bundle",
	"cluster.serviceAccount":                     "the secrets bundle",
	"cluster.etcd.ca":                            "the secrets bundle",
	"machine.nodeAnnotations." + AnnotationState: "the agent, which uses it to mark the machines that it manages",
}

// ownedProblem refuses a patch that sets or deletes what it may not.
func ownedProblem(patch *loadedPatch, document *yaml.Node) error {
	root := content(document)
	if kindOf(root) != "" {
		return ownedDocumentProblem(patch, root)
	}
	for _, field := range slices.Sorted(maps.Keys(owned)) {
		if key, _ := locate(root, strings.SplitN(field, ".", 3)); key != nil {
			return patch.problem(spotOf(key), fmt.Errorf("%s comes from %s; a patch may not set or delete it", field, owned[field]))
		}
	}
	// Deleting what holds an owned field deletes it as well.
	for _, above := range []string{"machine", "cluster", "cluster.etcd"} {
		if key, _ := locate(root, append(strings.Split(above, "."), "$patch")); key != nil {
			return patch.problem(spotOf(key), fmt.Errorf("%s contains values from the secrets bundle; a patch may "+
				"not delete it", above))
		}
	}
	if key, _ := locate(root, []string{"$patch"}); key != nil {
		return patch.problem(spotOf(key), errors.New("a patch may not delete the whole machine config"))
	}
	return nil
}

// ownedKinds are the documents that hold nothing but the bundle's keys and identities.
var ownedKinds = []string{"DiscoveryIdentityConfig", "EtcdCAConfig", "KubeAPIServerCAConfig", "KubeAggregatorCAConfig", "KubeEtcdEncryptionConfig"}

func ownedDocumentProblem(patch *loadedPatch, root *yaml.Node) error {
	const refusal = "%s comes from %s; a patch may not set or delete it"
	switch kind := kindOf(root); {
	case slices.Contains(ownedKinds, kind):
		return patch.problem(spotOf(root), fmt.Errorf(refusal, kind, "the secrets bundle"))
	case kind == k8sconfig.KubeServiceAccountConfig:
		for _, field := range []string{"$patch", "issuer.$patch", "issuer.privateKey", "accepted.publicKeys"} {
			if key, _ := locate(root, strings.Split(field, ".")); key != nil {
				return patch.problem(spotOf(key), fmt.Errorf(refusal, "the key of "+kind, "the secrets bundle"))
			}
		}
	case kind == etcdconfig.EtcdMemberConfig && isDeletion(root):
		return patch.problem(spotOf(root), errors.New("a patch may not delete EtcdMemberConfig, because Talos would stop etcd"))
	case kind == k8sconfig.KubeNodeConfig:
		if key, _ := locate(root, []string{"annotations", AnnotationState}); key != nil {
			return patch.problem(spotOf(key), fmt.Errorf(refusal, "the annotation "+AnnotationState, "the agent"))
		}
	}
	return nil
}

// ownedDocuments returns what the bundle owns outside the v1alpha1 document.
func ownedDocuments(provider config.Provider) map[string]any {
	found := map[string]any{}
	for _, document := range provider.Documents() {
		if account, ok := document.(*k8sconfig.KubeServiceAccountConfigV1Alpha1); ok {
			found[document.Kind()] = append([]string{account.ServiceIssuer.PrivateKey}, account.ServiceAccepted.PublicKeys...)
		} else if slices.Contains(ownedKinds, document.Kind()) {
			found[document.Kind()] = document
		}
	}
	return found
}

// checkOwned is the second lock on the same door: whatever way a patch took, what the bundle owns is as generated.
func (r *renderer) checkOwned(base, patched config.Provider) error {
	want, got := base.RawV1Alpha1(), patched.RawV1Alpha1()
	if got == nil || got.MachineConfig == nil || got.ClusterConfig == nil {
		return errors.New("the patches deleted the whole machine config")
	}
	if !reflect.DeepEqual(ownedValues(want), ownedValues(got)) || !reflect.DeepEqual(ownedDocuments(base), ownedDocuments(patched)) {
		return errors.New("a patch changes a value that comes from the secrets bundle or spec.role (CAs, tokens, " +
			"encryption secrets, cluster ID and secret, machine type); remove that change")
	}
	return nil
}

func ownedValues(c *v1alpha1.Config) []any {
	machine, cluster := c.MachineConfig, c.ClusterConfig
	var etcd *siderox509.PEMEncodedCertificateAndKey // nil without an etcd section, as a worker is generated, and without an authority in it
	if cluster.EtcdConfig != nil {
		etcd = cluster.EtcdConfig.RootCA
	}
	return []any{
		machine.MachineType, machine.MachineToken, machine.MachineCA, machine.MachineAcceptedCAs,
		cluster.ClusterID, cluster.ClusterSecret, cluster.BootstrapToken, cluster.ClusterAESCBCEncryptionSecret,
		cluster.ClusterSecretboxEncryptionSecret, cluster.ClusterCA, cluster.ClusterAcceptedCAs, cluster.ClusterAggregatorCA,
		cluster.ClusterServiceAccount, etcd,
	}
}
