package soak

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/test/model"
)

// dayTask is what the user sets out to do. It has either declare or sign.
type dayTask struct {
	name string
	// declare puts an attempt at the change into the files. Attempts count from 1.
	declare func(d *day, attempt int)
	// sign starts an operation.
	sign func(d *day)
	// before, if set, creates the situation that the task is for, while nothing is wrong.
	before func(d *day)
	// underWay reports whether a machine is in the middle of the task.
	underWay func(d *day) bool
	// carryOn takes the user's own next step, if one is due. It reports whether the task needs no further one.
	carryOn func(d *day) bool
	image   imageChange
	// start, if set, chooses the versions with which the cluster starts.
	start func(*scenario)
	// sdBoot gives the machines systemd-boot instead of GRUB.
	sdBoot bool
	// rollsBack is set if a machine that the task breaks returns to its previous config.
	rollsBack bool
}

// imageChange is what a task changes in the Talos image.
type imageChange int

const (
	noImage imageChange = iota
	newVersion
	newSchematic
)

const (
	taskLive       = "live-change"
	taskReplace    = "replace-control-plane"
	taskShutdown   = "shutdown"
	taskKubernetes = "kubernetes-upgrade"
	// taskNewInstaller upgrades within Talos 1.14, whose installer can replace a broken default entry.
	taskNewInstaller = "talos-1.14-upgrade-sd-boot"
	taskUndo         = "undo-kubernetes"
	taskTalos115     = "talos-1.15-upgrade"
)

// The patches of a day are in the form of contract v1.13.
var dayOnTalos115 = booting("v1.15.0", undoFrom, "v1.13")

func dayOnTalos114(s *scenario) { s.cluster.versions = upgradePath[1] }

func dayBeforeTalos115(s *scenario) {
	booting("v1.14.9", upgradePath[0].kubernetes, "v1.13")(s)
	s.cluster.nextTalos = "v1.15.0"
}

func dayTasks() []dayTask {
	return []dayTask{
		{name: taskLive, declare: (*day).declareLiveChange, underWay: atStage("try"), rollsBack: true},
		{name: "reboot-change", declare: (*day).declareFile, underWay: atStage("reboot"), rollsBack: true},
		{name: "talos-upgrade", declare: (*day).declareTalos, underWay: atStage("install"), image: newVersion, rollsBack: true},
		{name: "talos-upgrade-sd-boot", declare: (*day).declareTalos, underWay: atStage("install"), image: newVersion, sdBoot: true, rollsBack: true},
		{name: taskNewInstaller, start: dayOnTalos114, declare: (*day).declareTalos, underWay: atStage("install"), image: newVersion, sdBoot: true, rollsBack: true},
		{name: taskTalos115, start: dayBeforeTalos115, declare: (*day).declareTalos, underWay: atStage("install"), image: newVersion, rollsBack: true},
		{name: "first-schematic", declare: (*day).declareSchematic, underWay: atStage("install"), image: newSchematic},
		{name: "first-schematic-sd-boot", declare: (*day).declareSchematic, underWay: atStage("install"), image: newSchematic, sdBoot: true},
		{name: taskKubernetes, declare: (*day).declareKubernetes, underWay: atStage("Kubernetes step")},
		{name: taskReplace, declare: (*day).declareReplacement, underWay: (*day).replacementIsJoining},
		{name: taskShutdown, sign: (*day).signShutdown, underWay: (*day).isShuttingDown, carryOn: (*day).startAfterShutdown},
		{name: "restore", sign: (*day).signRestore, underWay: (*day).isRestoring},
		{name: "restore-on-talos-1.15", start: dayOnTalos115, sign: (*day).signRestore, underWay: (*day).isRestoring},
		{name: taskUndo, start: startingAt(undoTalos, undoFrom), before: (*day).revertKubernetes, sign: (*day).signUndo, underWay: (*day).isRestoring},
		{name: taskUndo + "-on-talos-1.15", start: dayOnTalos115, before: (*day).revertKubernetes, sign: (*day).signUndo, underWay: (*day).isRestoring},
		{name: "rotate-etcd-ca", start: withLiveEtcd("v1.15"), sign: func(d *day) { d.signEtcdRotation() }, underWay: (*day).isRestartingEtcd,
			carryOn: (*day).finishEtcdRotation},
	}
}

// atStage aims at a stage of the small scope.
func atStage(name string) func(*day) bool {
	all := works()
	stage := all[slices.IndexFunc(all, func(w work) bool { return w.name == name })]
	return func(d *day) bool { return d.machineAt(d.cluster, stage) != nil }
}

// changedMachines are those that a patch is for. Where there are workers, the control planes stay healthy, so
// that a harm meets the gate and the budget.
func (d *day) changedMachines() []string {
	if d.shape.workers > 0 {
		return d.workerNames()
	}
	return d.cluster.approved(schema.RoleControlPlane)
}

// attemptKey marks the configs of an attempt.
func attemptKey(attempt int) string { return fmt.Sprint("soak.attempt-", attempt) }

func (d *day) declareLiveChange(attempt int) {
	more := map[changeHarm]string{
		harmless:       "}",
		closesEtcd:     "}",
		breaksMachines: "}, kubelet: {extraArgs: {" + model.FlagStopsKubelet + ": '1'}}",
		hurtsWorkloads: ", " + model.SettingLosesDriver + ": '1'}",
		hurtsNewPods:   ", " + model.SettingStopsSandboxes + ": '1'}",
	}[d.trouble.harm]
	patch := "machine: {sysctls: {" + attemptKey(attempt) + ": '1'" + more + "}\n"
	if d.trouble.harm == breaksMachines && d.shape.name == "three" { // Ichor rolls this back itself, before Talos would.
		patch = "machine: {sysctls: {" + attemptKey(attempt) + ": '1'}}\n" + apiServerFlag(model.FlagStopsAPIServer) + "\n"
	}
	d.declarePatch(patch)
}

// declarePatch gives the changed machines a patch, with the rule that closes etcd if that is the trouble.
func (d *day) declarePatch(patch string) {
	if d.trouble.harm == closesEtcd {
		patch += etcdRules(machineNetwork)
	}
	d.cluster.harmful = harmful{patch: patch, pool: d.changedMachines()}
}

func attemptFile(attempt int, harm changeHarm) string {
	content := attemptKey(attempt)
	switch harm {
	case breaksMachines:
		content += ": 1, " + model.SettingStopsBoot
	case hurtsWorkloads:
		content += ": 1, " + model.SettingStopsMounts
	}
	return fileWith(content) + "\n"
}

func (d *day) declareFile(attempt int) {
	d.declarePatch(attemptFile(attempt, d.trouble.harm))
}

// declareTalos raises the version together with a config that needs a reboot. Only a boot fault is the image's.
func (d *day) declareTalos(attempt int) {
	d.cluster.patches.talos = attempt
	if fault := bootFaults[d.trouble.harm]; fault != 0 {
		d.breakImage(":"+d.cluster.raisedTalos(attempt), fault)
	}
	d.declareFile(attempt)
}

// declareSchematic leaves the default installer. If it is bad, the image never becomes ready, or a file that comes with it hurts pods.
func (d *day) declareSchematic(attempt int) {
	d.cluster.schematic = fmt.Sprintf("%064x", 0xe0+attempt)
	switch d.trouble.harm {
	case breaksMachines:
		d.breakImage(d.cluster.schematic+":"+d.cluster.declared().talos, model.ImageNeverReady)
	case hurtsWorkloads:
		d.declareFile(attempt)
	case fallsBack, doesNotBoot:
		d.breakImage(d.cluster.schematic+":"+d.cluster.declared().talos, bootFaults[d.trouble.harm])
	}
}

func (d *day) declareKubernetes(attempt int) {
	d.cluster.patches.kubernetes = max(attempt, d.edits.kubernetes)
	version := addPatch(upgradePath[0].kubernetes, attempt)
	switch d.trouble.harm {
	case breaksMachines:
		d.breakImage("kube-apiserver:"+version, model.ImageNeverReady)
	case hurtsWorkloads:
		d.locked(func() { d.cluster.c.HurtingImages["ghcr.io/siderolabs/kubelet:"+version] = model.SettingLosesDriver })
	case hurtsNewPods:
		d.locked(func() { d.cluster.c.HurtingImages["ghcr.io/siderolabs/kubelet:"+version] = model.SettingStopsSandboxes })
	}
}

// replacement is the control plane that takes the place of another.
const replacement = "cp-new"

// declareReplacement approves the new machine with a patch of its own. The status then says which one to remove.
func (d *day) declareReplacement(attempt int) {
	d.locked(func() {
		m := d.machine(replacement)
		if m == nil {
			m = d.w.addMachine(d.cluster.c, replacement, schema.RoleControlPlane)
			d.approvedAt = time.Now()
		}
		d.cluster.machines[replacement] = &wantedMachine{m: m, approved: true, at: d.approvedAt}
	})
	harm := d.trouble.harm
	if attempt == repaired {
		harm = harmless
	}
	d.cluster.harmful = harmful{patch: attemptFile(attempt, harm), pool: []string{replacement}}
}

func (d *day) replacementIsJoining() (joining bool) {
	d.locked(func() { joining = d.machine(replacement).Stage == model.StageBooting })
	return joining
}

func (d *day) signShutdown() {
	d.signClusterShutdown(d.cluster)
	d.signedAt = time.Now()
}

func (d *day) isShuttingDown() bool {
	return d.state().ShutdownStage() == clusterstate.ShutdownStopping
}

// batteryLife is how long a shutdown may take. It allows three minutes for each group of machines, twice.
const batteryLife = 20 * time.Minute

// startAfterShutdown switches the cluster on once it is off. A shutdown cannot wait for a remedy, because
// the battery runs out. A power cut that comes first ends it too.
func (d *day) startAfterShutdown() bool {
	if d.started {
		return true
	}
	var running []string
	off := d.until(max(time.Second, time.Until(d.signedAt.Add(batteryLife))), func() bool {
		running = d.machinesThat(func(m *model.Machine) bool { return m.Powered && m.Configured() && m.Name != d.edits.paused })
		return len(running) == 0
	})
	if !off && d.trouble.name != troublePowerCut {
		d.failf(notShutDown, "%s still run %s after the signature", strings.Join(running, ", "), batteryLife)
	}
	d.sleep(10 * time.Minute)
	d.power(true, d.machinesThat(func(m *model.Machine) bool {
		staysOff := d.trouble.name == troubleMachine && m.Name == d.shape.spare
		return !m.Powered && !staysOff
	})...)
	d.started = true
	return false
}

func (d *day) signRestore() {
	if !d.restore(d.cluster, 0, "") {
		d.t.Fatal("there is no snapshot to restore")
	}
}

func (d *day) isRestartingEtcd() bool {
	return len(d.machinesThat(func(m *model.Machine) bool { return m.Service == "Stopping" })) > 0
}

// finishEtcdRotation makes the commit that follows the operation.
func (d *day) finishEtcdRotation() bool {
	if !d.cluster.rotations.pending {
		return true
	}
	d.finishRotation(d.cluster, d.state())
	return false
}

// revertKubernetes upgrades by a minor version, and reverts that commit.
func (d *day) revertKubernetes() {
	for _, version := range []string{undoTo, undoFrom} {
		d.bump(d.cluster.versions.talos, version)
		if d.noAgent {
			d.apply(nil)
		} else {
			d.awaitReady()
		}
	}
}

func (d *day) isRestoring() bool {
	return len(d.machinesThat(func(m *model.Machine) bool { return m.DownBy != "" })) > 0
}

func (d *day) machinesThat(match func(*model.Machine) bool) (names []string) {
	d.locked(func() {
		for _, m := range d.cluster.c.Machines {
			if match(m) {
				names = append(names, m.Name)
			}
		}
	})
	return names
}
