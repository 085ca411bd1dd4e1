package ops

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos"
)

const stepRestart = "restart"

// restartable lists the services that an operation may restart. Talos 1.13 accepts only kubelet.
var restartable = []string{"kubelet", "containerd", "cri"}

// refuseRestartService requires a restartable service that the machine lists.
func refuseRestartService(s Situation) (refuse, wait diag.Message) {
	id := s.Spec.Node.Service
	if !slices.Contains(restartable, id) {
		return diag.Newf("cannot restart service %s; the supported services are %s", cmp.Or(id, "(none)"), strings.Join(restartable, ", ")), diag.None
	}
	m, refuse := s.Target(s.Spec.Node.MachineRef)
	if refuse != diag.None {
		return refuse, diag.None
	}
	seen, refuse := s.Ours(m)
	if refuse != diag.None {
		return refuse, diag.None
	}
	if _, is := talos.ServiceNamed(seen.Services, id); !is {
		return diag.Newf("there is no service %s on %s", id, m.Metadata.Name), diag.None
	}
	return diag.None, diag.None
}

// nextRestartService restarts the service once, and waits until the machine is Ready again.
func nextRestartService(s Situation) move {
	name, id := s.Spec.Node.MachineRef.Name, s.Spec.Node.Service
	if s.sent(core.ActRestartService) > 0 {
		return s.readyAgain(name, id)
	}
	refuse, wait := refuseRestartService(s)
	if held, is := s.held(name, refuse, wait); is {
		return held
	}
	seen, _ := s.In.Observed(name)
	return move{Step: stepRestart, act: steps.RestartAction(name, seen, id, fmt.Sprintf("restarting %s on %s for operation %s", id, name, s.Op.Name))}
}

func (s Situation) readyAgain(name, id string) move {
	seen, ok := s.In.Observed(name)
	service, _ := talos.ServiceNamed(seen.Services, id)
	missing := ""
	switch why := core.Unhealthy(s.In, s.Next, name); {
	case s.In.ElapsedAtLeast(s.Op.StepSince) < s.In.Timing.ServiceQuiet:
		missing = fmt.Sprintf("%s restarted; waiting %s before checking that the Node is Ready", id, s.In.Timing.ServiceQuiet)
	case !ok:
		missing = name + " is unreachable"
	case service.State != "Running" || service.Healthy == fact.No:
		missing = fmt.Sprintf("%s is %s and not healthy", id, cmp.Or(service.State, "not listed"))
	case why != "":
		missing = fmt.Sprintf("%s is not Ready: %s", name, why)
	default:
		return move{Step: stepRestart, Done: diag.Newf("restarted %s on %s; the service is healthy, and %s is Ready", id, name, name)}
	}
	if s.overdue(s.In.Timing.ComeBack) {
		return s.fail(name, diag.Newf("restarted %s on %s, but it did not recover within %s: %s", id, name, s.In.Timing.ComeBack, missing))
	}
	return move{Step: stepRestart, Wait: diag.New(missing)}
}

// resolveRestartService waits until the service has started again and is healthy.
func resolveRestartService(s Situation, intent clusterstate.Intent) steps.Outcome {
	id, name := intent.Facts.Service, intent.Machine
	seen, ok := s.In.Observed(name)
	service, _ := talos.ServiceNamed(seen.Services, id)
	again := ok && service.State == "Running" && !service.Started.IsZero() && core.StartedFact(seen.Services, id) != intent.Facts.Started
	age := s.In.IntentAge(intent)
	switch {
	case again && service.Healthy != fact.No:
		return steps.Done(diag.New(id + " restarted"))
	case slices.Contains([]string{"Stopping", "Starting", "Waiting", "Preparing"}, service.State) && age < s.In.Timing.ComeBack:
		// The restart can outlast its call.
	case !again && intent.Outcome == clusterstate.OutcomeUnknown && intent.Message != diag.None && age >= s.In.Timing.ServiceQuiet:
		return steps.Outcome{Result: steps.ResolveTimedOut, Message: diag.New("it did not restart"), Failure: diag.Newf("%s did not restart %s: %s", name, id, intent.Message)}
	case age >= s.In.Timing.Patience && !again:
		return steps.Outcome{Result: steps.ResolveTimedOut, Message: diag.New("no restart was observed"),
			Failure: diag.Newf("%s did not restart on %s within %s (state: %s; response: %s)",
				id, name, s.In.Timing.Patience, cmp.Or(service.State, "not listed"), cmp.Or(intent.Message, diag.New(string(intent.Outcome)), diag.New("none")))}
	case age >= s.In.Timing.ComeBack:
		return steps.Outcome{Result: steps.ResolveTimedOut, Message: diag.New("it is not healthy"), Failure: diag.Newf("%s restarted on %s but is not healthy: %s", id, name, service.Message)}
	}
	return steps.Waiting(diag.Newf("restarting %s on %s (state: %s)", id, name, cmp.Or(service.State, "not listed")))
}
