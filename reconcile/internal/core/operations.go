package core

import (
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"ichor.maesh.dev/internal/printable"
	"ichor.maesh.dev/operation"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
)

// Where an operation's file was seen.
const (
	SourceGit   = "git"
	SourceInbox = "inbox"
)

// lockOperation begins the holder of the cluster lock while an operation has it; the first 12 digits of its digest follow.
const lockOperation = "operation:"

// Operations is what one pass knows of operations besides the state.
type Operations struct {
	// Signers are who may sign. Nil: Problem says why nobody may.
	Signers *operation.AllowedSigners
	Problem string
	// Unread says that there are allowed signers, and that they can't be read at the moment.
	Unread bool
	// Commit is the newest revision, in which the files of Git were found, acted on or not. Stale says that it may not be the newest,
	// since the repository, or the inbox, could not be read.
	Commit string
	Stale  string
	// Files are all operation files of this cluster. Gone are those of accepted operations that are no longer where they were seen.
	Files []Submitted
	Gone  map[string]bool
	// Nonce is random, for what this pass begins.
	Nonce string
	// Skew is how far this machine's clock is from that of the state's store; it is behind where negative.
	Skew time.Duration
	// RunExisting names operations that are run although they were there when a lost state was made anew.
	RunExisting map[string]bool
	// What this process found out of operations, by digest. Begun are the nonces of those whose audit/once object it made, Taken why
	// that can't be had. Judged are those of which it verified the signature: what the state says of that may be somebody else's word.
	Begun, Taken map[string]string
	Judged       map[string]bool
	// Unbegun is why the audit/once object can't be made, where waiting doesn't help, by unbegun.
	Unbegun map[string]string
	// Refused are verdicts to which this process came before, by Submitted.key: about the same bytes, against the same Signers.
	Refused map[string]*operation.Refusal
}

// StartKey names an operation that could not begin, until it is resumed.
func StartKey(digest string, pause int) string { return fmt.Sprint(digest, " ", pause) }

// Submitted is an operation file as it was found.
type Submitted struct {
	// Source is "git" or "inbox", File the path or the key there.
	Source, File    string
	Data, Signature []byte
	// Digest is of Data.
	Digest string
	// Kind is the operation's, and ExpiresAt its, where they can be read.
	Kind      schema.OperationKind
	ExpiresAt time.Time
}

// FileBase is the file's name without its folder.
func FileBase(s Submitted) string { return BaseOf(s.File) }

func BaseOf(file string) string { return printable.Text(path.Base(file)) }

// FileKey tells files apart by all that a verdict on their bytes and signatures rests on.
func FileKey(s Submitted) string {
	return s.Digest + " " + operation.Digest(s.Signature) + " " + FileBase(s)
}

// FileName is the file as it stands in the state, where nothing that acts on terminals does.
func FileName(s Submitted) string { return printable.Text(s.File) }

// FileLocation is where a file is, for Operations.Gone.
func FileLocation(source, file string) string { return source + " " + file }

// OperationLock is the holder of the cluster lock while this operation has it.
func OperationLock(digest string) string { return lockOperation + digest[:min(12, len(digest))] }

// IsOperationLock says whether an operation holds the lock.
func IsOperationLock(l *statefile.Lock) bool {
	return l != nil && strings.HasPrefix(l.Holder, lockOperation)
}

// AcceptedOperation gives the operation with that digest that was accepted, or nil: a copy of its file under another name never was.
func AcceptedOperation(s *statefile.State, digest string) *statefile.OperationState {
	for _, op := range s.Operations {
		if op.Digest == digest && !op.AcceptedAt.IsZero() {
			return op
		}
	}
	return nil
}

// RecordOfFile gives what is remembered of a file, or nil.
func RecordOfFile(s *statefile.State, f Submitted) *statefile.OperationState {
	for _, op := range s.Operations {
		if op.Digest == f.Digest && BaseOf(op.File) == FileBase(f) {
			return op
		}
	}
	return nil
}

// cloneOperations copies what is remembered of operations deeply enough for a decision to change it.
func cloneOperations(list []*statefile.OperationState) []*statefile.OperationState {
	if list == nil {
		return nil
	}
	copied := make([]*statefile.OperationState, len(list))
	for n, op := range list {
		one := *op
		one.Evacuation = clonePointer(op.Evacuation)
		one.Steps = append([]statefile.OperationStep(nil), op.Steps...)
		if op.Sent != nil {
			one.Sent = make(map[string]int, len(op.Sent))
			for call, times := range op.Sent {
				one.Sent[call] = times
			}
		}
		copied[n] = &one
	}
	return copied
}

// OperatedOn says whether an operation on a machine was begun and isn't over: what is remembered of the machine is needed to its end.
func OperatedOn(s *statefile.State, name string) bool {
	return slices.ContainsFunc(s.Operations, func(op *statefile.OperationState) bool {
		return op.Target == name && (op.Phase == statefile.OperationRunning || op.Phase == statefile.OperationPaused)
	})
}

// Removing is the operation that is removing a machine and has taken it out of etcd, or has begun to wipe it; nil when none does.
func Removing(s *statefile.State, name string) *statefile.OperationState {
	for _, op := range s.Operations {
		if op.Target == name && op.Action == schema.ActionRemove && !op.Phase.Over() && (op.Left || op.Sent[string(ActResetMachine)] > 0) {
			return op
		}
	}
	return nil
}

// Restoring is the operation of a restore that is under way, or was broken off past its marker; nil where there is none.
func Restoring(s *statefile.State) *statefile.OperationState {
	for _, op := range s.Operations {
		begun := op.Phase == statefile.OperationRunning && op.Once || op.Marked && op.Phase == statefile.OperationPaused
		if op.Kind == string(schema.OperationEtcdRestore) && begun {
			return op
		}
	}
	return nil
}

// OperationOf finds an operation in a state by its digest.
func OperationOf(s *statefile.State, digest string) *statefile.OperationState {
	n := slices.IndexFunc(s.Operations, func(o *statefile.OperationState) bool { return o.Digest == digest })
	if n < 0 {
		return nil
	}
	return s.Operations[n]
}
