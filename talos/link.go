package talos

import (
	"context"
	"crypto/sha256"
	"crypto/subtle"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	cosiv1alpha1 "github.com/cosi-project/runtime/api/v1alpha1"
	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"

	"ichor.maesh.dev/talos/connection"
	"ichor.maesh.dev/talos/render"
	"ichor.maesh.dev/talos/secretbundle"
)

// certificateLife is how long a minted client certificate serves, and so how long a connection is kept.
const certificateLife = 10 * time.Minute

func (c *Client) dial(ctx context.Context, target Target, role secretbundle.Role) (*Session, error) {
	if c.bundle == nil {
		return nil, fmt.Errorf("cannot connect to %s as a configured machine: the secrets bundle is not decrypted", target.Name)
	}
	config, err := c.talosTLS(target, role, sameIssuer)
	if err != nil {
		return nil, err
	}
	return c.connect(ctx, target, string(role), false, config)
}

func (c *Client) dialMaintenance(ctx context.Context, target Target, fingerprint string) (*Session, error) {
	// In maintenance mode the certificate is made at boot and signed by nobody known: only its fingerprint says who it is.
	return c.connect(ctx, target, string(secretbundle.RoleReader), true, &tls.Config{
		InsecureSkipVerify: true,
		VerifyConnection: func(state tls.ConnectionState) error {
			shown := fingerprintOf(state)
			if fingerprint != "" && subtle.ConstantTimeCompare([]byte(shown), []byte(fingerprint)) != 1 {
				return fmt.Errorf("its certificate fingerprint is %s, but spec.fingerprint is %s; check the console, "+
					"and update spec.fingerprint if this is the right machine: %w", shown, fingerprint, errAnotherMachine)
			}
			return nil
		},
	})
}

// connect opens a session. role is only for the messages of refusals.
func (c *Client) connect(ctx context.Context, target Target, role string, maintenance bool, config *tls.Config) (*Session, error) {
	ctx, cancel := context.WithTimeout(ctx, c.limits.dial)
	defer cancel()
	options := connection.RefusalOptions(role)
	if c.readOnly {
		options = append(options, connection.ReadOnlyOptions()...)
	}
	channel, state, err := connection.DialOnce(ctx, target.Address(), config, options...)
	if err != nil {
		var authority x509.UnknownAuthorityError
		// Go checks the name before the issuer, but a maintenance certificate lacks a DNS name or a
		// translated address, and only its issuer tells it from the cluster's own.
		if name, ok := errors.AsType[x509.HostnameError](err); ok {
			if _, issuer := name.Certificate.Verify(x509.VerifyOptions{Roots: config.RootCAs, CurrentTime: c.clock.Now()}); errors.As(issuer, &authority) {
				err = issuer
			}
		}
		if errors.As(err, &authority) {
			err = errors.Join(err, errAnotherMachine)
		}
		return nil, dialError(c.scrubber, target, err)
	}
	return &Session{
		target: target, maintenance: maintenance, fingerprint: fingerprintOf(state),
		channel: channel, scrubber: c.scrubber,
		machine: machineapi.NewMachineServiceClient(channel),
		state:   cosiv1alpha1.NewStateClient(channel),
	}, nil
}

// fingerprintOf is what Talos shows on the console: base64 of the SHA-256 of the leaf's public key info.
func fingerprintOf(state tls.ConnectionState) string {
	if len(state.PeerCertificates) == 0 {
		return ""
	}
	sum := sha256.Sum256(state.PeerCertificates[0].RawSubjectPublicKeyInfo)
	return base64.StdEncoding.EncodeToString(sum[:])
}

// certificate gives a client certificate with at least half of its life before it.
func (c *Client) certificate(issuer *secretbundle.Bundle, role secretbundle.Role) (tls.Certificate, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	now, key := c.clock.Now(), certificateKey{issuer.Secrets().Certs.OS, role}
	if minted, ok := c.certs[key]; ok && minted.until.Sub(now) > certificateLife/2 && minted.until.Sub(now) <= certificateLife {
		return minted.certificate, nil
	}
	certificate, err := issuer.Mint(role, certificateLife, now)
	if err != nil {
		return tls.Certificate{}, err
	}
	c.certs[key] = mintedCertificate{certificate, now.Add(certificateLife)}
	return certificate, nil
}

// linkKey names a connection that is kept for observing.
type linkKey struct {
	address     string
	role        secretbundle.Role
	maintenance bool
}

// link is a connection kept for observing, never for a call that changes something.
type link struct {
	session *Session
	until   time.Time

	installation atomic.Pointer[render.Installation]
	systemDisk   atomic.Pointer[Disk]
	manifests    atomic.Pointer[knownManifests]
	kernel       atomic.Pointer[knownKernel]
	// bootMenu holds the variables of systemd-boot that cannot change during a boot.
	bootMenu atomic.Pointer[BootEntries]
	// bootedAt is derived from the machine's uptime.
	bootedAt atomic.Pointer[time.Time]
	// installed is set once the unattended install has reached its final phase.
	installed atomic.Bool
	// opened holds an OpenedVolume by ID.
	opened sync.Map
	// kubeletImage and proxyImage are the latest that were read.
	kubeletImage, proxyImage atomic.Value
	exits                    exitLog
}

// observeLink gives a kept connection or makes one. fresh says that it was made now.
func (c *Client) observeLink(ctx context.Context, target Target, role secretbundle.Role, maintenance bool) (session *Session, fresh bool, err error) {
	key := linkKey{target.Address(), role, maintenance}
	c.mu.Lock()
	kept, ok := c.links[key]
	c.mu.Unlock()
	if ok && c.clock.Now().Before(kept.until) {
		return kept.session, false, nil
	}
	if ok {
		c.drop(key)
	}
	if maintenance {
		session, err = c.dialMaintenance(ctx, target, "")
	} else {
		session, err = c.dial(ctx, target, role)
	}
	if err != nil {
		return nil, false, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if other, ok := c.links[key]; ok {
		// Someone else made one at the same time, and may be using it.
		session.Close()
		return other.session, false, nil
	}
	c.links[key] = &link{session: session, until: c.clock.Now().Add(certificateLife)}
	return session, true, nil
}

func (c *Client) drop(key linkKey) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if kept, ok := c.links[key]; ok {
		kept.session.Close()
		delete(c.links, key)
	}
}

// Close closes the connections cached by Observe.
func (c *Client) Close() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	var errs []error
	for key, kept := range c.links {
		errs = append(errs, kept.session.Close())
		delete(c.links, key)
	}
	return errors.Join(errs...)
}
