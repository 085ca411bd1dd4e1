package diagnose

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"reflect"
	"slices"
	"strings"
	"time"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/internal/network/nodeproxy"
	"ichor.maesh.dev/internal/secret/scrub"
	"ichor.maesh.dev/kube"
	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/reconcile/compare"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/health"
	"ichor.maesh.dev/talos/render"
)

// Description is the state of a machine. Its JSON form is the output of 'ichor node describe'.
type Description struct {
	Name         string      `json:"name"`
	Cluster      string      `json:"cluster"`
	Address      string      `json:"address"`
	Mode         string      `json:"mode"`
	Stage        string      `json:"stage"`
	TalosVersion string      `json:"talosVersion"`
	Hostname     string      `json:"hostname"`
	UUID         string      `json:"uuid"`
	Problems     []Problem   `json:"problems,omitempty"`
	Services     []Service   `json:"services,omitempty"`
	StaticPods   []StaticPod `json:"staticPods,omitempty"`
	Etcd         *Etcd       `json:"etcd,omitempty"`
	Conditions   []Condition `json:"nodeConditions,omitempty"`
	Cordoned     bool        `json:"cordoned,omitempty"`
	Disks        []Disk      `json:"disks,omitempty"`
	Volumes      []Volume    `json:"volumes,omitempty"`
	Interfaces   []Interface `json:"interfaces,omitempty"`
	Extensions   []Extension `json:"extensions,omitempty"`
	// Unavailable explains the parts that could not be read.
	Unavailable []string `json:"unavailable,omitempty"`
}

// Problem is a component that is not ready, with the command that shows its log.
type Problem struct {
	Component string `json:"component"`
	Message   string `json:"message"`
	Command   string `json:"command"`
	// Log is the name of that log.
	Log string `json:"-"`
}

// Service is a Talos service. Health is healthy, unhealthy or unknown.
type Service struct {
	Name    string    `json:"name"`
	State   string    `json:"state"`
	Health  string    `json:"health"`
	Changed time.Time `json:"changed,omitzero"`
	Message string    `json:"message"`
}

// StaticPod is a control plane component.
type StaticPod struct {
	Name     string `json:"name"`
	State    string `json:"state"`
	Ready    bool   `json:"ready"`
	Restarts int    `json:"restarts"`
	Image    string `json:"image,omitempty"`
}

// Etcd is etcd as the machine's own member reports it. IDs are hexadecimal.
type Etcd struct {
	ID          string   `json:"id"`
	Leader      string   `json:"leader,omitempty"`
	DBSize      int64    `json:"dbSize"`
	DBSizeInUse int64    `json:"dbSizeInUse"`
	Errors      []string `json:"errors,omitempty"`
	Members     []Member `json:"members,omitempty"`
}

// Member is an entry of etcd's member list.
type Member struct {
	ID       string   `json:"id"`
	Name     string   `json:"name"`
	PeerURLs []string `json:"peerURLs"`
	Learner  bool     `json:"learner,omitempty"`
}

// Condition is a condition of the machine's Kubernetes Node.
type Condition struct {
	Type    string `json:"type"`
	Status  string `json:"status"`
	Reason  string `json:"reason,omitempty"`
	Message string `json:"message,omitempty"`
}

// Disk is a block device.
type Disk struct {
	Path     string   `json:"path"`
	Size     uint64   `json:"size"`
	Model    string   `json:"model,omitempty"`
	Serial   string   `json:"serial,omitempty"`
	WWID     string   `json:"wwid,omitempty"`
	Contents []string `json:"contents,omitempty"`
}

// Volume is a system or user volume.
type Volume struct {
	ID       string `json:"id"`
	Type     string `json:"type"`
	Phase    string `json:"phase"`
	Location string `json:"location,omitempty"`
	Message  string `json:"message,omitempty"`
	Size     uint64 `json:"size,omitempty"`
}

// Interface is a network interface.
type Interface struct {
	Name      string   `json:"name"`
	State     string   `json:"state"`
	Addresses []string `json:"addresses,omitempty"`
}

// Extension is a system extension.
type Extension struct {
	Name    string `json:"name"`
	Version string `json:"version"`
}

// kubernetesTimeout bounds the one optional read of the Kubernetes API.
const kubernetesTimeout = 5 * time.Second

// Describe reads the machine's state. It fails only if the machine does not respond.
func (n *Node) Describe(ctx context.Context) (*Description, error) {
	ctx = nodeproxy.Select(ctx, n.cluster.object.Metadata.Name)
	return n.describe(ctx, n.observe(ctx))
}

func (n *Node) describe(ctx context.Context, seen talos.Observation) (*Description, error) {
	if seen.Mode == talos.ModeUnknown {
		return nil, errors.New(n.cluster.Scrubber.Text(seen.Problem))
	}
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	d := &Description{Name: n.target.Name, Cluster: n.cluster.object.Metadata.Name, Address: n.target.Address(), Mode: string(seen.Mode),
		Stage: seen.Stage, TalosVersion: seen.TalosVersion, Hostname: seen.Hostname, UUID: seen.UUID, Cordoned: seen.Unschedulable == fact.Yes}
	if seen.Problem != "" {
		d.Unavailable = []string{seen.Problem}
	}
	if seen.Mode == talos.ModeMaintenance {
		var err error
		if seen.Services, err = n.session.Services(ctx); n.notInMaintenance(err) {
			err = errors.New("services: Talos lists them in maintenance mode only from v1.13 on")
		}
		d.note(err)
	} else {
		n.addProblems(d, seen)
		d.addEtcd(seen.Etcd)
		n.addConditions(ctx, d, seen)
	}
	d.addComponents(seen)
	n.addInventory(ctx, d)
	redactStrings(n.cluster.Scrubber, reflect.ValueOf(d))
	return d, nil
}

func (d *Description) note(err error) {
	if err != nil {
		d.Unavailable = append(d.Unavailable, strings.Split(err.Error(), "\n")...)
	}
}

func (n *Node) problem(component, message, log string) Problem {
	return Problem{component, message, strings.Trim(n.command("logs", log), "'"), log}
}

func (n *Node) addProblems(d *Description, seen talos.Observation) {
	add := func(p health.Problem) {
		d.Problems = append(d.Problems, n.problem(p.Component, p.Message, health.LogOf(seen, p).Name))
	}
	for _, p := range health.Check(seen) {
		add(p)
	}
	for _, v := range seen.Volumes {
		if !v.Ready {
			add(health.Problem{Component: "volume/" + v.ID, Message: fmt.Sprintf("volume %s is not ready (%s)", v.ID, cmp.Or(v.Message, v.Phase, "missing"))})
		}
	}
}

func (d *Description) addComponents(seen talos.Observation) {
	healthOf := map[fact.Fact]string{fact.Yes: "healthy", fact.No: "unhealthy", fact.Unknown: "unknown"}
	for _, s := range seen.Services {
		d.Services = append(d.Services, Service{s.ID, s.State, healthOf[s.Healthy], s.Changed, s.Message})
	}
	for _, p := range seen.StaticPods {
		state := "Running"
		if p.Started.IsZero() {
			state = "NotStarted"
		}
		d.StaticPods = append(d.StaticPods, StaticPod{p.Name, cmp.Or(p.Waiting, state), p.Ready, p.Restarts, p.Image})
	}
}

func (d *Description) addEtcd(e talos.EtcdObservation) {
	if e.MembersProblem != "" {
		d.Unavailable = append(d.Unavailable, "etcd members: "+e.MembersProblem)
	}
	if e.MemberID == 0 {
		return
	}
	hex := func(id uint64) string { return fmt.Sprintf("%x", id) }
	d.Etcd = &Etcd{ID: hex(e.MemberID), DBSize: e.DBSize, DBSizeInUse: e.DBSizeInUse, Errors: e.Errors}
	if e.Leader != 0 {
		d.Etcd.Leader = hex(e.Leader)
	}
	for _, m := range e.Members {
		d.Etcd.Members = append(d.Etcd.Members, Member{hex(m.ID), m.Name, m.PeerURLs, m.Learner})
	}
}

// addConditions falls back to Talos's copy of the Ready condition, which has no message and keeps
// its last value while the API is down.
func (n *Node) addConditions(ctx context.Context, d *Description, seen talos.Observation) {
	ctx, cancel := context.WithTimeout(ctx, kubernetesTimeout)
	defer cancel()
	api, err := n.cluster.kubernetes(ctx)
	if err == nil {
		short, _, _ := strings.Cut(strings.ToLower(seen.Hostname), ".")
		conditions, failed := api.NodeConditions(ctx, cmp.Or(render.NodeName(seen.Active), short))
		for _, c := range conditions {
			d.Conditions = append(d.Conditions, Condition{string(c.Type), string(c.Status), c.Reason, c.Message})
		}
		err = failed
	}
	if err == nil {
		n.addStaleReady(d)
		return
	}
	d.note(fmt.Errorf("Node conditions: %w", err)) //nolint:staticcheck // Node is a Kubernetes kind.
	if status := map[fact.Fact]string{fact.Yes: "True", fact.No: "False"}[seen.NodeReady]; status != "" {
		d.Conditions = []Condition{{Type: "Ready", Status: status, Message: "as Talos last saw it; may be out of date"}}
	}
}

// addStaleReady reports a Node that is not Ready although Talos, having lost the API, shows it so.
func (n *Node) addStaleReady(d *Description) {
	if slices.ContainsFunc(d.Problems, func(p Problem) bool { return p.Component == health.Node }) {
		return
	}
	for _, c := range d.Conditions {
		if c.Type == "Ready" && c.Status != "True" {
			d.Problems = append(d.Problems, n.problem(health.Node, "its Kubernetes Node is not Ready", health.Kubelet))
		}
	}
}

func (c *Cluster) kubernetes(ctx context.Context) (*kube.Client, error) {
	var servers []string
	for _, m := range c.fleet.MachinesOf(c.object.Metadata.Name) {
		if m.Spec.Role == schema.RoleControlPlane && m.Spec.Approved {
			servers = append(servers, net.JoinHostPort(m.Spec.Host(), "6443"))
		}
	}
	endpoint := compare.New(c.fleet, c.object, c.bundle, c.identities, "").Endpoint()
	api, err := reconcile.OpenKubernetes(time.Now)(c.bundle, append(servers, endpoint))
	nodeproxy.Bind(ctx, api)
	client, _ := api.(*kube.Client)
	return client, err
}

func (n *Node) addInventory(ctx context.Context, d *Description) {
	inventory, err := n.session.Inventory(ctx)
	d.note(err)
	for _, disk := range inventory.Disks {
		d.Disks = append(d.Disks, Disk{disk.Path, disk.Size, disk.Model, disk.Serial, disk.WWID, disk.Contents})
	}
	for _, v := range inventory.Volumes {
		d.Volumes = append(d.Volumes, Volume(v))
	}
	for _, e := range inventory.Extensions {
		d.Extensions = append(d.Extensions, Extension(e))
	}
	interfaces, err := n.session.Interfaces(ctx)
	d.note(err)
	for _, i := range interfaces {
		d.Interfaces = append(d.Interfaces, Interface{i.Name, i.State, i.Addresses})
	}
}

// redactStrings cleans every string of a value, so that a new field cannot be forgotten.
func redactStrings(scrubber *scrub.Scrubber, v reflect.Value) {
	switch v.Kind() {
	case reflect.String:
		if v.CanSet() {
			v.SetString(scrubber.Text(v.String()))
		}
	case reflect.Pointer:
		redactStrings(scrubber, v.Elem())
	case reflect.Slice:
		for n := range v.Len() {
			redactStrings(scrubber, v.Index(n))
		}
	case reflect.Struct:
		for n := range v.NumField() {
			if v.Type().Field(n).IsExported() {
				redactStrings(scrubber, v.Field(n))
			}
		}
	}
}
