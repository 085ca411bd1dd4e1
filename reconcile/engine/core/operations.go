package core

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"ichor.maesh.dev/internal/text/printable"
	"ichor.maesh.dev/operation"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
)

// Sources of operation files.
const (
	SourceGit   = "git"
	SourceInbox = "inbox"
)

// lockOperation and the first 12 digits of an operation's digest form its lock holder name.
const lockOperation = "operation:"

// Operations is a pass's input about operations, apart from the state.
type Operations struct {
	// Signers are the allowed signers. If nil, Problem explains why.
	Signers *operation.AllowedSigners
	Problem string
	// Unread is set if allowed signers are configured but currently unreadable.
	Unread bool
	// Commit is the newest revision, applied or not, and the source of the files from Git. Stale is
	// set if the repository or inbox could not be read, so the files may be outdated.
	Commit string
	Stale  string
	// Files are the cluster's operation files. Gone marks accepted ones that have disappeared.
	Files []Submitted
	Gone  map[string]bool
	// Nonce is a random value for operations that this pass starts.
	Nonce string
	// Skew is the local clock minus the state backend's clock.
	Skew time.Duration
	// WithoutAgent is set in a run that ends by itself, and in the plan of one.
	WithoutAgent bool
	// RunExisting names operations to run although they predate a recreated state.
	RunExisting map[string]bool
	// These hold this process's results by digest. Begun has the nonces of the audit/once objects
	// it created, and Taken why a claim was denied. Judged marks the signatures it verified itself,
	// because the state's record may come from another writer.
	Begun, Taken map[string]string
	Judged       map[string]bool
	// Unbegun holds permanent errors from creating audit/once objects, by StartKey.
	Unbegun map[string]string
	// Refused caches refusals of the same bytes against the same Signers, by content, signature and name.
	Refused map[string]*operation.Refusal
}

// StartKey identifies one attempt to start an operation. A resumed operation has a new key.
func StartKey(digest string, pause int) string { return fmt.Sprint(digest, " ", pause) }

// Submitted is an unverified operation file.
type Submitted struct {
	// Source is SourceGit or SourceInbox, and File the path or key there.
	Source, File    string
	Data, Signature []byte
	// Digest is the digest of Data.
	Digest string
	// Kind, CreatedAt and ExpiresAt are set if they could be parsed.
	Kind      schema.OperationKind
	CreatedAt time.Time
	ExpiresAt time.Time
	// Spec is nil if the file could not be parsed.
	Spec *schema.OperationSpec
}

// FileName returns the file's name as stored in the state, without terminal control characters.
func FileName(s Submitted) string { return printable.Text(s.File) }

// FileLocation returns a file's key in Operations.Gone.
func FileLocation(source, file string) string { return source + " " + file }

// OperationLock returns the name under which an operation holds the cluster lock.
func OperationLock(digest string) string { return lockOperation + digest[:min(12, len(digest))] }

// IsOperationLock reports whether an operation holds the lock.
func IsOperationLock(l *clusterstate.Lock) bool {
	return l != nil && strings.HasPrefix(l.Holder, lockOperation)
}

// AcceptedOperation returns the accepted operation with the digest, or nil. Copies of its file
// under other names are never accepted.
func AcceptedOperation(s *clusterstate.State, digest string) *clusterstate.OperationState {
	return FindOperation(s, func(op *clusterstate.OperationState) bool {
		return op.Digest == digest && !op.AcceptedAt.IsZero()
	})
}

// OperatedOn reports whether a running or paused operation still needs the machine's record.
func OperatedOn(s *clusterstate.State, name string) bool {
	return slices.ContainsFunc(s.Operations, func(op *clusterstate.OperationState) bool {
		return op.Target == name && (op.Phase == clusterstate.OperationRunning || op.Phase == clusterstate.OperationPaused)
	})
}

// Removing returns the active removal that took a machine out of etcd or started its wipe, or nil.
func Removing(s *clusterstate.State, name string) *clusterstate.OperationState {
	return FindOperation(s, func(op *clusterstate.OperationState) bool {
		if op.Target != name || op.Action != schema.ActionRemove || op.Phase.Over() {
			return false
		}
		return op.Left || op.Sent[string(ActResetMachine)] > 0
	})
}

// Restoring returns the restore that is running, or paused after writing its marker, or nil.
func Restoring(s *clusterstate.State) *clusterstate.OperationState {
	return FindOperation(s, func(op *clusterstate.OperationState) bool {
		begun := op.Phase == clusterstate.OperationRunning && op.Once || op.Marked && op.Phase == clusterstate.OperationPaused
		return op.Kind == string(schema.OperationEtcdRestore) && begun
	})
}

// OperationOf finds an operation in a state by its digest.
func OperationOf(s *clusterstate.State, digest string) *clusterstate.OperationState {
	return FindOperation(s, func(op *clusterstate.OperationState) bool { return op.Digest == digest })
}

// FindOperation returns the first operation that matches, or nil.
func FindOperation(s *clusterstate.State, matches func(*clusterstate.OperationState) bool) *clusterstate.OperationState {
	if n := slices.IndexFunc(s.Operations, matches); n >= 0 {
		return s.Operations[n]
	}
	return nil
}

// AwaitsCall reports whether the outcome of an operation's call has yet to be observed.
func AwaitsCall(s *clusterstate.State, op *clusterstate.OperationState) bool {
	intent := s.LoneIntent()
	return intent != nil && intent.Operation == op.Digest
}
