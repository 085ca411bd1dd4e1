package soak

import (
	"fmt"
	"regexp"
	"strings"
	"time"

	"ichor.maesh.dev/test/model"
)

// A day is judged by the model, and by what the user could do with the printed remedies.

// dayCause is the kind of a day's failure.
type dayCause string

const (
	remedyRefused   dayCause = "remedy-refused"
	cannotFollow    dayCause = "remedy-not-possible"
	waitsInVain     dayCause = "waits-in-vain"
	endlessRemedies dayCause = "remedies-do-not-end"
	wipeAdvised     dayCause = "wipe-advised"
	needlessReboot  dayCause = "needless-reboot"
	etcdClosed      dayCause = "etcd-closed"
	harmSpread      dayCause = "harm-spread"
	backupsStopped  dayCause = "backups-stopped"
	notShutDown     dayCause = "not-shut-down"
	notAsDeclared   dayCause = "not-as-declared"
	ruleBroken      dayCause = "rule-broken"
)

type dayFailure struct {
	cause dayCause
	text  string
}

func (d *day) failf(cause dayCause, format string, args ...any) {
	d.locked(func() { d.failLocked(cause, format, args...) })
}

func (d *day) failLocked(cause dayCause, format string, args ...any) {
	if d.failure == nil {
		d.failure = &dayFailure{cause, fmt.Sprintf(format, args...)}
		d.w.sayLocked("FAILED: %s: %s", cause, d.failure.text)
	}
}

func (d *day) failed() (failed bool) {
	d.locked(func() { failed = d.failure != nil })
	return failed
}

var wipeCommand = regexp.MustCompile(`^ichor (restore|etcd rejoin|node reclaim|cluster bootstrap)|^talosctl .*reset`)

// judgeAdvice requires that nothing printed about a bad change or a lost config erases a machine.
func (d *day) judgeAdvice(status jsonStatus) {
	if d.trouble.harm == harmless && d.trouble.name != troubleConfig {
		return
	}
	for _, p := range status.Problems {
		for _, x := range p.Remedies {
			if strings.HasPrefix(x.When, "if they are lost") && d.trouble.harm == doesNotBoot {
				continue // No revert reaches such a machine, and only its console tells it from a dead one.
			}
			if x.When == "if no control plane has etcd data" && d.trouble.name == troubleConfig {
				continue // The user knows that they have.
			}
			for _, step := range x.Steps {
				undoesUpgrade := d.task.name == taskKubernetes && strings.Contains(step.String(), "--snapshot pre-upgrade") // Nothing else can.
				if p.FollowsFrom == "" && !undoesUpgrade && wipeCommand.MatchString(step.String()) {
					d.failf(wipeAdvised, "%s", p)
				}
			}
		}
	}
}

// dayWatch is what the judge remembers of the model. The world's lock guards it.
type dayWatch struct {
	// leaving has the healthy machines that Ichor is rebooting, with what they ran.
	leaving map[string]running
	// snapshots counts the uploads, and backupDue is for how long a further one has been possible.
	snapshots int
	backupDue time.Duration
	// firstHarmed is the machine that the bad change reached first.
	firstHarmed *model.Machine
	// repairsEntry is set while the user replaces a broken default entry, or states one that Ichor cannot read. That takes an install and its reboot.
	repairsEntry bool
}

// running is what a machine runs in one boot.
type running struct {
	boot        int
	failedBoots int
	image       string
	config      *model.Config
}

// watchModel runs every second.
func (d *day) watchModel() {
	for _, m := range d.cluster.c.Machines {
		d.watchReboot(m)
		d.watchSpread(m)
		if d.shape.twoNetworks && m.ClosesEtcd() {
			d.failLocked(etcdClosed, "the firewall of %s closes etcd to another member", m.Name)
		}
	}
	d.watchBackups()
}

// watchReboot requires that the reboot of a healthy machine gives it something that Git declares, unless
// it is a step of a restore.
func (d *day) watchReboot(m *model.Machine) {
	was, leaving := d.leaving[m.Name]
	switch {
	case !leaving && m.DownBy == "reboot" && !isHarmed(m) && !d.repairsEntry && restoreOf(d.w.stateOf("prod")) == nil:
		d.leaving[m.Name] = running{m.Boot, m.FailedBoots, m.Image, m.Active}
	case !leaving, m.Boot == was.boot, !m.Up():
	case m.FailedBoots > was.failedBoots: // The reboot was for an image that did not start.
		delete(d.leaving, m.Name)
	case m.Image == was.image && m.Active.Digest == was.config.Digest:
		d.failLocked(needlessReboot, "%s has the same image and config after its reboot", m.Name)
	case m.Image == was.image && d.isAheadOfImage(m):
		d.failLocked(needlessReboot, "%s booted a config without the version of its commit", m.Name)
	default:
		delete(d.leaving, m.Name)
	}
}

func (d *day) isAheadOfImage(m *model.Machine) bool {
	for _, attempt := range []int{1, 2} {
		if d.task.image == newVersion && m.Active.Has(attemptKey(attempt)) {
			return lower(m.Version, d.cluster.raisedTalos(attempt))
		}
	}
	return false
}

// watchSpread requires that a bad change harms one machine at a time. The user accepts no hold.
func (d *day) watchSpread(m *model.Machine) {
	switch {
	case !isHarmed(m):
	case d.firstHarmed == nil || !isHarmed(d.firstHarmed):
		d.firstHarmed = m
	case d.firstHarmed != m:
		d.failLocked(harmSpread, "%s is harmed beside %s", m.Name, d.firstHarmed.Name)
	}
}

// backupLimit is three periods of the schedule.
const backupLimit = 30 * time.Minute

// watchBackups requires snapshots while etcd and their store work. Only an agent has a schedule.
func (d *day) watchBackups() {
	snapshots := 0
	d.cluster.c.metadata.Range(func(key, _ any) bool {
		if strings.Contains(key.(string), ".snapshot") {
			snapshots++
		}
		return true
	})
	possible := !d.noAgent && !d.w.bucketDown && hasQuorum(d.cluster.c.Cluster)
	if snapshots != d.snapshots || !possible {
		d.snapshots = snapshots
		d.backupDue = 0
		return
	}
	d.backupDue += time.Second
	if d.backupDue > backupLimit {
		d.failLocked(backupsStopped, "no snapshot for %s", backupLimit)
	}
}

// judgeEnd requires that the model agrees with a status that asks for nothing more, and that the monitor has seen no breach.
func (d *day) judgeEnd() {
	d.locked(func() {
		if broken := d.w.monitor.broken; len(broken) > 0 {
			d.failLocked(ruleBroken, "%s", broken[0])
		}
		d.w.monitor.broken = nil
	})
	if d.failed() {
		return
	}
	// A cluster is Healthy already while a restore syncs its manifests.
	if !d.until(reactionTime, func() bool { return len(d.differencesFromGit()) == 0 }) {
		d.failf(notAsDeclared, "%s", strings.Join(d.differencesFromGit(), "; "))
	}
}

func (d *day) differencesFromGit() (left []string) {
	state := d.state()
	for name := range d.cluster.machines {
		if state.Machines[name].Removed {
			delete(d.cluster.machines, name) // The user deletes its file.
		}
	}
	left = d.unsettled()
	d.locked(func() {
		for _, w := range d.workloads {
			if ready, all := w.Ready(); ready < all {
				left = append(left, fmt.Sprintf("%s has %d of %d pods", w.Name, ready, all))
			}
		}
		for _, name := range d.cluster.names() {
			left = append(left, d.differencesOf(d.machine(name))...)
		}
	})
	return left
}

func (d *day) differencesOf(m *model.Machine) (left []string) {
	c := d.cluster
	if isHarmed(m) {
		left = append(left, m.Name+" is still harmed")
	}
	if c.schematic != "" && m.Schematic != c.schematic {
		left = append(left, fmt.Sprintf("%s runs schematic %q", m.Name, m.Schematic))
	}
	for _, key := range []string{attemptKey(1), attemptKey(2)} {
		wanted := strings.Contains(c.harmful.patch, key) && strings.Contains(fmt.Sprint(c.harmful.pool), m.Name)
		if m.Active.Has(key) != wanted || m.Persistent.Has(key) != wanted {
			left = append(left, fmt.Sprintf("%s differs from Git in %s", m.Name, key))
		}
	}
	return left
}
