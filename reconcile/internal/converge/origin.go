package converge

import (
	"fmt"
	"maps"
	"slices"
	"sort"
	"strings"

	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/reconcile/internal/steps"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/talos"
)

// originVerdict is the result of decideOrigin.
type originVerdict struct {
	origin statefile.Origin // empty: not known yet
	why    string
	// needBackups asks for a listing before the verdict.
	needBackups bool
}

// decideOrigin distinguishes a new cluster from one whose state was lost. A cluster is new only if
// every wanted control plane is in maintenance mode and no backup exists. Any configured control
// plane proves an earlier cluster. A missing state alone proves nothing.
func decideOrigin(in *core.Input, wanted []string) originVerdict {
	if in.State.Origin != "" {
		return originVerdict{origin: in.State.Origin}
	}
	if len(wanted) == 0 {
		return originVerdict{why: "no control plane is approved; " + steps.ApproveAllRemedy(in.Cluster.Name())}
	}
	var waiting []string
	for _, name := range wanted {
		seen, ok := in.Observed(name)
		switch {
		case ok && seen.Mode == talos.ModeConfigured:
			return originVerdict{origin: statefile.OriginLost,
				why: fmt.Sprintf("%s is already configured, so the cluster existed before this state", name)}
		case !ok || seen.Mode != talos.ModeMaintenance:
			waiting = append(waiting, fmt.Sprintf("%s (%s)", name, in.Endpoint(name)))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(in.Seen)) {
		if in.Seen[name].Mode == talos.ModeConfigured && mayHoldEtcd(in, name) {
			return originVerdict{origin: statefile.OriginLost,
				why: fmt.Sprintf("the machine at %s (%s) is already configured, so the cluster existed before this state",
					in.Endpoint(name), name)}
		}
	}
	if len(waiting) > 0 {
		return originVerdict{why: fmt.Sprintf("cannot tell whether the cluster is new until all desired control planes (%d) respond; waiting for %s",
			len(wanted), strings.Join(waiting, ", "))}
	}
	past, why, need := speaksOfPast(in)
	switch {
	case need:
		return originVerdict{needBackups: true, why: "the backup destinations have not been listed yet"}
	case past:
		return originVerdict{origin: statefile.OriginLost, why: why}
	case why != "":
		return originVerdict{why: why}
	}
	return originVerdict{origin: statefile.OriginNew,
		why: fmt.Sprintf("all desired control planes (%d) are in maintenance mode, and there is no sign of an earlier cluster", len(wanted))}
}

// speaksOfPast reports whether a backup destination holds a snapshot or a marker. If one could not
// be listed, past is false and why is set, since it may hold anything. need requests a listing.
func speaksOfPast(in *core.Input) (past bool, why string, need bool) {
	if len(in.Cluster.Backups) == 0 {
		return false, "", false
	}
	if in.Backups == nil {
		return false, "", true
	}
	names := make([]string, 0, len(in.Cluster.Backups))
	for _, b := range in.Cluster.Backups {
		names = append(names, b.Metadata.Name)
	}
	sort.Strings(names)
	for _, name := range names {
		if found := slices.Concat(in.Backups.Snapshots[name], in.Backups.Markers[name]); len(found) > 0 {
			return true, fmt.Sprintf("the cluster has run before: the destination of backup %s has its objects (%d, including %s)",
				name, len(found), found[0]), false
		}
	}
	for _, name := range names {
		if problem := in.Backups.Problem[name]; problem != "" {
			return false, fmt.Sprintf("cannot list the destination of backup %s, which may have a snapshot: %s", name, problem), false
		}
	}
	return false, "", false
}

// SettleOrigin records whether the cluster is new or lost. If it returns false, nothing may run.
func SettleOrigin(d *steps.Decision) bool {
	if d.Next.Origin != "" {
		return true
	}
	v := decideOrigin(d.In, d.Wanted)
	d.Plan.NeedBackups = v.needBackups
	if v.origin == "" {
		d.Cluster = core.Verdict{Reason: "OriginUnknown", Message: v.why}
		d.Plan.Busy = true
		return false
	}
	d.Next.Origin = v.origin
	if v.origin == statefile.OriginLost {
		spendApprovals(d.In, d.Next)
	}
	return true
}

// spendApprovals marks all approvals as used: after a state loss, any config may have been sent.
func spendApprovals(in *core.Input, next *statefile.State) {
	for _, m := range in.Cluster.Machines {
		memory := next.Machines[m.Metadata.Name]
		if m.Spec.Approved && memory.ConfigSentFor == "" {
			memory.ConfigSentFor = approvalKey(in, m)
		}
	}
}
