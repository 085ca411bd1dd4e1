package admit

import (
	"slices"

	"ichor.maesh.dev/reconcile/engine/canary"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/reconcile/engine/trial"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos/render"
)

// storedRules are those that the stored state answers without an observation.
var storedRules = []Reason{WorkloadsWorse, WouldStrand, WorkloadsUnread}

// Recheck is the gate's admission of a call, in case the work that planned it did not ask.
func Recheck(cluster core.Cluster, s *clusterstate.State, a core.Action) Verdict {
	cluster.Commit = s.Revision.Applied
	d := &steps.Decision{In: &core.Input{Cluster: cluster, State: s}, Next: s}
	if v := Send(d, a); !v.Admitted() {
		return v
	}
	r, changes := requestOf(a)
	if !changes {
		return Verdict{}
	}
	r.Exceptions = a.Exceptions
	return evaluate(d, r, storedRules)
}

// requestOf returns the request for a call that sends a change.
func requestOf(a core.Action) (r Request, changes bool) {
	r = Request{Machine: a.Machine, Component: a.Component}
	switch a.Kind {
	case core.ActTry:
		r.Step = Config
	case core.ActStage:
		if a.Facts[canary.FactUnstage] != "" {
			return r, false
		}
		r.Step = Config
		if a.Image != "" {
			r.Step = DrainedForTalos
		}
	case core.ActReboot:
		r.Step = DrainedForConfig
		return r, a.Digest != ""
	case core.ActInstall, core.ActLegacyUpgrade:
		r.Step = DrainedForTalos
	case core.ActSetImage:
		r.Step = Kubernetes
		return r, a.Component != render.Talos
	default:
		return Request{Step: Manifests}, trial.Syncs(a)
	}
	return r, true
}

// NoteExceptions gives each call the exceptions that depend on observations, which the gate does not have.
func NoteExceptions(d *steps.Decision, calls []core.Action) {
	for n, a := range calls {
		r, changes := requestOf(a)
		if !changes {
			continue
		}
		r.Exceptions = slices.Clone(a.Exceptions)
		if core.NeedsRepair(d.In, d.Next, r.Machine) {
			r.Exceptions = append(r.Exceptions, Repair)
		}
		if a.Kind == core.ActSetImage && d.In.State.FlightOf(r.Machine).Component != nil {
			r.Exceptions = append(r.Exceptions, Started)
		}
		calls[n].Exceptions = exceptionsOf(d, r)
	}
}
