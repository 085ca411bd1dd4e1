package model

import (
	"errors"
	"slices"
	"time"

	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/test/support/firewall"
)

// Etcd is one etcd cluster.
type Etcd struct {
	Members []talos.EtcdMember
	Leader  uint64
	Started time.Time
	// Data is the snapshot that it was recovered from or that Write made, and Revision is that
	// snapshot's. Without Data the contents grow with the cluster's age.
	Data     []byte
	Revision int64
	// Storage is the etcd release that the data needs, such as v3.6.
	Storage string
	// Alarms are active until they are disarmed.
	Alarms []talos.EtcdAlarm
	// lastWrite is when it last had a quorum.
	lastWrite time.Time
	// inUse is the size of the live data, and sizes that of each member's file. Zero is the initial size.
	inUse int64
	sizes map[uint64]int64
	// unwritten is set from a bootstrap until an API server has served.
	unwritten bool
	// stillborn has the Kubernetes releases that machines had meanwhile, and that have never served.
	stillborn map[string]bool
}

// Held reports whether any machine holds data of e.
func (e *Etcd) Held(c *Cluster) bool {
	return c.find(func(m *Machine) bool { return m.Etcd == e }) != nil
}

// LiveEtcds returns the etcd clusters of which a machine holds data.
func (c *Cluster) LiveEtcds() []*Etcd {
	return slices.DeleteFunc(slices.Clone(c.Etcds), func(e *Etcd) bool { return !e.Held(c) })
}

// Quorums counts the etcd clusters that have a quorum. More than one is a split brain.
func (c *Cluster) Quorums() (n int) {
	for _, e := range c.Etcds {
		if e.Quorum(c) {
			n++
		}
	}
	return n
}

func (e *Etcd) index(id uint64) int {
	return slices.IndexFunc(e.Members, func(m talos.EtcdMember) bool { return m.ID == id })
}

// Has reports whether id is a member.
func (e *Etcd) Has(id uint64) bool { return e.index(id) >= 0 }

// Remove removes a member.
func (e *Etcd) Remove(id uint64) {
	if n := e.index(id); n >= 0 {
		e.Members = slices.Concat(e.Members[:n], e.Members[n+1:])
	}
}

// Machine returns the machine that holds a member's data, or nil.
func (e *Etcd) Machine(c *Cluster, id uint64) *Machine {
	return c.find(func(m *Machine) bool { return m.Etcd == e && m.Member == id })
}

// Alive reports whether a member answers its peers.
func (e *Etcd) Alive(c *Cluster, id uint64) bool {
	m := e.Machine(c, id)
	runs := m != nil && m.Up() && m.Service == "Running"
	return runs && !m.cutFromPeers() && m.Hung != "etcd"
}

func (m *Machine) cutFromPeers() bool { return m.Partitioned || m.unpeered || m.etcdProcess.distrusted }

// voters counts the voters other than except, and how many of them are alive.
func (e *Etcd) voters(c *Cluster, except uint64) (all, alive int) {
	for _, member := range e.Members {
		if !member.Learner && member.ID != except {
			all++
			if e.Alive(c, member.ID) {
				alive++
			}
		}
	}
	return all, alive
}

// Quorum reports whether a majority of the voters is alive.
func (e *Etcd) Quorum(c *Cluster) bool {
	all, alive := e.voters(c, 0)
	return alive > all/2
}

// QuorumFor reports whether the machine can reach a quorum.
func (e *Etcd) QuorumFor(m *Machine) bool {
	if m.cutFromPeers() {
		all, _ := e.voters(m.Cluster, 0)
		return all == 1
	}
	return m.Hung != "etcd" && e.Quorum(m.Cluster)
}

// removable reports whether a quorum remains without the member. etcd refuses other removals.
func (e *Etcd) removable(c *Cluster, id uint64) bool {
	all, alive := e.voters(c, id)
	return alive > all/2
}

func (e *Etcd) elect(c *Cluster) {
	if !e.Quorum(c) {
		e.Leader = 0
		return
	}
	e.lastWrite = c.now()
	if !e.Has(e.Leader) || !e.Alive(c, e.Leader) {
		e.moveLeader(c)
	}
}

// moveLeader hands the leadership to another voter, if one is alive.
func (e *Etcd) moveLeader(c *Cluster) {
	for _, member := range e.Members {
		if member.ID != e.Leader && !member.Learner && e.Alive(c, member.ID) {
			e.Leader = member.ID
			return
		}
	}
}

// PeerURL is the address of the machine's etcd member.
func (m *Machine) PeerURL() string { return "https://" + m.selected(firewall.Links.Etcd) + ":2380" }

func (m *Machine) stepEtcd() {
	m.unpeered = m.unpeered && m.refusedByPeers()
	m.discardLearner()
	switch {
	case m.etcdAwaitsCondition():
		m.startEtcdService()
	case m.Service == "Preparing" && !m.pullEtcd():
	case m.Service == "Preparing" && m.Etcd == nil && !m.Partitioned:
		if m.elapsed("join", m.Since, 6*time.Second) && !m.hangs(BeforeJoin) {
			m.join()
		}
	case m.Learner && !m.promoteAt.IsZero() && !m.now().Before(m.promoteAt) && m.Etcd.QuorumFor(m) && !m.hangs(BeforePromotion):
		if n := m.Etcd.index(m.Member); n >= 0 {
			m.Etcd.Members[n].Learner = false
		}
		m.Learner, m.promoteAt = false, time.Time{}
	}
}

// join adds the machine to any etcd that has a quorum. Like Talos, it first removes a member of
// its own name. etcd allows one learner at a time.
func (m *Machine) join() {
	c := m.Cluster
	n := slices.IndexFunc(c.Etcds, func(e *Etcd) bool { return e.Quorum(c) })
	if n < 0 || !m.mayJoin(c.Etcds[n]) {
		return
	}
	e := c.Etcds[n]
	for _, member := range e.Members {
		if member.Name == m.Hostname && e.removable(c, member.ID) {
			e.Remove(member.ID)
		}
	}
	for _, member := range e.Members {
		if member.Learner || slices.Contains(member.PeerURLs, m.PeerURL()) {
			return
		}
	}
	c.NextID++
	member := talos.EtcdMember{ID: c.NextID, PeerURLs: []string{m.PeerURL()}, Learner: true}
	if m.fault(AfterMemberAdd, Hang) == nil { // Otherwise the member never starts, and has no name.
		member.Name, m.Etcd, m.Member, m.Learner = m.Hostname, e, member.ID, true
		m.SetEtcdService("Running", "started")
		m.promoteAt = m.now().Add(m.Delay("promotion", 10*time.Second, 30*time.Second))
	}
	e.Members = append(e.Members, member)
}

// Bootstrap starts a new, empty etcd on the machine.
func (m *Machine) Bootstrap() {
	if len(m.Cluster.Etcds) > 0 && !m.Cluster.scripted {
		m.Cluster.forgetObjects()
	}
	m.StartEtcd(0x11 + uint64(len(m.Cluster.Etcds)))
	m.Etcd.unwritten = !m.Cluster.scripted
}

// StartEtcd makes the machine the only member of a new etcd.
func (m *Machine) StartEtcd(id uint64) {
	e := &Etcd{Members: []talos.EtcdMember{{ID: id, Name: m.Hostname, PeerURLs: []string{m.PeerURL()}}}, Started: m.now()}
	if !m.Cluster.scripted {
		e.Leader = id
	}
	m.Cluster.Etcds = append(m.Cluster.Etcds, e)
	m.Etcd, m.Member, m.Learner = e, id, false
	m.SetEtcdService("Running", "started")
}

// Recover starts a new etcd from the uploaded snapshot.
func (m *Machine) Recover() {
	data := m.Upload
	if m.Upload = nil; data == nil {
		m.SetEtcdService("Failed", "stat /var/lib/etcd.snapshot: no such file or directory")
		return
	}
	id, err := talos.RestoredMemberID([]string{m.PeerURL()})
	counts, damage := CountSnapshot(data)
	if err = errors.Join(err, damage); err != nil {
		if !m.controlsMembership() {
			m.Etcd = &Etcd{} // A failed restore leaves a data directory behind.
		}
		m.SetEtcdService("Failed", err.Error())
		return
	}
	m.StartEtcd(id)
	m.Etcd.Data, m.Etcd.Revision = data, counts.Revision
	for _, alarm := range counts.Alarms { // etcd's restore keeps them.
		kind := "NOSPACE"
		if alarm.Corrupt {
			kind = "CORRUPT"
		}
		m.Etcd.Raise(alarm.Member, kind)
	}
}

// Leave takes the machine out of etcd until it reboots. Its API server exits a little later.
func (m *Machine) Leave() {
	m.Etcd.Remove(m.Member)
	m.WipeEtcd()
	m.SetEtcdService("Finished", "Service finished successfully")
	m.ServesUntil = m.now().Add(m.Delay(DelayAPIServerExit, 20*time.Second, 50*time.Second))
}

// SetEtcdService sets the state of the etcd service.
func (m *Machine) SetEtcdService(state, message string) {
	m.Service, m.ServiceMessage, m.ServiceChanged = state, message, m.now()
}

// WipeEtcd deletes the machine's etcd data.
func (m *Machine) WipeEtcd() {
	m.Etcd, m.Member, m.Learner, m.promoteAt = nil, 0, false, time.Time{}
	m.DataDamaged = false
}
