package gate

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strconv"
	"sync/atomic"
	"time"

	"k8s.io/utils/clock"

	"ichor.maesh.dev/internal/scrub"
	"ichor.maesh.dev/kube"
	"ichor.maesh.dev/reconcile/internal/converge"
	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/reconcile/internal/steps"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/talos"
)

// Gate is the one door for every call that changes a machine, one call at a time for a cluster. It dials the machine itself on a
// connection that never reconnects, reads on it that this is the machine and the boot that was decided for, writes the intent,
// and sends the call once, on that connection, while lease and intent are young: so what is sent late, by a process that was
// frozen for instance, reaches the boot it was meant for or nothing. docs/architecture.md has the six steps.
type Gate struct {
	Nodes Nodes
	// Kubernetes is nil where the agent has no way to the Kubernetes API.
	Kubernetes Kubernetes
	State      StateStore
	Lease      Lease
	Clock      clock.PassiveClock
	Clocks     statefile.Clocks
	Timing     core.Timing
	Log        *slog.Logger
	Scrubber   *scrub.Scrubber
	// BundleID is schema.ClusterID of the bundle whose secrets are used.
	BundleID string
	// Open counts the calls that are under way: a lease is released only when there is none.
	Open *atomic.Int64
	// NotSent is told the nonce of each intent whose call was not made; nil: nobody asks.
	NotSent func(nonce string)
}

// Call is one action with what it is sent with.
type Call struct {
	Action  core.Action
	Cluster *schema.TalosCluster
	// Declared is the UUID that the carrier must have.
	Declared string
	Target   talos.Target
	Config   []byte
	Etcd     core.EtcdView
	// Objection is the guard of a bootstrap that does not hold on base.
	Objection string
	// ReadEtcd asks the control planes for their etcd once more, at the moment of the call; nil: etcd above serves.
	ReadEtcd func(context.Context) core.EtcdView
	// Drained takes what a round of a drain left.
	Drained func(key string, drain kube.Drain)
	// Worker says that etcd doesn't run on the machine.
	Worker bool
	// Base is the state that the decision rests on: a state that is another by now is decided on anew.
	Base *statefile.State
}

// ErrUntouched is in the error of a call before whose intent something went wrong at its machine alone.
var ErrUntouched = errors.New("nothing was sent")

// Do makes one call. A nil error means that it was sent and that its outcome stands in the state, whatever it is; errRefused
// that it was not sent. Any other error: the state tells, and the next pass reads it.
func (g *Gate) Do(ctx context.Context, c Call) error {
	spec := CallSpecs[c.Action.Kind]
	if part := spec.missing(); part != "" {
		return fmt.Errorf("%s on %s is %w: the call declares no %s", c.Action.Kind, c.Action.Machine, ErrRefused, part)
	}
	if core.Idempotent(c.Action.Kind) {
		return g.doIdempotent(ctx, c, spec)
	}
	ctx, cancel := context.WithTimeout(ctx, 2*g.Timing.Call)
	defer cancel()
	// 1. The machine itself, and on that connection what the action rests on.
	session, a, err := g.probe(ctx, c)
	if err != nil {
		return fmt.Errorf("%w (%w)", err, ErrUntouched)
	}
	defer session.Close()
	if c.ReadEtcd != nil {
		a.Etcd = c.ReadEtcd(ctx)
	}
	// 2.
	a.LeaseAge, a.LeaseHeld = g.Lease.Age()
	if err := Refuse(a); err != nil {
		if refuseLease(a) != "" {
			return err
		}
		return fmt.Errorf("%w (%w)", err, ErrUntouched)
	}
	// 3. and 4.
	started := g.Clocks.Now()
	intent, err := g.intend(ctx, c, a)
	if err != nil {
		return err
	}
	// 5. From here on the call is open: it is finished whatever becomes of ctx, within its own deadline.
	if g.Open != nil {
		g.Open.Add(1)
		defer g.Open.Add(-1)
	}
	if err := ctx.Err(); err != nil {
		return g.unsent(ctx, intent, "the agent is stopping")
	}
	sending, stop := context.WithTimeout(context.WithoutCancel(ctx), spec.timeout(g.Timing))
	defer stop()
	age, held := g.Lease.Age()
	if elapsed := g.Clocks.Now().Since(started); !held || age >= FreshLease || elapsed >= freshIntent {
		return g.unsent(sending, intent, fmt.Sprintf("writing its intent took %s and the lease is %s old (held: %t)",
			elapsed.Round(time.Millisecond), age.Round(time.Millisecond), held))
	}
	err = spec.send(sending, delivery{Call: c, spec: spec, gate: g, session: session})
	// 6.
	return g.record(sending, c.Action, intent, err)
}

// probe dials the carrier and reads what the action rests on.
func (g *Gate) probe(ctx context.Context, c Call) (Session, Attempt, error) {
	a := Attempt{
		Action: c.Action, Cluster: c.Cluster, BundleID: g.BundleID, Declared: c.Declared, State: c.Base, Etcd: c.Etcd, Objection: c.Objection,
		Worker: c.Worker, Mode: CallSpecs[c.Action.Kind].Mode, Partitions: CallSpecs[c.Action.Kind].Partitions, routed: talos.Routed(ctx),
	}
	_, a.HasDeadline = ctx.Deadline()
	if c.Action.Kind == core.ActDeleteNode {
		return ProbeNode(g, ctx, c, a)
	}
	var session Session
	var err error
	if c.Action.Kind == core.ActFirstConfig {
		session, err = g.Nodes.DialMaintenance(ctx, c.Target, c.Action.Boot)
	} else {
		session, err = g.Nodes.Dial(ctx, c.Target)
	}
	if err != nil {
		return nil, a, fmt.Errorf("%s on %s was not begun: %w", c.Action.Kind, c.Action.Machine, err)
	}
	if err := readFacts(ctx, session, &a); err != nil {
		session.Close()
		return nil, a, fmt.Errorf("%s on %s was not begun: %w", c.Action.Kind, c.Action.Machine, err)
	}
	return session, a, nil
}

// readFacts reads identity, boot and facts over the session.
func readFacts(ctx context.Context, s Session, a *Attempt) (err error) {
	if a.UUID, err = s.UUID(ctx); err != nil {
		return err
	}
	a.Facts = map[string]string{}
	if s.Maintenance() {
		a.Boot, a.Facts["mode"] = s.Fingerprint(), "maintenance"
		return nil
	}
	if a.Boot, err = s.BootID(ctx); err != nil {
		return err
	}
	a.Facts["mode"] = "configured"
	for _, key := range checkedFacts(a.Action) {
		switch key {
		case "data":
			data, err := s.EtcdData(ctx)
			if err != nil {
				return err
			}
			a.Facts["data"] = data.Presence()
		case "member":
			members, err := s.Members(ctx)
			if err != nil {
				return err
			}
			for _, m := range members {
				if m.ID == a.Action.Member {
					a.Facts["member"] = core.DescribeMember(m)
				}
			}
		case "active", "persistent":
			active, persistent, err := s.ConfigDigests(ctx)
			if err != nil {
				return err
			}
			a.Facts["active"], a.Facts["persistent"] = active, persistent
		case "started":
			services, err := s.Services(ctx)
			if err != nil {
				return err
			}
			a.Facts["started"] = core.StartedFact(services, a.Action.Service)
		case "leads":
			etcd, err := s.EtcdStatus(ctx)
			if err != nil {
				return err
			}
			a.Facts["leads"] = core.YesNo(etcd.MemberID == etcd.Leader)
		}
	}
	return nil
}

// intend writes the intent. Only its own success, or a read that shows its nonce, lets the call go on.
func (g *Gate) intend(ctx context.Context, c Call, a Attempt) (statefile.Intent, error) {
	intent := statefile.Intent{
		Nonce: statefile.NewNonce(), Action: string(c.Action.Kind), Machine: c.Action.Machine, UUID: a.UUID, BootID: a.Boot,
		Carrier: c.Action.Via, Digest: c.Action.Digest, Operation: c.Action.Operation, Facts: c.Action.Facts, Attempt: max(1, c.Action.Attempt), At: core.Stamp(g.Clock.Now()),
	}
	if c.Action.Member != 0 {
		intent.Member = core.HexID(c.Action.Member)
	}
	// What the audit keeps of it is enough to tell later whether a call that a node took was this one.
	details := map[string]string{
		"call": c.Action.String(), "nonce": intent.Nonce, "action": intent.Action, "carrier": core.Recipient(c.Action), "boot": intent.BootID,
		"attempt": strconv.Itoa(intent.Attempt),
	}
	err := g.State.Swap(ctx, func(s *statefile.State) error {
		if !core.SameState(s, c.Base) {
			return core.ErrStale
		}
		intent.Writer = s.Writer
		converge.RecordIntent(s, c.Action, intent)
		delete(details, "lock")
		if s.Lock != nil {
			details["lock"] = s.Lock.Holder
		}
		return nil
	}, statefile.Event{Action: "Intent", Machine: c.Action.Machine, Operation: c.Action.Operation, Message: c.Action.Why, Details: details})
	if errors.Is(err, statefile.ErrUnacknowledged) {
		if now, loadErr := g.State.Load(ctx); loadErr == nil && now.Intent != nil && now.Intent.Nonce == intent.Nonce {
			err = nil
		}
	}
	if err != nil {
		g.neverSent(intent)
		return intent, fmt.Errorf("%s on %s was not begun: writing its intent: %w", c.Action.Kind, c.Action.Machine, err)
	}
	g.Log.Info("begun", "action", c.Action.Kind, "machine", c.Action.Machine, "why", c.Action.Why, "boot", a.Boot, "attempt", intent.Attempt)
	return intent, nil
}

// record swaps the outcome into the state.
func (g *Gate) record(ctx context.Context, action core.Action, intent statefile.Intent, answer error) error {
	outcome, message := statefile.OutcomeUnknown, ""
	switch talos.Classify(answer) {
	case talos.OutcomeOK:
		outcome = statefile.OutcomeOK
	case talos.OutcomeRefused:
		outcome = statefile.OutcomeRefused
	}
	if answer != nil {
		message = g.Scrubber.Text(answer.Error())
	}
	g.Log.Info("answered", "action", action.Kind, "machine", action.Machine, "outcome", outcome, "message", message)
	// The call's own deadline may be used up by now; its outcome is worth a little more time.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), FreshLease)
	defer cancel()
	return g.outcome(ctx, action, intent, outcome, message)
}

// unsent marks an intent whose call this process decided not to make: nobody else knows that for certain.
func (g *Gate) unsent(ctx context.Context, intent statefile.Intent, why string) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
	defer cancel()
	action := core.Action{Kind: core.ActionKind(intent.Action), Machine: intent.Machine}
	g.neverSent(intent)
	return errors.Join(fmt.Errorf("%s on %s was not sent: %s", intent.Action, intent.Machine, why),
		g.outcome(ctx, action, intent, statefile.OutcomeRefused, steps.NotSent+why))
}

// neverSent tells of an intent whose call is not made by this process. It may stand in the state all the same, or come to stand there: a write that
// was not acknowledged can arrive late.
func (g *Gate) neverSent(intent statefile.Intent) {
	if g.NotSent != nil {
		g.NotSent(intent.Nonce)
	}
}

func (g *Gate) outcome(ctx context.Context, action core.Action, intent statefile.Intent, outcome statefile.Outcome, message string) error {
	err := g.State.Swap(ctx, func(s *statefile.State) error {
		if s.Intent == nil || s.Intent.Nonce != intent.Nonce {
			return core.ErrStale
		}
		s.Intent.Outcome, s.Intent.Message, s.Intent.OutcomeAt = outcome, message, core.Stamp(g.Clock.Now())
		return nil
	}, statefile.Event{Action: "Outcome", Machine: action.Machine, Operation: intent.Operation, Message: message, Details: map[string]string{
		"call": string(action.Kind), "nonce": intent.Nonce, "outcome": string(outcome)}})
	if err != nil {
		return fmt.Errorf("%s on %s was sent (%s) and its outcome could not be written: %w", action.Kind, action.Machine, outcome, err)
	}
	return nil
}
