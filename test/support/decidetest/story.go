package decidetest

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"sort"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/readout"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/test/model"
	"ichor.maesh.dev/test/support/statetest"
)

// Story is a transcript being run.
type Story struct {
	T     *testing.T
	Drive *Drive
	Out   strings.Builder
	// Overlay changes what a look shows, by machine.
	Overlay map[string]func(*core.Seen)
	// kept is a state that is put back later.
	kept *clusterstate.State
}

func (s *Story) Do(line string) {
	words := strings.Fields(line)
	arguments, options := split(words[1:])
	switch words[0] {
	case "machines": // machines <control planes> <workers>: in maintenance mode, approved a minute apart
		controlPlanes, workers := number(s.T, arguments[0]), number(s.T, arguments[1])
		s.Drive = NewDrive(NewScripted(controlPlanes, workers), controlPlanes)
		s.Overlay = map[string]func(*core.Seen){}
		if options["schedulable"] == "no" {
			no := false
			s.Drive.Cluster.Object.Spec.ControlPlane.Schedulable = &no
		}
		if count := options["count"]; count != "" {
			s.Drive.Cluster.Object.Spec.ControlPlane.Count = number(s.T, count)
		}
	case "count":
		s.Drive.Cluster.Object.Spec.ControlPlane.Count = number(s.T, arguments[0])
	case "machine":
		s.machine(arguments[0], options)
	case "disks":
		s.disks(arguments[0], options)
	case "git":
		s.git(arguments, options)
	case "kubernetes": // kubernetes [problem] [pods=2]: every machine has a Node with pods
		s.Drive.Model.WithKubernetes(options["pods"])
		s.Drive.Model.KubernetesDown = strings.Join(arguments, " ")
	case "kubernetes-away": // kubernetes-away <problem>: it can't be asked any more
		s.Drive.Model.KubernetesDown = strings.Join(arguments, " ")
	case "gpus": // gpus [config...]: every Node has GPUs, unless it runs one of these configs
		s.Drive.Model.Plugins = true
		s.Drive.LosesGPUs = map[string]bool{}
		for _, config := range arguments {
			s.Drive.LosesGPUs[config] = true
		}
	case "kubernetes-back":
		s.Drive.Model.KubernetesDown = ""
	case "operation": // operation <name> <action> <machine>: signed and accepted
		s.Drive.Operation(s.T, arguments[0], arguments[1], arguments[2], options)
	case "resume":
		s.Drive.Resume(s.T, arguments[0])
	case "wait": // time passes and the machines do nothing
		s.Drive.Model.Now = s.Drive.Model.Now.Add(length(s.T, arguments[0]))
	case "tick": // time passes and the machines do what they do
		s.Drive.Model.Advance(length(s.T, arguments[0]))
	case "pass":
		s.pass()
	case "run": // passes until the cluster is Ready or nothing happens any more
		s.run(core.ActionKind(options["until"]))
	case "new-writer":
		s.Drive.Operations.forget()
		s.Drive.State = core.CloneState(s.Drive.State)
		s.Drive.State.Writer.Epoch++
		s.Drive.State.Writer.Since = core.Stamp(s.Drive.Model.Now)
		for _, op := range s.Drive.State.Operations {
			if s.Drive.Begun != nil { // a story without files has nothing to verify
				op.JudgedEpoch = s.Drive.State.Writer.Epoch
			}
		}
	case "lose-state":
		s.Drive.Operations.forget()
		s.Drive.State = &clusterstate.State{SchemaVersion: clusterstate.SchemaVersion, Writer: clusterstate.Writer{ID: "agent-2", Epoch: 1, Since: s.Drive.Model.Now}}
	case "outcome": // outcome refused <message>: what the call is answered with
		s.Drive.State = core.CloneState(s.Drive.State)
		s.Drive.State.LoneIntent().Outcome = clusterstate.Outcome(arguments[0])
		s.Drive.State.LoneIntent().Message = diag.New(strings.Join(arguments[1:], " "))
	case "forget-outcome": // the writer died before it wrote the outcome
		s.Drive.State = core.CloneState(s.Drive.State)
		s.Drive.State.LoneIntent().Outcome = ""
	case "show":
		s.show(arguments)
	default:
		if !s.DoOperation(words[0], arguments, options) {
			s.T.Fatalf("unknown command %q", line)
		}
	}
}

// machine changes a node, or what is seen of it.
func (s *Story) machine(name string, options map[string]string) {
	node := s.Drive.Model.Nodes[name]
	require.NotNil(s.T, node, name)
	for _, key := range slices.Sorted(maps.Keys(options)) {
		value := options[key]
		switch key {
		case "power":
			node.Powered = value != "off"
			if value == "cycle" {
				node.PowerCycle()
			}
		case "maintenance":
			node.Persistent = nil
			node.BootUp()
		case "data":
			if value == "lost" {
				s.Drive.Model.Etcds[0].Remove(node.Member)
			}
			if value == "none" || value == "lost" {
				node.WipeEtcd()
				node.Service = "Preparing"
			}
			if value == "damaged" {
				node.DataDamaged = true
				node.PowerCycle()
			}
			node.DataUnreadable = value == "unknown"
			if value == "present" {
				node.StartEtcd(0xd0)
			}
		case "forget-install":
			node.Enter(node.Stage, 0, nil)
		case "boot": // put back to a boot: what was asked for did not happen
			node.Boot = number(s.T, value)
		case "service":
			state, message, _ := strings.Cut(strings.ReplaceAll(value, "_", " "), ":")
			node.SetEtcdService(state, message)
		case "pull": // how long etcd's image takes
			node.ForgetImages()
			node.Delays[model.DelayServicePull] = length(s.T, value)
		case "kubelet": // the state that it shows, or "running"
			if delete(s.Overlay, name); value != "running" {
				s.over(name, func(seen *core.Seen) { seen.Services = []talos.Service{{ID: "kubelet", State: value}} })
			}
		case "loses-bootstrap":
			node.Inject(model.Fault{Method: "Bootstrap", Kind: model.DropEffect, Times: 1})
		case "uuid":
			node.UUID = value
		case "config":
			node.Persistent, node.Boot = &model.Config{Digest: value}, node.Boot-1
			node.BootUp()
		case "active":
			node.Active = &model.Config{Digest: value}
		case "persistent":
			node.Persistent = &model.Config{Digest: value}
		case "type":
			s.over(name, func(seen *core.Seen) { seen.MachineType = value })
		case "no-discovery":
			s.over(name, func(seen *core.Seen) { seen.Discovery = nil })
		case "address": // it has this address too
			s.over(name, func(seen *core.Seen) { seen.Addresses = append(seen.Addresses, value) })
		case "owner":
			s.over(name, func(seen *core.Seen) { seen.Config.Owner = value })
		case "disk":
			s.over(name, func(seen *core.Seen) { seen.Config.DiskProblem = strings.ReplaceAll(value, "_", " ") })
		case "reboot-because":
			s.over(name, func(seen *core.Seen) {
				seen.Config.NeedsReboot, seen.Config.Why = seen.Config.Active != seen.Config.Wanted, value
			})
		case "unread":
			s.over(name, func(seen *core.Seen) {
				if value == "yes" {
					seen.Config.Active, seen.Config.Persistent = "", ""
				}
			})
			if value == "no" {
				delete(s.Overlay, name)
			}
		case "upgrade":
			s.over(name, func(seen *core.Seen) { seen.Config.Upgrade = strings.ReplaceAll(value, "_", " ") })
		case "ready":
			s.over(name, func(seen *core.Seen) { seen.Ready = value == "yes" })
		case "no-cni":
			s.over(name, func(seen *core.Seen) { seen.Ready, seen.Unmet = false, []string{"nodeReady: no CNI"} })
		case "discovery":
			s.over(name, func(seen *core.Seen) {
				seen.Discovery = []talos.DiscoveredMember{{Name: value, Addresses: []string{"10.0.0.99"}, MachineType: "controlplane"}}
			})
		case "nameless":
			s.nameless(node)
		case "hostname":
			s.rename(node, value)
		case "unreachable":
			s.over(name, func(seen *core.Seen) { *seen = core.Seen{Observation: talos.Observation{Problem: "no route"}} })
		case "drops": // it answers OK and does nothing
			if node.ClearFaults(); value == "yes" {
				for _, method := range []string{model.AnySequence, "ServiceRestart", "EtcdDefragment", "EtcdForfeitLeadership", "EtcdAlarmDisarm"} {
					node.Inject(model.Fault{Method: method, Kind: model.DropEffect})
				}
			}
		case "pods": // how many have to go when it is drained
			node.Node.Pods = number(s.T, value)
		case "held": // why they don't go
			node.Node.Held = strings.ReplaceAll(value, "_", " ")
			if value == "no" {
				node.Node.Held = ""
			}
		case "leader":
			if value == "yes" {
				node.Etcd.Leader = node.Member
			} else if node.Etcd.Leader == node.Member {
				node.Etcd.Leader = 0
			}
		case "alarm":
			node.Etcd.Raise(node.Member, value)
		case "fill": // fill=2048/100: the size of every member's database, and the part in use, in MiB
			size, inUse, _ := strings.Cut(value, "/")
			node.Etcd.Fill(int64(number(s.T, size))<<20, int64(number(s.T, inUse))<<20)
		case "member": // someone else removes it
			node.Etcd.Remove(node.Member)
		case "cordoned":
			node.Node.Unschedulable, node.Node.CordonedBy = value != "no", ""
			if value != "yes" && value != "no" {
				node.Node.CordonedBy = value
			}
		case "service-of":
			node.ExtraServices[value] = s.Drive.Model.Now
		default:
			s.T.Fatalf("unknown option %s", key)
		}
	}
}

func (s *Story) over(name string, change func(*core.Seen)) {
	before := s.Overlay[name]
	s.Overlay[name] = func(seen *core.Seen) {
		if before != nil {
			before(seen)
		}
		change(seen)
	}
}

// nameless makes the node's member one that was added and never started.
func (s *Story) nameless(node *model.Machine) {
	e := s.Drive.Model.Etcds[0]
	e.Remove(node.Member)
	s.Drive.Model.NextID++
	e.Members = append(e.Members, talos.EtcdMember{ID: s.Drive.Model.NextID, PeerURLs: []string{node.PeerURL()}, Learner: true})
	node.WipeEtcd()
	node.BootUp()
}

// rename lets the node come back without data under another name, its former self still being a member.
func (s *Story) rename(node *model.Machine, name string) {
	node.WipeEtcd()
	node.BootUp()
	node.Hostname = name
}

// git changes what Git wants.
func (s *Story) git(arguments []string, options map[string]string) {
	d := s.Drive
	switch arguments[0] {
	case "config":
		d.Wanted, d.Cluster.Commit = arguments[1], arguments[1]
	case "delete":
		var left []*schema.TalosMachine
		for _, m := range d.Cluster.Machines {
			if m.Metadata.Name != arguments[1] {
				left = append(left, m)
			}
		}
		d.Cluster.Machines = left
	case "rename": // git rename cp-2 node-2: the same machine under another name
		d.Cluster.Machine(arguments[1]).Metadata.Name = arguments[2]
		node := d.Model.Nodes[arguments[1]]
		delete(d.Model.Nodes, arguments[1])
		node.Name, d.Model.Nodes[arguments[2]] = arguments[2], node
		core.SortMachines(d.Cluster.Machines)
	case "add": // git add cp-4 role=controlplane ip=10.0.0.14 at=2026-11-29T11:00:00Z
		role := schema.Role(options["role"])
		node := d.Model.AddMachine(arguments[1], options["ip"], role)
		m := &schema.TalosMachine{Metadata: schema.ObjectMeta{Name: node.Name}}
		m.Spec = schema.MachineSpec{ClusterRef: schema.ClusterRef{Name: "prod"}, Role: role, Endpoint: node.IP, UUID: node.UUID, Approved: true,
			ApprovalDecision: &schema.ApprovalDecision{At: moment(s.T, options["at"])}}
		d.Cluster.Machines = append(d.Cluster.Machines, m)
		core.SortMachines(d.Cluster.Machines)
	case "machine":
		s.gitMachine(d.Cluster.Machine(arguments[1]), options)
	case "backup":
		b := &schema.TalosEtcdBackup{Metadata: schema.ObjectMeta{Name: arguments[1]}}
		d.Cluster.Backups = append(d.Cluster.Backups, b)
		listing := &core.Listing{Snapshots: map[string][]string{}, Problem: map[string]string{}}
		if snapshot := options["snapshot"]; snapshot != "" {
			listing.Snapshots[arguments[1]] = []string{snapshot}
		}
		if problem := options["problem"]; problem != "" {
			listing.Problem[arguments[1]] = strings.ReplaceAll(problem, "_", " ")
		}
		d.Listing = listing
	case "unpause":
		d.Cluster.Object.Metadata.Annotations = nil
	case "pause":
		d.Cluster.Object.Metadata.Annotations = map[string]string{schema.AnnotationPaused: strings.Join(arguments[1:], " ")}
	case "reboots": // git reboots window schedule=0_2_*_*_SAT duration=4h
		d.Cluster.Object.Spec.Rollout.Reboots = schema.RebootPolicy(arguments[1])
		if schedule := options["schedule"]; schedule != "" {
			d.Cluster.Object.Spec.Rollout.Windows = []schema.Window{{Schedule: strings.ReplaceAll(schedule, "_", " "), Duration: schema.Duration(length(s.T, options["duration"]))}}
		}
	case "defragment": // git defragment 0_3_*_*_* [minUnused=1MiB], or git defragment off
		if d.Cluster.Object.Spec.Etcd = nil; arguments[1] != "off" {
			d.Cluster.Object.Spec.Etcd = &schema.EtcdSpec{Defragment: &schema.DefragmentSpec{Schedule: strings.ReplaceAll(arguments[1], "_", " "), MinUnused: options["minUnused"]}}
		}
	case "max-unavailable-workers":
		d.Cluster.Object.Spec.Rollout.MaxUnavailableWorkers = schema.IntOrPercent(arguments[1])
	default:
		s.T.Fatalf("unknown git command %v", arguments)
	}
}

func (s *Story) gitMachine(m *schema.TalosMachine, options map[string]string) {
	require.NotNil(s.T, m)
	for key, value := range options {
		switch key {
		case "approved":
			m.Spec.Approved = value == "yes"
		case "at":
			m.Spec.ApprovalDecision = &schema.ApprovalDecision{At: moment(s.T, value)}
		case "uuid":
			m.Spec.UUID = value
		case "endpoint":
			m.Spec.Endpoint = value
		case "fingerprint":
			m.Spec.Fingerprint = value
		case "resume":
			m.Metadata.Annotations = nil
		case "pause":
			m.Metadata.Annotations = map[string]string{schema.AnnotationPaused: value}
		default:
			s.T.Fatalf("unknown option %s", key)
		}
	}
}

func (s *Story) pass() {
	s.Drive.Overlay = s.Overlay
	action, err := s.Drive.Pass()
	switch {
	case err != nil:
		fmt.Fprintf(&s.Out, "refused: %v\n", err)
	case action == nil:
		fmt.Fprintf(&s.Out, "nothing is done\n")
	default:
		fmt.Fprintf(&s.Out, "%s\n", action)
	}
}

// run passes; with until it stops right after an action of that kind.
func (s *Story) run(until core.ActionKind) {
	s.Drive.Overlay = s.Overlay
	quiet, before := 0, ""
	for range 400 {
		action, err := s.Drive.Pass()
		switch {
		case err != nil:
			fmt.Fprintf(&s.Out, "refused: %v\n", err)
			return
		case action != nil:
			if line := action.String(); line != before || action.Kind != core.ActEvict { // a drain asks again and again
				fmt.Fprintf(&s.Out, "%s\n", line)
				before = line
			}
			quiet = 0
			if action.Kind == until {
				return
			}
		default:
			quiet++
		}
		if quiet > 30 || readout.Of(s.Drive.State.Ready).Status && quiet > 2 && !s.operating() {
			return
		}
		s.Drive.Model.Advance(2 * time.Second)
	}
}

// operating says whether an operation is being carried out.
func (s *Story) operating() bool {
	return slices.ContainsFunc(s.Drive.State.Operations, func(op *clusterstate.OperationState) bool { return op.Phase == clusterstate.OperationRunning })
}

// show prints the conditions, of all or of the named machines.
func (s *Story) show(names []string) {
	state := s.Drive.State
	if len(names) == 0 {
		fmt.Fprintf(&s.Out, "cluster %s: %s\n", readout.Of(state.Ready).Reason, statetest.Message(state.Ready))
		for name := range state.Machines {
			names = append(names, name)
		}
		sort.Strings(names)
	}
	for _, name := range names {
		if name == "cluster" {
			fmt.Fprintf(&s.Out, "cluster %s: %s\n", readout.Of(state.Ready).Reason, statetest.Message(state.Ready))
			continue
		}
		if machine, is := strings.CutPrefix(name, "conditions/"); is {
			fmt.Fprintf(&s.Out, "%s has %d conditions\n", machine, len(readout.All(state.Machines[machine].Conditions)))
			for _, c := range readout.All(state.Machines[machine].Conditions) {
				fmt.Fprintf(&s.Out, "  %s: %s\n", c.Type, statetest.Text(c.Message))
			}
			continue
		}
		if op := OperationNamed(state, name); op != nil {
			fmt.Fprintf(&s.Out, "%s %s (%s): %s\n", name, op.Phase, cmp.Or(op.Step, "no step"), display.Text(op.Message))
			continue
		}
		if k := s.node(name); k != "" {
			fmt.Fprintf(&s.Out, "%s\n", k)
			continue
		}
		if m := state.Machines[name]; m != nil {
			fmt.Fprintf(&s.Out, "%s %s: %s\n", name, readout.Of(m.Ready).Reason, statetest.Message(m.Ready))
		}
	}
}

// node says how the Node of a machine stands: show node/w-1.
func (s *Story) node(name string) string {
	machine, is := strings.CutPrefix(name, "node/")
	if !is {
		return ""
	}
	switch k := s.Drive.Model.Nodes[machine].Node; {
	case k == nil:
		return machine + " has no Node"
	case k.Unschedulable:
		return fmt.Sprintf("the Node of %s is cordoned by %s", machine, cmp.Or(k.CordonedBy, "somebody"))
	}
	return fmt.Sprintf("the Node of %s takes pods", machine)
}

func split(words []string) (arguments []string, options map[string]string) {
	options = map[string]string{}
	for _, word := range words {
		if key, value, is := strings.Cut(word, "="); is {
			options[key] = value
		} else {
			arguments = append(arguments, word)
		}
	}
	return arguments, options
}

func number(t *testing.T, text string) int {
	n, err := strconv.Atoi(text)
	require.NoError(t, err)
	return n
}

func length(t *testing.T, text string) time.Duration {
	d, err := time.ParseDuration(text)
	require.NoError(t, err)
	return d
}

func moment(t *testing.T, text string) time.Time {
	at, err := time.Parse(time.RFC3339, text)
	require.NoError(t, err)
	return at
}
