package converge

import (
	"slices"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/statefile/clusterstate"
)

// A new cluster goes through these phases:
//
//	bootstrapDue -> bootstrapStarted -> bootstrapDone
//
// An etcd that is found running leads to bootstrapDone from any phase. Only a signed bootstrap leaves
// that phase, for bootstrapForbidden.

type bootstrapPhase int

const (
	// bootstrapForbidden may have run before, so it needs a signed operation.
	bootstrapForbidden bootstrapPhase = iota
	bootstrapDue
	// bootstrapStarted has stored an intent. Only the same machine may get another call.
	bootstrapStarted
	bootstrapDone
)

func bootstrapPhaseOf(s *clusterstate.State) bootstrapPhase {
	switch {
	case core.Bootstrapped(s):
		return bootstrapDone
	case core.MayHaveRun(s):
		return bootstrapForbidden
	case s.Bootstrap != nil:
		return bootstrapStarted
	}
	return bootstrapDue
}

// MayBootstrap reports whether the agent may still bootstrap etcd without a signed operation.
func MayBootstrap(s *clusterstate.State) bool {
	phase := bootstrapPhaseOf(s)
	return phase == bootstrapDue || phase == bootstrapStarted
}

// bootstrapTarget returns the machine to bootstrap, or "", and the cluster's status.
func bootstrapTarget(d *steps.Decision) (string, core.Verdict) {
	switch bootstrapPhaseOf(d.Next) {
	case bootstrapForbidden:
		return "", awaitSignature(d)
	case bootstrapDue:
		return startBootstrap(d)
	case bootstrapStarted:
		return retryBootstrap(d)
	}
	return "", core.Verdict{}
}

func awaitSignature(d *steps.Decision) core.Verdict {
	past, candidates := "may have run before this state was created", d.Wanted
	if d.Next.Origin == clusterstate.OriginNew {
		past = "has run before"
	}
	if d.Next.Bootstrap != nil {
		candidates = []string{d.Next.Bootstrap.Machine}
	}
	return core.Verdictf("NotBootstrapped", "no control plane has etcd data, but the cluster %s, so it is not bootstrapped automatically", past).
		With(LostStateRemedies(candidates...)...)
}

func startBootstrap(d *steps.Decision) (string, core.Verdict) {
	if v := awaitBootstrapGuards(d); !v.None() {
		return "", v
	}
	return bootstrapOn(d, oldestApproved(d.In, d.Wanted))
}

func retryBootstrap(d *steps.Decision) (string, core.Verdict) {
	if v := awaitBootstrapGuards(d); !v.None() {
		return "", v
	}
	target := d.Next.Bootstrap.Machine
	if !slices.Contains(d.Wanted, target) {
		return "", core.Verdictf("BootstrapRefused", "a bootstrap of %s was started, but it is no longer a desired control plane; bootstrapping another machine could create a second cluster",
			target).With(remedy.Edit("add %s back", target))
	}
	return bootstrapOn(d, target)
}

// awaitBootstrapGuards returns a verdict until the machines and the backups show that there is no other etcd.
func awaitBootstrapGuards(d *steps.Decision) core.Verdict {
	if why := CannotBootstrap(d.In, d.Next, d.Wanted, d.Verdicts); why != diag.None {
		return core.Verdict{Reason: "WaitingForBootstrap", Message: why}
	}
	past, why, need := speaksOfPast(d.In)
	switch {
	case need:
		d.Plan.NeedBackups = true
		return core.Verdict{Reason: "WaitingForBootstrap", Message: diag.New("the backup destinations have not been listed yet")}
	case past:
		return core.Verdict{Reason: "BootstrapRefused", Message: diag.New(why).With(LostStateRemedies(d.Wanted...)...)}
	case why != "":
		return core.Verdict{Reason: "BootstrapRefused", Message: diag.New(why)}
	}
	return core.Verdict{}
}

func bootstrapOn(d *steps.Decision, target string) (string, core.Verdict) {
	if !d.Eligible(target) {
		return "", core.Verdictf("WaitingForBootstrap", "etcd must be bootstrapped on %s, which Ichor cannot change at the moment", target)
	}
	return target, core.Verdictf("Bootstrapping", "bootstrapping etcd on %s", target)
}
