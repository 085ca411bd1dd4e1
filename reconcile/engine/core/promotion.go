package core

import (
	"time"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
)

// Promotion is what a decision knows about spec.rollout.after, in both directions.
type Promotion struct {
	// Followed is set if another cluster waits for this one.
	Followed bool
	// SincePass is the longest time, on any clock, since this process last stored an observation.
	SincePass time.Duration
	// Upstream is the cluster that this one waits for. It is nil without one, and in forecasts.
	Upstream *Upstream
	// Files has the digests of the files that the cluster names for its machines, if it is Followed.
	Files map[string]string
	// Shared has the digests of the files that Upstream uses too, and that have changed since the commit Base.
	// The digest of a file that both have dropped is "".
	Shared map[string]string
	Base   string
	// TalosWait and KubernetesWait are why the decision holds back that stage of the upgrade, or "".
	// KubernetesFirst is set if Talos waits for the Kubernetes version.
	TalosWait, KubernetesWait diag.Message
	KubernetesFirst           bool
}

// Upstream is what is known about the cluster that another one waits for.
type Upstream struct {
	// Soaks is the record in its state. Problem is why the state cannot be read, or why its newest
	// commit has failed.
	Soaks   *clusterstate.Soaks
	Problem string
	// Succeeded is its record of files, or nil. Standstill is why its commits cannot succeed now, or "".
	Succeeded  *clusterstate.SucceededFiles
	Standstill string
	// Halt is nil unless its newest commit is known to need a person, or to wait for a freeze.
	Halt *clusterstate.Standstill
	// Uses lists the files that it names for its machines in the follower's commit.
	Uses []string
	// Object is its document in the follower's commit, or nil. Its own agent may not have that yet.
	Object *schema.TalosCluster
}

// Promotion returns the facts about spec.rollout.after, for the caller to read or set.
func (in *Input) Promotion() *Promotion { return &in.promotion }
