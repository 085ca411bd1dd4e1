//go:build !unit

package reconcile

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/reconcile/gate"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/secretbundle"
	"ichor.maesh.dev/test/model"
	"ichor.maesh.dev/test/support/decidetest"
	"ichor.maesh.dev/test/support/fleettest"
	"ichor.maesh.dev/test/support/tier"
	"ichor.maesh.dev/test/talossim"
	"ichor.maesh.dev/test/talossim/apid"
)

// labNode is a machine of the simulator or the model.
type labNode interface {
	Name() string
	Address() string
	UUID() string
	Powered() bool
	KubeletUp() bool
	Journal() []apid.Entry

	PowerOn()
	PowerOff() error
	PowerCycle() error
	LoseEtcdData() error
	DetachMedium()
	WipeFromMedium() error
	Inject(talossim.Fault) (remove func())
}

type farm []labNode

func (f farm) Node(name string) labNode {
	return f[slices.IndexFunc(f, func(n labNode) bool { return n.Name() == name })]
}

const simulatorScale = 40

var simulatedLabs atomic.Int32

// newSimulatedLab starts machines with a real etcd each.
func newSimulatedLab(t testing.TB, controlPlanes, workers int) *lab {
	return newSimulatedLabWith(t, talossim.Options{ControlPlanes: controlPlanes, Workers: workers})
}

func newSimulatedLabWith(t testing.TB, options talossim.Options) *lab {
	tier.Integration(t)
	n := simulatedLabs.Add(1) // Labs use the networks 127.50.N.0, which no other package does.
	options.Dir, options.First, options.TimeScale = t.TempDir(), fmt.Sprintf("127.50.%d.1", n%256), cmp.Or(options.TimeScale, simulatorScale)
	simulator, err := talossim.Start(context.Background(), options)
	require.NoError(t, err)
	t.Cleanup(func() { simulator.Close() })
	var machines farm
	for _, node := range simulator.Nodes() {
		machines = append(machines, node)
	}
	l := newLab(t, machines, options.ControlPlanes)
	l.simulator, l.poll, l.limit = simulator, 50*time.Millisecond, 2*ample
	return l
}

// newModelLab starts modelled machines. It must run under testing/synctest.
func newModelLab(t testing.TB, controlPlanes, workers int) *lab {
	time.Sleep(time.Until(time.Date(2026, 11, 30, 10, 0, 0, 0, time.UTC)))
	c := model.New("prod", 1)
	var machines farm
	for n := range controlPlanes + workers {
		name, ip := fmt.Sprint("cp-", n+1), fmt.Sprint("127.50.0.", n+1)
		if n >= controlPlanes {
			name = fmt.Sprint("w-", n+1-controlPlanes)
		}
		machines = append(machines, modelNode{c.Add(name, fleettest.Role(name), ip, decidetest.UUIDAt(ip))})
	}
	l := newLab(t, machines, controlPlanes)
	l.model, l.poll, l.limit = c, time.Second+time.Microsecond, 4*time.Hour
	go func() {
		for ; t.Context().Err() == nil; time.Sleep(time.Second) {
			c.Lock()
			if c.Tick(); c.Quorums() > 1 && !t.Failed() {
				t.Error("two etcd clusters have a quorum")
			}
			c.Unlock()
		}
	}()
	t.Cleanup(func() { time.Sleep(time.Hour) }) // Let calls in flight time out.
	return l
}

// modelClient delays each request, so that time passes while an agent is busy.
func (l *lab) modelClient() model.Client {
	return model.Client{Cluster: l.model, Reach: func(context.Context, *model.Machine, string) error {
		time.Sleep(7 * time.Millisecond)
		return nil
	}}
}

func (l *lab) openNodes(bundle *secretbundle.Bundle) gate.Nodes {
	if l.model != nil {
		return nodesOn(l.modelClient())
	}
	return gate.NewNodes(talos.NewClient(bundle, talos.ClientOptions{Scrubber: l.scrubber}))
}

func (l *lab) openKubernetes(bundle *secretbundle.Bundle, servers []string) (gate.Kubernetes, error) {
	if l.model != nil {
		return model.Kubernetes{Client: l.modelClient()}, nil
	}
	return OpenKubernetes(time.Now)(bundle, servers)
}

func (l *lab) controlPlanes() (names []string) {
	for _, node := range l.farm {
		if fleettest.Role(node.Name()) == schema.RoleControlPlane {
			names = append(names, node.Name())
		}
	}
	return names
}

func (l *lab) targetOf(name string) talos.Target {
	return talos.Target{Name: name, Endpoint: l.farm.Node(name).Address(), ControlPlane: fleettest.Role(name) == schema.RoleControlPlane}
}

// observe reads a machine independently of the agents.
func (l *lab) observe(name string) talos.Observation {
	nodes := l.openNodes(l.fleet.bundle)
	defer nodes.Close()
	return nodes.Observe(context.Background(), l.targetOf(name))
}

// runs observes a machine until it shows its config.
func (l *lab) runs(name string) (o talos.Observation) {
	l.await(func() bool { o = l.observe(name); return o.Active != nil }, "the config of %s", name)
	return o
}

// call makes a call as an administrator would, retrying until it succeeds.
func (l *lab) call(name string, do func(context.Context, gate.Session) error) {
	nodes := l.openNodes(l.fleet.bundle)
	defer nodes.Close()
	l.await(func() bool {
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		defer cancel()
		var s gate.Session
		var err error
		if o := l.observe(name); o.Mode == talos.ModeMaintenance {
			s, err = nodes.DialMaintenance(ctx, l.targetOf(name), o.Fingerprint)
		} else {
			s, err = nodes.Dial(ctx, l.targetOf(name))
		}
		if err != nil {
			return false
		}
		defer s.Close()
		return do(ctx, s) == nil
	}, "a call to %s", name)
}

func (l *lab) applyByHand(name string, config []byte) {
	l.call(name, func(ctx context.Context, s gate.Session) error {
		return s.ApplyConfig(ctx, talos.ApplyRequest{Config: config, Mode: talos.ApplyNoReboot})
	})
}

// oneEtcdOf requires that exactly these machines are the voters of one etcd.
func (l *lab) oneEtcdOf(names ...string) {
	l.t.Helper()
	lists := make([][]talos.EtcdMember, len(names))
	for n, name := range names {
		l.await(func() bool { lists[n] = l.observe(name).Etcd.Members; return lists[n] != nil }, "the member list of %s", name)
		require.ElementsMatch(l.t, lists[0], lists[n], "%s is in another etcd", name)
	}
	var voters []string
	for _, member := range lists[0] {
		require.False(l.t, member.Learner, member.Name)
		voters = append(voters, member.Name)
	}
	require.ElementsMatch(l.t, names, voters)
}

// memberOf returns a machine's entry in the member list of another. It is zero if there is none.
func (l *lab) memberOf(on, name string) (found talos.EtcdMember) {
	for _, member := range l.observe(on).Etcd.Members {
		if strings.HasSuffix(member.PeerURLs[0], "//"+l.farm.Node(name).Address()+":2380") {
			found = member
		}
	}
	return found
}

// modelNode gives a modelled machine the simulator's interface.
type modelNode struct{ m *model.Machine }

func (n modelNode) locked(do func()) error {
	n.m.Cluster.Lock()
	defer n.m.Cluster.Unlock()
	do()
	return nil
}

func (n modelNode) Name() string        { return n.m.Name }
func (n modelNode) Address() string     { return n.m.IP }
func (n modelNode) UUID() string        { return n.m.UUID }
func (n modelNode) PowerOn()            { n.locked(n.m.PowerOn) }
func (n modelNode) PowerOff() error     { return n.locked(n.m.PowerOff) }
func (n modelNode) PowerCycle() error   { return n.locked(n.m.PowerCycle) }
func (n modelNode) LoseEtcdData() error { return n.locked(n.m.WipeEtcd) }

func (n modelNode) DetachMedium()         { _ = n.locked(func() { n.m.MediumDetached = true }) }
func (n modelNode) WipeFromMedium() error { return n.locked(n.m.WipeFromMedium) }

func (n modelNode) Powered() (on bool) {
	n.locked(func() { on = n.m.Powered })
	return on
}

func (n modelNode) KubeletUp() (up bool) {
	n.locked(func() { up = n.m.Up() && !n.m.KubeletStarted.IsZero() })
	return up
}

func (n modelNode) Inject(f talossim.Fault) func() {
	point := map[string]string{talossim.AfterMemberAdd: model.AfterMemberAdd, talossim.BeforePromotion: model.BeforePromotion,
		talossim.BeforeStopping: model.BeforeStopping, talossim.BeforeGoingDown: model.BeforeGoingDown, talossim.BeforeWipe: model.BeforeWipe,
		talossim.AfterPartitioning: model.AfterPartitioning}[f.Method]
	kind, known := map[talossim.FaultKind]model.FaultKind{talossim.Hang: model.Hang, talossim.Fail: model.Fail,
		talossim.DropEffect: model.DropEffect, talossim.EndEarly: model.EndEarly, talossim.Damage: model.Damage}[f.Kind]
	if !known {
		panic(fmt.Sprint("the model has no fault of kind ", f.Kind))
	}
	var remove func()
	n.locked(func() {
		remove = n.m.Inject(model.Fault{Method: cmp.Or(point, f.Method), Kind: kind, Times: f.Times, Code: f.Code, Text: f.Text, Reached: f.Reached})
	})
	return func() { n.locked(remove) }
}

// Journal lists the mutating Talos calls, and one read at the start of each boot.
func (n modelNode) Journal() (entries []apid.Entry) {
	n.locked(func() {
		for id, at := range n.m.Boots {
			entries = append(entries, apid.Entry{Time: at, BootID: id, Method: "/Version", Code: "OK"})
		}
		for _, call := range n.m.Cluster.Journal {
			if call.Machine != n.m || slices.Contains([]string{"Cordon", "Uncordon", "Evict", "DeleteNode"}, call.Method) {
				continue
			}
			e := apid.Entry{Time: call.At, BootID: call.BootID, Method: "/" + call.Method, Code: "OK", Mutating: true, Accepted: !call.Dropped}
			if call.Method != "Reset" {
				mode := map[string]string{"config-try": "try", "config-stage": "staged"}[call.Action]
				e.Request = map[string]any{"recoverEtcd": call.Action == "recover", "mode": cmp.Or(mode, "no_reboot")}
			}
			entries = append(entries, e)
		}
	})
	slices.SortStableFunc(entries, func(a, b apid.Entry) int { return a.Time.Compare(b.Time) })
	return entries
}
