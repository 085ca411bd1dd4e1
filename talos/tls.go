package talos

import (
	"crypto/tls"

	"ichor.maesh.dev/talos/secretbundle"
)

// chooseIssuer selects the bundle that issues a client certificate, given the one that issued the
// server's.
type chooseIssuer func(server *secretbundle.Bundle) *secretbundle.Bundle

func sameIssuer(server *secretbundle.Bundle) *secretbundle.Bundle { return server }

// mutualTLS returns the settings for one connection.
func (c *Client) mutualTLS(a secretbundle.Authority, serverName string, certificate func(server *secretbundle.Bundle) (tls.Certificate, error)) *tls.Config {
	server := c.bundle
	return &tls.Config{
		ServerName: serverName, RootCAs: c.bundle.Pool(a), Time: c.clock.Now,
		VerifyConnection: func(state tls.ConnectionState) error {
			chain := state.VerifiedChains[0]
			server = c.bundle.For(chain[len(chain)-1])
			return nil
		},
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			issued, err := certificate(server)
			return &issued, err
		},
	}
}

func (c *Client) talosTLS(target Target, role secretbundle.Role, choose chooseIssuer) (*tls.Config, error) {
	// Report an unknown role or an expired CA as such, and not as a failed handshake.
	if _, err := c.certificate(c.bundle, role); err != nil {
		return nil, err
	}
	return c.mutualTLS(secretbundle.AuthorityTalos, target.Host(), func(server *secretbundle.Bundle) (tls.Certificate, error) {
		return c.certificate(choose(server), role)
	}), nil
}

// kubernetesTLS has a client certificate because Talos disables anonymous requests. Every API
// server's certificate has the service's name, but not necessarily the dialed one.
func (c *Client) kubernetesTLS(choose chooseIssuer) *tls.Config {
	return c.mutualTLS(secretbundle.AuthorityKubernetes, "kubernetes.default.svc", func(server *secretbundle.Bundle) (tls.Certificate, error) {
		return choose(server).MintKubernetes("ichor", []string{secretbundle.GroupMasters}, certificateLife, c.clock.Now())
	})
}
