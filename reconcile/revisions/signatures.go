package revisions

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/internal/git/signedcommit"
	"ichor.maesh.dev/operation"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
)

// verifyCommit returns why a commit object lacks an allowed signature, or "".
func verifyCommit(s operation.CommitSigners, object []byte, r *gitsource.Revision, now time.Time) string {
	commit, err := signedcommit.Parse(object)
	if err != nil {
		return "it is not a well-formed Git commit: " + err.Error()
	}
	if commit.Tree != r.TreeHash || !slices.Equal(commit.Parents, r.Parents) {
		return "it is ambiguous, so the signed content may differ from what would be applied"
	}
	switch commit.Format {
	case signedcommit.SSH:
		if s.SSH == nil {
			return "it is signed with an SSH key, but --allowed-signers is not set"
		}
		if _, refusal := s.SSH.VerifyCommit(commit.Payload, commit.Signature, now); refusal != nil {
			return refusal.Message
		}
		return ""
	case signedcommit.OpenPGP:
		if s.PGP == nil {
			return "it is signed with OpenPGP, but --git-keyring is not set"
		}
		if _, err := s.PGP.Verify(commit.Payload, commit.Signature, now); err != nil {
			return err.Error()
		}
		return ""
	case signedcommit.X509:
		return "X.509 signatures are not supported; sign with an SSH or OpenPGP key"
	}
	return "it is not signed"
}

// Unsigned returns why a commit may not be applied, without a remedy. It returns "" if the commit
// has an allowed signature or needs none.
func (h *History) Unsigned(r *gitsource.Revision, now time.Time) string {
	if h.config.Signers == nil {
		return ""
	}
	why := ""
	if signers, err := h.config.Signers(); err != nil {
		why = fmt.Sprintf("cannot load commit signers: %v", err)
	} else if object, err := h.config.Source.Object(r.Commit); err != nil {
		why = err.Error()
	} else if why = verifyCommit(signers, object, r, now); why == "" {
		return ""
	}
	return fmt.Sprintf("commit-signature: commit %.12s by %s (%s) and later commits are not applied: %s", r.Commit, cmp.Or(r.Author, "an unknown author"),
		cmp.Or(r.Subject, "no subject"), why)
}

// unsignedCommit says how to get past an unsigned commit. Good is the cluster's commit, or empty.
func unsignedCommit(why, good, head string) diag.Message {
	if good == "" {
		return diag.New(why).With(remedy.Do("push a commit on top of it that is signed by an allowed signer"))
	}
	merge := func(command remedy.Remedy) remedy.Remedy {
		return remedy.Run("git checkout %s", fmt.Sprintf("%.12s", good)).Then(command).Then(remedy.Do("push that merge to the branch"))
	}
	head = fmt.Sprintf("%.12s", head)
	return diag.New(why).With(
		merge(remedy.Run("git merge -S --no-ff %s", head)).When("as an allowed signer who has reviewed it"),
		merge(remedy.Run("git merge -S --no-ff -s ours %s", head)).When("to discard it"),
	)
}

// countSigned returns how many commits, oldest first, precede the first unsigned one, and why that
// one is refused. Commits up to the verified one are not checked again.
func (h *History) countSigned(commits []*gitsource.Revision, at Position) (int, string) {
	verified := slices.IndexFunc(commits, func(r *gitsource.Revision) bool { return r.Commit == at.Verified })
	for n := verified + 1; n < len(commits); n++ {
		if why := h.Unsigned(commits[n], at.Now); why != "" {
			return n, why
		}
	}
	return len(commits), ""
}

// verified returns the commit if signatures are checked. An unchecked commit is never recorded as
// signed.
func (h *History) verified(commit string) string {
	if h.config.Signers == nil {
		return ""
	}
	return commit
}

// NewestSigned returns the newest commit on head's first-parent line that may be applied, or nil,
// and why head itself may not.
func (h *History) NewestSigned(head *gitsource.Revision, now time.Time) (signed *gitsource.Revision, why string) {
	if why = h.Unsigned(head, now); why == "" {
		return head, ""
	}
	signed, _ = h.Find(head, func(r *gitsource.Revision) bool { return h.Unsigned(r, now) == "" })
	return signed, why
}
