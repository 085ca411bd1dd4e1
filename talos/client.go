package talos

import (
	"context"
	"crypto/tls"
	"errors"
	"sync"
	"time"

	siderox509 "github.com/siderolabs/crypto/x509"
	"k8s.io/utils/clock"

	"ichor.maesh.dev/internal/secret/scrub"
	"ichor.maesh.dev/talos/secretbundle"
)

// ClientOptions configures a [Client]. The zero value is valid.
type ClientOptions struct {
	// Clock is used for certificate validity and connection age. It defaults to the system clock.
	Clock clock.PassiveClock
	// Scrubber redacts text received from nodes. The bundle's secrets are added to it. If it is
	// nil, a new one is created.
	Scrubber *scrub.Scrubber
	// ReadOnly fails every call that could change a machine with [ErrNotSent].
	ReadOnly bool
}

// Client connects to the machines of one cluster. Without a bundle, it can only connect to machines
// in maintenance mode. It is safe for concurrent use.
type Client struct {
	bundle   *secretbundle.Bundle
	clock    clock.PassiveClock
	scrubber *scrub.Scrubber
	limits   limits
	readOnly bool

	mu    sync.Mutex
	links map[linkKey]*link
	certs map[certificateKey]mintedCertificate
}

type certificateKey struct {
	ca   *siderox509.PEMEncodedCertificateAndKey
	role secretbundle.Role
}

type mintedCertificate struct {
	certificate tls.Certificate
	until       time.Time
}

// NewClient returns a client for the bundle's cluster, or for maintenance mode only if bundle is
// nil.
func NewClient(bundle *secretbundle.Bundle, options ClientOptions) *Client {
	if options.Clock == nil {
		options.Clock = clock.RealClock{}
	}
	if options.Scrubber == nil {
		options.Scrubber = scrub.New()
	}
	if bundle != nil {
		options.Scrubber.Add(bundle.Scalars()...)
	}
	return &Client{
		bundle: bundle, clock: options.Clock, scrubber: options.Scrubber, limits: defaultLimits, readOnly: options.ReadOnly,
		links: map[linkKey]*link{}, certs: map[certificateKey]mintedCertificate{},
	}
}

// errAnotherMachine is in the error of a dial that met a machine with another fingerprint or certificate authority.
var errAnotherMachine = errors.New("a different machine responds at this address")

// Dial connects to a configured machine with a short-lived certificate for role. The machine's
// certificate must be signed by the bundle's CA.
func (c *Client) Dial(ctx context.Context, target Target, role secretbundle.Role) (*Session, error) {
	return c.dial(ctx, target, role)
}

// DialMaintenance connects to a machine in maintenance mode. If fingerprint
// (TalosMachine.spec.fingerprint) is set, any other certificate is rejected before a request is
// sent. Otherwise the machine is not authenticated.
func (c *Client) DialMaintenance(ctx context.Context, target Target, fingerprint string) (*Session, error) {
	return c.dialMaintenance(ctx, target, fingerprint)
}
