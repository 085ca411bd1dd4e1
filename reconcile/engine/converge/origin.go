package converge

import (
	"fmt"
	"slices"
	"strings"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos"
)

// decideOrigin distinguishes a new cluster from one whose state was lost. A cluster is new only if
// every wanted control plane is in maintenance mode and no backup exists. Any configured control
// plane proves an earlier cluster. A missing state alone proves nothing.
func decideOrigin(d *steps.Decision) (origin clusterstate.Origin, unknown diag.Message) {
	in, wanted := d.In, d.Wanted
	if len(wanted) == 0 {
		return "", diag.New("no control plane is approved").With(steps.ApproveAll...)
	}
	var waiting []string
	for _, name := range wanted {
		seen, ok := in.Observed(name)
		switch {
		case ok && seen.Mode == talos.ModeConfigured:
			return clusterstate.OriginLost, diag.None
		case !ok || seen.Mode != talos.ModeMaintenance:
			waiting = append(waiting, fmt.Sprintf("%s (%s)", name, in.Endpoint(name)))
		}
	}
	for name, seen := range in.Seen {
		if seen.Mode == talos.ModeConfigured && mayHoldEtcd(in, name) {
			return clusterstate.OriginLost, diag.None
		}
	}
	if len(waiting) > 0 {
		return "", diag.Newf("cannot tell whether the cluster is new until all desired control planes (%d) respond; waiting for %s",
			len(wanted), strings.Join(waiting, ", "))
	}
	switch past, why, need := speaksOfPast(in); {
	case need:
		d.Plan.NeedBackups = true
		return "", diag.New("the backup destinations have not been listed yet")
	case past:
		return clusterstate.OriginLost, diag.None
	case why != "":
		return "", diag.New(why)
	}
	return clusterstate.OriginNew, diag.None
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
	names := xslices.Map(in.Cluster.Backups, func(b *schema.TalosEtcdBackup) string { return b.Metadata.Name })
	slices.Sort(names)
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
	var unknown diag.Message
	d.Next.Origin, unknown = decideOrigin(d)
	switch d.Next.Origin {
	case "":
		d.Cluster = core.Verdict{Reason: "OriginUnknown", Message: unknown}
		d.Plan.Busy = true
		return false
	case clusterstate.OriginLost:
		spendApprovals(d.In, d.Next)
	}
	return true
}

// spendApprovals marks all approvals as used: after a state loss, any config may have been sent.
func spendApprovals(in *core.Input, next *clusterstate.State) {
	for _, m := range in.Cluster.Machines {
		memory := next.Machines[m.Metadata.Name]
		if m.Spec.Approved && memory.ConfigSentFor == "" {
			memory.ConfigSentFor = approvalKey(in, m)
		}
	}
}
