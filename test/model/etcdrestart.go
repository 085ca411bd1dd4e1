package model

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/pem"
	"fmt"
	"slices"
	"time"
)

// DelayEtcdRestart is the key in [Machine.Delays] for the time that etcd is down when Talos restarts it.
const DelayEtcdRestart = "etcd restart"

// etcdGrace is how long Talos keeps the static pods while etcd restarts.
const etcdGrace = 30 * time.Second

// crashLoop is the message of an etcd service whose process keeps exiting.
const crashLoop = "going to restart forever"

// etcdProcess is the etcd of this boot on Talos 1.15 or later, which restarts it for a changed config.
type etcdProcess struct {
	// config is the one that it started with, or nil.
	config *Config
	// restarted is when Talos last stopped it. stopping is set until the next process starts.
	restarted time.Time
	stopping  bool
	// distrusted is set while no majority of the voters has mutual trust with it.
	distrusted bool
}

// readEtcd reads the CAs without the product's code, because they decide whether a rotation keeps the quorum.
func (c *Config) readEtcd() {
	member, cas := c.Provider.EtcdMemberConfig(), c.Provider.EtcdCAConfig()
	if member == nil || cas == nil {
		return
	}
	for _, ca := range cas.AcceptedCAs() {
		if block, _ := pem.Decode(ca.Crt); block != nil {
			sum := sha256.Sum256(block.Bytes)
			c.etcdCAs = append(c.etcdCAs, hex.EncodeToString(sum[:]))
		}
	}
	trusted := slices.Sorted(slices.Values(c.etcdCAs))
	c.etcdSpec = fmt.Sprint(member.Image(), member.ExtraArgs(), member.ListenSubnets(), trusted)
	c.apiServer += fmt.Sprint(trusted)
}

// EtcdRestartsWith reports whether Talos would restart the machine's etcd if the config became active.
func (m *Machine) EtcdRestartsWith(c *Config) bool {
	running := m.etcdProcess.config
	return running != nil && c != nil && running.etcdSpec != c.etcdSpec
}

// EtcdCAs returns the CAs that the running etcd trusts, and those that the API server trusts for it.
func (m *Machine) EtcdCAs() (member, apiServer []string) {
	return m.etcdConfig().etcdCAs, m.API.etcdCAs
}

// etcdConfig returns the config whose settings etcd has.
func (m *Machine) etcdConfig() *Config {
	if m.etcdProcess.config != nil {
		return m.etcdProcess.config
	}
	return m.Active
}

// stepEtcdProcess follows the active config, whether a call or the end of a try has changed it.
func (m *Machine) stepEtcdProcess() {
	p := &m.etcdProcess
	joinerCrashes := m.Etcd == nil && m.Service == "Waiting" && m.ServiceMessage == crashLoop
	if joinerCrashes && m.Up() && m.controlsMembership() && !m.Active.Has(FlagStopsEtcd) {
		m.prepareEtcd(nil) // Talos also gives a joiner the corrected settings.
	}
	if !m.Up() || m.Etcd == nil || m.Service == "" || m.Service == "Finished" || !m.controlsMembership() {
		*p = etcdProcess{}
		return
	}
	switch {
	case p.config == nil:
		p.config = m.Active
	case p.stopping:
		if m.elapsed(DelayEtcdRestart, p.restarted, 12*time.Second) {
			p.config, p.stopping = m.Active, false
			m.startMember()
		}
	case m.EtcdRestartsWith(m.Active) && (!m.Learner || m.Service != "Running"): // Talos restarts no learner that runs.
		p.restarted, p.stopping = m.now(), true
		if m.Hung == "etcd" {
			m.Hung = ""
		}
		m.SetEtcdService("Stopping", "Sending SIGTERM to task etcd")
	}
	p.distrusted = !m.trustedByMajority()
}

// startMember starts etcd on a machine that has a member's data.
func (m *Machine) startMember() {
	if m.Active.Has(FlagStopsEtcd) || m.DataDamaged {
		m.SetEtcdService("Waiting", crashLoop)
		return
	}
	m.prepareEtcd(func() { m.SetEtcdService("Running", "started") })
}

// trustedByMajority follows etcd, which loads a new certificate at once, and its trusted CAs only at its start.
func (m *Machine) trustedByMajority() bool {
	accepts := func(server, client *Machine) bool { return trusts(server.etcdConfig().etcdCAs, client.Active.etcdCAs) }
	voters, trusting := 0, 0
	for _, member := range m.Etcd.Members {
		if member.Learner {
			continue
		}
		voters++
		if peer := m.Etcd.Machine(m.Cluster, member.ID); peer == nil || peer.Active == nil || accepts(m, peer) && accepts(peer, m) {
			trusting++
		}
	}
	return voters == 0 || trusting > voters/2
}

// reachesEtcd reports whether the API server and the local etcd accept each other's certificates.
func (m *Machine) reachesEtcd() bool {
	p := m.etcdProcess
	if p.config == nil {
		return true
	}
	return m.Service == "Running" && trusts(m.API.etcdCAs, m.Active.etcdCAs) && trusts(p.config.etcdCAs, m.Active.etcdCAs)
}

// hasStaticPods reports whether Talos defines the pods. They outlast a short restart of etcd, and
// otherwise return once it is healthy.
func (m *Machine) hasStaticPods() bool {
	restarted, defined := m.etcdProcess.restarted, m.API.Revision > 0
	switch {
	case restarted.IsZero():
		return m.Service == "Running"
	case m.Service == "Running":
		return defined || m.Etcd != nil && m.Etcd.QuorumFor(m)
	}
	return defined && m.now().Sub(restarted) < etcdGrace
}

// etcdStarted returns when the etcd process started.
func (m *Machine) etcdStarted() time.Time {
	if m.etcdProcess.restarted.IsZero() {
		return m.Since
	}
	return m.ServiceChanged
}
