package reconcile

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

	"ichor.maesh.dev/internal/testing/model"
	"ichor.maesh.dev/kube"
	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/reconcile/internal/reclaim"
	"ichor.maesh.dev/recovery"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/talos"
)

// scripted connects pure decisions to the model. The test advances its clock.
type scripted struct {
	*model.Cluster
	now time.Time
	// nodes has the machines by their names in Git.
	nodes map[string]*model.Machine
	// accepted counts calls by "action machine".
	accepted map[string]int
	// drain is the result of the last eviction, for the drain drainOf.
	drain   *kube.Drain
	drainOf string
}

func newModel(controlPlanes, workers int) *scripted {
	m := &scripted{now: time.Date(2026, 11, 29, 10, 0, 0, 0, time.UTC), nodes: map[string]*model.Machine{}, accepted: map[string]int{}}
	m.Cluster = model.NewScripted("prod", func() time.Time { return m.now })
	m.KubernetesDown = "nobody asked for Kubernetes"
	for n := 1; n <= controlPlanes; n++ {
		m.add(fmt.Sprintf("cp-%d", n), fmt.Sprintf("10.0.0.%d", 10+n), schema.RoleControlPlane)
	}
	for n := 1; n <= workers; n++ {
		m.add(fmt.Sprintf("w-%d", n), fmt.Sprintf("10.0.%d.%d", (50+n)>>8, (50+n)&255), schema.RoleWorker)
	}
	return m
}

func (m *scripted) add(name, ip string, role schema.Role) *model.Machine {
	m.nodes[name] = m.Add(name, role, ip, uuidAt(ip))
	return m.nodes[name]
}

func (m *scripted) names() []string { return slices.Sorted(maps.Keys(m.nodes)) }

func (m *scripted) tick(d time.Duration) {
	m.now = m.now.Add(d)
	m.Tick()
}

// uuidAt is the UUID of the machine at an address.
func uuidAt(ip string) string {
	bytes := netip.MustParseAddr(ip).As4()
	return fmt.Sprintf("4c4c4544-0000-4000-8000-00000000%02x%02x", bytes[2], bytes[3])
}

// cluster is a desired state that wants every node of the model, approved a minute apart.
func (m *scripted) cluster(count int) Cluster {
	object := &schema.TalosCluster{Metadata: schema.ObjectMeta{Name: "prod"}, Source: schema.Source{Position: schema.Position{File: "clusters/prod/cluster.yaml"}}}
	object.Spec.ID = "1f3a9c0d2b4e6f78"
	object.Spec.ControlPlane.Count = count
	c := Cluster{Object: object, Commit: "c1"}
	at := time.Date(2026, 11, 29, 9, 0, 0, 0, time.UTC)
	for n, name := range m.names() {
		node := m.nodes[name]
		machine := &schema.TalosMachine{Metadata: schema.ObjectMeta{Name: name}}
		machine.Spec = schema.MachineSpec{ClusterRef: schema.ClusterRef{Name: "prod"}, Role: node.Role, Endpoint: node.IP, UUID: node.UUID,
			Approved: true, ApprovalDecision: &schema.ApprovalDecision{At: at.Add(time.Duration(n) * time.Minute)}}
		c.Machines = append(c.Machines, machine)
	}
	return c
}

// see observes every machine. wanted is the digest of the config in Git.
func (m *scripted) see(wanted string) map[string]Seen {
	seen := map[string]Seen{}
	for name, node := range m.nodes {
		o, v := node.Observe(), ConfigView{Wanted: wanted, Disk: "/dev/sda"}
		if o.Mode == talos.ModeConfigured {
			v = ConfigView{Wanted: wanted, Active: o.ActiveDigest, Persistent: o.PersistentDigest, Owner: "mark", BareSame: o.ActiveDigest == wanted}
			if !v.BareSame {
				v.Diff = "-" + v.Active + "\n+" + wanted
			}
		}
		seen[name] = Seen{Observation: o, Config: v}
	}
	return seen
}

// withKubernetes gives every machine a Node with pods, two by default.
func (m *scripted) withKubernetes(pods string) {
	m.KubernetesDown = ""
	for _, node := range m.Machines {
		node.Register().Pods, _ = strconv.Atoi(cmp.Or(pods, "2"))
	}
}

func (m *scripted) lookAtKubernetes(in *core.Input) *KubernetesView {
	m.Heartbeats()
	view := &KubernetesView{Problem: m.KubernetesDown, Nodes: map[string]kube.Node{}, Drain: m.drain, DrainOf: m.drainOf}
	if nodes, err := (model.Kubernetes{Client: m.client()}).Nodes(context.Background()); err == nil {
		core.MatchNodes(view, in, nodes)
	}
	return view
}

func (m *scripted) client() model.Client {
	return model.Client{Cluster: m.Cluster, Accepted: func(call model.Call, effect func()) {
		target := call.Machine
		if call.Member != 0 {
			target = cmp.Or(target.Etcd.Machine(m.Cluster, call.Member), target)
		}
		m.accepted[call.Action+" "+target.Name]++
		effect()
	}}
}

// apply sends an action without the gate's checks. It returns the outcome and any error message.
func (m *scripted) apply(a Action) (statefile.Outcome, string) {
	var failed *talos.CallError
	switch err := m.send(context.Background(), a); {
	case errors.As(err, &failed):
		return statefile.OutcomeUnknown, failed.Message
	case err != nil:
		return statefile.OutcomeUnknown, err.Error()
	}
	return statefile.OutcomeOK, ""
}

func (m *scripted) send(ctx context.Context, a Action) error {
	s := m.client().Session(m.nodes[core.Recipient(a)])
	api, node := model.Kubernetes{Client: m.client()}, kube.Node{Name: a.Node, UID: a.NodeUID}
	switch a.Kind {
	case ActFirstConfig, ActTry, ActConfirm, ActStage:
		mode := map[ActionKind]talos.ApplyMode{ActTry: talos.ApplyTry, ActConfirm: talos.ApplyNoReboot, ActStage: talos.ApplyStaged}[a.Kind]
		return s.ApplyConfig(ctx, talos.ApplyRequest{Config: []byte(a.Digest), Mode: mode})
	case ActBootstrap:
		return s.Bootstrap(ctx)
	case ActRemoveMember:
		return s.RemoveMember(ctx, a.Member)
	case ActReset:
		return s.Reset(ctx, talos.ResetRequest{Partitions: []string{"EPHEMERAL"}, Reboot: true})
	case ActResetMachine:
		return s.Reset(ctx, talos.ResetRequest{Partitions: []string{"STATE", "EPHEMERAL"}, Reboot: !a.PowerOff})
	case core.ActWipeDisks:
		devices, err := reclaim.Resolve(*a.Reclaim, m.nodes[a.Machine].Observe().Disks)
		if err != nil {
			return err
		}
		return s.WipeDevices(ctx, devices)
	case ActReboot:
		return s.Reboot(ctx, "")
	case ActShutdown:
		return s.Shutdown(ctx, false)
	case ActRestartService:
		return s.RestartService(ctx, a.Service)
	case ActDefragment:
		return s.Defragment(ctx)
	case ActForfeit:
		return s.ForfeitLeadership(ctx)
	case core.ActDisarm:
		return s.DisarmAlarms(ctx)
	case ActCordon:
		return api.Cordon(ctx, node, a.Owner)
	case ActUncordon:
		_, err := api.Uncordon(ctx, node, a.Owner)
		return err
	case ActEvict:
		drain, err := api.Evict(ctx, node, kube.EvictOptions{})
		if err == nil {
			m.drain, m.drainOf = &drain, a.Drain
		}
		return err
	case ActDeleteNode:
		return api.DeleteNode(ctx, a.Node, a.NodeUID)
	}
	panic("the model cannot send " + a.Kind)
}

// modelNodes implements Nodes on the model.
type modelNodes struct{ model.Nodes[Session] }

func nodesOn(c model.Client) Nodes { return modelNodes{model.Nodes[Session]{Client: c}} }

func (n modelNodes) Recovery() recovery.Nodes { return model.Nodes[recovery.Session]{Client: n.Client} }
