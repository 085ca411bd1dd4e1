package render

import (
	"errors"

	siderox509 "github.com/siderolabs/crypto/x509"
	"github.com/siderolabs/talos/pkg/machinery/config"
	etcdconfig "github.com/siderolabs/talos/pkg/machinery/config/types/etcd"
	k8sconfig "github.com/siderolabs/talos/pkg/machinery/config/types/k8s"
	"github.com/siderolabs/talos/pkg/machinery/config/types/meta"

	"ichor.maesh.dev/talos/secretbundle"
)

// SetCAs returns a config with the CAs of the bundle's stage and no other change. The result has
// the same limits as that of [SetImage].
func SetCAs(provider config.Provider, b *secretbundle.Bundle) (*Rendered, error) {
	if b.TrustedCAs() == nil {
		return nil, errors.New("there is no next secrets bundle")
	}
	if b.Rotation().Authority == secretbundle.AuthorityEtcd && !provider.Has(etcdconfig.EtcdCAConfig) {
		return nil, errors.New("the config has no EtcdCAConfig, so it cannot trust two etcd CAs")
	}
	return rewrite(provider, func(d *draft) error {
		writeCAs(d, b)
		return nil
	})
}

// writeCAs sets the CAs of a bundle's stage. Workers get no keys.
func writeCAs(d *draft, b *secretbundle.Bundle) {
	c, trusted := d.main(), b.TrustedCAs()
	if b.Rotation().Authority == secretbundle.AuthorityEtcd {
		writeEtcdCAs(d, trusted)
		return
	}
	controlPlane := c.Machine().Type().IsControlPlane()
	issuing := &siderox509.PEMEncodedCertificateAndKey{Crt: trusted[0].Crt}
	if controlPlane {
		issuing.Key = trusted[0].Key
	}
	var accepted []*siderox509.PEMEncodedCertificate
	for _, other := range trusted[1:] {
		accepted = append(accepted, &siderox509.PEMEncodedCertificate{Crt: other.Crt})
	}
	switch document := documentOf[*k8sconfig.KubeAPIServerCAConfigV1Alpha1](d); {
	case b.Rotation().Authority == secretbundle.AuthorityTalos:
		c.MachineConfig.MachineCA, c.MachineConfig.MachineAcceptedCAs = issuing, accepted
	case document == nil:
		c.ClusterConfig.ClusterCA, c.ClusterConfig.ClusterAcceptedCAs = issuing, accepted
	default:
		document.APIAcceptedCAs = nil
		if controlPlane {
			document.APIIssuingCA = &meta.CertificateAndKey{Cert: string(issuing.Crt), Key: string(issuing.Key)}
		} else {
			document.APIAcceptedCAs = []string{string(issuing.Crt)}
		}
		for _, ca := range accepted {
			document.APIAcceptedCAs = append(document.APIAcceptedCAs, string(ca.Crt))
		}
	}
}

// writeEtcdCAs leaves a config without the document alone. That of a worker has no etcd CA, and
// cluster.etcd has room for only one.
func writeEtcdCAs(d *draft, trusted []*siderox509.PEMEncodedCertificateAndKey) {
	document := documentOf[*etcdconfig.EtcdCAConfigV1Alpha1](d)
	if document == nil {
		return
	}
	document.CAIssuingCA = &meta.CertificateAndKey{Cert: string(trusted[0].Crt), Key: string(trusted[0].Key)}
	document.CAAcceptedCAs = nil
	for _, ca := range trusted[1:] {
		document.CAAcceptedCAs = append(document.CAAcceptedCAs, string(ca.Crt))
	}
}
