package reconcile

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/internal/text/printable"
	"ichor.maesh.dev/reconcile/compare"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/health"
)

const (
	// failureLines are logged. More are searched for a cause, which usage text may follow.
	failureLines, searchedLines = 20, 50
	failureLineLength           = 1000
	failureLogTimeout           = 5 * time.Second
	// keptLogs is how many machines keep an excerpt in memory.
	keptLogs = 20

	componentFailed = "component failed"
)

// ComponentLog is the redacted end of the log of a component that failed during a change.
type ComponentLog struct {
	Machine, Component string
	Lines              []string
}

// failureLogs reads the logs of components that fail during a change.
type failureLogs struct {
	*scope
	secrets *secretsBundle

	// known are the failures of the machines that are being changed.
	known map[string]knownFailure

	mu   sync.Mutex
	logs []ComponentLog
}

// excerpts is safe to call from any goroutine.
func (fl *failureLogs) excerpts() []ComponentLog {
	fl.mu.Lock()
	defer fl.mu.Unlock()
	return fl.logs
}

// knownFailure is a failure whose log has been read.
type knownFailure struct {
	core.Failure
	// instance is the boot and the config that it occurred with.
	instance string
	cause    string
}

// explain reads the log of what fails on the machines that are being changed. It must
// precede the decision: a rollback replaces a static pod, and the kubelet deletes its log.
func (fl *failureLogs) explain(ctx context.Context, in *core.Input, comparer *compare.Comparer) {
	before := fl.known
	fl.known = map[string]knownFailure{}
	for _, name := range changingMachines(in) {
		seen, _ := in.Observed(name)
		known := before[name]
		if seen.BootID != "" && seen.ActiveDigest != "" {
			if instance := seen.BootID + seen.ActiveDigest; known.instance != instance {
				known = knownFailure{instance: instance}
			}
			known = fl.read(ctx, in, comparer, name, known)
			in.SetFailure(name, known.Failure)
		}
		fl.known[name] = known
	}
}

// read logs the last lines of a machine's first failing component, unless it already has.
// It reads the log again at each exit, because the first may have had another cause.
func (fl *failureLogs) read(ctx context.Context, in *core.Input, comparer *compare.Comparer, name string, known knownFailure) knownFailure {
	seen, _ := in.Observed(name)
	problems := core.Problems(seen)
	m := in.Cluster.Machine(name)
	if m == nil || len(problems) == 0 || core.ExplainsItself(problems[0]) {
		return known
	}
	problem := problems[0]
	log, repeated := health.LogOf(seen.Observation, problem), problem.Key() == known.Problem
	// A component that has not exited may only be slow, so it gets half of a try.
	stuck := core.FailingFor(in, in.State, name, core.TryTimeout(in.Timing, core.IsControlPlane(m))/2)
	if !log.Exited && (!stuck || repeated || known.cause != "") {
		return known
	}
	ctx, cancel := context.WithTimeout(ctx, failureLogTimeout)
	defer cancel()
	lines, err := fl.secrets.nodes().LastLines(ctx, talos.Target{Name: name, Endpoint: in.CurrentEndpoint(name)}, log, searchedLines)
	if errors.Is(err, errors.ErrUnsupported) {
		return known
	}
	if err != nil {
		fl.logOnce("failure log", name+known.instance+problem.Key(), func() {
			fl.log.Warn("cannot read the log of a failing component", "machine", name, "log", log.Name, "why", err)
		})
		return known
	}
	cause := ""
	if log.Exited {
		cause = health.ExitCause(lines)
	}
	if repeated && (cause == "" || cause == known.cause) {
		return known
	}
	fl.log.Warn(componentFailed, "machine", name, "problem", problem.Message, "log", log.Name, "cause", cmp.Or(cause, "not recognized"))
	excerpt := ComponentLog{Machine: name, Component: log.Name}
	unknown := fl.scrubber.ForPrivate(comparer.UnknownValues(m, seen.Observation)...)
	for _, line := range lines[max(0, len(lines)-failureLines):] {
		line = printable.Truncate(unknown.String(fl.scrubber.Text(line)), failureLineLength)
		fl.log.Warn("component log", "machine", name, "log", log.Name, "line", line)
		excerpt.Lines = append(excerpt.Lines, line)
	}
	fl.keep(excerpt)
	known.Problem, known.cause = problem.Key(), cause
	known.Detail = cause
	return known
}

// keep remembers the newest excerpt of a machine beyond its rollback.
func (fl *failureLogs) keep(excerpt ComponentLog) {
	fl.mu.Lock()
	defer fl.mu.Unlock()
	others := xslices.Filter(fl.logs, func(l ComponentLog) bool { return l.Machine != excerpt.Machine })
	fl.logs = append(others[max(0, len(others)+1-keptLogs):], excerpt)
}

// changingMachines returns the machines that run a change which is not yet known to work.
func changingMachines(in *core.Input) (names []string) {
	for _, f := range in.State.Flights {
		// After a rollback, the failed component lingers for a while with the previous config.
		if b := f.Rollback; b != nil {
			if in.Seen[b.Machine].Config.Active == b.Digest {
				names = append(names, b.Machine)
			}
		} else if r := f.Rollout; r != nil && in.Seen[r.Machine].Config.Active == r.Digest {
			names = append(names, r.Machine)
		}
		if f.Node != nil {
			names = append(names, f.Node.Machine)
		}
		if f.Component != nil {
			names = append(names, f.Component.Machine)
		}
	}
	if core.AwaitsEtcd(in.State) {
		names = append(names, in.State.Bootstrap.Machine)
	}
	slices.Sort(names)
	return slices.Compact(names)
}
