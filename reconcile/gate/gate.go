package gate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"k8s.io/utils/clock"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/internal/secret/scrub"
	"ichor.maesh.dev/kube"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/reconcile/engine/converge"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/schema/initialmanifest"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/contract"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/connection"
	"ichor.maesh.dev/talos/intent"
)

// Gate makes a cluster's mutating calls. It checks the machine's identity and boot
// and sends the call on one connection that never reconnects, so a late call, such as from a frozen
// process, reaches the intended boot or nothing. See docs/dev/decisions.md.
type Gate struct {
	Nodes Nodes
	// Kubernetes is nil if the agent has no Kubernetes client.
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
	// Open counts the calls in flight. A lease is released only when there are none.
	Open *atomic.Int64
	// NotSent, if set, receives the nonce of each intent whose call was not sent. The calls of a wave
	// use it concurrently.
	NotSent func(nonce string)
	// Detach, if set, runs the rest of an install in the background, so that the machines are still
	// observed and the other workers of a wave continue. The call then counts as sent once its intent
	// is stored.
	Detach func(nonce string, send func() error)
	// Contract, if set, limits the calls to those of a confirmed plan.
	Contract *contract.Contract
}

// Call is an action and the inputs for checking and sending it.
type Call struct {
	Action  core.Action
	Cluster *schema.TalosCluster
	// Machines are the cluster's machines in Git.
	Machines []*schema.TalosMachine
	// Declared is the UUID that the node receiving the call must have.
	Declared string
	Target   talos.Target
	Config   []byte
	Etcd     core.EtcdView
	// Objection is the bootstrap precondition that fails on Base, if any.
	Objection string
	// ReadEtcd, if set, replaces Etcd with a view read just before the call.
	ReadEtcd func(context.Context) core.EtcdView
	// Drained receives the result of a round of evictions.
	Drained func(key string, drain kube.Drain)
	// Worker is set if the machine does not run etcd.
	Worker bool
	// RestartsEtcd is set if Config makes Talos restart etcd.
	RestartsEtcd bool
	// Base is the state that the decision used. The call fails if the state has changed.
	Base *clusterstate.State
	// Manifests are the objects of an ActCreateManifests.
	Manifests initialmanifest.Set
	// Output receives a job's result.
	Output *string
}

// ErrUntouched marks a failure that affects one machine and precedes the intent.
var ErrUntouched = errors.New("nothing was sent")

// DialError is a failure to open the connection for a call.
type DialError struct{ error }

func (e DialError) Unwrap() error { return e.error }

// Do makes one call. If it returns nil, the call was sent and the state has its outcome, unless it
// is detached. ErrRefused means that it was not sent. After any other error, the next pass reads the
// state to find out.
func (g *Gate) Do(ctx context.Context, c Call) error {
	spec := CallSpecs[c.Action.Kind]
	if !spec.onNode && !core.Idempotent(c.Action.Kind) {
		return DoTogether(ctx, g, []Call{c})[0]
	}
	switch err := cmp.Or(refuseKind(c), g.refuseUnlisted(c)); {
	case err != nil:
		return err
	case spec.onNode:
		return g.doOnNode(ctx, c, spec)
	}
	return g.doIdempotent(ctx, c, spec)
}

// refuseKind refuses a call that is declared incompletely, or that observe mode rules out.
func refuseKind(c Call) error {
	spec := CallSpecs[c.Action.Kind]
	if part := spec.missing(); part != "" {
		return fmt.Errorf("%s on %s is %w: the call declares no %s", c.Action.Kind, c.Action.Machine, ErrRefused, part)
	}
	if c.Cluster != nil && c.Cluster.Spec.Observes() && !spec.inObserveMode {
		return fmt.Errorf("%s on %s is %w: the cluster is in observe mode", c.Action.Kind, c.Action.Machine, ErrRefused)
	}
	return nil
}

// DoTogether makes calls that need an intent, to different machines and from one Base. It checks
// them concurrently, stores the intents of those that pass in one write, and sends them
// concurrently. It returns the result of each, as Do does.
func DoTogether(running context.Context, g *Gate, calls []Call) []error {
	ctx, cancel := context.WithTimeout(running, 2*g.Timing.Call)
	defer cancel()
	checked, errs := make([]*checkedCall, len(calls)), make([]error, len(calls))
	g.each(errs, func(n int) (err error) {
		checked[n], err = g.check(ctx, calls[n])
		return err
	})
	passed := xslices.Filter(checked, func(c *checkedCall) bool { return c != nil })
	if len(passed) == 0 {
		return errs
	}
	started, outcomes := g.Clocks.Now(), &outcomeWriter{gate: g, writing: make(chan struct{}, 1)}
	writeErr := ctx.Err()
	if writeErr == nil {
		writing, cancel := intent.WriteContext(ctx)
		defer cancel()
		writeErr = g.writeIntents(writing, passed)
	}
	g.each(errs, func(n int) error {
		c := checked[n]
		if g.Detach == nil || writeErr != nil || !core.Installs(c.Action.Kind) {
			return g.send(ctx, c, started, writeErr, outcomes)
		}
		g.Detach(c.intent.Nonce, func() error { return g.send(running, c, started, nil, outcomes) })
		return nil
	})
	return errs
}

// each runs do concurrently for the calls that have no error yet.
func (g *Gate) each(errs []error, do func(n int) error) {
	var group sync.WaitGroup
	for n := range errs {
		switch {
		case errs[n] != nil:
		case len(errs) == 1:
			errs[n] = do(n)
		default:
			group.Go(func() {
				defer g.Scrubber.Recover(func(text string) { errs[n] = errors.New(text) })
				errs[n] = do(n)
			})
		}
	}
	group.Wait()
}

// check opens the connection for a call, and refuses the call unless its facts still hold.
func (g *Gate) check(ctx context.Context, c Call) (*checkedCall, error) {
	if err := cmp.Or(refuseKind(c), g.refuseUnlisted(c)); err != nil {
		return nil, err
	}
	session, a, err := g.probe(ctx, c)
	if err != nil {
		return nil, fmt.Errorf("%w (%w)", err, ErrUntouched)
	}
	record := newIntent(a)
	if err := g.refuseRepeat(ctx, session, c.Target, a); err != nil {
		session.Close()
		return nil, fmt.Errorf("%w (%w)", err, ErrUntouched)
	}
	if err := markInstall(ctx, session, c.Action.Kind, record.Nonce); err != nil {
		session.Close()
		return nil, fmt.Errorf("cannot start %s on %s: %w (%w)", c.Action.Kind, c.Action.Machine, err, ErrUntouched)
	}
	if c.ReadEtcd != nil {
		a.Etcd = c.ReadEtcd(ctx)
	}
	a.LeaseAge, a.LeaseHeld = g.Lease.Age()
	if err := Refuse(a); err != nil {
		session.Close()
		if refuseLease(a) != diag.None {
			return nil, err
		}
		return nil, fmt.Errorf("%w (%w)", err, ErrUntouched)
	}
	return &checkedCall{g.deliver(c, CallSpecs[c.Action.Kind], session, a.devices), record}, nil
}

func (g *Gate) deliver(c Call, spec callSpec, session TalosSession, devices []talos.DeviceWipe) delivery {
	return delivery{Call: c, spec: spec, gate: g, session: session, api: AdaptKubernetes(g.Kubernetes), devices: devices}
}

// send runs the rest of the intent protocol, after a write of the intent that began at started.
func (g *Gate) send(ctx context.Context, d *checkedCall, started statefile.Instant, writeErr error, outcomes *outcomeWriter) error {
	defer d.session.Close()
	open := false
	defer func() {
		if open {
			g.Open.Add(-1)
		}
	}()
	return intent.Call{
		Name:  fmt.Sprintf("%s on %s", d.Action.Kind, d.Action.Machine),
		Write: func() error { return writeErr }, Started: &started,
		Check: func() error {
			// Count the call first, so that the lease is not released after the check.
			if open = g.Open != nil; open {
				g.Open.Add(1)
			}
			if age, held := g.Lease.Age(); !held || age >= FreshLease {
				return fmt.Errorf("the lease is %s old (held: %t)", age.Round(time.Millisecond), held)
			}
			return nil
		},
		Send: func(ctx context.Context) error { return d.spec.send(ctx, d.delivery) },
		Record: func(ctx context.Context, result intent.Result) error {
			ended := d.intent
			converge.RecordResponse(&ended, result.Outcome, result.Message)
			if result.Withdrawn {
				ended.Withdraw(result.Message)
			}
			g.logOutcome(ctx, ended)
			return outcomes.record(ctx, ended)
		},
		Unsent: func() {
			if g.NotSent != nil {
				g.NotSent(d.intent.Nonce)
			}
		},
		MaxAge: freshIntent, SendTimeout: d.spec.timeout(g.Timing), RecordTimeout: FreshLease, WithdrawTimeout: FreshLease,
		Classify: classify, Clocks: g.Clocks, Scrubber: g.Scrubber,
	}.Do(ctx)
}

// probe connects to the node and reads the facts that the action depends on.
func (g *Gate) probe(ctx context.Context, c Call) (TalosSession, Attempt, error) {
	a := Attempt{
		Action: c.Action, Cluster: c.Cluster, Machines: c.Machines, BundleID: g.BundleID, Declared: c.Declared, State: c.Base, Etcd: c.Etcd, Objection: c.Objection,
		Worker: c.Worker, RestartsEtcd: c.RestartsEtcd, Mode: CallSpecs[c.Action.Kind].Mode, Partitions: CallSpecs[c.Action.Kind].Partitions, routed: connection.Routed(ctx),
	}
	_, a.HasDeadline = ctx.Deadline()
	switch c.Action.Kind {
	case core.ActDeleteNode:
		return ProbeNode(g, ctx, c, a)
	case core.ActDeleteKubeProxy:
		return g.probeKubeProxy(ctx, c, a)
	}
	session, err := g.dial(ctx, c.Target, c.Action)
	if err != nil {
		return nil, a, fmt.Errorf("cannot start %s on %s: %w", c.Action.Kind, c.Action.Machine, DialError{err})
	}
	if err := readFacts(ctx, session, &a); err != nil {
		session.Close()
		return nil, a, fmt.Errorf("cannot start %s on %s: %w", c.Action.Kind, c.Action.Machine, err)
	}
	return session, a, nil
}

// dial connects to a machine in the mode that the action expects.
func (g *Gate) dial(ctx context.Context, target talos.Target, action core.Action) (TalosSession, error) {
	var session Session
	var err error
	if action.Facts["mode"] == string(talos.ModeMaintenance) {
		session, err = g.Nodes.DialMaintenance(ctx, target, action.Boot)
	} else {
		session, err = g.Nodes.Dial(ctx, target)
	}
	if err != nil {
		return nil, err
	}
	return adaptSession(session), nil
}

// readFacts reads identity, boot and facts over the session.
func readFacts(ctx context.Context, s TalosSession, a *Attempt) (err error) {
	if a.UUID, err = s.UUID(ctx); err != nil {
		return err
	}
	a.Facts = map[string]string{}
	if a.Action.Kind == core.ActWipeDisks {
		if err := resolveDevices(ctx, s, a); err != nil {
			return err
		}
	}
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
		case "alarms":
			// Talos disarms every alarm, so a CORRUPT alarm that appears after the decision must stop the call.
			alarms, err := s.AlarmList(ctx)
			if err != nil {
				return err
			}
			a.Facts["alarms"] = core.AlarmKinds(alarms)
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
