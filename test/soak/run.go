package soak

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"os"
	"runtime"
	"slices"
	"strings"
	"sync"
	"time"

	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/readout"
)

// Result is what came of one history.
type Result struct {
	Seed uint64
	// Shape says how many clusters, machines and agents there were.
	Shape string
	// Broken are the breaches that fail the history, and Unsettled is what had not converged at the end. Both empty: all is well.
	Broken, Unsettled []string
	// rule is the first one that failed the history, and quality counts the breaches of quality rules.
	rule    rule
	quality map[rule]int
	// Record replays the history. Missed has the events and stages of a replayed record that did not occur.
	Record  *Record
	Missed  []string
	History string
	// Events is how many there are in it, Steps how many of them happened.
	Events, Steps int
	Faults, Calls map[string]int
	// Checked counts the cases in which each rule about reports could have failed.
	Checked map[string]int
	// Pairs counts the events that were aimed at work, by both names.
	Pairs             map[string]int
	Lasted, Converged time.Duration
	Logs              string
}

// Failed says whether something went wrong.
func (r *Result) Failed() bool { return len(r.Broken)+len(r.Unsettled) > 0 }

// run is one history under way.
type run struct {
	w     *World
	keys  *Keys
	seed  uint64
	lot   *rand.Rand
	fleet *fleet
	hosts []*host
	steps int
	// operationsMade counts the operation files.
	operationsMade int
	stopping       chan struct{}
	supervised     sync.WaitGroup
	shape          string
	// resumed are the pauses that somebody saw to.
	resumed map[string]bool
	// lastRemoval and lastChange are when the person last signed a removal, and saw to a rollout.
	lastRemoval, lastChange time.Time
	// lastRestore is when it last signed a restore; foreign counts the objects that were put beside snapshots.
	lastRestore time.Time
	foreign     int
	// frozen: agents freeze often, and long.
	frozen bool
	// hosted: agents live on control planes.
	hosted bool
	// reference: the first cluster has the shape of the reference cluster.
	reference bool
	// breaks: machines and etcd break in ways that only an operator can repair.
	breaks   bool
	features features
	// newest has the highest patch releases that were committed.
	newest patches
	// undo ends the interruptions that are in force, and pairs counts all of them.
	undo  []func()
	pairs map[string]int
	// advice tracks the commands that the status prints.
	advice advice
	// events, enough, strict, seriousOnly and replay are those of [Options].
	events      []event
	enough      func([]string) bool
	strict      bool
	seriousOnly bool
	replay      *Record
	// record is the history so far. given is the event that is being replayed, and made its record.
	record      Record
	given, made Event
	choose      chooser
	missed      []string
}

// slowdown is the factor of [Options.Slow].
const slowdown = 10

// Options say which of the histories of a seed is run; the zero value is the whole of the seed's own.
type Options struct {
	// Only are the numbers of the events that happen; nil: all do. What each of the others is doesn't change with it, nor when it happens.
	Only []int
	// Restores lets clusters have backups, Frozen lets agents freeze often and long; else the seed says whether they do.
	// Hosted lets agents live on control planes.
	Restores, Frozen, Hosted bool
	// Slow makes the machines ten times slower, and spreads the events over ten times as long.
	Slow bool
	// Reference forces the shape of the reference cluster, which a third of the seeds have.
	Reference bool
	// Breaks adds the events that need a repair, which a third of the seeds have.
	Breaks bool
	// Parallel changes workers in waves, which half of the seeds do.
	Parallel bool
	// Calm leaves out the faults that are not aimed at work, as a third of the seeds do.
	Calm bool
	// Busy adds workloads that changes can hurt, as half of the seeds do.
	Busy bool
	// Apply replaces the agents with runs of 'ichor apply', as a sixth of the seeds do.
	Apply bool
	// FaultFree replaces the events with good commits, valid operations and agent restarts.
	FaultFree bool
	// Observe lets the events happen in observe mode, which ends before the clusters must converge.
	Observe bool
	// Small saves CPU with a smaller cluster, fewer events, no lasting faults, and a second cluster only for a promotion.
	Small bool
	// Full keeps all 12 to 31 events of the seed, or a quarter of them in a calm history.
	Full bool
	// Replay, if set, replaces the generator and all of the options above.
	Replay *Record
	// Strict lets the breach of a quality rule fail the history too. A history without faults is always strict.
	Strict bool
	// SeriousOnly ends the history only at a serious harm, so that a lesser breach cannot hide a later one.
	// The result then has that harm instead of the lesser breaches.
	SeriousOnly bool
	sabotage
	// events are what the history is made of instead of the usual ones. enough, if set, decides when it ends, instead of its first failure.
	events []event
	enough func(broken []string) bool
	// patience is how long everything may take to converge; 0: [patience].
	patience time.Duration
}

func newRun(seed uint64, keys *Keys) *run {
	return &run{w: newWorld(seed, keys), keys: keys, seed: seed, lot: lotOf(seed, 0), stopping: make(chan struct{}), resumed: map[string]bool{}, pairs: map[string]int{},
		advice: advice{since: map[string]time.Time{}, ran: map[string]time.Time{}, pending: map[string]string{}},
		fleet:  &fleet{operations: map[string]string{}, bad: map[string]string{}}}
}

// Run drives one history. It must run inside of a bubble of testing/synctest.
func Run(seed uint64, keys *Keys, options Options) *Result {
	time.Sleep(time.Until(epoch))
	r := newRun(seed, keys)
	r.w.migrates = true
	r.events, r.enough, r.replay, r.w.sabotage = options.events, options.enough, options.Replay, options.sabotage
	given := cmp.Or(r.replay, &Record{})
	r.record = Record{Seed: seed, Setup: r.chooseFrom(given.Setup)}
	r.chooseFeatures(options)
	if r.choose.flag("backups", options.Restores || r.w.draw("backups")%3 == 0 && !r.features.calm) {
		dir, err := os.MkdirTemp("", "soak-spools-")
		if err != nil {
			panic(err)
		}
		defer func() { _ = os.RemoveAll(dir) }()
		r.w.spools = dir
	}
	r.build(options.Small)
	if r.choose.flag(stalledBootstrap, false) {
		r.fleet.clusters[0].network = overlappingNetwork
	}
	reports := newReports(r.w, r.w.monitor.violate)
	r.w.monitor.reports, reports.faultFree = reports, r.choose.flag("fault-free", options.FaultFree)
	r.strict = options.Strict || reports.faultFree
	r.seriousOnly = options.SeriousOnly
	if reports.faultFree {
		r.events = faultFreeEvents()
	}
	worldStops := make(chan struct{})
	var world sync.WaitGroup
	world.Go(func() { r.w.run(worldStops) })
	r.push("the fleet")
	for _, h := range r.hosts {
		r.supervised.Go(func() { r.supervise(h) })
	}
	if !r.choose.flag("during bootstrap", r.lot.IntN(3) == 0 && !r.features.calm) {
		r.until(12*time.Minute*r.pace(), func() bool { return r.ready() || r.over() })
	}
	takeControl := func() {}
	if r.choose.flag("observe", options.Observe) {
		takeControl = r.observe()
	}
	lastingFaults := r.choose.flag("lasting faults", r.events == nil && !r.features.apply && !options.Small && r.w.draw("lasting faults")%4 == 0)
	var steps int
	if r.replay != nil {
		steps = r.replayEvents()
	} else {
		steps = r.drawEvents(options)
	}
	takeControl()
	r.lot = lotOf(seed, steps+1)
	r.record.Operator = r.chooseFrom(given.Operator)
	lasted := time.Since(epoch)
	unsettled := r.finish(cmp.Or(options.patience, patience*r.pace()), lastingFaults)
	var stacks []byte
	if len(unsettled) > 0 {
		stacks = make([]byte, 4<<20)
		stacks = stacks[:runtime.Stack(stacks, true)]
	}
	result := &Result{Seed: seed, Shape: r.shape, Unsettled: unsettled, Events: steps, Steps: r.steps, Lasted: lasted, Converged: time.Since(epoch) - lasted}
	converged := len(unsettled) == 0 && !r.over() && r.enough == nil
	r.end()
	if converged {
		r.judgeNextBoot()
	}
	close(worldStops)
	world.Wait()
	r.secrets()
	r.judgeBuckets()
	r.judge(result)
	result.History, result.Faults, result.Calls = r.w.history(), r.w.faults, r.w.calls
	result.Record, result.Missed = &r.record, r.missed
	result.Checked, result.Pairs = reports.checked, r.pairs
	if result.Failed() {
		for _, p := range r.w.monitor.processes {
			result.Logs += "\n--- " + p.id + "\n" + p.log.String()
		}
		if len(unsettled) > 0 {
			result.Logs += "\n--- what everybody waited for\n" + string(stacks)
		}
	}
	return result
}

// chooseFeatures chooses the features that do not depend on the clusters' shape.
func (r *run) chooseFeatures(options Options) {
	r.features = r.w.drawFeatures(options)
	for name, on := range r.features.byName() {
		*on = r.choose.flag(name, *on)
	}
	r.hosted = r.choose.flag("hosted", options.Hosted || r.w.draw("hosted")%5 == 0 && !r.features.apply && !r.features.calm)
	r.reference = r.choose.flag("reference", options.Reference || options.events == nil && r.w.draw("reference")%3 == 0)
	// These two only change which events are drawn, so a record does not need them.
	r.breaks = options.Breaks || options.events == nil && r.w.draw("breakages")%3 == 0
	r.frozen = r.replay == nil && (options.Frozen || r.w.draw("frozen")%5 == 0 && !r.features.calm)
	if r.choose.flag("slow", options.Slow) {
		r.w.slowdown = slowdown
	}
}

// finish lets the clusters converge, unless the history is over, and returns what has not converged.
func (r *run) finish(patience time.Duration, lastingFaults bool) (unsettled []string) {
	if r.over() || r.enough != nil {
		return nil
	}
	unsettled = r.converge(patience)
	if len(unsettled) == 0 && lastingFaults && !r.over() {
		r.lastingFaults()
		unsettled = r.converge(patience)
	}
	if len(unsettled) == 0 && !r.over() {
		r.awaitReports()
		r.judgeCopies()
	}
	return unsettled
}

// judge fills in the verdict of a history that has ended.
func (r *run) judge(result *Result) {
	failures := r.endingBreaches()
	if len(failures) == 0 {
		failures = r.w.monitor.failures(r.strict)
	}
	for _, b := range failures[:min(len(failures), mostBreaches)] {
		result.Broken = append(result.Broken, b.text)
	}
	result.quality = r.w.monitor.qualityBreaches()
	if len(failures) > 0 {
		result.rule = failures[0].rule
	} else if len(result.Unsettled) > 0 {
		result.rule = ruleConvergence
	}
}

func (r *run) pace() time.Duration { return r.w.scaled(1) }

// lotOf draws for one event of a history, whatever the others drew: 0 is what comes before them.
func lotOf(seed uint64, event int) *rand.Rand {
	return rand.New(rand.NewPCG(seed, 0x1c408+uint64(event)))
}

// build makes the machines, the fleet that wants them, and the hosts of the agents.
func (r *run) build(small bool) {
	clusters, agents := 1, 1
	if r.choose.flag("second cluster", r.lot.IntN(5) == 0 && !small) || r.features.promotion {
		clusters = 2
	}
	switch n := r.lot.IntN(20); {
	case n >= 16:
		agents = 3
	case n >= 7:
		agents = 2
	}
	agents = 1 + r.choose.number("further agents", agents-1)
	if r.features.apply {
		agents, r.w.foreground = 1, r.w.foregroundCommands()
	}
	shape := r.features.names()
	for n := range clusters {
		c := r.w.addCluster(clusterNames()[n], n+1, r.keys.Clusters[n])
		want := &wantedCluster{c: c, endpoint: fmt.Sprintf("10.0.%d.10", c.number), reboots: "automatic", machines: map[string]*wantedMachine{}}
		counts, mostWorkers := []int{1, 1, 3, 3, 3, 3, 5}, 3
		if small {
			counts, mostWorkers = []int{1, 1, 1, 1, 1, 3, 3}, 2
		}
		want.count = counts[r.lot.IntN(len(counts))]
		workers := min(r.lot.IntN(4), mostWorkers)
		if n > 0 {
			want.count, workers = 1, 1
		}
		if n == 0 && r.features.waves {
			workers = 3 + workers%3
			if small {
				workers = 3
			}
		}
		if n == 0 {
			want.count = 1 + r.choose.number("further control planes", want.count-1)
			workers = r.choose.number("workers", workers)
		}
		want.backups = r.w.spools != ""
		if want.backups && r.choose.flag("copy of the files", r.events == nil && r.w.draw("copy of the files")%2 == 0) {
			want.copyTo = r.keys.Recipient
			shape = append(shape, "a copy of the files")
		}
		spare := 0
		if want.count < 5 && r.oneIn(3, "spare control planes in "+c.Name) {
			spare = 2
		}
		for k := range want.count + spare {
			r.want(want, fmt.Sprintf("cp-%d", k+1), schema.RoleControlPlane, k < want.count)
		}
		for k := range workers + 1 {
			r.want(want, fmt.Sprintf("w-%d", k+1), schema.RoleWorker, k < workers)
		}
		shape = append(shape, fmt.Sprintf("%s: %d control planes and %d workers", c.Name, want.count, workers))
		if n == 0 && r.reference {
			want.makeReference()
			shape = append(shape, "like the reference cluster")
		}
		if r.choose.flag("Talos 1.15 in "+c.Name, r.seed >= firstSeedOnTalos115) {
			want.moveToTalos115()
			shape = append(shape, "on Talos 1.15")
		}
		if n == 0 {
			r.configure(want)
		} else if r.reference && r.features.promotion && !want.hasEtcdDocuments() {
			want.makeReference() // Staging starts at its follower's versions.
		}
		r.fleet.clusters = append(r.fleet.clusters, want)
	}
	for n := range agents {
		r.hosts = append(r.hosts, &host{w: r.w, name: fmt.Sprintf("agent-%d", n+1), number: n + 1, links: map[string]*link{}, webhook: make(chan struct{}, 1), lodging: lodging{hosted: r.hosted}})
	}
	r.w.hosts = r.hosts
	if r.w.spools != "" {
		shape = append(shape, "with backups")
	}
	if r.frozen {
		shape = append(shape, "agents freeze often")
	}
	if r.hosted {
		shape = append(shape, "agents live on control planes")
	}
	r.shape = fmt.Sprintf("%s; %d agents", strings.Join(shape, "; "), agents)
	r.w.say("seed %d: %s", r.seed, r.shape)
}

// want puts a machine into the rack and, where it is approved, into Git; the others wait there for their time.
func (r *run) want(c *wantedCluster, name string, role schema.Role, approved bool) {
	m := r.w.addMachine(c.c, name, role)
	c.machines[name] = &wantedMachine{m: m, approved: approved, at: epoch.Add(-time.Hour + time.Duration(len(c.machines))*time.Minute)}
}

// supervise starts an agent on the host whenever none runs.
func (r *run) supervise(h *host) {
	time.Sleep(time.Duration(h.number) * time.Microsecond) // what happens at one instant would have no order
	for r.lodge(h) {
		p := h.start()
		<-p.done
		r.awaitCommit(h)
		select {
		case <-r.stopping:
			return
		case <-time.After(h.w.span(3*time.Second, 50*time.Second, "restart", p.id)):
		}
	}
}

// end stops everything.
func (r *run) end() {
	close(r.stopping)
	for _, h := range r.hosts {
		if h.process != nil {
			h.process.kill("at the end of the history")
		}
	}
	r.supervised.Wait()
}

// sleep lets the world run. Between two sleeps a history has its instant to itself and may read the
// world without the lock. Taking the lock on both sides orders those reads with other goroutines' writes.
func (r *run) sleep(d time.Duration) {
	r.locked(func() {})
	time.Sleep(d)
	r.locked(func() {})
}

// until waits until a condition holds, for a while at most.
func (r *run) until(most time.Duration, holds func() bool) bool {
	for ends := time.Now().Add(most); time.Now().Before(ends); {
		if holds() {
			return true
		}
		r.sleep(10*time.Second + 7*time.Microsecond)
	}
	return false
}

// over reports whether what was broken so far ends the history. Scenarios, which have no record, run to their end.
// So does a sabotaged history that is meant not to converge.
func (r *run) over() bool {
	r.w.mu.Lock()
	defer r.w.mu.Unlock()
	if r.enough != nil {
		return r.enough(r.w.monitor.broken)
	}
	return r.record.Setup != nil && !r.w.sabotaged() && len(r.endingBreaches()) > 0
}

// endingBreaches returns the breaches so far that end the history.
func (r *run) endingBreaches() []breach {
	if r.seriousOnly {
		return r.w.monitor.seriousBreaches()
	}
	return r.w.monitor.failures(r.strict)
}

// ready says whether every cluster says that it is.
func (r *run) ready() bool {
	r.w.mu.Lock()
	defer r.w.mu.Unlock()
	for _, c := range r.w.clusters {
		if s := r.w.stateOf(c.Name); s == nil || !readout.Of(s.Ready).Status {
			return false
		}
	}
	return true
}

// outputs returns whatever the agents said and stored, or made a machine log, by its place.
func (r *run) outputs() map[string]string {
	texts := map[string]string{}
	var processes []*process
	r.locked(func() {
		processes = slices.Clone(r.w.monitor.processes)
		texts["a notification"] = strings.Join(r.w.monitor.notifications, "\n")
		for _, c := range r.w.clusters {
			for _, m := range c.Machines {
				texts["the log of "+m.Name] += strings.Join(m.LoggedConfigs, "\n")
			}
		}
	})
	for _, p := range processes {
		texts["the log of "+p.id] = p.log.String()
		texts["the report of "+p.id] = fmt.Sprintf("%+v", p.agent.Report())
	}
	for key, data := range r.w.store.Snapshot() {
		texts["the object "+key] = string(data)
	}
	return texts
}

// secrets looks for every secret of every bundle in the outputs.
func (r *run) secrets() {
	texts := r.outputs()
	for _, keys := range r.keys.Clusters[:len(r.w.clusters)] {
		secrets := keys.Bundle.Scalars()
		for _, steps := range keys.rotations {
			secrets = append(secrets, steps[len(steps)-1].bundle.Scalars()...)
		}
		for _, secret := range slices.Compact(slices.Sorted(slices.Values(secrets))) {
			for line := range strings.Lines(secret) { // what has several is escaped between them
				line = strings.TrimSpace(line)
				if len(line) < 8 || strings.HasPrefix(line, "-----") {
					continue
				}
				for where, text := range texts {
					if strings.Contains(text, line) {
						r.w.monitor.violate(ruleSecrets, "%s holds a secret of %s", where, keys.ID)
					}
				}
			}
		}
	}
}
