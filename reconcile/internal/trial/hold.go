package trial

import (
	"slices"
	"time"

	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/reconcile/internal/steps"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
)

// Holding returns the findings that keep a change from further machines, the reported ones first. t may be nil.
func Holding(t *statefile.Trial) []statefile.Finding {
	if t == nil {
		return nil
	}
	var reported, open []statefile.Finding
	for _, f := range t.Findings {
		switch {
		case reverted(f), f.Phase == statefile.FindingNoticed:
		case f.Phase.Reported():
			reported = append(reported, f)
		default:
			open = append(open, f)
		}
	}
	return append(reported, open...)
}

// reverted reports whether Git has reverted everything that may have caused a finding.
func reverted(f statefile.Finding) bool {
	if len(f.Parts) == 0 {
		return false // It followed a manifest sync alone.
	}
	return !slices.ContainsFunc(f.Parts, func(p statefile.Part) bool { return p.Revert == statefile.NotReverted })
}

// AwaitsCorrection reports whether Git has changed a part of a machine since that became a suspect.
func AwaitsCorrection(t *statefile.Trial, name string, kind statefile.PartKind) bool {
	suspect := t.Suspects[name]
	return suspect != nil && slices.Contains(suspect.Corrections, kind)
}

func awaitsAnyCorrection(t *statefile.Trial, name string) bool {
	suspect := t.Suspects[name]
	return suspect != nil && len(suspect.Corrections) > 0
}

// MayRepair reports whether sending a part to a machine may repair the workloads. t may be nil.
func MayRepair(t *statefile.Trial, name string, kind statefile.PartKind) bool {
	if t == nil {
		return false
	}
	if kind == statefile.PartManifests {
		return t.Sync == statefile.SyncEnded && len(t.Findings) > 0
	}
	if AwaitsCorrection(t, name, kind) {
		return true
	}
	// The workloads may need the rest of the change, such as the config that follows a new version.
	return Regressed(t, name)
}

// Regressed reports whether a machine's workloads have stayed worse beyond their timeout. t may be nil.
func Regressed(t *statefile.Trial, name string) bool {
	return slices.ContainsFunc(Holding(t), func(f statefile.Finding) bool { return f.Machine == name && f.Phase.Reported() })
}

// Age returns the time since one of the record's moments.
func Age(d *steps.Decision, since time.Time) time.Duration {
	return d.In.Elapsed(core.TrialMoment, since)
}

func settings(d *steps.Decision) *schema.WorkloadsSpec {
	return d.In.Cluster.Object.Spec.Rollout.Workloads
}

// Checks reports whether changes are checked at all. A new cluster has no workloads, and a forecast cannot read them.
func Checks(d *steps.Decision) bool {
	bootstrapped := d.Next.Bootstrap != nil && !d.Next.Bootstrap.Done.IsZero()
	return bootstrapped && d.In.Workloads.Readable && settings(d).On()
}
