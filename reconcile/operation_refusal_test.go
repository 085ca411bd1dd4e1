package reconcile

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/operation"
	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/reconcile/internal/ops"
)

const mayOperate = `namespaces="ichor-operation@prod"`

// useSigners replaces the signers and drops the cached verdicts, as a reload or a restart does.
func (p *pile) useSigners(signers *operation.AllowedSigners) {
	p.in.Operations.Signers, p.in.Operations.Refused = signers, map[string]*operation.Refusal{}
}

func (p *pile) addSigned(name string, by *signer) *Submitted {
	f := p.add(name, "operations/"+name+".yaml", nil)
	f.Signature = by.sign(string(f.Data), "ichor-operation@prod")
	return f
}

func (p *pile) accepted(name string) bool {
	op := operationNamed(p.in.State, name)
	return op != nil && !op.AcceptedAt.IsZero()
}

func TestRefusal_SurvivesAChangeOfSigners(t *testing.T) {
	withOptions := func(options string) func(*pile) *operation.AllowedSigners {
		return func(p *pile) *operation.AllowedSigners { return signersOf(p.t, p.alice.line("alice", options)) }
	}
	for reason, before := range map[string]func(*pile) *operation.AllowedSigners{
		"NoSigners":           func(*pile) *operation.AllowedSigners { return nil },
		"SignersUnreadable":   func(p *pile) *operation.AllowedSigners { p.in.Operations.Unread = true; return nil },
		"KeyUnknown":          func(p *pile) *operation.AllowedSigners { return signersOf(p.t, newSigner(p.t).line("bob", mayOperate)) },
		"KeyExpired":          withOptions(mayOperate + `,valid-before="20260101Z"`),
		"KeyNotYetValid":      withOptions(mayOperate + `,valid-after="20280101Z"`),
		"NamespacesMissing":   withOptions(""),
		"NamespaceNotAllowed": withOptions(`namespaces="ichor-operation@staging"`),
		"KeyRevoked": func(p *pile) *operation.AllowedSigners {
			signers := withOptions(mayOperate)(p)
			require.NoError(p.t, signers.Revoke("revoked", []byte(p.alice.line("", ""))))
			return signers
		},
	} {
		for _, source := range []string{core.SourceGit, core.SourceInbox} {
			t.Run(reason+"/"+source, func(t *testing.T) {
				p := newPile(t)
				allowed := p.in.Operations.Signers
				p.useSigners(before(p))
				p.addSigned("refused", p.alice).Source = source
				p.add("unsigned", "operations/unsigned.yaml", nil).Source = source
				p.settle()

				p.useSigners(allowed)
				p.change(func(f Submitted) []byte { return p.alice.sign(string(f.Data), "ichor-operation@prod") })
				p.addSigned("new", p.alice)
				p.settle()
				require.False(t, p.accepted("refused"))
				refused := operationNamed(p.in.State, "refused")
				require.Equal(t, reason, refused.Refusal)
				require.Contains(t, refused.Message, "this refusal is final, so sign a new operation")
				require.True(t, p.accepted("unsigned"), "a signature that arrives later counts")
				require.True(t, p.accepted("new"))
			})
		}
	}
}

func TestRefusal_OfALateSignatureIsFinal(t *testing.T) {
	p, bob := newPile(t), newSigner(t)
	f := p.add("late", "operations/late.yaml", nil)
	p.settle()
	f.Signature = bob.sign(string(f.Data), "ichor-operation@prod")
	p.settle()
	p.useSigners(signersOf(t, bob.line("bob", mayOperate)))
	p.settle()
	require.Equal(t, string(operation.KeyUnknown), operationNamed(p.in.State, "late").Refusal)
}

func TestRefusal_OfAPostdatedOperationIsKeptUntilItExpires(t *testing.T) {
	p, bob := newPile(t), newSigner(t)
	now := p.in.Now
	due := now.Add(60 * 24 * time.Hour)
	p.in.Now = due
	p.addSigned("postdated", bob)
	p.in.Now = now
	p.settle()
	p.useSigners(signersOf(t, bob.line("bob", mayOperate)))
	p.in.Now = due
	p.settle()
	require.False(t, p.accepted("postdated"))
}

func TestRefusal_BeyondTheBoundSurvivesAChangeOfSigners(t *testing.T) {
	p, bob := newPile(t), newSigner(t)
	for n := range ops.MaxRefused {
		name := fmt.Sprintf("filler-%03d", n)
		p.add(name, "operations/"+name+".yaml", nil)
	}
	p.settle()
	p.addSigned("unlisted", bob)
	p.settle()
	require.Nil(t, operationNamed(p.in.State, "unlisted"))

	p.in.Now = p.in.Now.Add(-time.Minute)
	p.addSigned("older", p.alice)
	p.in.Now = p.in.Now.Add(time.Minute)
	p.useSigners(signersOf(t, p.alice.line("alice", mayOperate)))
	p.settle()
	require.True(t, p.accepted("older"), "a restart with the same signers refuses nothing")

	p.useSigners(signersOf(t, bob.line("bob", mayOperate)))
	p.addSigned("new", bob)
	p.settle()
	require.False(t, p.accepted("unlisted"))
	require.True(t, p.accepted("new"))

	p.in.Operations.Files = p.in.Operations.Files[ops.MaxRefused:]
	p.useSigners(signersOf(t, bob.line("bob", mayOperate)))
	p.settle()
	require.Equal(t, "SignersChanged", operationNamed(p.in.State, "unlisted").Refusal)

	p.in.Now = p.in.Now.Add(8 * 24 * time.Hour)
	p.settle()
	require.Nil(t, p.in.State.UnlistedRefusals)
}
