package model

import (
	"context"

	"ichor.maesh.dev/talos"
)

// DryRun validates a config. In any mode but try, Talos first stops the timer of a tried config,
// which then stays active.
func (s *Session) DryRun(ctx context.Context, request talos.ApplyRequest) error {
	return s.call(ctx, "DryRun", func(*Machine) error {
		if request.Mode != talos.ApplyTry {
			s.Machine.BeforeTry = nil
		}
		_, err := s.Machine.validate(request)
		return err
	})
}
