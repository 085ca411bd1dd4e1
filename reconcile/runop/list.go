package runop

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/operation"
	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/clusterstate"
)

// Entry combines an operation's information from Git and the state. Its JSON form is stable.
type Entry struct {
	Cluster string `json:"cluster"`
	status.OperationStatus
	// Does summarizes the operation if its file is available.
	Does string `json:"does,omitempty"`
	// Seen is false, and the phase is empty, for a file that no agent has processed.
	Seen bool `json:"seen"`
}

// List returns the operations in the clusters' states, in the order first seen, followed by those
// that are only in fleet, which may be nil. Expired files are omitted unless all is set.
func List(fleet *schema.Fleet, clusters []status.ClusterStatus, now time.Time, all bool) []Entry {
	entries := []Entry{}
	for _, c := range clusters {
		for _, op := range c.Operations {
			entry := Entry{Cluster: c.Name, OperationStatus: op, Seen: true}
			if file := fileOf(fleet, c.Name, op.Digest); file != nil {
				entry.Does = file.Spec.Summary()
			}
			entries = append(entries, entry)
		}
	}
	if fleet == nil {
		return entries
	}
	for _, file := range fleet.Operations {
		digest := operation.Digest(file.Raw)
		seen := slices.ContainsFunc(entries, func(e Entry) bool { return e.Digest == digest && e.Cluster == file.Spec.ClusterRef.Name })
		if seen || !all && !now.Before(file.Spec.ExpiresAt) {
			continue
		}
		entries = append(entries, Entry{Cluster: file.Spec.ClusterRef.Name, Does: file.Spec.Summary(), OperationStatus: status.OperationStatus{
			Name: file.Metadata.Name, Digest: digest, Kind: string(file.Spec.Kind), Action: actionOf(file.Spec), Target: file.Spec.TargetName(),
			ExpiresAt: file.Spec.ExpiresAt.UTC().Format(time.RFC3339), Source: "git", File: file.Source.File, Steps: []status.OperationStepStatus{}}})
	}
	return entries
}

func fileOf(fleet *schema.Fleet, cluster, digest string) *schema.TalosOperation {
	if fleet == nil {
		return nil
	}
	return xslices.First(fleet.Operations, func(file *schema.TalosOperation) bool {
		return file.Spec.ClusterRef.Name == cluster && operation.Digest(file.Raw) == digest
	})
}

func actionOf(spec schema.OperationSpec) string {
	if spec.Node != nil {
		return spec.Node.Action
	}
	return ""
}

// Detail is the full description of an operation. Its JSON form is stable.
type Detail struct {
	Entry
	// Events are the operation's audit events: acceptance, steps, intents, outcomes, pauses and
	// completion.
	Events []Event `json:"events"`
	// Intent is the call in progress, if any.
	Intent *status.IntentStatus `json:"intent"`
	// Next lists suggested commands; see [Next].
	Next []string `json:"next"`
}

// Event is an audit event in a [Detail].
type Event struct {
	At      string            `json:"at"`
	Action  string            `json:"action"`
	Machine string            `json:"machine,omitempty"`
	Message string            `json:"message,omitempty"`
	Details map[string]string `json:"details,omitempty"`
}

// Describe returns the details of an operation, given its cluster's status, which may be nil, and
// audit log.
func Describe(entry Entry, status *status.ClusterStatus, events []statefile.Event) Detail {
	detail := Detail{Entry: entry, Events: []Event{}, Next: Next(entry.Cluster, entry.OperationStatus)}
	for _, e := range events {
		if entry.Digest != "" && e.Operation == entry.Digest {
			detail.Events = append(detail.Events, Event{At: e.At.UTC().Format(time.RFC3339), Action: e.Action, Machine: e.Machine, Message: e.Message, Details: e.Details})
		}
	}
	// The holder of the lock is the operation that calls are made for; it bears the first digits of the digest.
	if status != nil && status.Waiting != nil && status.Lock != nil && len(entry.Digest) >= 12 && strings.HasSuffix(status.Lock.Holder, entry.Digest[:12]) {
		detail.Intent = status.Waiting
	}
	return detail
}

var (
	isLabel  = regexp.MustCompile(`^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$`)
	isDigest = regexp.MustCompile(`^[0-9a-f]{64}$`)
)

// Next returns the shell commands that apply to an operation in its current phase. It returns none
// if a name or digest is malformed, because it may come from a forged state or another agent.
func Next(cluster string, op status.OperationStatus) []string {
	if !isLabel.MatchString(cluster) || !isLabel.MatchString(op.Name) || !isDigest.MatchString(op.Digest) {
		return []string{}
	}
	of := fmt.Sprintf("%s --cluster %s --digest %s", op.Name, cluster, op.Digest)
	switch clusterstate.OperationPhase(op.Phase) {
	case clusterstate.OperationPaused:
		return []string{fmt.Sprintf("ichor operation resume %s --pause %d", of, op.Pause), "ichor operation cancel " + of}
	case clusterstate.OperationPending:
		return []string{"ichor operation cancel " + of}
	}
	return []string{}
}
