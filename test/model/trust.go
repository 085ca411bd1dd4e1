package model

import (
	"context"
	"errors"
	"slices"
	"time"

	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/secretbundle"
)

// trust is the certificate state of a machine. Lists of CAs are fingerprints, the issuing one first.
type trust struct {
	// fromTrustd are the Talos CAs that a worker was given by a control plane, when its own config
	// had those in askedWith.
	fromTrustd, askedWith []string
	// kubeletIssuer signed the kubelet's client certificate, which survives a reboot.
	kubeletIssuer string
	// servingIssuer signed the kubelet's serving certificate, unless that is self-signed.
	servingIssuer string
}

// CAs returns the CAs of an authority in the config.
func (c *Config) CAs(a secretbundle.Authority) []string {
	switch a {
	case secretbundle.AuthorityTalos:
		return c.talosCAs
	case secretbundle.AuthorityEtcd:
		return c.etcdCAs
	}
	return c.kubernetesCAs
}

// TalosCAs returns the CAs that the Talos API accepts. The first issued its certificate.
func (m *Machine) TalosCAs() []string {
	if m.Active == nil {
		return nil
	}
	if m.ControlPlane() || m.trust.fromTrustd == nil {
		return m.Active.talosCAs
	}
	return m.trust.fromTrustd
}

// askTrustd renews a worker's certificate after a boot or a change of its CAs. Like Talos, it takes
// the CAs of the control plane that answers, and only from one that it trusts.
func (m *Machine) askTrustd() {
	if m.ControlPlane() || !m.Up() || slices.Equal(m.trust.askedWith, m.Active.talosCAs) {
		return
	}
	signer := m.Cluster.find(func(other *Machine) bool {
		return other.ControlPlane() && other.Up() && !other.Partitioned && other.admitsToTrustd(m) && trusts(m.Active.talosCAs, other.TalosCAs())
	})
	if signer != nil && !m.Partitioned {
		m.trust.fromTrustd, m.trust.askedWith = signer.TalosCAs(), m.Active.talosCAs
	}
}

// trusts reports whether a client with some CAs accepts the certificate of a server with others.
func trusts(client, server []string) bool {
	return len(server) == 0 || slices.Contains(client, server[0])
}

// kubeletAuthenticated reports whether an API server accepts the kubelet, and the kubelet that
// server. As on Talos, a kubelet keeps its certificate until its own machine drops the issuer.
func (m *Machine) kubeletAuthenticated() bool {
	if m.Active == nil || len(m.Active.kubernetesCAs) == 0 {
		return true
	}
	if !slices.Contains(m.Active.kubernetesCAs, m.trust.kubeletIssuer) {
		m.trust.kubeletIssuer = ""
	}
	return slices.ContainsFunc(m.Cluster.Machines, func(server *Machine) bool {
		if !server.Serves() || !trusts(m.Active.kubernetesCAs, server.API.CAs) {
			return false
		}
		if m.trust.kubeletIssuer == "" {
			m.trust.kubeletIssuer = server.API.CAs[0]
		}
		return slices.Contains(server.API.CAs, m.trust.kubeletIssuer)
	})
}

// reaches reports whether the client trusts a server with these CAs.
func (c Client) reaches(a secretbundle.Authority, server []string) bool {
	return c.Bundle == nil || len(server) == 0 || c.Bundle.Trusts(a, server[0])
}

var errUnknownAuthority = errors.New("its certificate is signed by an unknown CA")

// ProbeCAs is that of talos.Client.
func (c Client) ProbeCAs(ctx context.Context, target talos.Target, _ int) (stage secretbundle.CAStage, err error) {
	rotation := c.Bundle.Rotation()
	err = c.connect(ctx, target, "probe", 4*time.Second, func(m *Machine) error {
		cas, up := m.TalosCAs(), m.Up()
		if rotation.Authority == secretbundle.AuthorityKubernetes {
			cas, up = m.API.CAs, m.Serves()
		}
		if !up {
			return errors.New("connection refused")
		}
		switch {
		case !slices.Contains(cas, rotation.To):
		case cas[0] != rotation.To:
			stage = secretbundle.CAAccept
		case slices.Contains(cas, rotation.From):
			stage = secretbundle.CAIssue
		default:
			stage = secretbundle.CADrop
		}
		return nil
	})
	return stage, err
}
