package submit

import (
	"fmt"
	"time"

	"golang.org/x/crypto/ssh"

	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/operation"
)

// RefusedError means that the agent would not accept a signature.
type RefusedError struct{ Refusal *operation.Refusal }

func (e *RefusedError) Error() string {
	return fmt.Sprintf("the agent would reject this operation (%s); nothing was pushed: %s", e.Refusal.Reason, e.Refusal.Message)
}

// Sign signs the draft. If allowed is not nil, it verifies the signature as the agent would at the
// given time, and returns a [*RefusedError] if that fails.
func (p *Proposal) Sign(key ssh.Signer, allowed *operation.AllowedSigners, now time.Time) (Signature, error) {
	document, err := operation.Sign(p.Draft.Data, p.Plan.Namespace, key)
	if err != nil {
		return Signature{}, failure.New(err, "nothing was pushed")
	}
	signature := Signature{Document: document, SignCommit: commitSigner(key)}
	if allowed != nil {
		by, refusal := allowed.Verify(p.Draft.Data, document, now, operation.Namespaces(p.Draft.Operation.Spec, p.Draft.Override)...)
		if refusal != nil {
			return Signature{}, &RefusedError{refusal}
		}
		signature.By = by.String()
	}
	return signature, nil
}

func commitSigner(key ssh.Signer) func(object []byte) ([]byte, error) {
	return func(object []byte) ([]byte, error) { return operation.Sign(object, operation.CommitNamespace, key) }
}
