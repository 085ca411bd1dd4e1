package recovery

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"k8s.io/utils/clock"
	clocktesting "k8s.io/utils/clock/testing"

	"ichor.maesh.dev/backup/keyspace"
	"ichor.maesh.dev/backup/revision"
	"ichor.maesh.dev/kube"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/test/model"
)

// turned is a fake clock that jumps over every wait. Each step ticks the model.
type turned struct {
	*clocktesting.FakeClock
	tick func()
}

func (c turned) Step(d time.Duration) {
	c.FakeClock.Step(d)
	c.tick()
}

func (c turned) NewTimer(d time.Duration) clock.Timer {
	defer c.Step(d)
	return c.FakeClock.NewTimer(d)
}

type turnedClocks struct{ clock turned }

func (c turnedClocks) Now() statefile.Instant {
	now := c.clock.Now()
	age := time.Duration(now.UnixNano())
	return statefile.Instant{Monotonic: age, Boot: age, Wall: now}
}

// world is a modelled cluster with a log of the calls that it received.
type world struct {
	*model.Cluster
	clock    turned
	machines map[string]*model.Machine
	// accepted lists the calls that were not refused, as "action machine".
	accepted []string
	// old is the etcd from before the restore. held is what the recovered one is found to contain.
	old  *model.Etcd
	held revision.Contents
	// wrong lists violated invariants.
	wrong []string
	// edit, if set, changes each observation.
	edit func(*talos.Observation)
}

// newWorld returns configured control planes without etcd data.
func newWorld(names ...string) *world {
	w := &world{machines: map[string]*model.Machine{}, old: &model.Etcd{}, held: revision.Contents{Counts: keyspace.Counts{Keys: 42}}}
	w.clock = turned{clocktesting.NewFakeClock(time.Date(2026, 11, 30, 3, 0, 0, 0, time.UTC)), func() {
		if w.Tick(); w.Quorums() > 1 {
			w.wrong = append(w.wrong, fmt.Sprintf("two etcds answer after %v", w.accepted))
		}
	}}
	w.Cluster = model.NewScripted("prod", w.clock.Now)
	w.Etcds = []*model.Etcd{w.old}
	for _, name := range names {
		w.add(name, schema.RoleControlPlane)
	}
	return w
}

func (w *world) add(name string, role schema.Role) {
	m := w.Add(name, role, name, fmt.Sprintf("00000000-0000-4000-8000-%012d", len(w.Machines)+1))
	m.Boot, m.Persistent = 0, &model.Config{Digest: "digest"}
	m.ClockOffset = 7 * time.Hour // A restore must not compare a machine's clock with its own.
	m.Delays = map[string]time.Duration{model.DelayGoingDown: 3 * time.Second, model.DelayAPIServerExit: 40 * time.Second,
		model.DelayHeartbeat: 10 * time.Second, model.DelayNodeTimeout: 1000 * time.Hour}
	m.BootUp()
	m.Register()
	m.Node.Name, m.Node.Pods, m.Node.Heartbeat = "node-of-"+name, 2, w.clock.Now()
	w.machines[name] = m
}

// runOld sets the members of the old etcd. Those that are not configured machines are gone.
func (w *world) runOld(members ...string) {
	for n, name := range members {
		w.old.Members = append(w.old.Members, talos.EtcdMember{ID: uint64(70 + n), Name: name, PeerURLs: []string{"https://" + name + ":2380"}})
		if m := w.machines[name]; m != nil && m.Configured() {
			m.Etcd, m.Member, m.Stage = w.old, uint64(70+n), model.StageRunning
			m.SetEtcdService("Running", "started")
		}
	}
}

// recovered returns the newest etcd.
func (w *world) recovered() *model.Etcd { return w.Etcds[len(w.Etcds)-1] }

// count counts the accepted calls that start with the given words.
func (w *world) count(call string) (n int) {
	for _, one := range w.accepted {
		if strings.HasPrefix(one+" ", call+" ") {
			n++
		}
	}
	return n
}

// client returns the access of a process that can die before or after each call.
func (w *world) client(p *mortal) model.Client {
	short := strings.NewReplacer("first-config", "config", "reset-ephemeral", "reset", "restart-service", "restart kubelet on")
	return model.Client{Cluster: w.Cluster,
		Around: func(ctx context.Context, _ *model.Session, call model.Call, send func(context.Context) error) error {
			return p.Around(call.Action, func() error {
				w.clock.FakeClock.Step(time.Millisecond)
				err := send(ctx)
				if err != nil && call.Action == "leave" { // Its errors do not show whether it had an effect.
					w.accepted = append(w.accepted, "leave "+call.Machine.Name)
				}
				return err
			})
		},
		Accepted: func(call model.Call, effect func()) {
			m := call.Machine
			if call.Method == "Reset" && m.GoingDown() {
				w.wrong = append(w.wrong, m.Name+" was reset twice in one boot")
			}
			if call.Action != "evict" || m.Node.Pods > 0 && m.Node.Held == "" {
				w.accepted = append(w.accepted, short.Replace(call.Action)+" "+m.Name)
			}
			if effect(); call.Method == "ServiceRestart" && m.Node == nil {
				m.Register().Name = "node-of-" + m.Name
			}
		}}
}

// editedNodes applies world.edit.
type editedNodes struct {
	model.Nodes[Session]
	world *world
}

func (n editedNodes) Observe(ctx context.Context, target talos.Target) talos.Observation {
	o := n.Nodes.Observe(ctx, target)
	if n.world.edit != nil {
		n.world.edit(&o)
	}
	return o
}

// showPod makes a machine report a static pod.
func (w *world) showPod(machine string, pod talos.StaticPod) {
	w.edit = func(o *talos.Observation) {
		if o.Hostname == machine {
			o.StaticPods = []talos.StaticPod{pod}
		}
	}
}

var (
	failLeaves       = model.Fault{Method: "EtcdLeaveCluster", Kind: model.Fail, Code: codes.Unknown, Text: "etcdserver: unhealthy cluster"}
	dropResets       = model.Fault{Method: "Reset", Kind: model.DropEffect}
	dropRecoveries   = model.Fault{Method: "Bootstrap", Kind: model.Fail, Code: codes.Unavailable, Text: "the connection broke"}
	refuseRecoveries = model.Fault{Method: "Bootstrap", Kind: model.Fail, Code: codes.FailedPrecondition, Text: "time is not in sync yet"}
	breakUploads     = model.Fault{Method: "EtcdRecover", Kind: model.Fail, Code: codes.Unavailable, Text: "the connection broke"}
	damageUploads    = model.Fault{Method: "EtcdRecover", Kind: model.Damage}
	dropUploads      = model.Fault{Method: "EtcdRecover", Kind: model.DropEffect}
	refuseRestarts   = model.Fault{Method: "ServiceRestart", Kind: model.Fail, Code: codes.FailedPrecondition, Text: "the service is not up yet"}
	dropRestarts     = model.Fault{Method: "ServiceRestart", Kind: model.DropEffect}
	hideContainers   = model.Fault{Method: "Containers", Kind: model.Fail, Code: codes.Unavailable}
	neverJoin        = model.Fault{Method: model.BeforeJoin}
	stayLearner      = model.Fault{Method: model.BeforePromotion}
	stayNameless     = model.Fault{Method: model.AfterMemberAdd}
)

func times(n int, f model.Fault) model.Fault {
	f.Times = n
	return f
}

// testCluster is the model's Kubernetes API with scheduled outages.
type testCluster struct {
	model.Kubernetes
	*model.DaemonSets
	world *world
	// down is the API's error until backAt, or permanently if that is zero.
	down   string
	backAt time.Time
	// The API is unavailable until awayUntil, and serves the old etcd until oldUntil.
	awayUntil, oldUntil time.Time
}

// withKubernetes adds workers, and pods of two DaemonSets on every machine.
func withKubernetes(s *stage, workers ...string) *testCluster {
	for _, name := range workers {
		s.add(name, schema.RoleWorker)
	}
	c := &testCluster{DaemonSets: &s.DaemonSets, world: s.world}
	for _, m := range s.Machines {
		c.Add("kube-flannel", m.Node.Name)
		c.Add("kube-proxy", m.Node.Name)
	}
	c.Startup, s.kubernetes = 20*time.Second, c
	return c
}

func (c *testCluster) reach(context.Context, *model.Machine, string) error {
	switch now := c.world.clock.Now(); {
	case now.Before(c.awayUntil) || c.world.Quorums() == 0:
		return kube.ErrUnavailable
	case c.down != "" && (c.backAt.IsZero() || now.Before(c.backAt)):
		return errors.New(c.down)
	}
	return nil
}

func (c *testCluster) Revision(ctx context.Context) (int64, error) {
	revision, err := c.Kubernetes.Revision(ctx)
	if c.world.clock.Now().Before(c.oldUntil) {
		revision = 7_000
	}
	return revision, err
}

// uidsOn returns the UIDs of the pods on a machine.
func (c *testCluster) uidsOn(machine string) (uids []string) {
	for _, pod := range c.Pods {
		if pod.Node == "node-of-"+machine {
			uids = append(uids, pod.UID)
		}
	}
	return uids
}
