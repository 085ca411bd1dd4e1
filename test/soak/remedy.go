package soak

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/pflag"
	"golang.org/x/mod/semver"

	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/problem/spelling"
	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/reconcile/runop"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/readout"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/test/model"
	"ichor.maesh.dev/test/support/statetest"
	"ichor.maesh.dev/validate"
)

// The operator repairs a cluster with the commands that its status prints, and drafts them with the
// code of the command line. A remedy that is blocked, refused or pauses breaks a rule.

const (
	// readingTime is how long a command must have been printed, so that passing states do not count.
	readingTime = 5 * time.Minute
	// repeatAfter is the least time between two runs of one command.
	repeatAfter = time.Hour
)

// advice is what the operator remembers of printed commands.
type advice struct {
	// since is when a command began to be printed, and ran when it was last run or a pause was answered.
	since, ran map[string]time.Time
	// pending holds the command of each unfinished remedy, by the digest of its operation.
	pending map[string]string
}

// remedy is a printed command that creates an operation.
type remedy struct {
	command string
	runop.Request
}

var (
	quotedCommand = regexp.MustCompile(`'(ichor [^']+)'( \(once )?`)
	capital       = regexp.MustCompile(`[A-Z]`)
	rules         = sync.OnceValues(validate.New)
)

// printedRemedies returns the remedies in a status, in the order in which it is printed.
func printedRemedies(state *clusterstate.State) (remedies []remedy, err error) {
	status := status.StatusOf(state, nil)
	text := status.Message
	for _, m := range status.Machines {
		text += "\n" + m.Message
	}
	for _, quoted := range quotedCommand.FindAllStringSubmatch(text, -1) {
		request, err := parseCommand(quoted[1])
		if err != nil {
			return nil, fmt.Errorf("%q: %w", quoted[1], err)
		}
		if request.Kind != "" && quoted[2] == "" { // Otherwise, another repair comes first.
			remedies = append(remedies, remedy{quoted[1], request})
		}
	}
	return remedies, nil
}

// parseCommand returns the zero Request for a command that creates no operation.
func parseCommand(command string) (runop.Request, error) {
	words := strings.Fields(command)[1:]
	if len(words) < 2 {
		return runop.Request{}, nil
	}
	types := schema.OperationTypes()
	n := slices.IndexFunc(types, func(t schema.OperationType) bool { return spelling.Of(t) == words[0]+" "+words[1] })
	if n < 0 {
		return runop.Request{}, nil
	}
	request := runop.Request{Kind: types[n].Kind, Action: types[n].Action, Life: 2 * time.Hour}
	flags := pflag.NewFlagSet(command, pflag.ContinueOnError)
	flags.StringVar(&request.Cluster, "cluster", "", "")
	flags.StringVar(&request.Confirm, "confirm", "", "")
	flags.Bool("follow", false, "")
	if request.Kind == schema.OperationEtcdRestore {
		flags.StringArrayVar(&request.Restore.Without, "without", nil, "")
		flags.StringVar(&request.Target, "backup", "", "")
		flags.StringVar(&request.Restore.Snapshot.Name, "snapshot", "", "")
		flags.BoolVar(&request.Restore.AcceptOlder, "accept-older", false, "")
		flags.BoolVar(&request.Restore.AcceptNoCopy, "accept-no-copy", false, "")
	}
	for _, option := range types[n].Options {
		name := strings.ToLower(capital.ReplaceAllString(option.Field, "-$0"))
		switch value := request.Option(option).(type) {
		case *bool:
			flags.BoolVar(value, name, false, "")
		case *int:
			flags.IntVar(value, name, 0, "")
		case *string:
			flags.StringVar(value, name, option.Default, "")
		}
	}
	err := flags.Parse(words[2:])
	if flags.NArg() > 0 && types[n].Target == schema.TargetCluster {
		request.Cluster = flags.Arg(0)
	} else if flags.NArg() > 0 {
		request.Target = flags.Arg(0)
	}
	return request, err
}

// applies reports whether the condition that the status attaches to a remedy holds. The operator
// knows that from the machine's console or logs.
func (x remedy) applies(c *wantedCluster, state *clusterstate.State) bool {
	if x.Type().Target == schema.TargetOperation || slices.Contains([]schema.OperationKind{schema.OperationCARotation, schema.OperationBootstrap, schema.OperationEtcdRestore}, x.Kind) {
		return false // These need a decision, which other parts of the script make.
	}
	want := c.machines[x.Target]
	if want == nil {
		return x.Target == ""
	}
	waits := c.reboots == "window" && (x.Action == schema.ActionReboot || x.Action == schema.ActionUpgrade) &&
		slices.Contains([]string{"RebootRequired", "ChangePending", "UpgradePending"}, readout.Of(state.Machines[x.Target].Ready).Reason)
	// Ichor upgrades no failing machine by itself, also if the corrected config comes with the image.
	installsRepair := x.Action == schema.ActionUpgrade && want.m.Harmed() && strings.Contains(statetest.Message(state.Machines[x.Target].Ready), "to install both now")
	needsSignature := x.SkipDrain || x.AllowDowngrade || x.BootEntryChecked || installsRepair
	switch m := want.m; {
	case x.SkipGates && x.Action == schema.ActionReboot && c.c.ReadOnly() && !c.c.Served():
		return true // No gate can be evaluated until etcd has a larger quota.
	case x.SkipGates, waits && m.Hung == "" && !needsSignature:
		return false // A soak and a closed window must end by themselves.
	case x.SkipDrain && m.RunsPods() && m.KeepsBrokenPods():
		return true // No drain can succeed before the repair.
	case x.SkipDrain && c.dedicated && m.RunsPods() && !m.Scrapped():
		return !slices.ContainsFunc(c.c.Machines, func(to *model.Machine) bool { return takesPodsOf(to, m) && !to.Scrapped() })
	case x.Action == schema.ActionRemove:
		return x.Gone && m.Scrapped()
	case m.Scrapped():
		return false
	case x.Action == schema.ActionRestartService:
		return m.AwaitsKubeletRestart()
	case x.Action == schema.ActionRetry:
		return retryHelps(c, m, readout.Of(state.Machines[x.Target].Ready))
	case x.Kind == schema.OperationAdopt: // A paused operation keeps the message of its pause.
		return !state.Machines[x.Target].Managed || readout.Of(state.Machines[x.Target].Ready).Reason == "ManagedElsewhere"
	case x.Action == schema.ActionEtcdRejoin && m.Etcd != nil && m.Etcd.Has(m.Member):
		return m.DataDamaged || blamed(m) || m.Etcd != c.c.Etcds[len(c.c.Etcds)-1]
	case x.BootEntryChecked:
		return m.RunsDefault()
	case x.AllowDowngrade:
		return semver.Compare(c.declared().talos, m.Version) < 0
	case x.Action == schema.ActionReboot:
		return m.Hung != "" || m.Active != nil && m.Persistent != nil && m.Active.Digest != m.Persistent.Digest
	case x.Action == schema.ActionUpgrade && m.Hung != "":
		return !m.RunsDefault() // It is installed, and only its reboot remains.
	case x.Action == schema.ActionUpgrade:
		return installsRepair || readout.Of(state.Ready).Reason != "Upgrading" // Otherwise it offers to override a wait.
	}
	return true
}

func blamed(m *model.Machine) bool {
	return slices.Contains(m.Etcd.Alarms, talos.EtcdAlarm{Member: m.Member, Kind: "CORRUPT"})
}

// retryHelps reports whether the cause of a stop is gone, and Ichor does not continue by itself.
func retryHelps(c *wantedCluster, m *model.Machine, status clusterstate.Condition) bool {
	if status.Reason != "DrainFailed" {
		return c.spoiled == "" && !c.c.ApproverDown
	}
	blocked := m.Node == nil || m.Node.Held != "" || m.Node.Attached != "" || m.DrainStarved()
	return !blocked && strings.Contains(statetest.Text(status.Message), "only on request")
}

// awaitsRemedy reports whether the status prints a remedy that applies.
func awaitsRemedy(c *wantedCluster, state *clusterstate.State) bool {
	remedies, _ := printedRemedies(state)
	return slices.ContainsFunc(remedies, func(x remedy) bool { return x.applies(c, state) })
}

// awaitsRetry reports whether the status prints a retry that applies, and that has not just been run.
func (r *run) awaitsRetry(c *wantedCluster, state *clusterstate.State) bool {
	remedies, _ := printedRemedies(state)
	return slices.ContainsFunc(remedies, func(x remedy) bool {
		ran := time.Since(r.advice.ran[x.command])
		return x.Action == schema.ActionRetry && x.applies(c, state) && (ran < readingTime || ran >= repeatAfter)
	})
}

// seeToRemedies runs the first printed remedy that applies, once the previous one has finished.
func (r *run) seeToRemedies(c *wantedCluster, state *clusterstate.State) {
	busy := r.checkRemedies(state)
	remedies, err := printedRemedies(state)
	if err != nil {
		r.locked(func() {
			r.w.monitor.violate(rulePrintedCommand, "the status of %s prints a command that does not parse: %v", c.c.Name, err)
		})
	}
	for command := range r.advice.since {
		if strings.Contains(command, " "+c.c.Name) && !slices.ContainsFunc(remedies, func(x remedy) bool { return x.command == command }) {
			delete(r.advice.since, command)
		}
	}
	for _, x := range remedies {
		if r.advice.since[x.command].IsZero() {
			r.advice.since[x.command] = time.Now()
		}
		due := time.Since(r.advice.since[x.command]) >= readingTime && time.Since(r.advice.ran[x.command]) >= repeatAfter
		if due && !busy && state.Revision.Applied == r.w.git.Tip() && x.applies(c, state) {
			r.runRemedy(c, state, x)
			busy = true
		}
	}
}

// ruleOfRemedies returns the rule that a remedy breaks if it does not work. After a single fault, one is guaranteed to.
func (w *World) ruleOfRemedies() rule {
	if w.countFaults() <= 1 {
		return ruleOnlyRemedy
	}
	return ruleRemedy
}

// checkRemedies judges the remedies that were run, and reports whether an operation is under way.
func (r *run) checkRemedies(state *clusterstate.State) (busy bool) {
	for _, op := range state.Operations {
		waitsForEtcd := strings.Contains(display.Text(op.Message), "until Kubernetes accepts writes") || op.Action == schema.ActionRemove && readout.Of(state.Ready).Reason == "EtcdNoSpace"
		busy = busy || op.Phase == clusterstate.OperationPending && !waitsForEtcd || op.Phase == clusterstate.OperationRunning
		command, is := r.advice.pending[op.Digest]
		// Slow machines exceed every timeout. Such a pause ends by itself when the machine is back.
		// So does the reboot of one of several failing etcd members, which look alike without a quorum.
		late := (r.w.slowdown > 1 || r.anotherMemberHangs(state.Cluster.Name, op.Target)) && strings.Contains(display.Text(op.Message), op.Name+" completes once")
		if is && (op.Phase == clusterstate.OperationRefused || op.Phase == clusterstate.OperationPaused && !late) {
			r.locked(func() {
				r.w.monitor.violate(r.w.ruleOfRemedies(), "the remedy %q is %s: %s", command, op.Phase, display.Text(op.Message))
			})
		}
		if op.Phase.Over() || op.Phase == clusterstate.OperationPaused {
			delete(r.advice.pending, op.Digest)
		}
	}
	return busy
}

func (r *run) anotherMemberHangs(cluster, name string) (hangs bool) {
	r.locked(func() {
		c := r.w.cluster(cluster)
		hangs = !hasQuorum(c.Cluster) && slices.ContainsFunc(c.Machines, func(m *model.Machine) bool { return m.Name != name && m.Hung == "etcd" })
	})
	return hangs
}

// runRemedy signs and pushes a remedy, and returns the name of its operation. If its plan names
// another operation that must end first, the operator tries again later.
func (r *run) runRemedy(c *wantedCluster, state *clusterstate.State, x remedy) string {
	draft, blockers, err := r.draft(state, x.Request)
	if len(blockers) == 1 && strings.HasPrefix(blockers[0], "operation ") {
		return ""
	}
	r.advice.ran[x.command] = time.Now()
	if err != nil || len(blockers) > 0 {
		r.locked(func() {
			r.w.monitor.violate(r.w.ruleOfRemedies(), "the remedy %q is blocked: %v %q", x.command, err, blockers)
		})
		return ""
	}
	name := draft.Operation.Metadata.Name
	r.advice.pending[r.addSigned(c.c, name, string(draft.Data), draft.Override)] = x.command
	r.w.befell("printed remedy run")
	r.push(name + ": " + x.command)
	return name
}

// draft does what the command does before it signs.
func (r *run) draft(state *clusterstate.State, request runop.Request) (*runop.Draft, []string, error) {
	fleet, _ := schema.Load(r.fleet.tree(), []string{"."})
	target, err := runop.Find(fleet, r.w.git.Tip(), request)
	if err != nil {
		return nil, nil, err
	}
	request.Confirm = request.Type().Confirmation(target.Cluster.Name(), request.Target)
	taken := func(name string) bool { return r.fleet.operations["operations/"+name+".yaml"] != "" }
	options := runop.Options{Now: time.Now(), Folder: "operations", State: state, Taken: taken}
	if r.w.foreground != nil {
		options.StateID = r.w.stateID()
	}
	draft, err := runop.Write(target, request, options)
	if err != nil {
		return nil, nil, err
	}
	engine, err := rules()
	if err != nil {
		return nil, nil, err
	}
	return draft, runop.Plan(engine, fleet, state, draft, nil, time.Now()).Blockers, nil
}
