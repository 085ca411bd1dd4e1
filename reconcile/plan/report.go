package plan

import (
	"time"

	"ichor.maesh.dev/statefile/contract"
	"ichor.maesh.dev/validate"
)

// Report is a complete plan. Its JSON form is stable.
type Report struct {
	// Base is the commit that the change is compared with, if any.
	Base string `json:"base"`
	// Live reports whether the machines were observed.
	Live bool `json:"live"`
	// Refused reports whether a rule rejects the change, and Changes whether it has any effect.
	Refused bool   `json:"refused"`
	Changes bool   `json:"changes"`
	Summary string `json:"summary"`
	// Notes are the plan's assumptions.
	Notes    []string           `json:"notes"`
	Findings []validate.Finding `json:"findings"`
	Clusters []Cluster          `json:"clusters"`
	// Edits and Warnings are those of the documents that belong to no cluster, such as policies.
	Edits    []Edit    `json:"edits,omitempty"`
	Warnings []Warning `json:"warnings,omitempty"`
}

// Edit is a document, field or file that differs from the base.
type Edit struct {
	// Kind and Name identify the document.
	Kind string `json:"kind"`
	Name string `json:"name"`
	// Field is the path of a field, or of a file that the document uses. It is empty if the whole
	// document is added or removed.
	Field string `json:"field"`
	// Change is added, changed or removed.
	Change   string `json:"change"`
	Sentence string `json:"sentence"`

	// configSource is set for a patch or schematic, and sameContent for a file that is only encrypted again.
	configSource, sameContent bool
	// overridden is set for a field that a patch overrides.
	overridden bool
	// described is set if another part of the plan has the edit's effect.
	described bool
}

// Warning says what follows from a safeguard that a change to a document lifts.
type Warning struct {
	Kind     string `json:"kind"`
	Name     string `json:"name"`
	Sentence string `json:"sentence"`
}

// Cluster is what would happen to one cluster.
type Cluster struct {
	Name string `json:"name"`
	// Change is new, changed, removed or same.
	Change string `json:"change"`
	// TakesControl is set if the change ends observe mode.
	TakesControl bool `json:"takesControl,omitempty"`
	// Unfinished is set if the applied commit has not succeeded, and the plan omits its remaining work.
	Unfinished bool `json:"unfinished,omitempty"`
	// Refused are the rules that keep the cluster on its former revision; then nothing is planned.
	Refused []string `json:"refused"`
	// Reason and Message are the cluster's predicted final status.
	Reason  string `json:"reason"`
	Message string `json:"message"`
	Counts  Counts `json:"counts"`
	// Steps are the calls that the agent makes and what follows from them, in that order.
	Steps      []Step      `json:"steps"`
	Machines   []Machine   `json:"machines"`
	Reboots    []Reboot    `json:"reboots"`
	Etcd       Etcd        `json:"etcd"`
	Backups    []Document  `json:"backups"`
	Operations []Operation `json:"operations"`
	Gates      []Gate      `json:"gates,omitempty"`
	Notes      []string    `json:"notes"`
	// Edits lists how the cluster's documents and files differ from the base, and Warnings the
	// safeguards that this lifts.
	Edits    []Edit    `json:"edits,omitempty"`
	Warnings []Warning `json:"warnings,omitempty"`
	// EstimatedSeconds is how long the steps usually take if nothing has to wait. It is 0 if there are
	// none, or if an operation runs.
	EstimatedSeconds int `json:"estimatedSeconds,omitempty"`
	// Waves lists the workers that are changed together, in order, if spec.rollout.parallelWorkers is set.
	Waves [][]string `json:"waves,omitempty"`
	// Volumes holds, in a live plan, the declared volumes that need a disk, by machine.
	Volumes map[string][]Volume `json:"volumes,omitempty"`
	// Disruptions lists, in a live plan, each reboot, shutdown, install, wipe and restore that may happen.
	Disruptions []contract.Disruption `json:"disruptions,omitempty"`
	// Unreachable lists, in the plan of a foreground run, the approved machines that do not respond and are not removed.
	Unreachable []string `json:"-"`
	// Terms are what a run of this plan is held to.
	Terms contract.Terms `json:"-"`
}

// Counts holds the number of machines per outcome.
type Counts struct {
	FirstConfig int `json:"firstConfig"`
	Live        int `json:"live"`
	Reboot      int `json:"reboot"`
	Waiting     int `json:"waiting"`
	Unknown     int `json:"unknown"`
	Unmanaged   int `json:"unmanaged"`
	Nothing     int `json:"nothing"`
	Upgrade     int `json:"upgrade"`
	Never       int `json:"never"`
	Upgraded    int `json:"upgraded"`
	Operated    int `json:"operated,omitempty"`
}

// Outcome is what happens to a machine.
type Outcome string

// The outcomes.
const (
	OutcomeNothing     Outcome = "nothing"      // it stays as it is
	OutcomeFirstConfig Outcome = "first-config" // it gets its first config and Talos is installed
	OutcomeLive        Outcome = "live"         // its config changes without a reboot
	OutcomeReboot      Outcome = "reboot"       // its config changes at its next boot
	OutcomeUpgrade     Outcome = "upgrade"      // its config changes, but some of it takes effect only at an upgrade
	OutcomeUpgraded    Outcome = "upgraded"     // the agent upgrades its Talos or Kubernetes
	OutcomeNever       Outcome = "never"        // its config changes, but Talos never acts on some of it
	OutcomeWaiting     Outcome = "waiting"      // the change is blocked; see Reason
	OutcomeUnknown     Outcome = "unknown"      // the outcome cannot be determined
	OutcomeUnmanaged   Outcome = "unmanaged"    // it was removed from Git and keeps running
	OutcomeOperated    Outcome = "operated"     // only an operation disrupts it
)

// Machine is what happens to one machine.
type Machine struct {
	Name    string  `json:"name"`
	Role    string  `json:"role"`
	Address string  `json:"address"`
	Outcome Outcome `json:"outcome"`
	// Reason and Message are the machine's predicted final status.
	Reason  string `json:"reason"`
	Message string `json:"message"`
	// Diff is how its config changes, secrets hidden; empty for a first config and where nothing
	// changes.
	Diff string `json:"diff"`
	// Settings has one line for each effective setting that changes, whichever form the config gives it.
	Settings string `json:"settings,omitempty"`
	// RebootBecause are the fields that Talos can't change while it runs.
	RebootBecause string `json:"rebootBecause"`
	// Upgrade lists the desired versions that require an upgrade instead of a config change.
	Upgrade string `json:"upgrade"`
	// AtUpgrade and Never explain the changed fields that Talos accepts but does not act on.
	AtUpgrade string `json:"atUpgrade"`
	Never     string `json:"never"`
	// Live is the observed state, or nil if the plan is not live.
	Live *Live `json:"live"`

	// uncompared is set if it is unknown how an approved machine's config differs from Git.
	uncompared bool
	// wantedSettings is Settings without the values of the running config.
	wantedSettings string
}

// Live is the observed state of a machine.
type Live struct {
	Mode         string `json:"mode"`
	Stage        string `json:"stage"`
	Ready        bool   `json:"ready"`
	TalosVersion string `json:"talosVersion"`
	Problem      string `json:"problem"`
	// DryRun is ok, refused, unknown or not-sent. DryRunMessage explains any value but ok.
	DryRun        string `json:"dryRun"`
	DryRunMessage string `json:"dryRunMessage"`
}

// Step is one call of the agent, or what a machine does by itself.
type Step struct {
	// Action is as in the state's intents (first-config, config-try, config-confirm, config-stage,
	// bootstrap, remove-member, reset-ephemeral, reboot), or join.
	Action  string `json:"action"`
	Machine string `json:"machine"`
	Via     string `json:"via"`
	// Sentence describes the step. Refused is why the gate would reject the call.
	Sentence string `json:"sentence"`
	Refused  string `json:"refused"`
	// PointOfNoReturn marks the reboot after which etcd cannot be downgraded.
	PointOfNoReturn bool `json:"pointOfNoReturn,omitempty"`
	// Held marks a step that waits until the workloads have recovered from an earlier change.
	Held bool `json:"held,omitempty"`

	// brief is the step in a few words, without its machine. It is empty for routine steps, such as an uncordon.
	brief string
	// duration is how long the step usually takes.
	duration time.Duration
}

// Reboot is a machine that reboots, or has to.
type Reboot struct {
	Machine string `json:"machine"`
	// When is now (the agent reboots it) or waiting (an operator must).
	When    string `json:"when"`
	Because string `json:"because"`
	// Message describes what the reboot waits for and its effect on etcd.
	Message string `json:"message"`
	// Drain is the timeout of the drain before the reboot.
	Drain string `json:"drain"`
}

// Etcd is what happens to the members of etcd.
type Etcd struct {
	Bootstrap string   `json:"bootstrap"`
	Joins     []string `json:"joins"`
	Removed   []string `json:"removed"`
	Members   []string `json:"members"`
}

// Document is a backup that is new, changed or removed.
type Document struct {
	Name     string `json:"name"`
	Change   string `json:"change"`
	Sentence string `json:"sentence"`
}

// Operation is an operation that is new in the change or, in a live plan, has not ended.
type Operation struct {
	Name      string `json:"name"`
	Kind      string `json:"kind"`
	Namespace string `json:"namespace"`
	// Digest is set if the plan has verified the operation's signature.
	Digest   string `json:"digest,omitempty"`
	Sentence string `json:"sentence"`
	// OnlyWaits is set for a cluster shutdown that has made its calls, and waits for the machines to return.
	OnlyWaits bool `json:"onlyWaits,omitempty"`
}
