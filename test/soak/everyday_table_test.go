package soak

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"ichor.maesh.dev/test/model"
)

// The table of ordinary days crosses clusters, drivers, tasks, troubles, and the user's first move and its moment.

// dayCase is one row of the table.
type dayCase struct {
	shape   dayShape
	driver  string
	task    dayTask
	trouble dayTrouble
	move    string
	moment  string
}

// choices returns the case's value in each column.
func (c dayCase) choices() []string {
	return []string{c.shape.name, c.driver, c.task.name, c.trouble.name, c.move, c.moment}
}

func (c dayCase) name() string { return strings.Join(c.choices(), "/") }

// dayShape is a cluster.
type dayShape struct {
	name                   string
	controlPlanes, workers int
	// spare is the machine that is down or paused. No task starts with it.
	spare string
	// twoNetworks puts etcd and the kubelets on a second link, behind a firewall.
	twoNetworks bool
}

var dayShapes = []dayShape{
	{name: "single", controlPlanes: 1, spare: "cp-1"},
	{name: "three", controlPlanes: 3, spare: "cp-3"},
	{name: "gated", controlPlanes: 3, workers: 2, spare: "w-2"}, // It also has a database with a health gate, and a disruption budget.
	{name: "two-networks", controlPlanes: 3, spare: "cp-3", twoNetworks: true},
}

var dayDrivers = []string{"agent", "apply"}

// The user's first moves.
const (
	moveNothing   = "nothing"
	moveUnrelated = "unrelated-commit"
	// moveWrongFix commits the change again with another value, which is just as bad if the change is.
	// After an operation, it commits a change that needs a reboot.
	moveWrongFix = "wrong-fix"
	// movePause pauses the machine that the change has harmed.
	movePause = "pause"
)

var dayMoves = []string{moveNothing, moveUnrelated, moveWrongFix, movePause}

// The moments of the first move.
const (
	// momentSoon is a few minutes after the trouble has begun.
	momentSoon = "soon"
	// momentRollback is while the harmed machine returns to its previous config.
	momentRollback = "during-rollback"
	// momentSettling is while the task settles. A bad change never does, so it begins while the move settles.
	momentSettling = "while-settling"
)

var dayMoments = []string{momentSoon, momentRollback, momentSettling}

// dayTrouble is what goes wrong. It lasts until a remedy ends it, or the status asks for nothing more.
type dayTrouble struct {
	name string
	// harm is what the change does to the machines that get it.
	harm changeHarm
	// set starts or ends a trouble outside of the change.
	set func(d *day, on bool)
	// midway starts it while the task is under way, instead of before.
	midway bool
}

type changeHarm int

const (
	harmless changeHarm = iota
	breaksMachines
	hurtsWorkloads
	// hurtsNewPods leaves the running pods alone.
	hurtsNewPods
	// closesEtcd admits etcd's peers only on the network that etcd does not use. No machine may get that change.
	closesEtcd
	// The others are faults of a Talos image. Talos restores the default entry only after fallsBack.
	neverReady
	fallsBack
	doesNotBoot
)

// bootFaults has the model's fault for each harm of an image.
var bootFaults = map[changeHarm]model.ImageFault{neverReady: model.ImageNeverReady, fallsBack: model.ImageFallsBack, doesNotBoot: model.ImageUnbootable}

const (
	troubleNone     = "no-trouble"
	troubleRegistry = "registry-down"
	troubleStore    = "store-down"
	troubleGit      = "git-down"
	troubleMachine  = "machine-down"
	troublePaused   = "machine-paused"
	troublePowerCut = "power-cut"
	troubleConfig   = "config-lost"
)

// powerCutLength is how long all machines are without power. The agent has a battery.
const powerCutLength = 2 * time.Minute

func dayTroubles() []dayTrouble {
	return []dayTrouble{
		{name: troubleNone},
		{name: "breaks-machines", harm: breaksMachines},
		{name: "hurts-workloads", harm: hurtsWorkloads},
		{name: "hurts-new-pods", harm: hurtsNewPods},
		{name: "closes-etcd", harm: closesEtcd},
		{name: "never-ready", harm: neverReady},
		{name: "falls-back", harm: fallsBack},
		{name: "does-not-boot", harm: doesNotBoot},
		{name: troubleRegistry, set: func(d *day, on bool) { d.locked(func() { d.cluster.c.RegistryDown = on }) }},
		{name: troubleStore, set: func(d *day, on bool) { d.locked(func() { d.w.bucketDown = on }) }},
		{name: troubleGit, set: (*day).setGitDown, midway: true},
		{name: troubleMachine, set: func(d *day, on bool) { d.power(!on, d.shape.spare) }},
		{name: troubleConfig, set: (*day).setConfigLost},
		{name: troubleStorage, set: (*day).setStorageDegraded},
		{name: troublePaused, set: (*day).setSparePaused},
		{name: troubleFreeze, set: (*day).setFrozen},
		{name: troubleStaging, set: (*day).setStagingPaused},
		{name: troublePowerCut, set: (*day).setPowerCut, midway: true},
	}
}

func (d *day) setGitDown(on bool) {
	d.locked(func() {
		d.hosts[0].away = ""
		if on {
			d.hosts[0].away = "503"
		}
	})
}

func (d *day) setSparePaused(on bool) {
	if on {
		d.commitEdit("pause a machine", func(e *edits) { e.paused = d.shape.spare })
	}
}

func (d *day) setPowerCut(on bool) {
	if !on {
		return
	}
	var running []string
	d.locked(func() {
		for _, m := range d.cluster.c.Machines {
			if m.Powered {
				running = append(running, m.Name)
			}
		}
	})
	d.power(false, running...)
	d.sleep(powerCutLength)
	d.power(true, running...)
}

// senseless returns why a combination is left out, or "".
func (c dayCase) senseless() string {
	bad := c.trouble.harm != harmless
	switch {
	case bad && c.task.declare == nil:
		return "an operation has no change that could be bad"
	case bootFaults[c.trouble.harm] != 0 && c.task.image == noImage:
		return "the task installs no Talos image on a running machine"
	case c.task.name == taskNewInstaller && bootFaults[c.trouble.harm] == 0:
		return "the installers differ only after a failed boot"
	case c.trouble.harm == neverReady && c.task.image == newSchematic:
		return "that is how a schematic breaks machines"
	case c.trouble.harm == hurtsWorkloads && c.task.name == taskReplace:
		return "a new machine has no workloads to hurt"
	case c.trouble.harm == hurtsNewPods && c.task.name != taskLive && c.task.name != taskKubernetes:
		return "the task starts new pods itself, so that is how it hurts workloads"
	case c.trouble.name == troubleGit && c.driver == "apply":
		return "apply reads the user's checkout"
	case c.trouble.name == troubleMachine && c.shape.controlPlanes == 1:
		return "nobody starts a task on a cluster that is off"
	case c.trouble.name == troubleStorage && c.shape.controlPlanes == 1:
		return "one machine has no second replica"
	case c.trouble.name == troublePaused && c.shape.controlPlanes == 1 && c.task.name == taskShutdown:
		return "no machine is left to shut down"
	case c.move == moveWrongFix && c.trouble.name == troubleNone:
		return "there is nothing to fix"
	case c.move == movePause && (!bad || c.trouble.harm == closesEtcd):
		return "no machine is harmed"
	case (c.trouble.name == troubleFreeze || c.trouble.name == troubleStaging) && c.move == moveWrongFix:
		return "a change that only waits needs no fix"
	case c.trouble.harm == closesEtcd && !c.shape.twoNetworks:
		return "the cluster has no other network"
	case c.shape.twoNetworks:
		return cmp.Or(c.senselessOnTwoNetworks(), c.senselessMoment())
	}
	return c.senselessMoment()
}

// senselessMoment leaves out the moments that a day does not have.
func (c dayCase) senselessMoment() string {
	switch {
	case c.moment == momentSoon:
		return ""
	case c.move == moveNothing:
		return "doing nothing has no moment"
	case c.moment == momentRollback:
		if c.trouble.harm != breaksMachines || !c.task.rollsBack {
			return "nothing is rolled back"
		}
	case c.task.declare == nil || c.task.name == taskReplace:
		return "the task has no settling time"
	case c.move != moveUnrelated:
		return "there is nothing to fix or pause yet"
	case c.trouble.set != nil:
		return "the trouble keeps the task from settling"
	}
	return ""
}

// senselessOnTwoNetworks leaves out what does not depend on addresses, because the cluster "three" has those cases.
func (c dayCase) senselessOnTwoNetworks() string {
	switch {
	case c.task.sdBoot || c.task.image == newSchematic:
		return "one kind of Talos upgrade is enough"
	case c.trouble.harm == closesEtcd && (c.task.name == taskKubernetes || c.task.name == taskReplace):
		return "the task patches no running machine"
	case c.trouble.harm == closesEtcd:
		return ""
	case !slices.Contains([]string{troubleNone, troubleMachine, troublePowerCut}, c.trouble.name):
		return "the trouble neither hides a machine's addresses nor ends its connections"
	case c.move != moveNothing:
		return "the move changes no address or rule"
	}
	return ""
}

// everydayTable returns every combination that makes sense.
func everydayTable() (all []dayCase) {
	for _, shape := range dayShapes {
		for _, driver := range dayDrivers {
			for _, task := range dayTasks() {
				for _, trouble := range dayTroubles() {
					for _, move := range dayMoves {
						for _, moment := range dayMoments {
							all = append(all, dayCase{shape, driver, task, trouble, move, moment})
						}
					}
				}
			}
		}
	}
	return slices.DeleteFunc(all, func(c dayCase) bool { return c.senseless() != "" })
}

// pairs returns each pair of choices in a case.
func (c dayCase) pairs() (pairs []string) {
	choices := c.choices()
	for n, first := range choices {
		for _, second := range choices[n+1:] {
			pairs = append(pairs, fmt.Sprint(first, " + ", second))
		}
	}
	return pairs
}

// everyPair returns few cases that have every pair of choices of the table. Of equally useful cases, it takes the
// first, which has the smallest cluster.
func everyPair(table []dayCase) (sample []dayCase) {
	uncovered := make([][]string, len(table))
	for n, c := range table {
		uncovered[n] = c.pairs()
	}
	for {
		best := 0
		for n := range table {
			if len(uncovered[n]) > len(uncovered[best]) {
				best = n
			}
		}
		covered := slices.Clone(uncovered[best])
		if len(covered) == 0 {
			return sample
		}
		for n := range table {
			uncovered[n] = slices.DeleteFunc(uncovered[n], func(pair string) bool { return slices.Contains(covered, pair) })
		}
		sample = append(sample, table[best])
	}
}

// setUp prepares a shape before its first commit.
func (shape dayShape) setUp(s *scenario) {
	withBackups(s)
	s.cluster.c.Plugins = true
	if shape.twoNetworks {
		onTwoNetworks(s)
	}
	if shape.workers > 0 {
		s.cluster.dedicated = true
		s.cluster.rollout = databaseGate
	}
}

// startWorkloads deploys the applications of a cluster that is up.
func (d *day) startWorkloads() {
	if d.shape.workers == 0 {
		d.workloads = append(d.workloads, d.startWeb(3))
		return
	}
	d.workloads = append(d.workloads, d.startGatedDatabase(), d.startWorkload(model.Workload{Name: "web", MinAvailable: 2}, 3))
}
