package gate

import (
	"context"
	"errors"
	"fmt"
	"time"

	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/talos"
)

// refuseRepeat checks again, on the connection that repeats a call, that the first one never
// started. A service's start time is a fact of its restart, and needs no check here.
func (g *Gate) refuseRepeat(ctx context.Context, s TalosSession, target talos.Target, a Attempt) error {
	if !core.Repeats(a.State, a.Action.Machine, a.Action.Kind, a.Boot) || a.Action.Kind == core.ActRestartService {
		return nil
	}
	refuse := func(why string) error {
		return fmt.Errorf("%s on %s is %w: the previous call may have started, because %s", a.Action.Kind, a.Action.Machine, ErrRefused, why)
	}
	stage, err := s.Stage(ctx)
	if errors.Is(err, errors.ErrUnsupported) { // A released client reads the stage only by observing.
		stage.Name, err = g.Nodes.Observe(ctx, target).Stage, nil
	}
	switch {
	case err != nil:
		return err
	case !core.StaysUp(stage.Name):
		return refuse(fmt.Sprintf("the machine's stage is %q", stage.Name))
	case a.Action.Kind != core.ActInstall:
		return nil
	}
	running, log, err := readInstaller(ctx, s, "")
	if err == nil && (running || log.Installs > 0) {
		return refuse("an installer has run on this boot")
	}
	return err
}

// readInstaller reads the lock before the log, so that the log has the end of an installer that no
// longer runs.
func readInstaller(ctx context.Context, s TalosSession, mark string) (running bool, log talos.InstallLog, err error) {
	if running, err = s.InstallerRunning(ctx); err == nil {
		log, err = s.InstallLog(ctx, mark)
	}
	return running, log, err
}

// markInstall marks the place in the node's log from which sendSettleInstall reads.
func markInstall(ctx context.Context, s TalosSession, kind core.ActionKind, nonce string) error {
	if kind != core.ActInstall {
		return nil
	}
	if err := s.MarkLog(ctx, nonce); !errors.Is(err, errors.ErrUnsupported) {
		return err
	}
	return nil
}

// sendSettleInstall follows the node's log until it shows what became of an install. The request can
// arrive until its deadline, and the log does not reach back that far, so each read that finds no
// installer moves the mark.
func sendSettleInstall(ctx context.Context, d delivery) error {
	began, mark := d.gate.Clocks.Now(), d.Action.Nonce
	for n := 1; ; n++ {
		expired := d.gate.Clocks.Now().Passed(began) >= core.InstallTimeout(d.gate.Timing)
		next := fmt.Sprintf("%s-%d", d.Action.Nonce, n)
		if err := d.session.MarkLog(ctx, next); errors.Is(err, errors.ErrUnsupported) {
			return nil
		} else if err != nil {
			return err
		}
		running, log, err := readInstaller(ctx, d.session, mark)
		if err != nil {
			return err
		}
		var settled bool
		if *d.Output, settled = installEvidence(running, log, d.Action.Pulled, expired); settled {
			return nil
		}
		if log.Marked && log.Installs == 0 {
			mark = next
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(2 * d.gate.Timing.Retry):
		}
	}
}

// installEvidence returns the output of ActSettleInstall, once waiting cannot add to it.
func installEvidence(running bool, log talos.InstallLog, image string, expired bool) (output string, settled bool) {
	switch {
	case log.Exited && log.Installs == 1 && log.Image == image:
		return core.InstallerExited(log.ExitCode), !running
	case running, log.Installs == 1 && !log.Exited && !expired: // It may have started between the two reads.
		return "", false
	case log.Marked && log.Installs == 0:
		return core.InstallNeverStarted, expired
	}
	return "", true
}
