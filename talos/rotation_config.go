package talos

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/pem"
	"errors"
	"slices"

	siderox509 "github.com/siderolabs/crypto/x509"
	"github.com/siderolabs/talos/pkg/machinery/config"
	k8sconfig "github.com/siderolabs/talos/pkg/machinery/config/types/k8s"
	"github.com/siderolabs/talos/pkg/machinery/config/types/meta"
)

// CAsOf returns the fingerprints of the CAs that a config trusts, the issuing one first.
func CAsOf(provider config.Provider, a Authority) (fingerprints []string) {
	if provider == nil || provider.Machine() == nil {
		return nil
	}
	var accepted []*siderox509.PEMEncodedCertificate
	if a == AuthorityTalos {
		security := provider.Machine().Security()
		if ca := security.IssuingCA(); ca != nil {
			fingerprints = []string{fingerprintPEM(ca.Crt)}
		}
		accepted = security.AcceptedCAs()
	} else if cas := provider.K8sAPIServerCAConfig(); cas != nil {
		accepted = cas.AcceptedCAs()
	}
	for _, ca := range accepted {
		if ca != nil {
			fingerprints = append(fingerprints, fingerprintPEM(ca.Crt))
		}
	}
	return fingerprints
}

// StageOf returns the stage that a config is at. It reports false if the config has other CAs.
func (r Rotation) StageOf(provider config.Provider) (CAStage, bool) {
	if r == (Rotation{}) {
		return CAOld, false
	}
	has := CAsOf(provider, r.Authority)
	n := slices.IndexFunc([][]string{{r.From}, {r.From, r.To}, {r.To, r.From}, {r.To}}, func(cas []string) bool { return slices.Equal(cas, has) })
	return CAStage(max(n, 0)), n >= 0
}

// SetCAs returns a config with the CAs of the bundle's stage and no other change. The result has
// the same limits as that of [SetImage].
func SetCAs(provider config.Provider, b *Bundle) (*Rendered, error) {
	if b.TrustedCAs() == nil {
		return nil, errors.New("there is no next secrets bundle")
	}
	return rewrite(provider, func(d *draft) error {
		writeCAs(d, b)
		return nil
	})
}

// writeCAs sets the CAs of a bundle's stage. Workers get no keys.
func writeCAs(d *draft, b *Bundle) {
	c, trusted := d.main(), b.TrustedCAs()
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
	case b.Rotation().Authority == AuthorityTalos:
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

// fingerprintPEM returns "" if the text holds no PEM block.
func fingerprintPEM(text []byte) string {
	block, _ := pem.Decode(text)
	if block == nil {
		return ""
	}
	return fingerprintDER(block.Bytes)
}

func fingerprintDER(der []byte) string {
	sum := sha256.Sum256(der)
	return hex.EncodeToString(sum[:])
}
