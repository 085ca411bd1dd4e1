package forecast

import (
	"cmp"
	"fmt"
	"maps"
	"net"
	"slices"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/kube"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/reconcile/engine/virtualip"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/machineconfig/installation/imagename"
	"ichor.maesh.dev/talos/render"
)

// clusterModel holds the observed machines and applies the intended effect of each call. Machines
// that were unreachable or had the wrong identity do not change.
type clusterModel struct {
	in   *core.Input
	seen map[string]core.Seen
	// members is the etcd member list, and left the last member ID assigned.
	members []talos.EtcdMember
	left    uint64
	boots   int
	// cordons holds cordon owners by machine. drained has the results of drains, which finish instantly.
	cordons map[string]string
	drained map[string]*kube.Drain
	// etcds are the machines that may have an etcd.
	etcds []string
	// metadata are the labels and taints that Ichor has set on each Node.
	metadata map[string][]string
	// kubeProxy is assumed to exist and to be replaced.
	kubeProxy core.KubeProxyView
}

// cordonOfOthers is the owner of cordons that are not recorded in the state.
const cordonOfOthers = "somebody else"

func newClusterModel(in *core.Input) *clusterModel {
	w := &clusterModel{in: in, seen: maps.Clone(in.Seen), members: slices.Clone(core.ViewEtcd(in).Members), left: 1, cordons: map[string]string{},
		drained: map[string]*kube.Drain{}}
	if w.seen == nil {
		w.seen = map[string]core.Seen{}
	}
	for name, s := range w.seen {
		if s.Unschedulable == fact.Yes {
			w.cordons[name] = cmp.Or(s.CordonedBy, cordonOfOthers)
		}
	}
	w.assumeRebootsFinish()
	w.kubeProxy.UID = "forecast"
	if removal := in.State.KubeProxy; removal != nil && removal.UID != "" {
		w.kubeProxy.UID = "" // The deletion was sent.
	}
	w.metadata = map[string][]string{}
	for name, memory := range in.State.Machines {
		if memory.Node != nil && memory.Node.InSync {
			w.metadata[name] = memory.Node.Owned
		}
	}
	w.etcds = core.ControlPlaneNames(in)
	for name, s := range w.seen {
		if s.Etcd.MemberID != 0 && !slices.Contains(w.etcds, name) {
			w.etcds = append(w.etcds, name)
		}
	}
	stands := func(name string, e *clusterstate.Evacuation) {
		if e != nil && e.Cordoned && !e.Lifted && w.cordons[name] != "" {
			w.cordons[name] = e.Owner
		}
	}
	for _, op := range in.State.Operations {
		stands(op.Target, op.Evacuation)
	}
	for n := range in.State.Cordons {
		stands(in.State.Cordons[n].Machine, &in.State.Cordons[n].Evacuation)
	}
	for _, m := range in.Cluster.Machines {
		stands(m.Metadata.Name, core.DrainOf(in.State.FlightOf(m.Metadata.Name)))
	}
	return w
}

// observe returns the current observations. Later calls do not modify them.
func (w *clusterModel) observe() map[string]core.Seen { return maps.Clone(w.seen) }

// kubernetes returns a view in which every configured machine has a Node and no drain is blocked.
func (w *clusterModel) kubernetes() *core.KubernetesView {
	view := &core.KubernetesView{Nodes: map[string]kube.Node{}, Drains: w.drained, KubeProxy: new(w.kubeProxy)}
	for name, s := range w.seen {
		if s.Mode != talos.ModeConfigured {
			continue
		}
		node := kube.Node{Name: cmp.Or(s.Hostname, name), UID: "forecast-" + name, SystemUUID: s.UUID, BootID: s.BootID, CordonedBy: w.cordons[name]}
		node.Unschedulable, node.Metadata = node.CordonedBy != "", w.metadata[name]
		node.KubeletVersion = imagename.ReleaseOf(s.Config.Images.Kubelet)
		if m := w.in.Cluster.Machine(name); m != nil {
			node.Taints = steps.DeclaredNode(w.in.Cluster, m).Taints
		}
		if core.RunsReady(s) {
			node.Ready = fact.Yes
		}
		view.Nodes[name] = node
	}
	return view
}

// apply applies a call's effect.
func (w *clusterModel) apply(a core.Action) {
	switch a.Kind {
	case core.ActCordon:
		w.cordons[a.Machine] = a.Holder
		w.schedulable(a.Machine)
		return
	case core.ActUncordon:
		delete(w.cordons, a.Machine)
		w.schedulable(a.Machine)
		return
	case core.ActUpdateNode:
		w.metadata[a.Machine] = a.Set
		return
	case core.ActDeleteKubeProxy:
		w.kubeProxy.UID = ""
		return
	case core.ActEvict:
		w.drained[a.Drain] = &kube.Drain{}
		return
	case core.ActRestartService:
		w.moveVIP(a.Machine, a.VirtualIP)
		return
	}
	s := w.seen[a.Machine]
	if a.Image != "" {
		w.applyUpgrade(&s, a)
		w.seen[a.Machine] = s
		return
	}
	c := &s.Config
	switch a.Kind {
	case core.ActFirstConfig:
		w.configure(&s, a)
	case core.ActTry:
		s.FoundAt = "" // Assume that the config brings the declared address.
		c.Active, c.Owner, s.StaticPods = a.Digest, w.in.Mark, nil
		arrive(c)
	case core.ActConfirm:
		c.Active, c.Persistent = a.Digest, a.Digest
		arrive(c)
	case core.ActStage:
		c.Persistent = a.Digest
	case core.ActBootstrap:
		member := w.member(a.Machine, s, false)
		w.members = []talos.EtcdMember{member}
		s.Etcd = running(member)
	case core.ActRemoveMember:
		w.members = slices.DeleteFunc(slices.Clone(w.members), func(m talos.EtcdMember) bool { return m.ID == a.Member })
	case core.ActReset:
		s.Etcd = talos.EtcdObservation{Data: fact.No}
		w.boot(&s)
	case core.ActReboot:
		s.FoundAt = ""
		w.boot(&s)
	}
	followPrevious(&s)
	w.seen[a.Machine] = s
	w.spread()
}

// moveVIP gives a virtual IP to the first other candidate.
func (w *clusterModel) moveVIP(from, vip string) {
	for _, name := range w.etcds {
		if to := w.seen[name]; name != from && virtualip.MayHold(to, vip) {
			holder := w.seen[from]
			holder.Addresses = slices.DeleteFunc(slices.Clone(holder.Addresses), func(a string) bool { return a == vip })
			to.Addresses = append(slices.Clone(to.Addresses), vip)
			w.seen[from], w.seen[name] = holder, to
			return
		}
	}
}

// schedulable updates a machine's observation to match its cordon.
func (w *clusterModel) schedulable(name string) {
	s := w.seen[name]
	s.Unschedulable, s.CordonedBy = fact.No, ""
	if w.cordons[name] != "" {
		s.Unschedulable = fact.Yes
	}
	w.seen[name] = s
}

// configure models the install and first boot.
func (w *clusterModel) configure(s *core.Seen, a core.Action) {
	m := w.in.Cluster.Machine(a.Machine)
	keepsData := core.LostOnlyConfig(w.in.State, a.Machine, *s)
	s.FoundAt = ""
	s.Mode, s.Fingerprint, s.Discovery, s.MachineType = talos.ModeConfigured, "", []talos.DiscoveredMember{}, string(m.Spec.Role)
	s.Hostname = cmp.Or(m.Spec.Hostname, s.Hostname, a.Machine)
	if !slices.Contains(s.Addresses, m.Spec.Host()) {
		s.Addresses = append(slices.Clone(s.Addresses), m.Spec.Host())
	}
	s.TalosVersion = cmp.Or(s.Config.Installer.Version, s.TalosVersion, w.in.Cluster.Object.Spec.Target(m.Spec).Version)
	s.Installation = render.Installation{Known: true, Schematic: s.Config.Installer.Schematic}
	s.EphemeralMounted = fact.Yes
	s.Config.Persistent, s.Config.Owner = a.Digest, w.in.Mark
	if core.IsControlPlane(m) {
		s.Etcd = talos.EtcdObservation{Data: fact.No}
	}
	if id, isMember := core.MemberKey(w.in.Record(a.Machine).MemberID); keepsData && isMember {
		w.listRecordedMembers()
		s.Etcd = running(talos.EtcdMember{ID: id})
	}
	w.boot(s)
}

// listRecordedMembers supplies the member list, which is unknown while etcd is down.
func (w *clusterModel) listRecordedMembers() {
	if len(w.members) > 0 {
		return
	}
	for _, m := range w.in.Cluster.Machines {
		name := m.Metadata.Name
		if id, isMember := core.MemberKey(w.in.Record(name).MemberID); isMember {
			member := w.member(name, w.seen[name], false)
			member.ID = id
			w.members = append(w.members, member)
		}
	}
}

// boot restarts a machine with its persistent config.
func (w *clusterModel) boot(s *core.Seen) {
	for was := s.BootID; s.BootID == was; { // The ID may come from an earlier forecast.
		w.boots++
		s.BootID = fmt.Sprintf("forecast-%d", w.boots)
	}
	s.Stage, s.Ready, s.Unmet = "booting", false, nil
	s.Services, s.StaticPods = nil, nil
	s.BootEntries = talos.BootEntries{}
	if c := &s.Config; c.Persistent != "" {
		c.Active = c.Persistent
		arrive(c)
	}
	if s.MachineType != "worker" && s.Etcd.Data == fact.No {
		s.Etcd.Service, s.Etcd.ServiceHealthy = "Preparing", fact.No
	}
}

// followPrevious updates the comparison with the target of a rollback after a call.
func followPrevious(s *core.Seen) {
	if s.Previous == nil {
		return
	}
	previous := *s.Previous
	previous.Active = s.Config.Active
	previous.Persistent = s.Config.Persistent
	arrive(&previous)
	s.Previous = &previous
}

// arrive clears the differences if the active config is the desired one.
func arrive(c *core.ConfigView) {
	if c.Active != c.Wanted {
		return
	}
	c.Diff, c.BareSame, c.NeedsReboot, c.Why = "", true, false, ""
	c.Keys.Active, c.Keys.Change, c.Forecast = c.Keys.Wanted, false, true
	c.ActiveSettings = c.WantedSettings
	c.Registries = ""
	c.RestartsEtcd = false
	if c.Unsafe == c.Networks.Refusal {
		c.Unsafe = ""
	}
	c.Networks = core.NetworkChange{}
	if c.Firewall.OpensEtcd {
		c.Firewall.ClosesEtcd = false
	}
	c.OldEndpoint = ""
	c.NodeGains = ""
	c.NodeLoses = ""
}

// live advances boots, etcd joins and promotions. It reports whether anything changed.
func (w *clusterModel) live(f *Forecast) bool {
	changed := w.promote()
	for _, name := range w.booting() {
		if _, ok := w.in.Observed(name); !ok {
			continue
		}
		s := w.seen[name]
		if m := w.in.Cluster.Machine(name); m != nil && core.IsControlPlane(m) {
			if s.Etcd.Data == fact.No && s.Etcd.Service == "Preparing" && w.mayJoin() {
				member := w.member(name, s, true)
				w.members = append(slices.Clone(w.members), member)
				s.Etcd = running(member)
				w.seen[name] = s
				w.spread()
				f.Steps = append(f.Steps, Step{Machine: name, Event: EventJoin})
				changed = true
				continue
			}
			if s.Etcd.Data != fact.Yes || s.Etcd.Learner || s.Etcd.ServiceHealthy != fact.Yes {
				continue
			}
		}
		s.Stage, s.Ready, s.NodeReady = "running", true, fact.Yes
		s.Services, s.StaticPods = nil, nil
		w.seen[name] = s
		w.schedulable(name)
		changed = true
	}
	return changed
}

// booting returns the sorted names of the configured machines that are booting.
func (w *clusterModel) booting() []string {
	var names []string
	for name := range w.seen {
		if w.seen[name].Stage == "booting" && w.seen[name].Mode == talos.ModeConfigured {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// promote promotes all learners to voters.
func (w *clusterModel) promote() bool {
	changed := false
	for _, name := range w.etcds {
		s := w.seen[name]
		if s.Mode != talos.ModeConfigured || !s.Etcd.Learner {
			continue
		}
		w.members = slices.Clone(w.members)
		for n := range w.members {
			if w.members[n].ID == s.Etcd.MemberID {
				w.members[n].Learner = false
				s.Etcd.Learner, s.Etcd.ServiceHealthy = false, fact.Yes
				w.seen[name] = s
				changed = true
			}
		}
	}
	if changed {
		w.spread()
	}
	return changed
}

// mayJoin reports whether etcd accepts a learner. It allows one at a time.
func (w *clusterModel) mayJoin() bool {
	return len(w.members) > 0 && !slices.ContainsFunc(w.members, func(m talos.EtcdMember) bool { return m.Learner })
}

func (w *clusterModel) member(name string, s core.Seen, learner bool) talos.EtcdMember {
	for {
		if w.left++; !slices.ContainsFunc(w.members, func(m talos.EtcdMember) bool { return m.ID == w.left }) {
			break
		}
	}
	peer := "https://" + net.JoinHostPort(w.in.Cluster.Machine(name).Spec.Host(), "2380")
	return talos.EtcdMember{ID: w.left, Name: cmp.Or(s.Hostname, name), PeerURLs: []string{peer}, Learner: learner}
}

// running returns the etcd observation of a new member.
func running(m talos.EtcdMember) talos.EtcdObservation {
	healthy := fact.Yes
	if m.Learner {
		healthy = fact.No
	}
	return talos.EtcdObservation{Data: fact.Yes, Service: "Running", ServiceHealthy: healthy, MemberID: m.ID, Learner: m.Learner}
}

// spread copies the member list to every healthy voter.
func (w *clusterModel) spread() {
	for _, name := range w.etcds {
		if s := w.seen[name]; s.Mode == talos.ModeConfigured && s.Etcd.MemberID != 0 && !s.Etcd.Learner && s.Etcd.ServiceHealthy == fact.Yes {
			s.Etcd.Members = w.members
			w.seen[name] = s
		}
	}
}
