package render

import (
	"errors"
	"reflect"
	"regexp"

	"github.com/siderolabs/talos/pkg/machinery/config/generate/secrets"

	"ichor.maesh.dev/internal/yaml/yamllimit"
	"ichor.maesh.dev/talos/machineconfig/configparse"
	"ichor.maesh.dev/talos/machineconfig/talosrelease"
	"ichor.maesh.dev/talos/secretbundle"
)

// configVersion matches a text that is meant to be a machine config.
var configVersion = regexp.MustCompile(`(?m)^version: v1alpha1\b`)

// ImportBundle extracts the secrets from a control plane's machine config or a secrets bundle.
func ImportBundle(data []byte) (*secretbundle.Bundle, error) {
	if bundle, err := secretbundle.Load(data); err == nil || secretbundle.Resembles(data) {
		return bundle, err
	}
	if err := yamllimit.Check(data); err != nil {
		return nil, err
	}
	provider, err := configparse.Parse(data)
	if err != nil && configVersion.Match(data) {
		return nil, err
	}
	if err != nil || provider.RawV1Alpha1() == nil || provider.RawV1Alpha1().MachineConfig == nil || provider.RawV1Alpha1().ClusterConfig == nil {
		return nil, errors.New("the input is neither a Talos secrets bundle nor a machine config")
	}
	raw := provider.RawV1Alpha1()
	if !provider.Machine().Type().IsControlPlane() {
		return nil, errors.New("a worker's config does not contain the keys; use a control plane's config (talosctl " +
			"get machineconfig v1alpha1 -o jsonpath='{.spec}')")
	}
	kubernetes, aggregator, etcd := provider.K8sAPIServerCAConfig(), provider.K8sAggregatorCAConfig(), provider.EtcdCAConfig()
	if len(raw.MachineConfig.MachineAcceptedCAs) > 0 || kubernetes != nil && len(kubernetes.AcceptedCAs()) > 1 ||
		aggregator != nil && len(aggregator.AcceptedCAs()) > 1 || etcd != nil && len(etcd.AcceptedCAs()) > 1 {
		return nil, errors.New("the config has acceptedCAs, which a secrets bundle cannot hold; finish the CA rotation first")
	}
	if etcd == nil {
		return nil, errors.New("the secrets bundle is incomplete or damaged: certs.etcd is required")
	}
	imported, err := secrets.NewBundleFromConfig(secrets.NewClock(), provider)
	if err != nil {
		return nil, errCustomEncryption // The cause may quote a key.
	}
	bundle, err := secretbundle.New(imported)
	if err != nil || provider.K8sEtcdEncryptionConfig() == nil {
		return bundle, err
	}
	// A rendered config with other keys or key names could not decrypt the cluster's Secrets.
	generated, err := generatedLike(provider, bundle, talosrelease.NewestContract)
	if err == nil && ReadsUnencrypted(provider) {
		generated, err = edit(generated, addIdentityProvider)
	}
	if err != nil {
		return nil, err
	}
	if !reflect.DeepEqual(generated.K8sEtcdEncryptionConfig().EtcdEncryptionConfig(), provider.K8sEtcdEncryptionConfig().EtcdEncryptionConfig()) {
		return nil, errCustomEncryption
	}
	return bundle, nil
}

var errCustomEncryption = errors.New("this config has a customized KubeEtcdEncryptionConfig; a bundle holds only the single key that Talos generates")
