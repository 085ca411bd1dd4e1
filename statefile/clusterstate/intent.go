package clusterstate

import (
	"time"

	"ichor.maesh.dev/problem/diag"
)

// Outcome is the known result of a call.
type Outcome string

// Call outcomes. An empty Outcome means that the intent is recorded and the call may or may not
// have been sent.
const (
	OutcomeOK      Outcome = "ok"
	OutcomeRefused Outcome = "refused"
	OutcomeUnknown Outcome = "unknown"
	// OutcomeFailed is an install that ran and failed.
	OutcomeFailed Outcome = "failed"
)

// Intent is a mutating call that is about to be made. It is written before the call.
type Intent struct {
	// Nonce is a random value by which a writer recognizes its own unacknowledged write.
	Nonce  string `json:"nonce"`
	Action string `json:"action"`
	Owner  Owner  `json:"owner"`
	// Machine, UUID and BootID identify the target. In maintenance mode, BootID is the certificate
	// fingerprint.
	Machine string `json:"machine"`
	UUID    string `json:"uuid"`
	BootID  string `json:"bootID"`
	// Carrier is the machine that receives the call if that is not Machine, as when an etcd member
	// is removed through another member. UUID and BootID then identify Carrier.
	Carrier string `json:"carrier,omitempty"`
	// Member is the hex ID of the affected etcd member.
	Member string `json:"member,omitempty"`
	// Digest is the digest of the config being sent.
	Digest string `json:"digest,omitempty"`
	// Operation is the digest of the requesting operation, or empty for automatic actions.
	Operation string `json:"operation,omitempty"`
	// InWave is set if the call may overlap those to the other workers of a wave.
	InWave  bool      `json:"inWave,omitempty"`
	Facts   Facts     `json:"facts,omitzero"`
	Attempt int       `json:"attempt"`
	Writer  Writer    `json:"writer"`
	At      time.Time `json:"at"`
	Outcome Outcome   `json:"outcome,omitempty"`
	// Withdrawn is set if the call is known not to have been sent or started. It then counts as refused.
	Withdrawn bool `json:"withdrawn,omitempty"`
	// FailedEarly is set if an installer has failed before it could change the default boot entry.
	FailedEarly bool `json:"failedEarly,omitempty"`
	// Message is the node's response, with secrets redacted.
	Message   diag.Message `json:"message,omitzero"`
	OutcomeAt time.Time    `json:"outcomeAt,omitzero"`
}

// Withdraw records that the call was not sent.
func (i *Intent) Withdraw(why string) {
	i.Outcome = OutcomeRefused
	i.Withdrawn = true
	i.Message = diag.New("not sent: " + why)
}

// Owner is the work that has planned a call, and that finds its outcome.
type Owner string

// The owners of calls. An upgrade and a bootstrap own their calls even if an operation has requested them.
const (
	OwnerFirstConfig Owner = "firstConfig"
	OwnerBootstrap   Owner = "bootstrap"
	OwnerJoin        Owner = "join"
	OwnerUpgrade     Owner = "upgrade"
	OwnerRollout     Owner = "rollout"
	OwnerKubeProxy   Owner = "kubeProxy"
	OwnerDefragment  Owner = "defragment"
	OwnerOperation   Owner = "operation"
	// OwnerUnstage removes a staged config.
	OwnerUnstage Owner = "unstage"
	// OwnerVirtualIP and OwnerHungKubelet restart a kubelet, to prepare the call of other work.
	OwnerVirtualIP   Owner = "virtualIP"
	OwnerHungKubelet Owner = "hungKubelet"
)

// Facts are what the owner of a call compares with the machine to find the outcome.
type Facts struct {
	// Service is the service to restart, or identifies the etcd service that a bootstrap replaces.
	Service string `json:"service,omitempty"`
	// Started identifies the run of the service that a restart ends.
	Started string `json:"started,omitempty"`
	// VirtualIP is the address that a restart of the kubelet moves.
	VirtualIP string `json:"virtualIP,omitempty"`
	// Image is what an upgrade installs. Component is set if the call gives it to one in the config.
	Component string `json:"component,omitempty"`
	Image     string `json:"image,omitempty"`
	// CAStage is the stage of a CA rotation that the call sets.
	CAStage string `json:"caStage,omitempty"`
	// ObjectUID identifies the Node or the DaemonSet to delete.
	ObjectUID string `json:"objectUID,omitempty"`
	// Devices names the disks and partitions to wipe.
	Devices []string `json:"devices,omitempty"`
	// PowersOff is set for a reset after which the machine stays off.
	PowersOff bool `json:"powersOff,omitempty"`
	// StopsAgent is set for the last call of a cluster shutdown, which goes to the agent's own machine.
	StopsAgent bool `json:"stopsAgent,omitempty"`
}

// UnstartedCall is a call whose outcome was lost, and that a boot of a machine never started.
type UnstartedCall struct {
	Action string `json:"action"`
	BootID string `json:"bootID"`
}
