package recovery

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/kube"
	"ichor.maesh.dev/statefile/objectstore"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/connection"
	"ichor.maesh.dev/talos/intent"
)

// Connection is one connection to one boot of one machine. It never reconnects.
type Connection interface {
	Maintenance() bool
	Fingerprint() string
	UUID(ctx context.Context) (string, error)
	BootID(ctx context.Context) (string, error)
	EtcdData(ctx context.Context) (fact.Fact, error)
	Services(ctx context.Context) ([]talos.Service, error)
	Members(ctx context.Context) ([]talos.EtcdMember, error)

	// Mutating calls.
	ApplyConfig(ctx context.Context, request talos.ApplyRequest) error
	Reset(ctx context.Context, request talos.ResetRequest) error
	Reboot(ctx context.Context, mode talos.RebootMode) error
	RestartService(ctx context.Context, id string) error
	RemoveMember(ctx context.Context, id uint64) error

	Close() error
}

// Session extends [Connection] with the calls that a restore needs. [*talos.Session] implements it.
type Session interface {
	Connection
	EtcdSnapshot(ctx context.Context) (io.ReadCloser, error)
	// APIServer reports whether kube-apiserver is running.
	APIServer(ctx context.Context) (fact.Fact, error)

	// Mutating calls.
	UploadSnapshot(ctx context.Context, snapshot io.Reader) error
	RecoverEtcd(ctx context.Context) error
	LeaveEtcd(ctx context.Context) error
}

// Nodes provides access to the machines.
type Nodes interface{ talos.Machines[Session] }

// Fence prevents other agents from acting during a restore.
type Fence interface {
	// Hold returns an error if the fence is no longer held.
	Hold(ctx context.Context) error
	// Begin is Hold before a call. A fence that tracks intents records this one before the marker
	// does.
	Begin(ctx context.Context, intent Intent) error
	// Check is like Hold but records no intent. It runs immediately before every call.
	Check(ctx context.Context) error
}

// errMoved: the machine is no longer what was decided on, so nothing was sent.
var errMoved = errors.New("it changed since it was observed")

func target(m Machine) talos.Target {
	return talos.Target{Name: m.Name, Endpoint: m.Endpoint, ControlPlane: true}
}

func workerTarget(m Machine) talos.Target { return talos.Target{Name: m.Name, Endpoint: m.Endpoint} }

// target gives a control plane's or a worker's.
func (r *Run) target(name string) talos.Target {
	if m := r.marker.machine(name); m != nil {
		return target(*m)
	}
	return workerTarget(*r.marker.anyone(name))
}

// replace deletes a pod, so that its DaemonSet makes it anew. It may be asked for again at will: it is that pod or none.
func (r *Run) replace(ctx context.Context, a *action) error {
	if err := r.Fence.Check(ctx); err != nil {
		return err
	}
	r.Say(a.Why)
	ctx, cancel := context.WithTimeout(ctx, r.Timing.Call)
	defer cancel()
	return r.Kubernetes.DeleteAgent(ctx, kube.Agent{DaemonSet: a.Pod.DaemonSet, Name: a.Pod.Name, UID: a.Pod.UID, Node: a.Pod.Node})
}

// do makes one call, after checking on the same connection that the machine and its boot are those
// of the decision. If it returns nil, the marker has the outcome.
func (r *Run) do(ctx context.Context, a *action) error {
	switch {
	case a.Kind == ActVerify:
		return r.verify(ctx, a)
	case a.Kind == ActReplace:
		return r.replace(ctx, a)
	case a.Kind.onKubernetes():
		return r.onKubernetes(ctx, a)
	}
	limit := r.Timing.Call
	switch a.Kind {
	case ActLeave:
		limit = r.Timing.Leave
	case ActUpload:
		limit += time.Duration(r.Prepared.After.Size>>20) * time.Second
	}
	looking, cancel := context.WithTimeout(ctx, r.Timing.Call)
	defer cancel()
	session, err := r.dial(looking, a)
	if err != nil {
		return err
	}
	defer func() { _ = session.Close() }()
	facts, err := r.recheck(looking, session, a)
	if err != nil {
		return err
	}
	record := Intent{Nonce: objectstore.NewNonce(), Action: a.Kind, Machine: a.Machine, UUID: a.UUID, BootID: a.Boot, Facts: facts, Attempt: a.Attempt}
	err = intent.Call{
		Name:  fmt.Sprintf("%s on %s", a.Kind, a.Machine),
		Write: func() error { return r.writeIntent(looking, a, record) },
		Check: func() error { return r.Fence.Check(looking) },
		Send: func(ctx context.Context) error {
			begun := r.passed()
			r.Say(a.Why)
			err := r.send(ctx, session, a)
			r.calls[record.Nonce] = callTimes{begun: begun, ended: r.passed()}
			return err
		},
		Record: func(ctx context.Context, result intent.Result) error {
			if result.Withdrawn {
				result.Message = notSent + result.Message
			}
			return r.writeOutcome(ctx, record.Nonce, Outcome(result.Outcome), result.Message)
		},
		Unsent: func() {
			r.unsent = append(r.unsent, record.Nonce)
			r.settleUnsent()
		},
		MaxAge: r.Timing.Fresh, SendTimeout: limit, RecordTimeout: r.Timing.Call, WithdrawTimeout: r.Timing.Call,
		Classify: intent.Classify, Clocks: r.Clocks, Scrubber: r.Scrubber,
	}.Do(ctx)
	if errors.Is(err, intent.ErrExpired) {
		return nil // The next decision retries.
	}
	return err
}

func (r *Run) dial(ctx context.Context, a *action) (Session, error) {
	to := r.target(a.Machine)
	if a.Kind == ActConfig {
		return r.Nodes.DialMaintenance(ctx, to, a.Boot)
	}
	return r.Nodes.Dial(ctx, to)
}

// recheck reads again what the action rests on, and gives the facts for its intent.
func (r *Run) recheck(ctx context.Context, s Session, a *action) (map[string]string, error) {
	moved := func(what, is, was string) error {
		return fmt.Errorf("%s: its %s is %s, but was %s: %w", a.Machine, what, is, was, errMoved)
	}
	uuid, err := s.UUID(ctx)
	if err != nil {
		return nil, err
	}
	if !strings.EqualFold(uuid, a.UUID) {
		return nil, moved("UUID", uuid, a.UUID)
	}
	facts := maps.Clone(a.Facts)
	if a.Kind == ActConfig {
		if !s.Maintenance() || s.Fingerprint() != a.Boot {
			return nil, moved("fingerprint", s.Fingerprint(), a.Boot)
		}
		return facts, nil
	}
	boot, err := s.BootID(ctx)
	if err != nil {
		return nil, err
	}
	if boot != a.Boot {
		return nil, moved("boot ID", boot, a.Boot)
	}
	if a.Kind == ActDowngrade {
		return facts, nil
	}
	if a.Kind == ActRestart {
		services, err := s.Services(ctx)
		if err != nil {
			return nil, err
		}
		return map[string]string{factKubelet: started(kubeletOf(services))}, nil
	}
	if a.Kind == ActRemoveMember {
		return facts, stillUnjoined(ctx, s, a)
	}
	data, err := s.EtcdData(ctx)
	if err != nil {
		return nil, err
	}
	if is := data.Presence(); is != a.Facts["data"] {
		return nil, moved("etcd data", is, a.Facts["data"])
	}
	if a.Kind == ActRecover {
		services, err := s.Services(ctx)
		if err != nil {
			return nil, err
		}
		facts[factService] = service(services)
	}
	return facts, nil
}

// stillUnjoined wants a member that is to be removed to be one still that never came to be a voter with a name.
func stillUnjoined(ctx context.Context, s Session, a *action) error {
	members, err := s.Members(ctx)
	if err != nil {
		return err
	}
	for _, m := range members {
		if m.ID == a.Member && (m.Learner || m.Name == "") {
			return nil
		}
	}
	return fmt.Errorf("member %s was removed or has joined: %w", hexID(a.Member), errMoved)
}

// send makes the one call.
func (r *Run) send(ctx context.Context, s Session, a *action) error {
	switch a.Kind {
	case ActConfig:
		config, problem := r.config(a.Machine)
		if problem != "" || config.Digest != a.Facts["config"] {
			return fmt.Errorf("the config of %s has changed: %w", a.Machine, connection.ErrNotSent)
		}
		return s.ApplyConfig(ctx, talos.ApplyRequest{Config: config.Bytes, Mode: talos.ApplyNoReboot})
	case ActDowngrade:
		return r.sendDowngrade(ctx, s, a)
	case ActTryEndpoint:
		return r.sendEndpoint(ctx, s, a)
	case ActReset:
		return s.Reset(ctx, talos.ResetRequest{Partitions: []string{"EPHEMERAL"}, ForEtcd: true, Reboot: true})
	case ActReboot:
		return s.Reboot(ctx, talos.RebootDefault)
	case ActRestart:
		return s.RestartService(ctx, "kubelet")
	case ActRecover:
		return s.RecoverEtcd(ctx)
	case ActLeave:
		return s.LeaveEtcd(ctx)
	case ActRemoveMember:
		return s.RemoveMember(ctx, a.Member)
	case ActUpload:
		file, err := os.Open(r.Prepared.Path)
		if err != nil {
			return fmt.Errorf("%w: %w", err, connection.ErrNotSent)
		}
		defer func() { _ = file.Close() }()
		return s.UploadSnapshot(ctx, file)
	}
	return fmt.Errorf("unknown action %s: %w", a.Kind, connection.ErrNotSent)
}

// settleUnsent says in the marker of calls that this process did not make that they weren't sent. The next write of the marker keeps it.
func (r *Run) settleUnsent() {
	for n := range r.marker.Intents {
		if i := &r.marker.Intents[n]; i.Outcome == "" && slices.Contains(r.unsent, i.Nonce) {
			i.Outcome, i.Message, i.OutcomeAt = OutcomeRefused, notSent+"the store did not acknowledge its intent", r.now()
		}
	}
}

func (r *Run) writeIntent(ctx context.Context, a *action, record Intent) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	ctx, cancel := intent.WriteContext(ctx)
	defer cancel()
	if err := r.Fence.Begin(ctx, record); err != nil {
		return err
	}
	return r.write(ctx, func(m *Marker) error {
		record.Driver, record.Epoch, record.At = m.Driver.ID, m.Driver.Epoch, r.now()
		m.begin(record)
		m.note(a.Note)
		if a.Undrained != "" {
			m.drainOf(a.Machine, r.now()).Undrained = a.Undrained
		}
		return nil
	})
}

func (r *Run) writeOutcome(ctx context.Context, nonce string, outcome Outcome, message string) error {
	return r.write(ctx, func(m *Marker) error {
		i := m.find(nonce)
		if i == nil {
			return errors.New("the intent is missing from the marker")
		}
		i.Outcome, i.Message, i.OutcomeAt = outcome, message, r.now()
		return nil
	})
}
