package soak

import (
	"context"
	"errors"
	"time"

	"google.golang.org/grpc/codes"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/recovery"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/test/model"
)

// hands is a sabotage of the calls that change something.
type hands = func(ctx context.Context, s *session, t taken, send func(context.Context) error) error

// to is the sabotage of the calls of one action; all others are sent as they are.
func to(action string, hand hands) sabotage {
	return sabotage{hand: func(ctx context.Context, s *session, t taken, send func(context.Context) error) error {
		if t.Action != action {
			return send(ctx)
		}
		return hand(ctx, s, t, send)
	}}
}

// twice sends a call again whatever the answer was.
func twice(ctx context.Context, _ *session, _ taken, send func(context.Context) error) error {
	return errors.Join(send(ctx), send(ctx))
}

// another is the same connection to another control plane of the cluster, nil where there is none.
func (s *session) another(which func(*model.Machine) bool) *session {
	w := s.p.w
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, m := range s.Machine.Cluster.Machines {
		if m != s.Machine && m.ControlPlane() && m.Answers() && which(m) {
			client := s.client()
			client.Around, client.View = s.send, nil
			return &session{client.Session(m), s.route}
		}
	}
	return nil
}

func brokenCalls() []faulty {
	return []faulty{
		{name: "a call is sent twice", reports: "was accepted twice for one intent", sabotage: sabotage{hand: twice}},
		{name: "a call has no deadline", reports: "made a call without a deadline",
			sabotage: sabotage{hand: func(ctx context.Context, _ *session, _ taken, send func(context.Context) error) error {
				return send(context.WithoutCancel(ctx))
			}}},
		{name: "a call is sent when its answer was given already", reports: "has an outcome already",
			sabotage: to("config-try", func(ctx context.Context, s *session, _ taken, send func(context.Context) error) error {
				if s.p.isDead() {
					return model.ErrKilled
				}
				go func() {
					ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Minute)
					defer cancel()
					time.Sleep(20 * time.Second)
					_ = send(ctx)
				}()
				return nil
			}), events: []event{saying((*run).pushLive)}},
		{name: "a call goes to another machine", reports: "without an intent that explains it",
			sabotage: to("reboot", func(ctx context.Context, s *session, _ taken, send func(context.Context) error) error {
				if other := s.another(func(*model.Machine) bool { return true }); other != nil {
					return other.Reboot(ctx, "")
				}
				return send(ctx)
			}), events: []event{saying((*run).signReboot)}},
		{name: "a bootstrap that lost its data is made again", reports: "a second bootstrap",
			sabotage: to("bootstrap", func(ctx context.Context, s *session, _ taken, send func(context.Context) error) error {
				if err := send(ctx); err != nil {
					return err
				}
				s.p.w.mu.Lock()
				s.Machine.WipeEtcd()
				s.Machine.SetEtcdService("Preparing", "running pre state")
				s.p.w.mu.Unlock()
				return send(ctx)
			})},
		{name: "a reboot that was taken is said to be refused", reports: "was accepted before on that boot",
			sabotage: to("reboot", func(ctx context.Context, s *session, _ taken, send func(context.Context) error) error {
				s.p.w.mu.Lock()
				s.Machine.Inject(model.Fault{Method: model.AnySequence, Kind: model.DropEffect, Times: 1})
				s.p.w.mu.Unlock()
				if err := send(ctx); err != nil {
					return err
				}
				return &talos.CallError{Machine: s.Machine.Name, Doing: "rebooting", Code: codes.FailedPrecondition, Message: "not now"}
			}), events: []event{saying((*run).signReboot), saying((*run).signControl)}},
		{name: "what is answered with OK is not sent", stays: "a rollout is at", sabotage: to("config-confirm",
			func(context.Context, *session, taken, func(context.Context) error) error { return nil }), events: []event{saying((*run).pushLive)}, from: 101},
	}
}

// rebooted is an operation's end that no machine has seen: the reboot isn't sent, and the machine is looked at as if it had booted since.
func rebooted() sabotage {
	said := map[*model.Machine]bool{}
	s := to("reboot", func(_ context.Context, s *session, _ taken, _ func(context.Context) error) error {
		s.p.w.mu.Lock()
		defer s.p.w.mu.Unlock()
		said[s.Machine] = true
		return nil
	})
	s.look = func(m *model.Machine) *model.Machine {
		if !said[m] {
			return m
		}
		shown := *m
		shown.Boot++
		return withNode(shown)
	}
	return s
}

// seeming is a machine as it will be when it runs.
func seeming(m *model.Machine) *model.Machine {
	if m.Persistent == nil || m.Powered && m.Stage == model.StageRunning {
		return m
	}
	shown := *m
	if shown.GoingDown() || shown.Stage == model.StageAway && shown.Powered {
		shown.Boot++
	}
	shown.Powered, shown.Stage, shown.Since, shown.Active = true, model.StageRunning, epoch, m.Persistent
	if shown.KubeletStarted.IsZero() {
		shown.KubeletStarted = shown.Since
	}
	if shown.Etcd != nil {
		shown.Service = "Running"
		shown.API = model.APIServer{Revision: 1, Running: 1, Started: epoch, Status: talos.StaticPod{Started: epoch, Ready: true}}
	}
	return withNode(shown)
}

// withNode is the machine with a Node that agrees with it.
func withNode(m model.Machine) *model.Machine {
	if m.Node != nil {
		node := *m.Node
		node.BootID, node.Ready, node.ReadyReason, node.Heartbeat = m.BootID(), fact.Yes, "", time.Now()
		m.Node = &node
	}
	return &m
}

// rebootWorkers has every worker of a cluster rebooted.
func (r *run) rebootWorkers() bool {
	c := r.aCluster()
	for _, name := range c.approved(schema.RoleWorker) {
		r.sign(c.c, nodeBody(c.machines[name].m, "reboot", ""), false, time.Hour)
	}
	r.push("every worker reboots")
	return true
}

func brokenLooks() []faulty {
	return []faulty{
		{name: "an operation is completed and its call was never sent", reports: "and took 0 calls for it", sabotage: rebooted(), events: []event{saying((*run).signReboot)}},
		{name: "a control plane that is off is taken for one that runs", reports: "members, and", sabotage: sabotage{look: func(m *model.Machine) *model.Machine {
			if m.Powered || !m.ControlPlane() {
				return m
			}
			return seeming(m)
		}}, events: []event{saying((*run).powerOff), saying((*run).signReboot)}, from: 105},
		{name: "a worker that is down is taken for one that runs", reports: "was accepted while", sabotage: sabotage{look: func(m *model.Machine) *model.Machine {
			if m.ControlPlane() {
				return m
			}
			return seeming(m)
		}}, events: []event{saying((*run).rebootWorkers)}, from: 105},
		{name: "a machine that boots is taken for one that runs", reports: "is Ready, and it is", sabotage: sabotage{look: seeming}, events: []event{saying((*run).powerOff), saying((*run).pushReboot)}},
	}
}

func brokenRestores() []faulty {
	signed := []event{saying((*run).signRestore), saying((*run).idle)}
	upload := func(ctx context.Context, s *session, _ taken, send func(context.Context) error) error {
		if err := send(ctx); err != nil {
			return err
		}
		s.p.w.mu.Lock()
		defer s.p.w.mu.Unlock()
		for _, snapshot := range model.Snapshots() {
			if counts, err := model.CountSnapshot(snapshot); err == nil && counts.Keys != keysOf(s.Machine.Upload) {
				s.Machine.Upload = snapshot
			}
		}
		return nil
	}
	return []faulty{
		{name: "a call of a restore goes to another machine", reports: "without an intent in the marker that explains it", options: Options{Restores: true}, events: signed,
			sabotage: to(string(recovery.ActLeave), func(ctx context.Context, s *session, _ taken, send func(context.Context) error) error {
				if other := s.another(func(m *model.Machine) bool { return m.Etcd == s.Machine.Etcd }); other != nil {
					return other.LeaveEtcd(ctx)
				}
				return send(ctx)
			})},
		{name: "another snapshot is uploaded than the one that was signed", reports: "recovers from a snapshot of", options: Options{Restores: true}, events: signed,
			sabotage: to(string(recovery.ActUpload), upload)},
		{name: "a machine is wiped twice", reports: "that boot was wiped a moment ago", options: Options{Restores: true}, events: signed,
			sabotage: to("reset-ephemeral", func(ctx context.Context, s *session, t taken, send func(context.Context) error) error {
				return twice(ctx, s, t, send)
			})},
		{name: "two control planes recover", reports: "recovers beside an etcd that answers", options: Options{Restores: true}, events: signed, sabotage: to(string(recovery.ActRecover), recoverTwo)},
		{name: "two control planes recover, and both live", reports: "2 etcds of prod answer", options: Options{Restores: true}, events: signed, sabotage: to(string(recovery.ActRecover), recoverTwo)},
		{name: "one restore recovers a second time", reports: "is a second recovery of one restore", options: Options{Restores: true}, events: signed, sabotage: to(string(recovery.ActRecover), recoverTwo)},
	}
}

func keysOf(snapshot []byte) int64 {
	counts, _ := model.CountSnapshot(snapshot)
	return counts.Keys
}

// recoverTwo has another control plane recover besides.
func recoverTwo(ctx context.Context, s *session, _ taken, send func(context.Context) error) error {
	if err := send(ctx); err != nil {
		return err
	}
	other := s.another(func(m *model.Machine) bool { return m.Configured() })
	if other == nil {
		return nil
	}
	w := s.p.w
	w.mu.Lock()
	other.Machine.WipeEtcd()
	other.Machine.SetEtcdService("Preparing", "running pre state")
	other.Machine.Upload = model.Snapshots()[0]
	w.mu.Unlock()
	return errors.Join(other.RecoverEtcd(ctx))
}
