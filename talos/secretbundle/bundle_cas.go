package secretbundle

import "crypto/x509"

// CACertificates returns the CA certificates, by the names of [Bundle.CAs].
func (b *Bundle) CACertificates() map[string]*x509.Certificate {
	found := map[string]*x509.Certificate{}
	for name, pair := range authorities(b.secrets) {
		found[caNames[name]], _ = certificateOf(pair) // validateBundle has parsed it.
	}
	return found
}

// caNames maps the keys in a bundle's certs to the names that Ichor uses.
var caNames = map[string]string{"os": "os", "k8s": "kubernetes", "k8saggregator": "aggregator", "etcd": "etcd"}
