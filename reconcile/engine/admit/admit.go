// Package admit decides whether a machine may be changed now. It does no I/O.
//
// Rollouts, upgrades, the manifest sync and signed operations all ask here. table.go lists the rules of
// each step, and every exception to them. An admitted machine may still need preparation, which
// makes calls of its own: image pulls, health gates, a snapshot, and the move of a lease or a virtual IP.
package admit

import (
	"slices"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/canary"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/reconcile/engine/trial"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos/render"
)

// Step is what a machine is admitted to.
type Step int

const (
	// Queue lets a machine that differs from Git join the queue of the rollout.
	Queue Step = iota + 1
	// Try and Stage give a machine in that queue its turn, for a change without a reboot or with one.
	Try
	Stage
	// KeepStaged leaves a staged config on a machine whose reboot has not begun.
	KeepStaged
	// Config tries, stages or stores the config in Git.
	Config
	// SendTry and SendStaged are the calls that carry a config, whichever work has planned them.
	SendTry
	SendStaged
	// Reboot drains the machine, and boots its staged config.
	Reboot
	// LiveReturn and ReturnWithReboot ask whether a return could start if other work gave up its turn.
	LiveReturn
	ReturnWithReboot
	// OwnReboot is any call that restarts a machine without an operation. It is asked just before the call.
	OwnReboot
	// EtcdRestart is a restart of etcd for other CAs.
	EtcdRestart
	// RequestedReboot is the reboot that an operation requests.
	RequestedReboot
	// StagedConfig lets the next reboot, whatever causes it, bring a change to the workloads.
	StagedConfig
	// Talos starts an upgrade of Talos, and SignedTalos one that an operation requests.
	Talos
	SignedTalos
	// InstalledTalos resumes an upgrade whose install is on the disk.
	InstalledTalos
	// SecondDrain drains a machine that was uncordoned between its install and its reboot.
	SecondDrain
	// Install is repeated throughout an upgrade's drain.
	Install
	// DrainedForConfig and DrainedForTalos continue a drain that can still be given up.
	DrainedForConfig
	DrainedForTalos
	// Kubernetes changes the image of a component.
	Kubernetes
	// Taints adds a taint that evicts pods.
	Taints
	// Labels changes the labels or taints of a Node whose pods must then leave.
	Labels
	// Manifests applies the bootstrap manifests, and ManifestCheck only reads them. Neither has a machine.
	Manifests
	ManifestCheck
)

// Request asks for the admission of one machine.
type Request struct {
	Step    Step
	Machine string
	// Component is set for Kubernetes.
	Component render.Component
	// Change identifies a staged config, if several machines may have it staged.
	Change canary.Change
	// Turn is the machine's place in the order of the rollout.
	Turn Turn
	// Foreign is set if the machine has a staged or tried config that Ichor did not send.
	Foreign bool
	// Upgrade is why an upgrade needs the machine's config to wait, if anything.
	Upgrade diag.Message
	// Signed is the operation that requests the step, or nil.
	Signed *schema.NodeOperation
	// StagesConfig is set for an upgrade that boots the config in Git instead of the stored one.
	StagesConfig bool
	// TalosVersion is the one that an upgrade installs.
	TalosVersion string
	// SkipDrain is set for a RequestedReboot that leaves the pods in place.
	SkipDrain bool
	// Refusal returns why the image of a SignedTalos must not be installed. It needs an observed machine.
	Refusal func() diag.Message
	// Obstacle is why the config or image itself cannot be sent, if anything.
	Obstacle diag.Message
	// Exceptions are those that only the caller knows.
	Exceptions []core.Exception
}

// Turn is a place in the order of a rollout. The zero value has no machine before it.
type Turn struct {
	// First is the machine that heads the order and still waits.
	First string
	// Cordoned is set if the machine has its place because it is cordoned, and Last if it hosts the agent.
	Cordoned, Last bool
}

// Outcome is the answer to a Request.
type Outcome int

const (
	// Go admits the machine.
	Go Outcome = iota
	// Wait holds the step, also for an operation.
	Wait
	// Stop refuses an operation. Other work asks again.
	Stop
)

// Verdict is an Outcome, and the first rule that objects.
type Verdict struct {
	Outcome Outcome
	// EndedBy is who can end the objection. Decide and Ask set it.
	EndedBy core.Awaited
	Reason  Reason
	Message diag.Message
	// Peer is the machine that must reboot with its staged config first, if the rule names one.
	Peer string
}

// Admitted reports whether the step may start.
func (v Verdict) Admitted() bool { return v.Outcome == Go }

// Split returns the message as a refusal or as a wait, which is how the checks of operations answer.
func (v Verdict) Split() (refuse, wait diag.Message) {
	if v.Outcome == Stop {
		return v.Message, diag.None
	}
	return diag.None, v.Message
}

// Decide answers a request from what the decision already knows. It changes nothing.
func Decide(d *steps.Decision, r Request) Verdict {
	r.Exceptions = exceptionsOf(d, r)
	v := evaluate(d, r, rulesOf[r.Step])
	v.EndedBy = endedBy(d, r, v)
	return v
}

// Check answers a request for a step that has no workload rules. Only the caller's exceptions apply.
func Check(d *steps.Decision, r Request) Verdict { return evaluate(d, r, rulesOf[r.Step]) }

// Ask is Decide, after a comparison of the workloads if only that can change the answer.
// It starts the probe pod that a machine awaits, and records an objection in the plan's waits.
func Ask(d *steps.Decision, r Request) Verdict {
	v := Decide(d, r)
	if v.Reason.OfWorkloads() && !trial.Compared(d) {
		trial.Compare(d)
		v = Decide(d, r)
	}
	if v.Reason == NotProbed && trial.Probing(d) == "" {
		trial.StartProbe(d, r.Machine)
	}
	noteWait(d, r, v)
	return v
}

func evaluate(d *steps.Decision, r Request, reasons []Reason) Verdict {
	for _, reason := range reasons {
		waived := slices.ContainsFunc(r.Exceptions, func(e core.Exception) bool { return slices.Contains(waivedBy[e], reason) })
		if waived {
			continue
		}
		if v := checks[reason](d, r); !v.Admitted() {
			v.Reason = reason
			return v
		}
	}
	return Verdict{}
}

func waitf(format string, args ...any) Verdict {
	return Verdict{Outcome: Wait, Message: diag.Newf(format, args...)}
}

func stopf(format string, args ...any) Verdict {
	return Verdict{Outcome: Stop, Message: diag.Newf(format, args...)}
}

// waitIf admits the machine if why is empty.
func waitIf(why diag.Message) Verdict { return verdictOf(diag.None, why) }

// verdictOf is the inverse of Verdict.Split.
func verdictOf(refuse, wait diag.Message) Verdict {
	switch {
	case refuse != diag.None:
		return Verdict{Outcome: Stop, Message: refuse}
	case wait != diag.None:
		return Verdict{Outcome: Wait, Message: wait}
	}
	return Verdict{}
}

func (v Verdict) behind(peer string) Verdict {
	v.Peer = peer
	return v
}

// With adds remedies to the message.
func (v Verdict) With(remedies ...remedy.Remedy) Verdict {
	v.Message = v.Message.With(remedies...)
	return v
}
