package talos

import (
	"errors"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"ichor.maesh.dev/talos/connection"
)

// Outcome classifies the response to a mutating call.
type Outcome string

// Call outcomes. The values match those in the state file.
const (
	// OutcomeOK means that the machine accepted the call. For Reset and Reboot, it does not prove
	// any effect: a machine that is running another sequence returns OK and drops the request.
	OutcomeOK Outcome = "ok"
	// OutcomeRefused means that nothing was started.
	OutcomeRefused Outcome = "refused"
	// OutcomeUnknown means that the action may have started; observe the machine to find out. It
	// includes AlreadyExists from Bootstrap, which only shows that etcd data exists.
	OutcomeUnknown Outcome = "unknown"
)

// Classify returns the outcome of a mutating [Session] call from its error. Nil is [OutcomeOK].
func Classify(err error) Outcome {
	if err == nil {
		return OutcomeOK
	}
	if errors.Is(err, connection.ErrNotSent) {
		return OutcomeRefused
	}
	switch status.Code(err) {
	case codes.FailedPrecondition, codes.InvalidArgument, codes.PermissionDenied, codes.Unimplemented:
		return OutcomeRefused
	}
	return OutcomeUnknown
}
