package recovery

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/recovery/restorecheck"
	"ichor.maesh.dev/talos"
)

// Assessment is the input of [Assess].
type Assessment struct {
	Machines []Machine
	Seen     map[string]Seen
	// Strangers holds observations, by name, of control planes that discovery lists but Machines
	// does not.
	Strangers map[string]Seen
	// Others holds observations of control planes that are in Git but not in Machines, because they
	// are unapproved, not selected or excluded.
	Others map[string]Seen
	// Wipe names the machines whose etcd data may be erased.
	Wipe []string
	// Mark is the location hash of the state that manages the cluster, or empty if unknown.
	Mark string
	// TakenFrom has the mark that an adopted machine may still carry, by the machine's name.
	TakenFrom map[string]string
	// LastTarget is the machine on which the last restore recovered; empty when there was none.
	LastTarget string
	// Target is the machine that must recover. If it is empty, Assess chooses one.
	Target string
}

// Plan describes what a recovery would do.
type Plan struct {
	// Machines are the control planes with their UUIDs, Target the one that recovers.
	Machines []Machine
	Target   string
	// Lines describe what happens to each machine. Warnings describe what cannot be determined.
	Lines, Warnings []string
	// Erases names the machines whose wipe also erases the local data of pods.
	Erases []string
	// Blockers prevent the recovery from starting. Waits describe information that is still
	// pending.
	Blockers, Waits []string
	// EtcdAnswers is set if a blocker is an etcd that still answers, and so could be restored live.
	EtcdAnswers bool
	// WrongMachine is set if a blocker is a machine with another UUID than the declared one.
	WrongMachine bool
	// Releases are what the snapshot must be checked against.
	Releases restorecheck.Nodes
}

// Assess returns the plan for a recovery, including any blockers.
func Assess(a Assessment) Plan {
	p := Plan{Machines: slices.Clone(a.Machines), Releases: restorecheck.Nodes{}}
	for _, m := range a.Machines {
		p.Releases[m.Name] = a.Seen[m.Name].Releases
	}
	slices.SortFunc(p.Machines, func(a, b Machine) int { return strings.Compare(a.Name, b.Name) })
	for n := range p.Machines {
		p.assess(&p.Machines[n], a)
		if (p.Target == "" || p.Target == a.LastTarget) && p.Releases.CanRecover(p.Machines[n].Name) {
			p.Target = p.Machines[n].Name
		}
	}
	if why := p.useTarget(a); why != "" {
		p.Blockers = append(p.Blockers, why)
	}
	if len(p.Machines) == 0 {
		p.Blockers = append(p.Blockers, "there is no control plane to recover on")
	}
	if same := sameMachine(p.Machines); same != "" {
		p.Blockers = append(p.Blockers, same+"; correct one of the addresses, or omit one name")
	}
	for name, seen := range a.Strangers {
		p.beside(fmt.Sprintf("discovery lists %s as a control plane", name), seen)
	}
	for name, seen := range a.Others {
		p.beside(fmt.Sprintf("Git declares %s as a control plane outside this recovery", name), seen)
	}
	slices.Sort(p.Blockers)
	slices.Sort(p.Warnings)
	p.Lines = append(p.Lines, fmt.Sprintf("%s will recover etcd from the snapshot; the others will join one at a time", p.Target))
	return p
}

// useTarget replaces the chosen target with the requested one, or returns why it cannot.
func (p *Plan) useTarget(a Assessment) string {
	var why string
	switch _, known := p.Releases[a.Target]; {
	case a.Target == "" || a.Target == p.Target:
		return ""
	case !known:
		why = "it is not one of the control planes being recovered"
	case len(p.Waits) > 0: // Not all versions are known yet.
		return ""
	case !p.Releases.CanRecover(a.Target):
		why = "it has a newer etcd than the others, which could not join it"
	case a.Target == a.LastTarget:
		why = "it recovered the last restore and would admit that etcd's stale members"
	default:
		p.Target = a.Target
		return ""
	}
	return fmt.Sprintf("%s cannot be the target, because %s; use --target %s", a.Target, why, p.Target)
}

// sameMachine says of the first two control planes that are one machine that they are; empty where none are. It would be told each thing twice,
// a wipe in one boot included, and count as two that have joined.
func sameMachine(machines []Machine) string {
	named := map[string]Machine{}
	for _, m := range machines {
		uuid := strings.ToLower(m.UUID)
		if other, is := named[uuid]; is && uuid != "" {
			return fmt.Sprintf("%s (%s) and %s (%s) are the same machine (UUID %s)", other.Name, other.Endpoint, m.Name, m.Endpoint, uuid)
		}
		named[uuid] = m
	}
	return ""
}

// beside judges a control plane that is not recovered on, by what it says: it may run the old etcd.
func (p *Plan) beside(known string, seen Seen) {
	switch {
	case seen.Mode == talos.ModeUnknown:
		p.Warnings = append(p.Warnings, known+", but it is unreachable; keep it off until it is wiped, or it may run "+
			"the old etcd alongside the recovered one")
	case seen.Mode != talos.ModeConfigured || seen.MachineType == "worker":
	case seen.Etcd.Data == fact.No:
		p.Warnings = append(p.Warnings, known+", and it is reachable with no etcd data; it will join the recovered "+
			"etcd unless you power it off")
	default:
		p.Blockers = append(p.Blockers, known+", and it is reachable, so it would run the old etcd alongside the "+
			"recovered one; include it as a control plane, or power it off")
	}
}

func (p *Plan) assess(m *Machine, a Assessment) {
	seen := a.Seen[m.Name]
	where := fmt.Sprintf("%s (%s)", m.Name, m.Endpoint)
	block := func(format string, args ...any) { p.Blockers = append(p.Blockers, fmt.Sprintf(format, args...)) }
	later := func(format string, args ...any) { p.Waits = append(p.Waits, fmt.Sprintf(format, args...)) }
	switch {
	case seen.Mode == talos.ModeUnknown:
		later("%s is unreachable: %s", where, cmp.Or(seen.Problem, "no response"))
		return
	case seen.UUID == "":
		later("%s has not reported its UUID: %s", where, cmp.Or(seen.Problem, "it is booting"))
		return
	case m.UUID != "" && !strings.EqualFold(m.UUID, seen.UUID):
		block("the machine at %s has UUID %s, but %s has %s", m.Endpoint, seen.UUID, m.Name, m.UUID)
		p.WrongMachine = true
		return
	}
	m.UUID = strings.ToLower(seen.UUID)
	if seen.Mode == talos.ModeMaintenance {
		if seen.ConfigProblem != "" {
			block("%s", seen.ConfigProblem)
			return
		}
		line := where + " is in maintenance mode and will receive its config"
		if seen.InstallDisk != "" {
			line += ", with Talos on " + seen.InstallDisk
		}
		p.Lines = append(p.Lines, line)
		return
	}
	ours := slices.Contains([]string{"", a.Mark, a.TakenFrom[m.Name]}, seen.Owner)
	switch {
	case seen.MachineType == "worker":
		block("%s is a worker; etcd can only be recovered on control planes", where)
	case a.Mark != "" && !ours:
		block("%s is managed by an Ichor with a different state; specify that state with --state", where)
	case seen.Stage != "booting" && seen.Stage != "running":
		later("%s is %s", where, cmp.Or(seen.Stage, "in an unknown stage"))
	case seen.Etcd.Data == fact.No:
		p.Lines = append(p.Lines, where+" is configured and has no etcd data")
	case seen.Etcd.Data == fact.Unknown:
		later("cannot tell whether %s has etcd data: %s", where, cmp.Or(seen.Problem, "it is booting"))
	case slices.Contains(a.Wipe, m.Name):
		erased := "its EPHEMERAL partition is erased, including etcd data and pods' local data"
		if seen.Installation.EtcdHasPartition() {
			erased = "its ETCD partition is erased, and pods' local data is kept"
		} else {
			p.Erases = append(p.Erases, m.Name)
		}
		p.Lines = append(p.Lines, where+" will be WIPED: "+erased+"; it reboots without a drain")
		if len(seen.Etcd.Members) > 0 {
			p.Warnings = append(p.Warnings, fmt.Sprintf("etcd on %s still responds, with %s", where,
				plural.Of(len(seen.Etcd.Members), "member", "members")))
		}
	default:
		block("%s; %s", holds(where, seen), mayWipe(m.Name))
		p.EtcdAnswers = p.EtcdAnswers || len(seen.Etcd.Members) > 0
	}
}

// Beside observes the control planes that are not part of the recovery: strangers, which discovery
// lists, and others, which Git declares. It omits any that share an address or UUID with one of
// machines.
func Beside(ctx context.Context, nodes Nodes, machines, declared []Machine, seen map[string]Seen) (strangers, others map[string]Seen) {
	known, uuids := map[string]bool{}, map[string]bool{}
	for _, m := range machines {
		known[target(m).Host()] = true
		for _, address := range seen[m.Name].Addresses {
			known[address] = true
		}
		if uuid := seen[m.Name].UUID; uuid != "" {
			uuids[strings.ToLower(uuid)] = true
		}
	}
	look := func(beside []Machine) map[string]Seen {
		found := lookTwice(ctx, nodes, beside)
		maps.DeleteFunc(found, func(_ string, s Seen) bool { return s.UUID != "" && uuids[strings.ToLower(s.UUID)] })
		return found
	}
	var named, listed []Machine
	for _, m := range declared {
		if host := target(m).Host(); !known[host] {
			known[host] = true
			named = append(named, Machine{Name: fmt.Sprintf("%s (%s)", m.Name, m.Endpoint), Endpoint: m.Endpoint})
		}
	}
	others = look(named)
	for _, one := range others {
		for _, address := range one.Addresses {
			known[address] = true
		}
	}
	for _, m := range machines {
		for _, found := range seen[m.Name].Discovery {
			if found.MachineType == "worker" || len(found.Addresses) == 0 || slices.ContainsFunc(found.Addresses, func(one string) bool { return known[one] }) {
				continue
			}
			address := found.Addresses[0]
			if parsed, err := netip.ParseAddr(address); err != nil || slices.ContainsFunc(listed, func(o Machine) bool { return o.Endpoint == parsed.String() }) {
				continue
			}
			listed = append(listed, Machine{Name: fmt.Sprintf("%s (%s)", found.Name, address), Endpoint: address})
		}
	}
	return look(listed), others
}

// lookTwice looks once more at what didn't answer: a single slow answer shall not be taken for a machine that is off.
func lookTwice(ctx context.Context, nodes Nodes, machines []Machine) map[string]Seen {
	found := LookAt(ctx, nodes, machines, nil)
	silent := slices.DeleteFunc(slices.Clone(machines), func(m Machine) bool { return found[m.Name].Mode != talos.ModeUnknown })
	maps.Copy(found, LookAt(ctx, nodes, silent, nil))
	return found
}
