package core

import (
	"cmp"
	"fmt"
	"slices"
	"sort"
	"strings"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/talos"
)

// caughtUp is how many raft entries a member may be behind and still count as caught up.
const caughtUp = 1000

// EtcdView combines the control planes' observations of etcd.
type EtcdView struct {
	// Known is set if a linearizable member list was read. Source is the machine that served it.
	Known   bool
	Source  string
	Members []talos.EtcdMember
	// Split describes machines that report different etcd clusters, or is "".
	Split string
	// Stale names the machines on the side of a split that an operator has given up. The other
	// fields then describe only the other side.
	Stale []string
	// Machine maps member IDs to machine names, where known. Member is the inverse.
	Machine map[uint64]string
	Member  map[string]talos.EtcdMember
	// Joined holds the machines that are started, caught-up and healthy voters. An alarm does not
	// stop a member from voting, but one that a CORRUPT alarm names does not count.
	Joined map[string]bool
	// Alarms are the active alarms of the cluster.
	Alarms []talos.EtcdAlarm
	// Stopped are the machines that respond and show that their etcd is not running.
	Stopped map[string]bool
	// Lost is set if so many members report that they are down that the rest cannot be a quorum.
	Lost bool
}

// ViewEtcd combines the observations of all control planes.
func ViewEtcd(in *Input) EtcdView {
	v := EtcdView{Machine: map[uint64]string{}, Member: map[string]talos.EtcdMember{}, Joined: map[string]bool{}, Stopped: map[string]bool{}}
	names := ControlPlaneNames(in)
	for _, name := range names {
		seen, ok := in.Observed(name)
		v.Stopped[name] = etcdStopped(seen)
		if !ok || seen.Etcd.Members == nil || SignedOut(in, name) {
			continue
		}
		v.Alarms = xslices.AppendNew(v.Alarms, seen.Etcd.Alarms...)
		switch {
		case !v.Known:
			v.Known = true
			v.Source = name
			v.Members = slices.Clone(seen.Etcd.Members)
		case !SameMembers(v.Members, seen.Etcd.Members):
			v.note(name, seen.Etcd.Members)
		}
	}
	v.Lost = !v.Known && quorumLost(in, names)
	sort.Slice(v.Members, func(i, j int) bool { return v.Members[i].ID < v.Members[j].ID })
	for _, member := range v.Members {
		if name := machineOf(in, names, member); name != "" {
			v.Machine[member.ID] = name
			// A machine may match both a dead member and its new one. Prefer the ID it reports.
			if had, twice := v.Member[name]; !twice || in.ownMember(name) != had.ID {
				v.Member[name] = member
			}
		}
	}
	for name, member := range v.Member {
		seen, ok := in.Observed(name)
		etcd := seen.Etcd
		votes := !member.Learner && !etcd.Learner && member.Name != ""
		answers := ok && etcd.MemberID == member.ID && etcd.ServiceHealthy == fact.Yes
		works := votes && answers && etcd.RaftApplied+caughtUp >= etcd.RaftIndex
		// etcd lists each alarm among its errors.
		v.Joined[name] = works && len(etcd.Errors) <= len(etcd.Alarms) && !v.blames(member.ID)
	}
	v.noteStale(in, names)
	return v
}

// etcdStopped requires the service list as evidence. An etcd that runs but does not respond may
// still be voting.
func etcdStopped(seen Seen) bool {
	return len(seen.Services) > 0 && seen.Etcd.Service != "Running" && seen.Etcd.MemberID == 0
}

// note merges a differing member list. During a membership change it keeps the longer one. If the
// lists are disjoint, it records a split.
func (v *EtcdView) note(name string, other []talos.EtcdMember) {
	common := slices.ContainsFunc(other, func(m talos.EtcdMember) bool { return v.Has(m.ID) })
	if !common && len(other) > 0 && len(v.Members) > 0 {
		v.Split = fmt.Sprintf("%s and %s are in different etcd clusters with no members in common", v.Source, name)
		return
	}
	if len(other) > len(v.Members) {
		v.Source = name
		v.Members = slices.Clone(other)
	}
}

func (v EtcdView) Has(id uint64) bool {
	return slices.ContainsFunc(v.Members, func(m talos.EtcdMember) bool { return m.ID == id })
}

func (v EtcdView) Find(id uint64) (talos.EtcdMember, bool) {
	for _, m := range v.Members {
		if m.ID == id {
			return m, true
		}
	}
	return talos.EtcdMember{}, false
}

// Healthy reports whether etcd is intact and accepts writes, and if not, why.
func (v EtcdView) Healthy(wanted []string, excused ...string) (bool, string) {
	if ok, why := v.Intact(wanted, excused...); !ok || !v.ReadOnly() {
		return ok, why
	}
	return false, v.DescribeAlarms()
}

// Intact reports whether the members are exactly wanted and all have joined, and if not, why. It
// accepts a NOSPACE alarm, whose repair interrupts members. With a CORRUPT alarm, a member that
// restarts may fail its check of the data and stay down. The excused machines need not have joined.
func (v EtcdView) Intact(wanted []string, excused ...string) (bool, string) {
	switch {
	case v.Split != "":
		return false, v.Split
	case !v.Known:
		return false, "no control plane returned a member list within 10s"
	case v.Corrupt():
		return false, v.DescribeAlarms()
	}
	for _, m := range v.Members {
		name, explained := v.Machine[m.ID]
		switch {
		case !explained:
			return false, fmt.Sprintf("member %s (%s) matches no machine in Git", HexID(m.ID), cmp.Or(m.Name, "unnamed"))
		case !slices.Contains(wanted, name):
			return false, fmt.Sprintf("%s is a member but not a desired control plane", name)
		case v.Member[name].ID != m.ID:
			return false, fmt.Sprintf("%s has two members", name)
		case m.Learner && !slices.Contains(excused, name):
			return false, fmt.Sprintf("%s is still a learner", name)
		}
	}
	for _, name := range wanted {
		if slices.Contains(excused, name) {
			continue
		}
		if _, listed := v.Member[name]; !listed {
			return false, fmt.Sprintf("%s has not joined", name)
		}
		if !v.Joined[name] {
			return false, fmt.Sprintf("%s is an unhealthy member", name)
		}
	}
	return true, ""
}

// Quorum returns the number of voters, the number of healthy voters and the quorum size.
func (v EtcdView) Quorum() (voters, healthy, need int) {
	for _, m := range v.Members {
		if m.Learner {
			continue
		}
		voters++
		if name, ok := v.Machine[m.ID]; ok && v.Joined[name] && v.Member[name].ID == m.ID {
			healthy++
		}
	}
	return voters, healthy, voters/2 + 1
}

// Unavailable names a member that has not joined, other than that of the machine except, or returns "".
func (v EtcdView) Unavailable(except string) string {
	for _, m := range v.Members {
		if name := v.Machine[m.ID]; name == "" || name != except && (!v.Joined[name] || v.Member[name].ID != m.ID) {
			return cmp.Or(name, m.Name, HexID(m.ID))
		}
	}
	return ""
}

func (v EtcdView) Voters() int {
	voters, _, _ := v.Quorum()
	return voters
}

// Holds reports whether the machine is a voter or a learner.
func (v EtcdView) Holds(name string) bool {
	_, is := v.Member[name]
	return is
}

// MayHold describes a member that belongs to the machine or to no known machine, if there is one.
func (v EtcdView) MayHold(name string) (member string, may bool) {
	for _, m := range v.Members {
		if on := v.Machine[m.ID]; on == "" || on == name {
			return fmt.Sprintf("member %s, %s", HexID(m.ID), cmp.Or(m.Name, "unnamed")), true
		}
	}
	return "", false
}

// IsVoter reports whether the machine is a voting member.
func (v EtcdView) IsVoter(name string) bool {
	m, ok := v.Member[name]
	return ok && !m.Learner
}

func SameMembers(a, b []talos.EtcdMember) bool {
	if len(a) != len(b) {
		return false
	}
	for _, m := range a {
		if !slices.ContainsFunc(b, func(o talos.EtcdMember) bool {
			return o.ID == m.ID && o.Learner == m.Learner && o.Name == m.Name
		}) {
			return false
		}
	}
	return true
}

// machineOf returns the machine that runs a member. It matches by reported member ID, then address,
// then recorded member ID, then hostname.
func machineOf(in *Input, names []string, member talos.EtcdMember) string {
	for _, name := range names {
		if seen, ok := in.Observed(name); ok && seen.Etcd.MemberID == member.ID {
			return name
		}
	}
	hosts := MemberHosts(member)
	recordedInGit := slices.ContainsFunc(names, func(name string) bool {
		return in.Cluster.Machine(name) != nil && in.Record(name).MemberID == HexID(member.ID)
	})
	for _, name := range names {
		if recordedInGit && in.Cluster.Machine(name) == nil {
			continue // The record of a replaced machine keeps the address of its successor.
		}
		if ContainsAny(in.Addresses(name), hosts) {
			return name
		}
	}
	for _, name := range names {
		if in.Record(name).MemberID == HexID(member.ID) {
			return name
		}
	}
	return xslices.First(names, func(name string) bool {
		return member.Name != "" && strings.EqualFold(in.Hostname(name), member.Name)
	})
}

// ControlPlaneNames returns the sorted names of the control planes in Git or the state.
func ControlPlaneNames(in *Input) []string {
	var names []string
	for _, m := range in.Cluster.Machines {
		if IsControlPlane(m) {
			names = append(names, m.Metadata.Name)
		}
	}
	for name, m := range in.State.Machines {
		if in.Cluster.Machine(name) == nil && m.Role == "controlplane" {
			names = append(names, name)
		}
	}
	sort.Strings(names)
	return names
}

// ownMember returns the member ID that the machine reports, or zero.
func (in *Input) ownMember(name string) uint64 {
	seen, _ := in.Observed(name)
	return seen.Etcd.MemberID
}

// Addresses returns all known addresses of a machine.
func (in *Input) Addresses(name string) []string {
	var list []string
	if m := in.Cluster.Machine(name); m != nil {
		list = append(list, Host(m.Spec.Endpoint))
	} else if a := in.Record(name).Address; a != "" {
		list = append(list, Host(a))
	}
	if seen, ok := in.Observed(name); ok {
		list = append(list, seen.Addresses...)
	}
	return list
}

// Hostname returns the machine's name in etcd and Kubernetes. It prefers the reported name, then
// the state, then Git.
func (in *Input) Hostname(name string) string {
	if seen, ok := in.Observed(name); ok && seen.Hostname != "" && seen.Mode == talos.ModeConfigured {
		return seen.Hostname
	}
	if h := in.Record(name).Hostname; h != "" {
		return h
	}
	if m := in.Cluster.Machine(name); m != nil {
		return m.Spec.Hostname
	}
	return ""
}

// Observed returns a machine's observation. It returns the zero value and false unless the machine
// responded with the expected UUID.
func (in *Input) Observed(name string) (Seen, bool) {
	seen, looked := in.Seen[name]
	if !looked {
		return Seen{}, false
	}
	if want := in.UUID(name); seen.UUID == "" || seen.UUID != want && !strings.EqualFold(seen.UUID, want) {
		return Seen{}, false
	}
	return seen, true
}

// QuorumWithoutMember returns why etcd would lose quorum if the member were removed, or diag.None.
func QuorumWithoutMember(v EtcdView, id uint64) diag.Message {
	voters, healthy, _ := v.Quorum()
	member, listed := v.Find(id)
	if !listed {
		return diag.Newf("member %s is not in etcd's member list", HexID(id))
	}
	if member.Learner {
		return diag.None
	}
	left, name := healthy, v.Machine[member.ID]
	if v.Joined[name] && v.Member[name].ID == member.ID {
		left--
	}
	if need := (voters-1)/2 + 1; voters == 1 || left < need {
		return diag.Newf("%d of %d etcd members are healthy; without member %s there would be %d of %d, and quorum is %d",
			healthy, voters, HexID(member.ID), left, voters-1, need).With(remedy.Do("repair the others first"))
	}
	return diag.None
}

// DescribeMember formats a member as a fact that must still hold when the call is sent.
func DescribeMember(m talos.EtcdMember) string {
	kind := "voter"
	if m.Learner {
		kind = "learner"
	}
	return fmt.Sprintf("%s %q", kind, m.Name)
}

// Unidentified reports whether the machine's endpoint responds without a UUID.
func (in *Input) Unidentified(name string) bool {
	seen, looked := in.Seen[name]
	return looked && seen.Mode != talos.ModeUnknown && seen.UUID == ""
}

// CountMembers returns a summary such as "2 of 3 etcd members are healthy".
func CountMembers(v EtcdView) string {
	if !v.Known {
		return "the number of healthy etcd members is unknown"
	}
	voters, healthy, _ := v.Quorum()
	return fmt.Sprintf("%d of %d etcd members are healthy", healthy, voters)
}

// QuorumWithout returns why etcd would lose quorum without a machine, or "". A sole voter is
// exempt.
func QuorumWithout(v EtcdView, name string) string {
	if !v.Known || !v.IsVoter(name) {
		return ""
	}
	voters, healthy, need := v.Quorum()
	if voters == 1 {
		return ""
	}
	left := healthy
	if v.Joined[name] {
		left--
	}
	if left >= need {
		return ""
	}
	return fmt.Sprintf("%d of %d etcd members are healthy; without %s there would be %d, and quorum is %d", healthy, voters, name, left, need)
}

// DeadMemberHint returns advice to append to a message if an etcd voter is unreachable.
func DeadMemberHint(in *Input, etcd EtcdView) diag.Message {
	for _, member := range etcd.Members {
		name := etcd.Machine[member.ID]
		if _, responds := in.Observed(name); name != "" && !responds && !member.Learner {
			if Trying(in.State, name) {
				return diag.Newf("; etcd accepts no new member while %s is down", name).With(AwaitTry)
			}
			return diag.Newf("; etcd accepts no new member while %s is down", name).With(remedy.Do("bring it back"), RemoveIfDown(in, name))
		}
	}
	return diag.None
}
