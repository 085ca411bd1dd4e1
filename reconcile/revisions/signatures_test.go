package revisions_test

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"encoding/pem"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/crypto/ssh"
	clocktest "k8s.io/utils/clock/testing"

	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/reconcile/revisions"
	"ichor.maesh.dev/test/support/decidetest"
	"ichor.maesh.dev/test/support/fleettest"
	"ichor.maesh.dev/test/support/gittest"
	"ichor.maesh.dev/test/support/tier"
	"ichor.maesh.dev/validate"
)

// commitsAt is when commits are judged in these tests; theirs are of January, by gittest.
var commitsAt = time.Date(2026, 11, 29, 12, 0, 0, 0, time.UTC)

// signedBranch selects revisions from a signed branch.
type signedBranch struct {
	*decidetest.SignedBranch
	source  *gitsource.Source
	history *revisions.History
	last    revisions.Selection // each walk goes on where the one before ended, as a worker's do
}

func newSignedBranch(t *testing.T, options string) *signedBranch {
	t.Helper()
	b := &signedBranch{SignedBranch: decidetest.NewSignedBranch(t, options)}
	b.open(false)
	return b
}

func (b *signedBranch) open(rewind bool) {
	b.T.Helper()
	engine, err := validate.New()
	require.NoError(b.T, err)
	b.source, err = gitsource.Open(gitsource.Config{URL: b.Repo.URL(), Branch: "main", Cache: b.T.TempDir(), AllowRewind: rewind}, clocktest.NewFakeClock(commitsAt))
	require.NoError(b.T, err)
	b.T.Cleanup(func() { b.source.Close() })
	b.history = revisions.New(revisions.Config{Source: b.source, Validator: engine, AllowRewind: rewind, Signers: b.Who})
}

// work makes a commit that isn't signed, on top of parents (the tip of main where none is given), and leaves main where it is.
func (b *signedBranch) work(file string, parents ...string) string {
	b.T.Helper()
	if len(parents) == 0 && b.Repo.Tip("main") != "" {
		parents = []string{b.Repo.Tip("main")}
	}
	files := gittest.Files{"notes/" + file: file}
	if len(parents) == 0 {
		files["prod/cluster.yaml"], files["prod/secrets.age"] = fleettest.Cluster("prod", "1f3a9c0d2b4e6f70", "prod.example.com", 1), "encrypted"
		files["prod/cp-1.yaml"] = fleettest.Machine("prod", "cp-1", "10.0.0.1", "4c4c4544-0039-4210-8052-000000000001", fleettest.Approved(0))
	}
	return b.Repo.Write(gittest.Commit{Branch: "work", Parents: parents, Root: len(parents) == 0, Subject: "Change " + file, Files: files})
}

// signed pushes a commit that alice signed.
func (b *signedBranch) signed(file string) string { return b.Push(b.SignedBy(b.Alice, b.work(file))) }

// fold polls and walks prod on from a commit.
func (b *signedBranch) fold(on revisions.Position) revisions.Selection {
	b.T.Helper()
	head, err := b.source.Poll(context.Background())
	require.NoError(b.T, err)
	if on.Now.IsZero() {
		on.Now = commitsAt
	}
	got, err := b.history.Select(context.Background(), "prod", on, head, b.last)
	require.NoError(b.T, err)
	b.last = got
	return got
}

func (b *signedBranch) requireOn(got revisions.Selection, commit string) {
	b.T.Helper()
	require.NotNil(b.T, got.Good, "%v", got.Refused)
	require.Equal(b.T, commit, got.Good.Revision.Commit, "%v", got.Refused)
}

// requireStopped wants a walk that ended before a commit, with its author and the reason.
func (b *signedBranch) requireStopped(got revisions.Selection, commit, reason string) {
	b.T.Helper()
	require.Len(b.T, got.Refused, 1)
	require.Contains(b.T, got.Refused[0], "commit-signature: commit "+commit[:12]+" by Ada <ada@example.com> (Change ")
	require.Contains(b.T, got.Refused[0], reason)
}

func TestEachCommitSinceTheLastGoodOneMustBeSigned(t *testing.T) {
	b := newSignedBranch(t, `namespaces="git"`)
	first := b.signed("1")
	b.requireOn(b.fold(revisions.Position{}), first)
	second, third := b.signed("2"), b.signed("3")
	got := b.fold(revisions.Position{Applied: first})
	b.requireOn(got, third)
	require.Equal(t, third, got.Verified)
	require.Empty(t, got.Refused)

	unsigned := b.Push(b.work("4"))
	got = b.fold(revisions.Position{Applied: third, Verified: third})
	b.requireOn(got, third)
	b.requireStopped(got, unsigned, "it is not signed")
	require.Contains(t, got.Refused[0], "git merge -S --no-ff "+unsigned[:12])
	require.Contains(t, got.Refused[0], "git checkout "+third[:12])

	// One on top of it that is signed doesn't make it good, nor is itself.
	later := b.signed("5")
	got = b.fold(revisions.Position{Applied: second})
	b.requireOn(got, third)
	b.requireStopped(got, unsigned, "it is not signed")
	require.NotContains(t, got.Refused[0], "commit "+later[:12])
	require.Equal(t, third, got.Verified)
}

func TestASignedMergeVouchesForWhatItMerges(t *testing.T) {
	b := newSignedBranch(t, `namespaces="git"`)
	good := b.signed("1")
	unsigned := b.work("side")

	merge := b.work("merge", good, unsigned)
	b.Push(merge)
	b.requireStopped(b.fold(revisions.Position{Applied: good}), merge, "it is not signed")

	// The way out that the refusal names: a signed merge on top of the last good commit, which the branch comes to without a rewind.
	vouched := b.Push(b.SignedBy(b.Alice, b.work("vouch", good, merge)))
	got := b.fold(revisions.Position{Applied: good, Verified: good})
	b.requireOn(got, vouched)
	require.Equal(t, vouched, got.Verified)

	// A merge the other way round has the unsigned commit on its first-parent line.
	bad := b.Push(b.SignedBy(b.Alice, b.work("wrong way", b.Push(b.work("x")), good)))
	got = b.fold(revisions.Position{Applied: vouched})
	b.requireOn(got, vouched)
	require.NotContains(t, got.Refused[0], "commit "+bad[:12])
}

func TestAFirstStartJudgesTheTipAlone(t *testing.T) {
	b := newSignedBranch(t, `namespaces="git"`)
	unsigned := b.Push(b.work("1"))
	got := b.fold(revisions.Position{})
	require.Nil(t, got.Good)
	b.requireStopped(got, unsigned, "it is not signed")
	require.Contains(t, got.Refused[0], "push a commit on top of it that is signed")
	tip := b.signed("2")
	b.requireOn(b.fold(revisions.Position{}), tip)
}

func TestARewindThatIsAllowedMustBeSignedToo(t *testing.T) {
	b := newSignedBranch(t, `namespaces="git"`)
	first := b.signed("1")
	second := b.signed("2")
	b.open(true)
	b.requireOn(b.fold(revisions.Position{Applied: first}), second)

	b.Push(b.work("elsewhere", first))
	got := b.fold(revisions.Position{Applied: second, Verified: second})
	require.Nil(t, got.Good)
	b.requireStopped(got, b.Repo.Tip("main"), "it is not signed")
	// The one rewind that is allowed is not used up by it.
	tip := b.signed("on top")
	b.requireOn(b.fold(revisions.Position{Applied: second, Verified: second}), tip)
}

func TestARewindIsRefusedHoweverItIsSigned(t *testing.T) {
	b := newSignedBranch(t, `namespaces="git"`)
	first := b.signed("1")
	second := b.signed("2")
	b.requireOn(b.fold(revisions.Position{Applied: first}), second)
	b.Push(first)
	_, err := b.source.Poll(context.Background())
	var rewound *gitsource.RewoundError
	require.ErrorAs(t, err, &rewound)
	// Where the cache is new too, the state knows.
	b.open(false)
	head, err := b.source.Poll(context.Background())
	require.NoError(t, err)
	_, err = b.history.Select(context.Background(), "prod", revisions.Position{Applied: second, Verified: second, Now: commitsAt}, head, revisions.Selection{})
	require.ErrorIs(t, err, revisions.ErrRewound)
}

func TestTheRightToSignCommitsIsJudgedNow(t *testing.T) {
	b := newSignedBranch(t, `namespaces="git",valid-before="20261129Z"`)
	first := b.signed("1")
	second := b.signed("2")
	before := commitsAt.AddDate(0, 0, -2)
	b.requireOn(b.fold(revisions.Position{Applied: first, Now: before}), second)

	// The commits are of January, and their committer could have written any time: the key is out of date now.
	got := b.fold(revisions.Position{Applied: first})
	b.requireOn(got, first)
	b.requireStopped(got, second, "expired at 2026-11-29")

	// What was found signed once isn't asked again: a rule that refused it meanwhile doesn't make the branch unusable.
	b.requireOn(b.fold(revisions.Position{Applied: first, Verified: second}), second)
	third := b.signed("3")
	got = b.fold(revisions.Position{Applied: first, Verified: second})
	b.requireOn(got, second)
	b.requireStopped(got, third, "expired at 2026-11-29")

	// A commit that isn't on the line vouches for nothing.
	got = b.fold(revisions.Position{Applied: first, Verified: b.SignedBy(b.Alice, b.work("side", first))})
	b.requireOn(got, first)
}

func TestWhoMaySignCommits(t *testing.T) {
	b := newSignedBranch(t, "")
	first := b.signed("1")
	second := b.signed("2")
	mallory := decidetest.NewSigner(t)
	alice := func(options string) string { return b.Alice.Line("alice@example.com", options) }
	for _, c := range []struct {
		name, want string
		lines      []string
		revoked    bool
		unread     error
	}{
		{name: "a line without namespaces, which is OpenSSH's any", lines: []string{alice("")}},
		{name: "a line for git", lines: []string{alice(`namespaces="git"`)}},
		{name: "a line for all", lines: []string{alice(`namespaces="*"`)}},
		{name: "a line for operations alone", lines: []string{alice(`namespaces="ichor-*"`)}, want: `allows "ichor-*", but not git`},
		{name: "a line that leaves git out", lines: []string{alice(`namespaces="*,!git"`)}, want: "but not git"},
		{name: "a line that begins tomorrow", lines: []string{alice(`valid-after="20261130Z"`)}, want: "not valid until 2026-11-30"},
		{name: "another's line", lines: []string{mallory.Line("alice@example.com", "")}, want: "which is not in the allowed signers"},
		{name: "nobody's", lines: nil, want: "which is not in the allowed signers"},
		{name: "a revoked key", lines: []string{alice("")}, revoked: true, want: "is revoked"},
		{name: "a file that can't be read", lines: []string{alice("")}, unread: errors.New("line 3 is broken"), want: "line 3 is broken"},
	} {
		t.Run(c.name, func(t *testing.T) {
			b.T = t
			b.Allow(c.lines...)
			b.Unread = c.unread
			if c.revoked {
				require.NoError(t, b.Signers.SSH.Revoke("revoked", []byte(strings.TrimSpace(string(ssh.MarshalAuthorizedKey(b.Alice.Key.PublicKey()))))))
			}
			got := b.fold(revisions.Position{Applied: first})
			if c.want == "" {
				b.requireOn(got, second)
				return
			}
			b.requireOn(got, first)
			b.requireStopped(got, second, c.want)
		})
	}
}

// What git itself signs with ssh-keygen.
func TestACommitThatGitSignedWithSSHIsTaken(t *testing.T) {
	tier.Need(t, "ssh-keygen")
	b := newSignedBranch(t, `namespaces="git"`)
	first := b.signed("1")
	public, private, err := ed25519.GenerateKey(rand.Reader)
	require.NoError(t, err)
	block, err := ssh.MarshalPrivateKey(private, "")
	require.NoError(t, err)
	file := filepath.Join(t.TempDir(), "key")
	require.NoError(t, os.WriteFile(file, pem.EncodeToMemory(block), 0o600))
	key, err := ssh.NewPublicKey(public)
	require.NoError(t, err)
	second := b.Push(b.Repo.Sign(b.work("2"), "gpg.format=ssh", "user.signingkey="+file))
	b.requireStopped(b.fold(revisions.Position{Applied: first}), second, "which is not in the allowed signers")
	b.Allow("bob@example.com " + string(ssh.MarshalAuthorizedKey(key)))
	b.requireOn(b.fold(revisions.Position{Applied: first}), second)
}

// Whoever can push can push any object.
func TestHostileCommitObjectsAreRefused(t *testing.T) {
	b := newSignedBranch(t, `namespaces="*"`)
	first := b.signed("1")
	plain := b.Repo.Object(b.work("2"))
	other := b.Repo.Git("rev-parse", b.work("3")+"^{tree}")
	tree := b.Repo.Git("rev-parse", first+"^{tree}")
	wasTree := string(plain[len("tree ") : len("tree ")+40])
	sign := func(data []byte, namespace string) []byte { return b.Alice.Sign(string(data), namespace) }
	good := decidetest.WithSignature(plain, sign(plain, "git"))
	tag := []byte("object " + first + "\ntype commit\ntag v1\ntagger Ada <ada@example.com> 1767225600 +0000\n\nv1\n")
	hostile := map[string]struct {
		object []byte
		want   string
	}{
		"a signature over another tree":       {bytes.Replace(good, []byte(wasTree), []byte(other), 1), "does not match the content"},
		"a signature over another parent":     {bytes.Replace(good, []byte("parent "+first), []byte("parent "+first+"\nparent "+first), 1), "does not match the content"},
		"a signature over another message":    {append(bytes.Clone(good), "x\n"...), "does not match the content"},
		"a signature for files":               {decidetest.WithSignature(plain, sign(plain, "file")), `for the namespace "file"`},
		"a signature for operations":          {decidetest.WithSignature(plain, sign(plain, "ichor-operation@prod")), "for the namespace"},
		"a tag's signature":                   {decidetest.WithSignature(plain, sign(tag, "git")), "does not match the content"},
		"a signature hidden from SHA-1":       {bytes.Replace(good, []byte("\ngpgsig "), []byte("\ngpgsig-sha256 "), 1), "which no signature covers"},
		"a good signature and a hidden one":   {decidetest.WithSignature(good, sign(plain, "git")), "two signatures"},
		"carriage returns in the signature":   {bytes.Replace(good, []byte("-----BEGIN SSH SIGNATURE-----\n"), []byte("-----BEGIN SSH SIGNATURE-----\r\n"), 1), "control character"},
		"a second tree behind the first":      {decidetest.WithSignature(bytes.Replace(plain, []byte("\nauthor"), []byte("\ntree "+tree+"\nauthor"), 1), sign(plain, "git")), "invalid or out of order"},
		"another tree beside the signature":   {bytes.Replace(good, []byte("\ngpgsig"), []byte("\ntree "+tree+"\ngpgsig"), 1), "duplicate tree header"},
		"an X.509 signature":                  {decidetest.WithSignature(plain, []byte("-----BEGIN SIGNED MESSAGE-----\nAAAA\n-----END SIGNED MESSAGE-----")), "X.509"},
		"an OpenPGP signature without a ring": {decidetest.WithSignature(plain, []byte("-----BEGIN PGP SIGNATURE-----\n\nAAAA\n-----END PGP SIGNATURE-----")), "--git-keyring is not set"},
		"an empty armour":                     {decidetest.WithSignature(plain, []byte("-----BEGIN SSH SIGNATURE-----\n-----END SSH SIGNATURE-----")), "not in the format of ssh-keygen"},
	}
	// One merge brings them all into the clone.
	commits, parents := map[string]string{"good": b.Repo.RawCommit(good)}, "parent "+first
	for name, c := range hostile {
		commits[name] = b.Repo.RawCommit(c.object)
	}
	for _, commit := range commits {
		parents += "\nparent " + commit
	}
	b.Push(b.Repo.RawCommit(bytes.Replace(plain, []byte("parent "+first), []byte(parents), 1)))
	_, err := b.source.Poll(context.Background())
	require.NoError(t, err)
	for name, commit := range commits {
		t.Run(name, func(t *testing.T) {
			revision, err := b.source.At(commit)
			require.NoError(t, err)
			why := b.history.Unsigned(revision, commitsAt)
			if name == "good" {
				require.Empty(t, why)
				return
			}
			require.Contains(t, why, "commit-signature: commit "+commit[:12])
			require.Contains(t, why, hostile[name].want)
		})
	}
}

func TestWhichClustersThereAreIsAskedOfTheNewestSignedCommit(t *testing.T) {
	b := newSignedBranch(t, `namespaces="git"`)
	first := b.signed("1")
	b.Push(b.work("2"))
	b.Push(b.work("3"))
	head, err := b.source.Poll(context.Background())
	require.NoError(t, err)
	trusted, why := b.history.NewestSigned(head, commitsAt)
	require.Equal(t, first, trusted.Commit)
	require.Contains(t, why, "it is not signed")

	b.Allow()
	trusted, why = b.history.NewestSigned(head, commitsAt)
	require.Nil(t, trusted)
	require.Contains(t, why, head.Commit[:12])
}
