package decidetest

import (
	"bytes"
	"strings"
	"sync"
	"testing"

	"ichor.maesh.dev/operation"
	"ichor.maesh.dev/test/support/gittest"
)

// SignedBranch is a repository whose commits are signed or not, and who may sign them.
type SignedBranch struct {
	T       *testing.T
	Repo    *gittest.Repository
	Alice   *Signer
	Signers operation.CommitSigners
	// Unread is the error that Who returns.
	Unread error

	mu sync.Mutex
}

// NewSignedBranch returns an empty repository. Alice is its only allowed signer, with these options.
func NewSignedBranch(t *testing.T, options string) *SignedBranch {
	t.Helper()
	b := &SignedBranch{T: t, Repo: gittest.New(t), Alice: NewSigner(t)}
	b.Allow(b.Alice.Line("alice@example.com", options))
	return b
}

// Who returns the allowed signers.
func (b *SignedBranch) Who() (operation.CommitSigners, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.Signers, b.Unread
}

// Allow replaces the allowed signers.
func (b *SignedBranch) Allow(lines ...string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.Signers.SSH = SignersOf(b.T, lines...)
}

// SignedBy gives a commit like another one, signed by a key.
func (b *SignedBranch) SignedBy(who *Signer, commit string) string {
	b.T.Helper()
	object := b.Repo.Object(commit)
	return b.Repo.RawCommit(WithSignature(object, who.Sign(string(object), "git")))
}

// Push moves main to the commit and returns the commit.
func (b *SignedBranch) Push(commit string) string {
	b.T.Helper()
	b.Repo.ForcePush("main", commit)
	return commit
}

// WithSignature adds a signature header to a commit object.
func WithSignature(object, signature []byte) []byte {
	header := "\ngpgsig " + strings.ReplaceAll(strings.TrimSpace(string(signature)), "\n", "\n ") + "\n\n"
	return bytes.Replace(object, []byte("\n\n"), []byte(header), 1)
}
