package core

import (
	"time"

	"ichor.maesh.dev/statefile"
)

// SoakMoment names the last update of State.Soaks.
const SoakMoment = "soak"

// Promotion is what a decision knows about spec.rollout.after, in both directions.
type Promotion struct {
	// Followed is set if another cluster waits for this one's versions.
	Followed bool
	// SincePass is the longest time, on any clock, since this process last stored an observation.
	SincePass time.Duration
	// Upstream is the cluster that this one waits for. It is nil without one, and in forecasts.
	Upstream *Upstream
	// TalosWait and KubernetesWait are why the decision holds back that stage of the upgrade, or "".
	// KubernetesFirst is set if Talos waits for the Kubernetes version.
	TalosWait, KubernetesWait string
	KubernetesFirst           bool
}

// Upstream is the record in another cluster's state, or why there is none.
type Upstream struct {
	Soaks   *statefile.Soaks
	Problem string
}

// Promotion returns the facts about spec.rollout.after, for the caller to read or set.
func (in *Input) Promotion() *Promotion { return &in.promotion }
