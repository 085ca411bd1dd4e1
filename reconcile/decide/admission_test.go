package decide_test

import (
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/operation"
	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/reconcile/decide"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/ops"
	"ichor.maesh.dev/reconcile/report/events"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/test/support/decidetest"
	"ichor.maesh.dev/test/support/fleettest"
)

// pile is a decision about many operation files at once.
type pile struct {
	t     *testing.T
	alice *decidetest.Signer
	in    core.Input
	// judged is how many verdicts were come to.
	judged int
}

func newPile(t *testing.T) *pile {
	t.Helper()
	alice := decidetest.NewSigner(t)
	cluster := &schema.TalosCluster{Metadata: schema.ObjectMeta{Name: "prod"}}
	cluster.Spec.ID = "1f3a9c0d2b4e6f78"
	now := time.Date(2026, 11, 30, 12, 0, 0, 0, time.UTC)
	return &pile{t: t, alice: alice, in: core.Input{Cluster: core.Cluster{Object: cluster, Commit: "c1"}, Now: now, Timing: core.DefaultTiming(),
		State:      &clusterstate.State{SchemaVersion: clusterstate.SchemaVersion, Origin: clusterstate.OriginNew, OperationsFrom: "c0", Writer: clusterstate.Writer{ID: "a", Epoch: 1}},
		Operations: &core.Operations{Commit: "c1", Nonce: "n", Refused: map[string]*operation.Refusal{}, Signers: decidetest.SignersOf(t, alice.Line("alice", `namespaces="ichor-operation@prod"`))}}}
}

func (p *pile) add(name, file string, signature []byte) *core.Submitted {
	text := decidetest.OperationText(name, "1f3a9c0d2b4e6f78", p.in.Now, time.Hour, fleettest.NodeAction("w-1", "4c4c4544-0039-3510-8052-b4c04f4e3731", "reboot"))
	p.in.Operations.Files = append(p.in.Operations.Files, core.Submitted{Source: core.SourceGit, File: file, Data: []byte(text), Signature: signature,
		Digest: operation.Digest([]byte(text)), CreatedAt: p.in.Now, ExpiresAt: p.in.Now.Add(time.Hour)})
	return &p.in.Operations.Files[len(p.in.Operations.Files)-1]
}

// pass decides, and gives what became of the operations.
func (p *pile) pass() []statefile.Event {
	p.t.Helper()
	plan := decide.Decide(p.in)
	require.LessOrEqual(p.t, len(plan.Refused), ops.MaxVerified)
	p.judged += len(plan.Refused)
	maps.Copy(p.in.Operations.Refused, plan.Refused)
	audit := events.Audit(events.Between(p.in.State, plan.Next, nil))
	p.in.State, p.in.Now = plan.Next, p.in.Now.Add(time.Second)
	return audit
}

// settle makes passes until one has nothing to tell and nothing left to judge, and counts the events.
func (p *pile) settle() (events int) {
	p.t.Helper()
	for pass := range 100 {
		before := p.judged
		got := p.pass()
		require.LessOrEqual(p.t, len(got), 2*ops.MaxNew+1, "pass %d", pass) // accepted, and refused at its start
		if events += len(got); len(got) == 0 && p.judged == before {
			return events
		}
	}
	require.Fail(p.t, "verdicts never come to an end")
	return 0
}

// change gives the files other signatures.
func (p *pile) change(signature func(core.Submitted) []byte) {
	for n, f := range p.in.Operations.Files {
		p.in.Operations.Files[n].Signature = signature(f)
	}
}

func TestAFileWhoseNameActsOnATerminalIsRefusedOnce(t *testing.T) {
	p := newPile(t)
	p.add("reboot-1", "operations/\x1b[2Jreboot-1\u202e.yaml", nil)
	require.Len(t, p.pass(), 1)
	for range 3 {
		require.Empty(t, p.pass())
	}
	require.Len(t, p.in.State.Operations, 1)
	require.Equal(t, string(operation.FileNameDiffers), p.in.State.Operations[0].Refusal)
	require.Equal(t, "operations/reboot-1.yaml", p.in.State.Operations[0].File)
}

func TestVerdictsThatChangeAllAtOnceAreTakenInAFewAtATime(t *testing.T) {
	p := newPile(t)
	for n := range ops.MaxRefused + 50 {
		name := fmt.Sprintf("reboot-%03d", n)
		p.add(name, "operations/"+name+".yaml", nil)
	}
	require.Equal(t, ops.MaxRefused+1, p.settle(), "each that is named, and that more are counted")
	require.Equal(t, 50, p.in.State.RefusedMore)
	p.change(func(core.Submitted) []byte { return []byte("forged") })
	require.Equal(t, ops.MaxRefused, p.settle())
	p.change(func(f core.Submitted) []byte { return p.alice.Sign(string(f.Data), "ichor-operation@prod") })
	p.settle()
	for _, op := range p.in.State.Operations {
		require.False(t, op.AcceptedAt.IsZero(), "%s: %s", op.Name, display.Text(op.Message))
		require.False(t, strings.Contains(display.Text(op.Message), "forged"))
	}
}

func TestAFloodOfFilesIsJudgedOnceAndAFewAtATimeAndHidesNoGoodOne(t *testing.T) {
	p := newPile(t)
	mallory, many := decidetest.NewSigner(t), 3*ops.MaxVerified
	for n := range many {
		name := fmt.Sprintf("flood-%03d", n)
		f := p.add(name, "operations/"+name+".yaml", nil)
		f.Signature = mallory.Sign(string(f.Data), "ichor-operation@prod")
	}
	good := p.add("zealous", "operations/zealous.yaml", nil)
	good.Signature = p.alice.Sign(string(good.Data), "ichor-operation@prod")
	p.settle()
	require.Equal(t, many, p.judged)
	require.Equal(t, many-ops.MaxRefused, p.in.State.RefusedMore)
	require.False(t, decidetest.OperationNamed(p.in.State, "zealous").AcceptedAt.IsZero())
	require.Empty(t, p.pass())
	require.Equal(t, many, p.judged, "what was judged once is not judged again")
	p.makesRoom()

	p.useSigners(decidetest.SignersOf(t, mallory.Line("mallory", mayOperate)))
	p.settle()
	require.Equal(t, many-ops.MaxRefused, p.in.State.RefusedMore, "new rights start none of them")
}

// makesRoom takes the flood away: what is refused next has a name again. It puts the flood back then.
func (p *pile) makesRoom() {
	p.t.Helper()
	files, state := p.in.Operations.Files, p.in.State
	p.in.Operations.Files = nil
	p.add("later", "operations/later.yaml", nil)
	p.in.Operations.Stale = "the repository can't be read"
	p.settle()
	require.Nil(p.t, decidetest.OperationNamed(p.in.State, "later"))
	p.in.Operations.Stale = ""
	p.settle()
	require.Equal(p.t, string(operation.SignatureMissing), decidetest.OperationNamed(p.in.State, "later").Refusal)
	require.Zero(p.t, p.in.State.RefusedMore)
	p.in.Operations.Files, p.in.State = files, state
}

func TestAClockThatWasPutBackMakesNothingValid(t *testing.T) {
	p := newPile(t)
	f := p.add("reboot-1", "operations/reboot-1.yaml", nil) // it waits an hour at most
	f.Signature = p.alice.Sign(string(f.Data), "ichor-operation@prod")
	p.in.State.Latest = p.in.Now.Add(61 * time.Minute)
	p.in.Now = p.in.Now.Add(30 * time.Minute)
	p.pass()
	require.Equal(t, string(operation.Expired), decidetest.OperationNamed(p.in.State, "reboot-1").Refusal)
}

const mayOperate = `namespaces="ichor-operation@prod"`

// useSigners replaces the signers and drops the cached verdicts, as a reload or a restart does.
func (p *pile) useSigners(signers *operation.AllowedSigners) {
	p.in.Operations.Signers, p.in.Operations.Refused = signers, map[string]*operation.Refusal{}
}

func (p *pile) addSigned(name string, by *decidetest.Signer) *core.Submitted {
	f := p.add(name, "operations/"+name+".yaml", nil)
	f.Signature = by.Sign(string(f.Data), "ichor-operation@prod")
	return f
}

func (p *pile) accepted(name string) bool {
	op := decidetest.OperationNamed(p.in.State, name)
	return op != nil && !op.AcceptedAt.IsZero()
}

func TestRefusal_SurvivesAChangeOfSigners(t *testing.T) {
	withOptions := func(options string) func(*pile) *operation.AllowedSigners {
		return func(p *pile) *operation.AllowedSigners {
			return decidetest.SignersOf(p.t, p.alice.Line("alice", options))
		}
	}
	for reason, before := range map[string]func(*pile) *operation.AllowedSigners{
		"NoSigners":         func(*pile) *operation.AllowedSigners { return nil },
		"SignersUnreadable": func(p *pile) *operation.AllowedSigners { p.in.Operations.Unread = true; return nil },
		"KeyUnknown": func(p *pile) *operation.AllowedSigners {
			return decidetest.SignersOf(p.t, decidetest.NewSigner(p.t).Line("bob", mayOperate))
		},
		"KeyExpired":          withOptions(mayOperate + `,valid-before="20260101Z"`),
		"KeyNotYetValid":      withOptions(mayOperate + `,valid-after="20280101Z"`),
		"NamespacesMissing":   withOptions(""),
		"NamespaceNotAllowed": withOptions(`namespaces="ichor-operation@staging"`),
		"KeyRevoked": func(p *pile) *operation.AllowedSigners {
			signers := withOptions(mayOperate)(p)
			require.NoError(p.t, signers.Revoke("revoked", []byte(p.alice.Line("", ""))))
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
				p.change(func(f core.Submitted) []byte { return p.alice.Sign(string(f.Data), "ichor-operation@prod") })
				p.addSigned("new", p.alice)
				p.settle()
				require.False(t, p.accepted("refused"))
				refused := decidetest.OperationNamed(p.in.State, "refused")
				require.Equal(t, reason, refused.Refusal)
				require.Contains(t, display.Text(refused.Message), "this refusal is final")
				require.True(t, p.accepted("unsigned"), "a signature that arrives later counts")
				require.True(t, p.accepted("new"))
			})
		}
	}
}

func TestRefusal_OfALateSignatureIsFinal(t *testing.T) {
	p, bob := newPile(t), decidetest.NewSigner(t)
	f := p.add("late", "operations/late.yaml", nil)
	p.settle()
	f.Signature = bob.Sign(string(f.Data), "ichor-operation@prod")
	p.settle()
	p.useSigners(decidetest.SignersOf(t, bob.Line("bob", mayOperate)))
	p.settle()
	require.Equal(t, string(operation.KeyUnknown), decidetest.OperationNamed(p.in.State, "late").Refusal)
}

func TestRefusal_OfAPostdatedOperationIsKeptUntilItExpires(t *testing.T) {
	p, bob := newPile(t), decidetest.NewSigner(t)
	now := p.in.Now
	due := now.Add(60 * 24 * time.Hour)
	p.in.Now = due
	p.addSigned("postdated", bob)
	p.in.Now = now
	p.settle()
	p.useSigners(decidetest.SignersOf(t, bob.Line("bob", mayOperate)))
	p.in.Now = due
	p.settle()
	require.False(t, p.accepted("postdated"))
}

func TestRefusal_BeyondTheBoundSurvivesAChangeOfSigners(t *testing.T) {
	p, bob := newPile(t), decidetest.NewSigner(t)
	for n := range ops.MaxRefused {
		name := fmt.Sprintf("filler-%03d", n)
		p.add(name, "operations/"+name+".yaml", nil)
	}
	p.settle()
	p.addSigned("unlisted", bob)
	p.settle()
	require.Nil(t, decidetest.OperationNamed(p.in.State, "unlisted"))

	p.in.Now = p.in.Now.Add(-time.Minute)
	p.addSigned("older", p.alice)
	p.in.Now = p.in.Now.Add(time.Minute)
	p.useSigners(decidetest.SignersOf(t, p.alice.Line("alice", mayOperate)))
	p.settle()
	require.True(t, p.accepted("older"), "a restart with the same signers refuses nothing")

	p.useSigners(decidetest.SignersOf(t, bob.Line("bob", mayOperate)))
	p.addSigned("new", bob)
	p.settle()
	require.False(t, p.accepted("unlisted"))
	require.True(t, p.accepted("new"))

	p.in.Operations.Files = p.in.Operations.Files[ops.MaxRefused:]
	p.useSigners(decidetest.SignersOf(t, bob.Line("bob", mayOperate)))
	p.settle()
	require.Equal(t, "SignersChanged", decidetest.OperationNamed(p.in.State, "unlisted").Refusal)

	p.in.Now = p.in.Now.Add(8 * 24 * time.Hour)
	p.settle()
	require.Nil(t, p.in.State.UnlistedRefusals)
}
