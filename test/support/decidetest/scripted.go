package decidetest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"time"

	"ichor.maesh.dev/kube"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/reclaim"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/test/model"
)

// Scripted connects pure decisions to the model. The test advances its clock.
type Scripted struct {
	*model.Cluster
	Now time.Time
	// Nodes has the machines by their names in Git.
	Nodes map[string]*model.Machine
	// Accepted counts calls by "action machine".
	Accepted map[string]int
	// drain is the result of the last eviction, for the drain drainOf.
	drain   *kube.Drain
	drainOf string
}

func NewScripted(controlPlanes, workers int) *Scripted {
	m := &Scripted{Now: time.Date(2026, 11, 29, 10, 0, 0, 0, time.UTC), Nodes: map[string]*model.Machine{}, Accepted: map[string]int{}}
	m.Cluster = model.NewScripted("prod", func() time.Time { return m.Now })
	m.KubernetesDown = "nobody asked for Kubernetes"
	for n := 1; n <= controlPlanes; n++ {
		m.AddMachine(fmt.Sprintf("cp-%d", n), fmt.Sprintf("10.0.0.%d", 10+n), schema.RoleControlPlane)
	}
	for n := 1; n <= workers; n++ {
		m.AddMachine(fmt.Sprintf("w-%d", n), fmt.Sprintf("10.0.%d.%d", (50+n)>>8, (50+n)&255), schema.RoleWorker)
	}
	return m
}

func (m *Scripted) AddMachine(name, ip string, role schema.Role) *model.Machine {
	m.Nodes[name] = m.Add(name, role, ip, UUIDAt(ip))
	return m.Nodes[name]
}

func (m *Scripted) Names() []string { return slices.Sorted(maps.Keys(m.Nodes)) }

func (m *Scripted) Advance(d time.Duration) {
	m.Now = m.Now.Add(d)
	m.Tick()
}

// UUIDAt is the UUID of the machine at an address.
func UUIDAt(ip string) string {
	bytes := netip.MustParseAddr(ip).As4()
	return fmt.Sprintf("4c4c4544-0000-4000-8000-00000000%02x%02x", bytes[2], bytes[3])
}

// Desired is a desired state that wants every node of the model, approved a minute apart.
func (m *Scripted) Desired(count int) core.Cluster {
	object := &schema.TalosCluster{Metadata: schema.ObjectMeta{Name: "prod"}, Source: schema.Source{Position: schema.Position{File: "clusters/prod/cluster.yaml"}}}
	object.Spec.ID = "1f3a9c0d2b4e6f78"
	object.Spec.ControlPlane.Count = count
	c := core.Cluster{Object: object, Commit: "c1"}
	at := time.Date(2026, 11, 29, 9, 0, 0, 0, time.UTC)
	for n, name := range m.Names() {
		node := m.Nodes[name]
		machine := &schema.TalosMachine{Metadata: schema.ObjectMeta{Name: name}}
		machine.Spec = schema.MachineSpec{ClusterRef: schema.ClusterRef{Name: "prod"}, Role: node.Role, Endpoint: node.IP, UUID: node.UUID,
			Approved: true, ApprovalDecision: &schema.ApprovalDecision{At: at.Add(time.Duration(n) * time.Minute)}}
		c.Machines = append(c.Machines, machine)
	}
	return c
}

// see observes every machine. wanted is the digest of the config in Git.
func (m *Scripted) see(wanted string) map[string]core.Seen {
	seen := map[string]core.Seen{}
	for name, node := range m.Nodes {
		o, v := node.Observe(), core.ConfigView{Wanted: wanted, Disk: "/dev/sda"}
		if o.Mode == talos.ModeConfigured {
			v = core.ConfigView{Wanted: wanted, Active: o.ActiveDigest, Persistent: o.PersistentDigest, Owner: "mark", BareSame: o.ActiveDigest == wanted}
			v.ActiveSettings = v.Active
			v.WantedSettings = wanted
			if !v.BareSame {
				v.Diff = "-" + v.Active + "\n+" + wanted
			}
		}
		seen[name] = core.Seen{Observation: o, Config: v}
	}
	return seen
}

// WithKubernetes gives every machine a Node with pods, two by default.
func (m *Scripted) WithKubernetes(pods string) {
	m.KubernetesDown = ""
	for _, node := range m.Machines {
		node.Register().Pods, _ = strconv.Atoi(cmp.Or(pods, "2"))
	}
}

func (m *Scripted) lookAtKubernetes(in *core.Input) *core.KubernetesView {
	m.Heartbeats()
	view := &core.KubernetesView{Problem: m.KubernetesDown, Nodes: map[string]kube.Node{}, Drain: m.drain, DrainOf: m.drainOf}
	if nodes, err := (model.Kubernetes{Client: m.Client()}).Nodes(context.Background()); err == nil {
		core.MatchNodes(view, in, nodes)
	}
	return view
}

func (m *Scripted) Client() model.Client {
	return model.Client{Cluster: m.Cluster, Accepted: func(call model.Call, effect func()) {
		target := call.Machine
		if call.Member != 0 {
			target = cmp.Or(target.Etcd.Machine(m.Cluster, call.Member), target)
		}
		m.Accepted[call.Action+" "+target.Name]++
		effect()
	}}
}

// Apply sends an action without the gate's checks. It returns the outcome and any error message.
func (m *Scripted) Apply(a core.Action) (clusterstate.Outcome, string) {
	var failed *talos.CallError
	switch err := m.send(context.Background(), a); {
	case errors.As(err, &failed):
		return clusterstate.OutcomeUnknown, failed.Message
	case err != nil:
		return clusterstate.OutcomeUnknown, err.Error()
	}
	return clusterstate.OutcomeOK, ""
}

func (m *Scripted) send(ctx context.Context, a core.Action) error {
	s := m.Client().Session(m.Nodes[core.Recipient(a)])
	api, node := model.Kubernetes{Client: m.Client()}, kube.Node{Name: a.Node, UID: a.NodeUID}
	switch a.Kind {
	case core.ActFirstConfig, core.ActTry, core.ActConfirm, core.ActStage:
		mode := map[core.ActionKind]talos.ApplyMode{core.ActTry: talos.ApplyTry, core.ActConfirm: talos.ApplyNoReboot, core.ActStage: talos.ApplyStaged}[a.Kind]
		return s.ApplyConfig(ctx, talos.ApplyRequest{Config: []byte(a.Digest), Mode: mode})
	case core.ActBootstrap:
		return s.Bootstrap(ctx)
	case core.ActRemoveMember:
		return s.RemoveMember(ctx, a.Member)
	case core.ActReset:
		return s.Reset(ctx, talos.ResetRequest{Partitions: []string{"EPHEMERAL"}, Reboot: true})
	case core.ActResetMachine:
		return s.Reset(ctx, talos.ResetRequest{Partitions: []string{"STATE", "EPHEMERAL"}, Reboot: !a.PowerOff})
	case core.ActWipeDisks:
		devices, err := reclaim.Resolve(*a.Reclaim, m.Nodes[a.Machine].Observe().Disks)
		if err != nil {
			return err
		}
		return s.WipeDevices(ctx, devices)
	case core.ActReboot:
		return s.Reboot(ctx, "")
	case core.ActShutdown:
		return s.Shutdown(ctx, false)
	case core.ActRestartService:
		return s.RestartService(ctx, a.Service)
	case core.ActDefragment:
		return s.Defragment(ctx)
	case core.ActForfeit:
		return s.ForfeitLeadership(ctx)
	case core.ActDisarm:
		return s.DisarmAlarms(ctx)
	case core.ActCordon:
		return api.Cordon(ctx, node, a.Holder)
	case core.ActUncordon:
		_, err := api.Uncordon(ctx, node, a.Holder)
		return err
	case core.ActEvict:
		drain, err := api.Evict(ctx, node, kube.EvictOptions{})
		if err == nil {
			m.drain, m.drainOf = &drain, a.Drain
		}
		return err
	case core.ActDeleteNode:
		return api.DeleteNode(ctx, a.Node, a.NodeUID)
	}
	panic("the model cannot send " + a.Kind)
}
