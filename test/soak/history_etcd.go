package soak

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"golang.org/x/mod/semver"

	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/readout"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/test/model"
	"ichor.maesh.dev/test/support/statetest"
)

// aVoter returns a control plane that is a member of an etcd with a quorum, or nil.
func (r *run) aVoter() (*wantedCluster, *model.Machine) {
	c, m := r.aMachine(schema.RoleControlPlane)
	r.locked(func() {
		if m != nil && (m.Etcd == nil || m.Learner || !m.Etcd.Has(m.Member) || !m.Etcd.Quorum(c.c.Cluster)) {
			m = nil
		}
	})
	return c, m
}

// etcdFills makes etcd reach its quota, either with unused space or with live data.
func (r *run) etcdFills() bool {
	c, m := r.aVoter()
	if m == nil {
		return false
	}
	percent := int64(10)
	if r.oneIn(2, "live data") && !c.rotations.pending { // A rotation holds the new quota, like every config change.
		percent = 99
	}
	r.w.say("the etcd of %s is full, and %d%% of it is in use", c.c.Name, percent)
	r.w.befell("full etcd")
	r.locked(func() { m.Etcd.Fill(m.Quota(), m.Quota()/100*percent) })
	return true
}

// memberBreaks leaves a member in need of 'etcd rejoin'. The cause is drawn apart from the lot, so it
// does not shift the events of a seed.
func (r *run) memberBreaks() bool {
	if r.choose.flag("damaged data", r.w.draw("damaged data", r.steps)%2 == 0) {
		return r.dataDamaged()
	}
	return r.memberRemoved()
}

// memberRemoved removes a member behind the agents' backs.
func (r *run) memberRemoved() bool {
	return r.breakSpareMember("member removed", "someone removes the etcd member of %s/%s", func(m *model.Machine) { m.Etcd.Remove(m.Member) })
}

// dataDamaged restarts a member with data that etcd cannot open.
func (r *run) dataDamaged() bool {
	return r.breakSpareMember("damaged etcd data", "a power cut damages the etcd data of %s/%s", func(m *model.Machine) {
		m.DataDamaged = true
		m.PowerCycle()
	})
}

// breakSpareMember breaks one of three or more healthy members. The agents must have recorded
// the members, or Ichor rightly refuses to wipe data of unknown origin.
func (r *run) breakSpareMember(fault, format string, inflict func(*model.Machine)) (happened bool) {
	c, m := r.aVoter()
	state := r.stateOf(c.c)
	if m == nil || state == nil {
		return false
	}
	r.locked(func() {
		e := m.Etcd
		if len(e.Members) < 3 || slices.ContainsFunc(e.Members, func(member talos.EtcdMember) bool {
			record := state.Machines[member.Name]
			return member.Learner || !e.Alive(c.c.Cluster, member.ID) || e.Machine(c.c.Cluster, member.ID).DownBy != "" ||
				record == nil || record.MemberID != fmt.Sprintf("%x", member.ID)
		}) {
			return
		}
		inflict(m)
		m.TouchedAt, happened = time.Now(), true
	})
	if happened {
		r.w.say(format, c.c.Name, m.Name)
		r.w.befell(fault)
	}
	return happened
}

func (r *run) pushDefragment() bool {
	c := r.aCluster()
	c.defragments = !c.defragments
	r.push(fmt.Sprintf("the etcd of %s is defragmented on a schedule: %t", c.c.Name, c.defragments))
	return true
}

// etcdSpec returns the cluster's spec.etcd, if any.
func (c *wantedCluster) etcdSpec() string {
	if !c.defragments {
		return ""
	}
	return "  etcd: {defragment: {schedule: '*/5 * * * *', minUnused: 1MiB}}\n"
}

// quotaPatch returns the patch that sets etcd's quota.
func (c *wantedCluster) quotaPatch() string {
	return c.etcdPatch(fmt.Sprintf("quota-backend-bytes: %q", c.quota))
}

// hasDocuments reports whether the contract configures Kubernetes with documents of its own.
func (c *wantedCluster) hasDocuments() bool { return semver.Compare(c.contract, "v1.14") >= 0 }

// hasEtcdDocuments reports whether the contract configures etcd with documents of its own.
func (c *wantedCluster) hasEtcdDocuments() bool { return semver.Compare(c.contract, "v1.15") >= 0 }

// etcdPatch sets flags of etcd. args is a YAML flow mapping's content.
func (c *wantedCluster) etcdPatch(args string) string {
	if c.hasEtcdDocuments() {
		return "apiVersion: v1alpha1\nkind: EtcdMemberConfig\nextraArgs: {" + args + "}\n"
	}
	return "cluster: {etcd: {extraArgs: {" + args + "}}}\n"
}

var printedQuota = regexp.MustCompile(`; raise the quota by setting (?:cluster\.etcd\.extraArgs\.quota-backend-bytes|extraArgs\.quota-backend-bytes of EtcdMemberConfig) to "(\d+)"`)

// seeToQuota commits the quota that the status names, if it offers no other remedy.
// Two members cannot reboot for it, so a third that is held gets the higher count that it asks for.
func (r *run) seeToQuota(c *wantedCluster, state *clusterstate.State) {
	overCap := len(c.approved(schema.RoleControlPlane)) > c.count+1
	if readout.Of(state.Ready).Reason == "EtcdNoSpace" && overCap && strings.Contains(statetest.Message(state.Ready), "(ControlPlaneOverCap)") {
		c.lower, c.count = cmp.Or(c.lower, c.count), c.count+2
		r.push(fmt.Sprintf("the count of %s is %d until its etcd is repaired", c.c.Name, c.count))
	}
	for _, name := range c.names() {
		advice := "approve " + name + " until etcd is repaired"
		asks := func(m *clusterstate.MachineState) bool {
			return strings.Contains(statetest.Message(m.Ready), advice)
		}
		asked := strings.Contains(statetest.Message(state.Ready), advice) || slices.ContainsFunc(slices.Collect(maps.Values(state.Machines)), asks)
		if m := c.machines[name]; !m.approved && asked {
			if m.approved, m.at = true, time.Now(); len(c.approved(schema.RoleControlPlane)) > c.count+1 {
				c.lower, c.count = cmp.Or(c.lower, c.count), c.count+2
			}
			r.push(name + " of " + c.c.Name + " is approved until its etcd is repaired")
		}
	}
	if strings.Contains(statetest.Message(state.Ready), "approve a third control plane") {
		r.approveThird(c)
	}
	if quota := printedQuota.FindStringSubmatch(statetest.Message(state.Ready)); quota != nil && quota[1] != c.quota {
		c.quota = quota[1]
		r.w.befell("quota raised")
		r.push(fmt.Sprintf("the quota of %s is %s", c.c.Name, c.quota))
	}
}

// etcdRepairs checks that alarms are disarmed only on request, and that no member is wiped.
func (o *monitor) etcdRepairs(t taken, i *meant, what string) {
	switch m := t.Machine; {
	case t.Action == "disarm-alarms" && i.Operation == "":
		o.violate(ruleSignature, "%s was not signed", what)
	case o.wipesReplacedEtcd(t, i):
	case t.Action == "reset-ephemeral" && i.Operation != "" && m.Etcd != nil && m.Etcd.Has(m.Member):
		o.violate(ruleEtcdData, "%s wipes an etcd member", what)
	}
}

// approveThird adds a new control plane to an etcd of two members.
func (r *run) approveThird(c *wantedCluster) {
	const name = "cp-9"
	if c.machines[name] != nil {
		return
	}
	r.locked(func() {
		r.want(c, name, schema.RoleControlPlane, true)
		c.machines[name].m.Version = c.declared().talos // Older boot media may refuse the config.
	})
	if c.machines[name].at = time.Now(); c.count == 1 {
		c.lower, c.count = 1, 3
	}
	r.push(name + " of " + c.c.Name + " is approved as its third control plane")
}
