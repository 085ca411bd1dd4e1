package secretbundle

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/pem"
	"slices"

	siderox509 "github.com/siderolabs/crypto/x509"
	"github.com/siderolabs/talos/pkg/machinery/config"
)

// CAsOf returns the fingerprints of the CAs that a config trusts, the issuing one first.
func CAsOf(provider config.Provider, a Authority) (fingerprints []string) {
	if provider == nil || provider.Machine() == nil {
		return nil
	}
	var accepted []*siderox509.PEMEncodedCertificate
	switch a {
	case AuthorityTalos:
		security := provider.Machine().Security()
		if ca := security.IssuingCA(); ca != nil {
			fingerprints = []string{fingerprintPEM(ca.Crt)}
		}
		accepted = security.AcceptedCAs()
	case AuthorityKubernetes:
		if cas := provider.K8sAPIServerCAConfig(); cas != nil {
			accepted = cas.AcceptedCAs()
		}
	case AuthorityEtcd:
		if cas := provider.EtcdCAConfig(); cas != nil {
			accepted = cas.AcceptedCAs()
		}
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
