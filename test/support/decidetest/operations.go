package decidetest

import (
	"crypto/ed25519"
	"crypto/rand"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/crypto/ssh"

	"ichor.maesh.dev/operation"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/test/support/fleettest"
)

// Signer is somebody with a key.
type Signer struct {
	t   testing.TB
	Key ssh.Signer
}

func NewSigner(t testing.TB) *Signer {
	t.Helper()
	_, private, err := ed25519.GenerateKey(rand.Reader)
	require.NoError(t, err)
	key, err := ssh.NewSignerFromKey(private)
	require.NoError(t, err)
	return &Signer{t: t, Key: key}
}

// Line is a line of allowed signers.
func (s *Signer) Line(principal, options string) string {
	return fmt.Sprintf("%s %s %s", principal, options, strings.TrimSpace(string(ssh.MarshalAuthorizedKey(s.Key.PublicKey()))))
}

func (s *Signer) Sign(data, namespace string) []byte {
	s.t.Helper()
	signature, err := operation.Sign([]byte(data), namespace, s.Key)
	require.NoError(s.t, err)
	return signature
}

func SignersOf(t testing.TB, lines ...string) *operation.AllowedSigners {
	t.Helper()
	signers, err := operation.ParseAllowedSigners("allowed_signers", []byte(strings.Join(lines, "\n")))
	require.NoError(t, err)
	return signers
}

func OperationText(name, id string, created time.Time, life time.Duration, body string) string {
	return fleettest.Operation(name, "prod", id, created, created.Add(life), body)
}

func OperationNamed(s *clusterstate.State, name string) *clusterstate.OperationState {
	if s == nil {
		return nil
	}
	for _, op := range s.Operations {
		if op.Name == name {
			return op
		}
	}
	return nil
}

func AdoptClusterBody(machines []*schema.TalosMachine) string {
	body := schema.AdoptionOf(machines)
	return fmt.Sprintf("  kind: adopt-cluster\n  adoptCluster:\n    machines: %d\n    digest: %q\n", body.Machines, body.Digest)
}
