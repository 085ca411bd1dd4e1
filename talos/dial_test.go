package talos

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/metadata"

	"ichor.maesh.dev/talos/connection"
	"ichor.maesh.dev/talos/secretbundle"
	"ichor.maesh.dev/test/support/keptport"
)

func dialed(t *testing.T, n *fakeNode, role secretbundle.Role) *Session {
	t.Helper()
	session, err := testClient(t).Dial(soon(t), n.target, role)
	require.NoError(t, err)
	t.Cleanup(func() { session.Close() })
	return session
}

func dialedMaintenance(t *testing.T, n *fakeNode) *Session {
	t.Helper()
	session, err := testClient(t).DialMaintenance(soon(t), n.target, "")
	require.NoError(t, err)
	t.Cleanup(func() { session.Close() })
	return session
}

func TestASessionNeverReconnects(t *testing.T) {
	n := configuredNode(t)
	session := dialed(t, n, secretbundle.RoleAdmin)
	_, err := session.BootID(soon(t))
	require.NoError(t, err)
	n.restart() // the machine is there again, at the same address, in another boot
	before := len(n.seen())
	for range 3 {
		err = session.Bootstrap(soon(t))
		require.Error(t, err)
		require.Equal(t, OutcomeUnknown, Classify(err))
	}
	require.Len(t, n.seen(), before, "nothing reached the later boot")
	require.EqualValues(t, 1, n.accepted.Load())
}

func TestNoProxyOfTheEnvironmentIsUsed(t *testing.T) {
	for _, name := range []string{"HTTPS_PROXY", "https_proxy", "HTTP_PROXY", "ALL_PROXY"} {
		t.Setenv(name, "http://127.0.40.99:1")
	}
	_, err := dialed(t, configuredNode(t), secretbundle.RoleReader).Stage(soon(t))
	require.NoError(t, err)
}

func TestACallWithoutADeadlineIsNotSent(t *testing.T) {
	n := configuredNode(t)
	session := dialed(t, n, secretbundle.RoleAdmin)
	ctx := context.Background()
	for name, call := range map[string]func() error{
		"bootstrap": func() error { return session.Bootstrap(ctx) },
		"reset":     func() error { return session.Reset(ctx, ResetRequest{Partitions: []string{"EPHEMERAL"}}) },
		"apply":     func() error { return session.ApplyConfig(ctx, ApplyRequest{Config: []byte("x"), Mode: ApplyTry}) },
		"upload":    func() error { return session.UploadSnapshot(ctx, strings.NewReader("x")) },
		"recover":   func() error { return session.RecoverEtcd(ctx) },
		"boot ID":   func() error { _, err := session.BootID(ctx); return err },
		"members":   func() error { _, err := session.Members(ctx); return err },
		"data":      func() error { _, err := session.exists(ctx, "/x"); return session.failed("looking", err) },
	} {
		t.Run(name, func(t *testing.T) {
			err := call()
			require.ErrorIs(t, err, connection.ErrNotSent)
			require.ErrorContains(t, err, "without a deadline")
			require.Equal(t, OutcomeRefused, Classify(err))
		})
	}
	require.Empty(t, n.seen())
}

func TestACallThroughAnotherNodeIsNotSent(t *testing.T) {
	n := configuredNode(t)
	session := dialed(t, n, secretbundle.RoleAdmin)
	for _, key := range []string{"nodes", "node", "proxyfrom"} {
		err := session.Bootstrap(metadata.AppendToOutgoingContext(soon(t), key, "10.0.0.12"))
		require.ErrorIs(t, err, connection.ErrNotSent)
		require.ErrorContains(t, err, key)
	}
	require.Empty(t, n.seen())
}

func TestAnotherClustersMachineIsNotTalkedTo(t *testing.T) {
	other, err := secretbundle.Generate("v1.6") // no RSA key to generate
	require.NoError(t, err)
	roots := other.Pool(secretbundle.AuthorityTalos)
	n := startNode(t, &tls.Config{Certificates: []tls.Certificate{serverCertificate(t, other)}, ClientCAs: roots, ClientAuth: tls.RequireAndVerifyClientCert})
	_, err = testClient(t).Dial(soon(t), n.target, secretbundle.RoleAdmin)
	require.ErrorIs(t, err, errAnotherMachine)
	require.ErrorContains(t, err, "not signed by this cluster's CA")
	_, err = testClient(t).DialMaintenance(soon(t), n.target, "")
	require.ErrorContains(t, err, "requires a client certificate")

	observation := testClient(t).Observe(soon(t), n.target)
	require.Equal(t, ModeUnknown, observation.Mode)
	require.Contains(t, observation.Problem, "configured with a different secrets bundle")
	require.Empty(t, observation.UUID)
	require.Empty(t, n.seen())
}

func TestAServerThatRefusesOurCertificateIsUnreachable(t *testing.T) {
	n := startNode(t, &tls.Config{Certificates: []tls.Certificate{serverCertificate(t, testBundle())}, ClientAuth: tls.RequireAndVerifyClientCert, ClientCAs: x509.NewCertPool()})
	for range 30 {
		_, err := testClient(t).Dial(soon(t), n.target, secretbundle.RoleAdmin)
		require.ErrorContains(t, err, "requires a client certificate")
	}
}

func TestAMachineInMaintenanceIsKnownByItsFingerprint(t *testing.T) {
	n := maintenanceNode(t)
	session := dialedMaintenance(t, n)
	require.True(t, session.Maintenance())
	fingerprint := session.Fingerprint()
	require.Len(t, fingerprint, 44)

	again, err := testClient(t).DialMaintenance(soon(t), n.target, fingerprint)
	require.NoError(t, err)
	defer again.Close()

	other := maintenanceNode(t)
	before := len(other.seen())
	_, err = testClient(t).DialMaintenance(soon(t), other.target, fingerprint)
	require.ErrorIs(t, err, errAnotherMachine)
	require.ErrorContains(t, err, fingerprint)
	require.ErrorContains(t, err, "check the console")
	require.Len(t, other.seen(), before, "nothing was sent to it")

	_, err = testClient(t).Dial(soon(t), n.target, secretbundle.RoleAdmin)
	require.ErrorContains(t, err, "maintenance mode or belongs to another cluster")
}

func TestWhyAMachineCannotBeReachedIsSaidInASentence(t *testing.T) {
	silent, err := net.Listen("tcp", "127.0.40.2:0")
	require.NoError(t, err)
	defer silent.Close()
	client := testClient(t)
	for address, want := range map[string]string{
		silent.Addr().String(): "timed out",
		keptport.Reserve(t):    "connection refused; it may be starting",
		strings.Replace(keptport.Reserve(t), "127.0.0.1", "localhost", 1): "connection refused; it may be starting",
		"nosuchhost.invalid": "cannot resolve the name",
	} {
		client.limits.dial = soonLimit
		if address == silent.Addr().String() {
			client.limits.dial = 100 * time.Millisecond
		}
		_, err := client.Dial(soon(t), Target{Name: "cp-1", Endpoint: address}, secretbundle.RoleReader)
		require.ErrorContains(t, err, want, address)
		require.ErrorContains(t, err, "cannot reach cp-1 at ")
		observation := client.Observe(soon(t), Target{Name: "cp-1", Endpoint: address})
		require.Contains(t, observation.Problem, want)
		require.Equal(t, ModeUnknown, observation.Mode)
	}
}

func TestACertificateForAnotherAddressOrTimeIsExplained(t *testing.T) {
	n := configuredNode(t)
	listener, err := net.Listen("tcp", "127.0.40.3:0")
	require.NoError(t, err)
	n.serve(listener)
	_, err = testClient(t).Dial(soon(t), Target{Name: "cp-1", Endpoint: listener.Addr().String()}, secretbundle.RoleReader)
	require.ErrorContains(t, err, "not valid for this address; add the address to machine.certSANs")

	late := NewClient(testBundle(), ClientOptions{Clock: fixedClock(time.Now().Add(48 * time.Hour))})
	defer late.Close()
	_, err = late.Dial(soon(t), Target{Name: "cp-1", Endpoint: listener.Addr().String()}, secretbundle.RoleReader)
	require.ErrorContains(t, err, "compare its clock")
}

func TestWithoutABundleOnlyMaintenanceIsReached(t *testing.T) {
	client := NewClient(nil, ClientOptions{})
	defer client.Close()
	_, err := client.Dial(soon(t), configuredNode(t).target, secretbundle.RoleReader)
	require.ErrorContains(t, err, "bundle is not decrypted")
	observation := client.Observe(soon(t), maintenanceNode(t).target)
	require.Equal(t, ModeMaintenance, observation.Mode)
}
