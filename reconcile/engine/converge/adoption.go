package converge

import (
	"cmp"
	"fmt"
	"strings"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
)

// Adopt marks a configured machine as managed if it runs what Ichor sent, or matches the desired
// config apart from Ichor's additions. Otherwise it returns why the machine is left alone.
func Adopt(in *core.Input, next *clusterstate.State, m *schema.TalosMachine, seen core.Seen) core.Verdict {
	name := m.Metadata.Name
	memory := next.Machines[name]
	view := seen.Config
	if !core.Marked(in, memory, view.Owner) {
		v := core.Verdictf(core.ReasonManagedElsewhere, "%s is managed by another Ichor instance (state ID %s; ours is %s), so it is only observed",
			name, view.Owner, in.Mark)
		if in.Observes() {
			return v.With(core.ObserveElsewhere...)
		}
		return v.With(remedy.UseOtherState, remedy.Run("ichor cluster adopt CLUSTER").As("take the cluster over"),
			remedy.Run("ichor node adopt %s", name).As("take over only this machine"))
	}
	if memory.Managed {
		if view.Owner == in.Mark && CompareConfigs(next, name, view) == ConfigSame {
			memory.TakenFrom = "" // The other Ichor may now adopt it back.
		}
		return core.Verdict{}
	}
	sent := memory.ConfigSentFor != "" && memory.ConfigDigest != ""
	switch {
	case view.Active == "":
		return core.Verdictf("ConfigUnread", "cannot read the config of %s: %s", name, cmp.Or(seen.Problem, "no reason given"))
	case sent && view.Active == memory.ConfigDigest,
		sent && view.Owner == in.Mark && next.Origin == clusterstate.OriginNew,
		view.Problem == "" && view.BareSame:
		memory.Managed = true
		memory.ConfigDigest = view.Active
		memory.PersistentDigest = view.Persistent
		return core.Verdict{}
	}
	return core.Verdictf(core.ReasonAdopting, "%s was configured outside Ichor and differs from Git%s, so it is only observed", name, DescribeDifference(view)).
		With(remedy.Edit("make Git match its config"), remedy.Run("ichor node adopt %s", name).As("let Ichor change it"))
}

// DescribeDifference names the fields that differ from Git. The diff is only a fallback, because it
// starts with Ichor's own additions.
func DescribeDifference(view core.ConfigView) string {
	if view.BareFields == "" {
		return SummarizeDiff(view.Diff)
	}
	return " in " + view.BareFields
}

// SummarizeDiff returns the number of changed lines in a redacted diff, with the first few.
func SummarizeDiff(diff string) string {
	const shown, width = 4, 80
	var changed []string
	for line := range strings.Lines(diff) {
		line = strings.TrimRight(line, "\n")
		header := strings.HasPrefix(line, "+++") || strings.HasPrefix(line, "---")
		differs := strings.HasPrefix(line, "+") || strings.HasPrefix(line, "-")
		if header || !differs {
			continue
		}
		changed = append(changed, fmt.Sprintf("%c %.*s", line[0], width, strings.TrimSpace(line[1:])))
	}
	switch {
	case len(changed) == 0:
		return ""
	case len(changed) > shown:
		return fmt.Sprintf(" in %d lines (%s; …)", len(changed), strings.Join(changed[:shown], "; "))
	}
	return fmt.Sprintf(" in %d lines (%s)", len(changed), strings.Join(changed, "; "))
}

// AdoptEtcd records an etcd that Ichor did not bootstrap, so that it never bootstraps a second. It
// also completes Ichor's own bootstrap if etcd responds when no intent is pending.
func AdoptEtcd(in *core.Input, next *clusterstate.State, etcd core.EtcdView) {
	if next.Bootstrap != nil {
		if !core.Bootstrapped(next) && next.LoneIntent() == nil && etcd.Known {
			finishBootstrap(in, next)
			core.ReleaseLock(next, core.LockBootstrap)
		}
		return
	}
	for _, name := range core.ControlPlaneNames(in) {
		seen, ok := in.Observed(name)
		if ok && seen.Etcd.Data == fact.Yes {
			next.Bootstrap = &clusterstate.BootstrapRecord{Machine: name, UUID: seen.UUID, At: in.Timestamp(), Done: in.Timestamp(), Adopted: true}
			return
		}
	}
}

// Unmanaged returns the verdict for a machine that is in the state but not in Git.
func Unmanaged(in *core.Input, name string, memory *clusterstate.MachineState) core.Verdict {
	if memory.Removed { // The next pass drops the record.
		return core.Verdictf("Removed", "%s was removed", name)
	}
	if first, uuid, aside := strings.Cut(name, steps.AsideMark); aside {
		return core.Verdictf("Unmanaged", "machine %s, formerly named %s (%s), lost its name to another machine but was not removed from the cluster",
			uuid, first, memory.Address).
			With(
				remedy.Edit("add its YAML back under a new name").Then(remedy.Do("sign its removal")).When("to remove it"),
				remedy.Do("remove it manually"),
			)
	}
	return core.Verdictf("Unmanaged", "%s (%s) is no longer in Git but was not removed from the cluster", name, memory.Address).
		With(removalsOf(in, name)...)
}

// removalsOf returns the removals that can succeed. One without --gone needs the machine to respond.
func removalsOf(in *core.Input, name string) []remedy.Remedy {
	remove := remedy.Run("ichor node remove %s", name)
	_, responds := in.Observed(name)
	_, probed := in.Seen[name]
	switch {
	case responds:
		return []remedy.Remedy{remove.When("to remove it")}
	case in.Displaced(name):
		return []remedy.Remedy{core.RemoveDisplaced(name).When("to remove it")}
	case probed:
		remove = remedy.Do("start it at that address").Then(remove)
	}
	return []remedy.Remedy{remove.When("to remove it"), core.RemoveIfDown(in, name)}
}
