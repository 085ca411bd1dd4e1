package foreground

import (
	"crypto/ed25519"
	"fmt"

	"golang.org/x/crypto/ssh"

	"ichor.maesh.dev/cmd/ichor/internal/operate/submit"
	"ichor.maesh.dev/internal/text/printable"
	"ichor.maesh.dev/operation"
	"ichor.maesh.dev/reconcile/plan"
	"ichor.maesh.dev/statefile"
)

// Draft lets a plan forecast an operation that the user has not signed. It has the signature of a
// key that is discarded at once. Only that plan trusts the key, and neither leaves this process.
type Draft struct {
	File statefile.InboxFile
	// Signer is the key's line for an allowed_signers file.
	Signer string

	sentence string
}

func newDraft(p *submit.Proposal) (*Draft, error) {
	_, key, err := ed25519.GenerateKey(nil)
	if err != nil {
		return nil, err
	}
	signer, err := ssh.NewSignerFromKey(key)
	if err != nil {
		return nil, err
	}
	signature, err := operation.Sign(p.Draft.Data, p.Plan.Namespace, signer)
	if err != nil {
		return nil, err
	}
	op := p.Draft.Operation
	name := op.Metadata.Name
	return &Draft{
		File:     statefile.InboxFile{Name: name, Key: statefile.InboxKey(op.Spec.ClusterRef.Name, name), Data: p.Draft.Data, Signature: signature},
		Signer:   fmt.Sprintf("you namespaces=%q %s", p.Plan.Namespace, ssh.MarshalAuthorizedKey(signer.PublicKey())),
		sentence: op.Spec.Summary(),
	}, nil
}

// describeIn keeps a report from calling the draft signed. d may be nil.
func (d *Draft) describeIn(report *plan.Report) {
	if d == nil {
		return
	}
	for _, c := range report.Clusters {
		for n, op := range c.Operations {
			if op.Name == d.File.Name {
				c.Operations[n].Sentence = printable.Text(d.sentence)
			}
		}
	}
}
