package soak

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/statefile/clusterstate"
)

// follow takes the steps of a remedy. It returns an error if one does not work as printed.
func (r *reader) follow(x jsonRemedy) error {
	for n, step := range x.Steps {
		r.t.Log("step:", step)
		began := time.Now()
		if err := r.take(step); err != nil {
			return fmt.Errorf("%s: %w", step, err)
		}
		if isApply(step) && n < len(x.Steps)-1 && time.Since(began) >= 15*time.Minute {
			return errors.New("the run waits for the next step of its own remedy")
		}
	}
	if r.unsent {
		return errors.New("the remedy does not deliver its change")
	}
	return nil
}

func (s jsonStep) String() string {
	if s.Kind == "command" {
		return strings.Join(s.Command, " ")
	}
	return s.Text
}

func isApply(step jsonStep) bool { return strings.HasPrefix(step.String(), "ichor apply") }

func (r *reader) take(step jsonStep) error {
	if step.Kind != "command" {
		r.byHand(step)()
		r.unsent = r.unsent || step.Kind == "edit"
		r.sleep(3 * time.Minute)
		return nil
	}
	switch words := step.Command; words[0] + " " + words[1] {
	case "git revert":
		r.unsent = true
		return r.revert(words[slices.Index(words, "1")+1:])
	case "git push":
		if r.noAgent {
			return errors.New("there is no agent to push to")
		}
		r.deliver()
		r.sleep(time.Minute)
	case "ichor apply":
		if !r.noAgent {
			return errors.New("the cluster has an agent")
		}
		r.deliver()
		r.apply(nil)
	case "ichor approve":
		for _, name := range words[2:slices.Index(words, "--cluster")] {
			r.approveNow(r.machine(name))
		}
	case "kubectl uncordon":
		r.setCordon(words[2], false, "")
	case "ichor status":
	default:
		return r.signAsPrinted(strings.Join(words, " "))
	}
	return nil
}

func (r *reader) deliver() {
	if r.unsent {
		r.push("a remedy")
	}
	r.unsent = false
}

// signAsPrinted runs a command that signs an operation, and requires that the operation completes.
func (r *reader) signAsPrinted(command string) error {
	command, follows := strings.CutSuffix(command, " --follow")
	if follows != r.noAgent {
		return errors.New("--follow is needed exactly where there is no agent")
	}
	request, err := parseCommand(command)
	if err != nil {
		return err
	}
	if request.Kind == "" {
		return errors.New("this command changes nothing")
	}
	if blockers := r.blockers(command); blockers != "" {
		return fmt.Errorf("its plan is blocked: %s", blockers)
	}
	name := r.runRemedy(r.cluster, r.state(), remedy{command, request})
	switch {
	case !follows:
		r.until(2*time.Hour, func() bool {
			phase := r.operationNamed(name).Phase
			return phase.Over() || phase == clusterstate.OperationPaused
		})
	case strings.HasPrefix(command, "ichor node retry "):
		r.apply(nil) // Its question covers the whole change.
	default:
		if err := r.followSigned(name); err != nil {
			return err
		}
	}
	if op := r.operationNamed(name); op.Phase != clusterstate.OperationCompleted {
		return fmt.Errorf("the operation is %q: %s", op.Phase, display.Text(op.Message))
	}
	return nil
}

// followSigned runs an operation without an agent. If the run would do more than that, the reader agrees.
func (r *reader) followSigned(name string) (err error) {
	r.w.foreground = func(ctx context.Context, p *process) {
		refused, failed := r.w.followOperation(ctx, p, r.cluster.c, r.operationInGit(name))
		err = failed
		if len(refused) > 0 {
			err = fmt.Errorf("its plan did not list %v", refused)
		}
	}
	<-r.hosts[0].start().done
	if errors.Is(err, errMoreThanOperation) {
		r.apply(nil)
		return nil
	}
	return err
}
