package regression

import (
	"slices"
	"time"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/kube/workload"
	"ichor.maesh.dev/statefile/clusterstate"
)

// RefOf returns the owner that a baseline describes.
func RefOf(b clusterstate.OwnerBaseline) workload.Ref {
	return workload.Ref{Kind: b.Kind, Name: b.Name}
}

// OwnerBaseline describes an owner as it is now.
func (s Scene) OwnerBaseline(ref workload.Ref) clusterstate.OwnerBaseline {
	owner := s.Owners[ref]
	excused := 0
	crashing := 0
	for _, pod := range owner.Unready {
		switch {
		case pod.Leaving:
		case s.onLostNode(pod):
			excused++
		case !s.works(pod) && pod.Crashed:
			crashing++
		}
	}
	b := clusterstate.OwnerBaseline{Kind: ref.Kind, Name: ref.Name, Template: owner.Template, Ready: s.working(owner)}
	b.Failing = max(owner.Desired-b.Ready-excused, 0)
	b.Crashing = min(crashing, b.Failing)
	return b
}

// loopOver is how long a pod must be Ready to show that its owner's crash loop has ended.
const loopOver = 2 * time.Minute

// provenReady counts the working pods that may raise a baseline. The replacement of a pod in a crash
// loop looks healthy throughout its first run.
func (s Scene) provenReady(b clusterstate.OwnerBaseline) int {
	working := s.working(s.Owners[RefOf(b)])
	if b.Crashing == 0 {
		return working
	}
	steady := xslices.Count(s.ReadySince[RefOf(b)], func(since time.Time) bool { return s.Now.Sub(since) >= loopOver })
	return min(working, steady)
}

// Replaced reports whether a user has deleted or updated an owner, so that its baseline says nothing
// about its pods. An update does not excuse a failure that was already reported.
func (s Scene) Replaced(b clusterstate.OwnerBaseline) bool {
	owner, exists := s.Owners[RefOf(b)]
	if !exists {
		return !RefOf(b).OfOperator() // An operator may be about to create the next pod.
	}
	if b.Template == "" || s.Reported[RefOf(b)] {
		return false
	}
	return owner.Template != b.Template
}

// Improve raises a baseline once pods that failed in it have recovered, so that they excuse no later failure.
func (s Scene) Improve(b clusterstate.OwnerBaseline) clusterstate.OwnerBaseline {
	owner := s.Owners[RefOf(b)]
	working := s.provenReady(b)
	if working > b.Ready && owner.Desired-working < b.Failing {
		b.WrittenOff = max(b.WrittenOff-(working-b.Ready), 0)
		b.Ready = working
		b.Failing = max(owner.Desired-working, 0)
		b.Crashing = min(b.Crashing, b.Failing)
	}
	return b
}

// WriteOff lowers a baseline for the pods that fail on Nodes which have yet to change. It also follows a scale-up.
func (s Scene) WriteOff(b clusterstate.OwnerBaseline, nodes []string) clusterstate.OwnerBaseline {
	ref := RefOf(b)
	displacedAt, displaced := s.Displaced[ref]
	failing := 0
	for _, pod := range s.Owners[ref].Unready {
		if displaced && !pod.Created.Before(displacedAt) {
			continue
		}
		if slices.Contains(nodes, pod.Node) && !pod.Leaving && !s.works(pod) {
			failing++
		}
	}
	now := s.OwnerBaseline(ref)
	worked := b.Ready + b.WrittenOff
	b.Ready = max(b.Ready, s.provenReady(b))
	if failing > 0 {
		b.Failing = max(min(b.Failing+failing, now.Failing), b.Crashing)
		b.Crashing = max(min(now.Crashing, b.Failing), b.Crashing)
		b.Ready = min(b.Ready, max(s.Owners[ref].Desired-b.Failing, 0))
	}
	b.WrittenOff = max(worked-b.Ready, 0)
	return b
}

// Excused describes, by machine, the failing pods of an owner that has fewer working ones than before the change.
// It leaves out the machines that are down or accepted, which have their own status.
func (s Scene) Excused(b clusterstate.OwnerBaseline) map[string]string {
	owner := s.Owners[RefOf(b)]
	working := s.working(owner)
	fewerWork := working < b.Ready+b.WrittenOff
	moreFail := owner.Desired-working > b.Failing-b.WrittenOff
	if !fewerWork || !moreFail || s.Ignores(b.Name) {
		return nil
	}
	excused := map[string]string{}
	for _, pod := range owner.Unready {
		if pod.Leaving || s.works(pod) {
			continue
		}
		machine := s.Places[pod.Node].Machine
		if machine != "" && !s.onLostNode(pod) {
			excused[machine] = describe(pod)
		}
	}
	return excused
}
