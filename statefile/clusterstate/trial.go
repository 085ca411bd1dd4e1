package clusterstate

import (
	"time"

	"ichor.maesh.dev/problem/diag"
)

// Trial is the record of a change whose effect on the workloads is being checked. It starts with the
// first call that changes a machine. Later commits join it until the workloads have settled.
type Trial struct {
	Phase TrialPhase `json:"phase"`
	Since time.Time  `json:"since"`
	// Recovered is when a lasting finding last ended, which starts the settling time again.
	Recovered time.Time `json:"recovered,omitzero"`
	// Taken is when the baseline was first read, by the cluster's clock.
	Taken time.Time `json:"taken,omitzero"`
	// Baseline describes each owner of pods. Only a failure on an unchanged machine lowers an entry.
	Baseline []OwnerBaseline `json:"baseline,omitempty"`
	// Nodes counts the Nodes before the change, and Absent lists those that were down or cordoned.
	Nodes  int      `json:"nodes,omitempty"`
	Absent []string `json:"absent,omitempty"`
	// Present lists the other Nodes of machines, because one that joins would hide a deletion from the count.
	Present []string `json:"present,omitempty"`
	// Machines are those that the change has reached, and Last is the latest of them.
	Machines map[string]*TrialMachine `json:"machines,omitempty"`
	Last     string                   `json:"last,omitempty"`
	// Commit was applied when the latest part was sent.
	Commit string `json:"commit,omitempty"`
	// Sync is absent unless the change has reached the manifest sync.
	Sync SyncPhase `json:"sync,omitempty"`
	// Pulled lists the Pull.Proof of each pull that has succeeded.
	Pulled []string `json:"pulled,omitempty"`
	// Probed identifies each change for which a machine has started, or failed to start, a probe pod.
	Probed []string `json:"probed,omitempty"`
	// Findings are what is worse than in the baseline.
	Findings []Finding `json:"findings,omitempty"`
	// Sent has the commits that a hold is about, or may be about.
	Sent []SentCommit `json:"sent,omitempty"`
	// Unread is set while the workloads cannot be read.
	Unread *Unread `json:"unread,omitempty"`
	// Stranding is set while the labels and taints in Git would leave a workload without a Node.
	Stranding *Stranding `json:"stranding,omitempty"`
}

// SentCommit is what the machines lacked when Ichor began to send a commit.
type SentCommit struct {
	Commit string `json:"commit"`
	// Awaiting has the machines that have not been sent a part since, by its Kubernetes component or
	// else its kind.
	Awaiting map[string][]string `json:"awaiting,omitempty"`
	// AwaitsManifests is set until the commit's manifests are synced, if it changes them.
	AwaitsManifests bool `json:"awaitsManifests,omitempty"`
	// Unsurveyed is set if it is not known what the machines lacked. Each then counts as awaiting every part.
	Unsurveyed bool `json:"unsurveyed,omitempty"`
}

// TrialPhase is the phase of a whole change.
type TrialPhase string

const (
	// TrialWorking means that Ichor is disrupting the cluster, so no timeout runs.
	TrialWorking TrialPhase = "Working"
	// TrialWatching means that the timeout and the settling time run.
	TrialWatching TrialPhase = "Watching"
	// TrialWaiting means that the workloads have settled, and further machines await the change.
	TrialWaiting TrialPhase = "Waiting"
	// TrialClosed means that no change is checked. The record only has reverted findings, Unread or Stranding.
	TrialClosed TrialPhase = "Closed"
)

// SyncPhase is the phase of a change's manifest sync.
type SyncPhase string

// The phases of a sync.
const (
	SyncNone    SyncPhase = ""
	SyncRunning SyncPhase = "Running"
	SyncEnded   SyncPhase = "Ended"
)

// OwnerBaseline is the state of a Deployment, or of another owner of pods, before a change.
type OwnerBaseline struct {
	Kind string `json:"kind"`
	Name string `json:"name"`
	// Template is a digest of the pod template, if it is known.
	Template string `json:"template,omitempty"`
	// Ready counts the pods that worked, and Failing those that did not although their Node was up.
	Ready   int `json:"ready,omitempty"`
	Failing int `json:"failing,omitempty"`
	// Crashing counts the failing pods that were in a crash loop.
	Crashing int `json:"crashing,omitempty"`
	// WrittenOff counts the pods that were taken out of Ready because they failed before their machine changed.
	WrittenOff int `json:"writtenOff,omitempty"`
	// Drained is set once Ichor has begun to drain a machine with one of the pods of an operator's object.
	Drained bool `json:"drained,omitempty"`
	// Cordoned counts the pods on the drained machines that a user had cordoned. They cannot return there.
	Cordoned int `json:"cordoned,omitempty"`
}

// TrialMachine is one machine's part in a Trial.
type TrialMachine struct {
	Phase MachinePhase `json:"phase"`
	// Parts has what the machine was sent, from before the trial to its latest change.
	Parts []Part `json:"parts,omitempty"`
	// Edits has the latest value of each setting that its configs have changed, up to a limit.
	Edits []Edit `json:"edits,omitempty"`
	// Commit was applied when the machine got its latest part.
	Commit string `json:"commit,omitempty"`
	// Before is what worked on the machine, or was starting when it was drained. Only devices and
	// drivers remain once it has passed.
	Before []Workload `json:"before,omitempty"`
	// Taken is when Before was read, by the cluster's clock. BootID is the machine's boot at that time,
	// and Placement a digest of the labels and taints that Git had given it.
	Taken     time.Time `json:"taken,omitzero"`
	BootID    string    `json:"bootID,omitempty"`
	Placement string    `json:"placement,omitempty"`
	// PassedAt is when the machine first passed with its latest part, by the cluster's clock.
	PassedAt time.Time `json:"passedAt,omitzero"`
	// Pulls must succeed before the machine passes.
	Pulls []Pull `json:"pulls,omitempty"`
	// Probe is set if a probe pod started on the machine before its change. Others must then start afterwards.
	Probe *PodProbe `json:"probe,omitempty"`
	// PassedHold is set while the machine takes a change that a hold has let through.
	PassedHold bool `json:"passedHold,omitempty"`
}

// Edit is a changed setting. Both fields are keyed digests, and Value is the same for a list's entry at any position.
type Edit struct {
	Setting string `json:"setting"`
	Value   string `json:"value"`
}

// PodProbe says when a probe pod last started on a changed machine. It is empty until one has.
type PodProbe struct {
	// Machine is a digest of the parts that the machine had been sent, and Cluster of those of all machines.
	Machine string `json:"machine,omitempty"`
	Cluster string `json:"cluster,omitempty"`
}

// MachinePhase is the phase of a machine in a Trial.
type MachinePhase string

// The phases of a machine. Checking, Passed, Failed and Reverted follow from its findings.
const (
	MachineChanging MachinePhase = "Changing"
	MachineChecking MachinePhase = "Checking"
	MachinePassed   MachinePhase = "Passed"
	MachineFailed   MachinePhase = "Failed"
	MachineReverted MachinePhase = "Reverted"
	MachineAccepted MachinePhase = "Accepted"
)

// Part is one thing that a change replaces on a machine.
type Part struct {
	Kind PartKind `json:"kind"`
	// Component is set for PartKubernetes.
	Component string `json:"component,omitempty"`
	// From and To are images for a version, and digests otherwise. From is absent if it is not known.
	From string `json:"from,omitempty"`
	To   string `json:"to,omitempty"`
	// Commit is the latest one for which Ichor has planned a call with To.
	Commit string `json:"commit,omitempty"`
	// Lines has a digest of each setting that the configs have changed, in the order of those configs, unless there are many.
	Lines []string `json:"lines,omitempty"`
	// Revert is set only in a Finding.
	Revert RevertPhase `json:"revert,omitempty"`
}

// RevertPhase is how far a part has been reverted.
type RevertPhase string

const (
	// NotReverted means that Git declares the part, or something that may contain it.
	NotReverted RevertPhase = ""
	// RevertDeclared lasts while Git declares what the machine had before.
	RevertDeclared RevertPhase = "Declared"
	// RevertDone means that nothing of the revert is left to send. It lasts until Git declares the same part again.
	RevertDone RevertPhase = "Done"
)

// PartKind is a kind of change.
type PartKind string

// The kinds. PartNode is the labels and taints that Ichor sets through the Kubernetes API.
const (
	PartConfig     PartKind = "config"
	PartTalos      PartKind = "talos"
	PartKubernetes PartKind = "kubernetes"
	PartNode       PartKind = "node"
	PartManifests  PartKind = "manifests"
)

// Pull is an image that tests a machine's new settings for a registry.
type Pull struct {
	Registry string `json:"registry"`
	Image    string `json:"image"`
	// Spare is pulled if Image fails, and passes the test too.
	Spare string `json:"spare,omitempty"`
	// Proof identifies the registry and the config change, which other machines may share.
	Proof string `json:"proof"`
}

// Finding is something that worked before a change, and does not now.
type Finding struct {
	// Machine is the changed machine that it is reported on.
	Machine string  `json:"machine"`
	Kind    string  `json:"kind"`
	Name    string  `json:"name"`
	Symptom Symptom `json:"symptom"`
	// Pods are those that failed on Machine when it was first seen and have not worked since, unless there were many.
	Pods []string `json:"pods,omitempty"`
	// On has the unchanged machines on which the pods fail, if any.
	On      []string     `json:"on,omitempty"`
	Message diag.Message `json:"message"`
	Phase   FindingPhase `json:"phase"`
	// Since is when it was first seen. Commit is the latest that Ichor had begun to send, and Parts are what Machine had then.
	Since  time.Time `json:"since"`
	Commit string    `json:"commit,omitempty"`
	Parts  []Part    `json:"parts,omitempty"`
	// Edits is TrialMachine.Edits as of the held commit. No further machine gets one of them.
	Edits []Edit `json:"edits,omitempty"`
	// Working is set for pods that have no Node. It is the most pods of their owner that have worked beside them or, once
	// Ichor sends a newer commit, those that worked before it. Worsened is set while fewer do, and holds that commit.
	Working  int  `json:"working,omitempty"`
	Worsened bool `json:"worsened,omitempty"`
	// Unobserved is set while nothing shows whether it is better or still worse.
	Unobserved bool `json:"unobserved,omitempty"`
	// Starting is set for SymptomNotStarted while Kubernetes has no warning about the pod, as during an image pull.
	Starting bool `json:"starting,omitempty"`
	// Refused is set if Kubernetes gives a reason for not creating the missing pods.
	Refused bool `json:"refused,omitempty"`
	// Kernel has the changed kernel settings that were seen in effect on Machine during the failure, with keyed digests of their values.
	Kernel map[string]string `json:"kernel,omitempty"`
}

// Symptom is how a finding shows.
type Symptom string

const (
	// SymptomFails is a failure on the changed machine.
	SymptomFails Symptom = "Fails"
	// SymptomNotStarted is a pod on the changed machine that has started no container.
	SymptomNotStarted Symptom = "NotStarted"
	// SymptomElsewhere is a pod that has no Node, or that fails on an unchanged machine.
	SymptomElsewhere Symptom = "Elsewhere"
)

// FindingPhase is the phase of a Finding.
type FindingPhase string

const (
	// FindingNoticed is recent, and began long after the last change.
	FindingNoticed FindingPhase = "Noticed"
	// FindingOpen has until the timeout to recover.
	FindingOpen FindingPhase = "Open"
	// FindingFailed has outlasted the timeout.
	FindingFailed FindingPhase = "Failed"
	// FindingRetrying has outlasted the timeout, and has another one because a newer commit may repair it.
	FindingRetrying FindingPhase = "Retrying"
	// FindingOutlasted has outlasted the revert of its change. Its hold ended earlier, with Part.Revert.
	FindingOutlasted FindingPhase = "Outlasted"
)

// Reported reports whether the finding has outlasted a timeout.
func (p FindingPhase) Reported() bool { return p != FindingNoticed && p != FindingOpen }

// Unread is a failure to read the workloads.
type Unread struct {
	Since   time.Time    `json:"since"`
	Problem diag.Message `json:"problem"`
	// Commit is the latest that Ichor had begun to send.
	Commit string `json:"commit,omitempty"`
}

// Stranding is a change that has not been sent, because it would evict pods that fit nowhere else.
type Stranding struct {
	Phase StrandingPhase `json:"phase"`
	Since time.Time      `json:"since"`
	// Commit is the one for which it was predicted.
	Commit string `json:"commit"`
	// Machines are those whose change waits.
	Machines []string     `json:"machines"`
	Message  diag.Message `json:"message"`
}

// StrandingPhase is the phase of a Stranding.
type StrandingPhase string

const (
	// StrandingAwaitsNode ends once another machine has returned, or has got its labels and taints.
	StrandingAwaitsNode StrandingPhase = "AwaitsNode"
	// StrandingNoNode needs a change to Git or to the workload.
	StrandingNoNode StrandingPhase = "NoNode"
)
