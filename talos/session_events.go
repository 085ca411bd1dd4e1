package talos

import (
	"context"
	"errors"
	"fmt"

	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"
)

// ErrInstallFailed reports an install or upgrade sequence that Talos ended with an error.
var ErrInstallFailed = errors.New("the install failed")

// AwaitFirstInstall waits for the installer of a machine in the stage "installing". The result is
// nil if it succeeded, ErrInstallFailed with Talos's error, or another error if it is not known.
func (s *Session) AwaitFirstInstall(ctx context.Context) error {
	return s.awaitInstaller(ctx, "install", "")
}

// awaitInstaller replays and follows this boot's events until the phase that runs the installer has
// a result. The sequence and that phase have the same name. Talos publishes the end of a task or
// phase even if it failed, so only the start of the next phase proves success.
func (s *Session) awaitInstaller(ctx context.Context, name, actor string) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := s.machine.Events(ctx, &machineapi.EventsRequest{TailEvents: -1, WithActorId: actor})
	for started := false; err == nil; {
		var event *machineapi.Event
		event, err = stream.Recv()
		var phase machineapi.PhaseEvent
		var sequence machineapi.SequenceEvent
		switch {
		case decodeEvent(event.GetData(), &phase) && phase.GetAction() == machineapi.PhaseEvent_START:
			if started {
				return nil
			}
			started = phase.GetPhase() == name
		case decodeEvent(event.GetData(), &sequence) && sequence.GetSequence() == name && sequence.GetError() != nil:
			return fmt.Errorf("%w: %s", ErrInstallFailed, nodeText(s.scrubber, errors.New(sequence.GetError().GetMessage())))
		}
	}
	// The status code of the stream must not pass for a refusal of the install.
	return fmt.Errorf("the installer's result is unknown: %v", s.failed("following its events", err)) //nolint:errorlint
}

// decodeEvent reports whether the payload has the type of into, and decodes it.
func decodeEvent(payload *anypb.Any, into proto.Message) bool {
	return payload.MessageIs(into) && payload.UnmarshalTo(into) == nil
}
