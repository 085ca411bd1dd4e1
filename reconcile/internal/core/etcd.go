package core

import (
	"cmp"
	"fmt"
	"slices"
	"sort"
	"strings"

	"ichor.maesh.dev/talos"
)

// caughtUp is how many raft entries a member may be behind and still count as caught up.
const caughtUp = 1000

// EtcdView is etcd as the machines of a cluster show it together.
type EtcdView struct {
	// Known is whether a linearizable list was read, and source the machine that gave it.
	Known   bool
	Source  string
	Members []talos.EtcdMember
	// Split says that two machines gave lists of different clusters.
	Split string
	// Machine gives the name of the machine that a member runs on, where one explains it; member is the inverse.
	Machine map[uint64]string
	Member  map[string]talos.EtcdMember
	// Joined says which machines are started voters, caught up and healthy; working those that would be but for an alarm that etcd is
	// out of space, which is what a defragmentation is against.
	Joined, Working map[string]bool
	// Stopped are the machines that respond and show that their etcd is not running.
	Stopped map[string]bool
}

// ViewEtcd puts the observations of all control planes together.
func ViewEtcd(in *Input) EtcdView {
	v := EtcdView{Machine: map[uint64]string{}, Member: map[string]talos.EtcdMember{}, Joined: map[string]bool{},
		Working: map[string]bool{}, Stopped: map[string]bool{}}
	names := ControlPlaneNames(in)
	for _, name := range names {
		seen, ok := in.Observed(name)
		v.Stopped[name] = etcdStopped(seen)
		if !ok || seen.Etcd.Members == nil {
			continue
		}
		switch {
		case !v.Known:
			v.Known, v.Source, v.Members = true, name, slices.Clone(seen.Etcd.Members)
		case !SameMembers(v.Members, seen.Etcd.Members):
			v.note(name, seen.Etcd.Members)
		}
	}
	sort.Slice(v.Members, func(i, j int) bool { return v.Members[i].ID < v.Members[j].ID })
	for _, member := range v.Members {
		if name := machineOf(in, names, member); name != "" {
			v.Machine[member.ID] = name
			// A machine may be behind two members for a while: a dead one and the one it joined as. Its own word decides.
			if had, twice := v.Member[name]; !twice || in.ownMember(name) != had.ID {
				v.Member[name] = member
			}
		}
	}
	for name, member := range v.Member {
		seen, ok := in.Observed(name)
		etcd := seen.Etcd
		works := ok && etcd.MemberID == member.ID && !member.Learner && !etcd.Learner && member.Name != "" &&
			etcd.ServiceHealthy == talos.Yes && etcd.RaftApplied+caughtUp >= etcd.RaftIndex
		v.Joined[name] = works && len(etcd.Errors) == 0
		v.Working[name] = works && onlyOutOfSpace(etcd)
	}
	return v
}

// etcdStopped requires the service list as evidence. An etcd that runs but does not respond may
// still be voting.
func etcdStopped(seen Seen) bool {
	return len(seen.Services) > 0 && seen.Etcd.Service != "Running" && seen.Etcd.MemberID == 0
}

// note keeps the longer list when two differ by a change under way, and says so when they have no member in common: then
// two clusters live side by side.
func (v *EtcdView) note(name string, other []talos.EtcdMember) {
	common := slices.ContainsFunc(other, func(m talos.EtcdMember) bool { return v.Has(m.ID) })
	if !common && len(other) > 0 && len(v.Members) > 0 {
		v.Split = fmt.Sprintf("%s and %s are in two different etcd clusters: no member of one is in the other", v.Source, name)
		return
	}
	if len(other) > len(v.Members) {
		v.Source, v.Members = name, slices.Clone(other)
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

// Healthy says whether etcd names exactly the wanted control planes, all of them joined; when not, why not.
func (v EtcdView) Healthy(wanted []string) (bool, string) {
	switch {
	case v.Split != "":
		return false, v.Split
	case !v.Known:
		return false, "no control plane gave a member list within 10 s"
	}
	for _, m := range v.Members {
		name, explained := v.Machine[m.ID]
		switch {
		case !explained:
			return false, fmt.Sprintf("member %s (%s) belongs to no machine in Git", HexID(m.ID), cmp.Or(m.Name, "nameless"))
		case !slices.Contains(wanted, name):
			return false, fmt.Sprintf("%s is a member and not a wanted control plane", name)
		case v.Member[name].ID != m.ID:
			return false, fmt.Sprintf("%s stands behind two members", name)
		case m.Learner:
			return false, fmt.Sprintf("%s is a learner", name)
		}
	}
	for _, name := range wanted {
		if _, listed := v.Member[name]; !listed {
			return false, fmt.Sprintf("%s is not a member", name)
		}
		if !v.Joined[name] {
			return false, fmt.Sprintf("%s is a member and not healthy", name)
		}
	}
	return true, ""
}

// Quorum counts the voters, how many of them are healthy, and how many must be.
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

// onlyOutOfSpace says whether alarms that etcd is out of space are all that a member's status complains of.
func onlyOutOfSpace(etcd talos.EtcdObservation) bool {
	return len(etcd.Errors) <= len(etcd.Alarms) && !slices.ContainsFunc(etcd.Alarms, func(a talos.EtcdAlarm) bool { return a.Kind != "NOSPACE" })
}

func (v EtcdView) Voters() int {
	voters, _, _ := v.Quorum()
	return voters
}

// Holds says whether the machine stands behind any member, a learner too.
func (v EtcdView) Holds(name string) bool {
	_, is := v.Member[name]
	return is
}

// MayHold says whether a member is the machine's, or is one that no machine explains; it names the member.
func (v EtcdView) MayHold(name string) (member string, may bool) {
	for _, m := range v.Members {
		if on := v.Machine[m.ID]; on == "" || on == name {
			return fmt.Sprintf("member %s, %s", HexID(m.ID), cmp.Or(m.Name, "nameless")), true
		}
	}
	return "", false
}

// IsVoter says whether the machine is a voting member.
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

// machineOf finds the machine behind a member: the one that says so itself, else the one at its address, else the one that the state
// remembers, else the one of its name.
func machineOf(in *Input, names []string, member talos.EtcdMember) string {
	for _, name := range names {
		if seen, ok := in.Observed(name); ok && seen.Etcd.MemberID == member.ID {
			return name
		}
	}
	hosts := MemberHosts(member)
	for _, name := range names {
		if ContainsAny(in.Addresses(name), hosts) {
			return name
		}
	}
	for _, name := range names {
		if in.Record(name).MemberID == HexID(member.ID) {
			return name
		}
	}
	for _, name := range names {
		if member.Name != "" && strings.EqualFold(in.Hostname(name), member.Name) {
			return name
		}
	}
	return ""
}

// ControlPlaneNames are the control planes in Git and those that only the state knows, sorted.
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

// ownMember is the member ID that the machine itself reports; zero when it doesn't.
func (in *Input) ownMember(name string) uint64 {
	seen, _ := in.Observed(name)
	return seen.Etcd.MemberID
}

// Addresses are all that is known to lead to a machine.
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

// Hostname is what the machine is called in etcd and Kubernetes: what it reports, else what the state remembers, else what
// Git says.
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

// Observed gives what is known of a machine, and whether the machine that answered is the one that was meant. Where it isn't,
// everything is unknown.
func (in *Input) Observed(name string) (Seen, bool) {
	seen, looked := in.Seen[name]
	if !looked {
		return Seen{}, false
	}
	want := in.Record(name).UUID
	if m := in.Cluster.Machine(name); m != nil {
		want = m.Spec.UUID
	}
	if seen.UUID == "" || !strings.EqualFold(seen.UUID, want) {
		return Seen{}, false
	}
	return seen, true
}

// QuorumWithoutMember returns why etcd would lose quorum if the member were removed, or "".
func QuorumWithoutMember(v EtcdView, id uint64) string {
	voters, healthy, _ := v.Quorum()
	member, listed := v.Find(id)
	if !listed {
		return fmt.Sprintf("member %s is not in etcd's list", HexID(id))
	}
	if member.Learner {
		return ""
	}
	left, name := healthy, v.Machine[member.ID]
	if v.Joined[name] && v.Member[name].ID == member.ID {
		left--
	}
	if need := (voters-1)/2 + 1; voters == 1 || left < need {
		return fmt.Sprintf("%d of %d etcd members are healthy; without member %s there would be %d of %d, quorum is %d; mend the others first",
			healthy, voters, HexID(member.ID), left, voters-1, need)
	}
	return ""
}

// DescribeMember is a member as a fact: what it is must not have changed when the call goes out.
func DescribeMember(m talos.EtcdMember) string {
	kind := "voter"
	if m.Learner {
		kind = "learner"
	}
	return fmt.Sprintf("%s %q", kind, m.Name)
}

// Unidentified says whether something answers where a machine should be and doesn't say which machine it is.
func (in *Input) Unidentified(name string) bool {
	seen, looked := in.Seen[name]
	return looked && seen.Mode != talos.ModeUnknown && seen.UUID == ""
}

// CountMembers is "2 of 3 etcd members are healthy".
func CountMembers(v EtcdView) string {
	if !v.Known {
		return "how many etcd members are healthy is not known"
	}
	voters, healthy, _ := v.Quorum()
	return fmt.Sprintf("%d of %d etcd members are healthy", healthy, voters)
}

// QuorumWithout says why etcd would lose its quorum while a machine is away; empty when it wouldn't, or has that one member only.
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
	return fmt.Sprintf("%d of %d etcd members are healthy; without %s there would be %d, quorum is %d", healthy, voters, name, left, need)
}

// DeadMemberHint returns advice to append to a message if an etcd voter is unreachable.
func DeadMemberHint(in *Input, etcd EtcdView) string {
	for _, member := range etcd.Members {
		name := etcd.Machine[member.ID]
		if _, responds := in.Observed(name); name != "" && !responds && !member.Learner {
			return fmt.Sprintf("; etcd accepts no new member while %s is down: bring it back, or run 'ichor run-op node remove %s --gone'", name, name)
		}
	}
	return ""
}
