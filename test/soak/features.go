package soak

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/readout"
	"ichor.maesh.dev/test/model"
	"ichor.maesh.dev/test/support/statetest"
)

// features are what the first cluster of a history uses. Each is drawn independently.
type features struct {
	waves, zones, taints, budgets, windows, freezes, promotion bool
	// apply replaces the agents with runs of 'ichor apply'.
	apply bool
	// encrypted adds a change of STATE's keys to each change that needs a reboot.
	encrypted bool
	// images gives each raised version a new schematic, and the setting that it needs.
	images bool
	// cloud runs the machines on nocloud, with the installer for it.
	cloud bool
	// sdBoot gives the first machines systemd-boot. Those that join later have GRUB.
	sdBoot bool
	// busy adds plugins on every Node, and workloads that are pinned, broken, autoscaled, flapping or often deployed.
	busy bool
	// calm leaves out the faults that are not aimed at work, so that they explain no failure.
	calm bool
}

const (
	// soakTime is how long the staging cluster must run a version.
	soakTime = 15 * time.Minute
	// A window is open for the first windowLength of each windowPeriod.
	windowPeriod, windowLength = 20 * time.Minute, 12 * time.Minute
	nodeKey                    = "{slot: 0, nodeID: {}}"
	gpuTaint                   = "example.com/gpu=true:NoSchedule"
)

func (w *World) drawFeatures(options Options) features {
	one := func(name string, in uint64) bool { return options.events == nil && w.draw("feature", name)%in == 0 }
	f := features{waves: options.Parallel || one("waves", 2), zones: one("zones", 2), budgets: one("budgets", 2), windows: one("windows", 5)}
	f.busy = options.FaultFree || options.Busy || one("busy", 2)
	f.cloud = one("cloud", 3)
	f.sdBoot = one("sd-boot", 2)
	if !options.FaultFree { // These make Ichor wait for a person, or need their own events.
		f.taints, f.freezes, f.promotion, f.apply, f.calm = one("taints", 3), one("freezes", 2), one("promotion", 6), one("apply", 6), one("calm", 3)
		f.encrypted, f.images = one("encrypted", 5), one("images", 3) && !options.Observe
		f.apply = (f.apply || options.Apply) && !options.Hosted && !options.Observe
		f.calm = options.Calm || f.calm && !options.Breaks && !options.Frozen && !options.Restores
	}
	return f
}

func (f *features) byName() map[string]*bool {
	return map[string]*bool{"waves": &f.waves, "zones": &f.zones, "taints": &f.taints, "budgets": &f.budgets, "windows": &f.windows,
		"freezes": &f.freezes, "promotion": &f.promotion, "apply": &f.apply, "calm": &f.calm, "encrypted": &f.encrypted, "busy": &f.busy, "images": &f.images, "cloud": &f.cloud,
		"sd-boot": &f.sdBoot}
}

func (f *features) names() (names []string) {
	for name, on := range f.byName() {
		if *on {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// inWaves lets a cluster change that many workers at once.
func (c *wantedCluster) inWaves(workers int) {
	if c.c.parallel = workers; workers > 1 {
		c.rollout = fmt.Sprintf("parallelWorkers: %d, maxUnavailableWorkers: %[1]d", workers)
	}
}

// zoneOf returns a machine's zone, or "" if it has none.
func (c *cluster) zoneOf(name string) string { return c.zones[name] }

func (c *wantedCluster) addRollout(field string) {
	c.rollout = strings.TrimPrefix(c.rollout+", "+field, ", ")
}

func (c *wantedCluster) removeRollout(field string) {
	c.rollout = strings.TrimSuffix(strings.Replace(c.rollout+", ", field+", ", "", 1), ", ")
}

// configure gives a cluster, whose machines exist, the features of the history.
func (r *run) configure(c *wantedCluster) {
	f, workers := r.features, c.approved(schema.RoleWorker)
	draw := func(name string, n int) int { return int(r.w.draw("configure", name) % uint64(n)) }
	if f.waves {
		c.inWaves(max(2, r.choose.number("parallel workers", 2+draw("wave", 3))))
	}
	if f.zones {
		c.c.zones = map[string]string{}
		for _, name := range workers {
			c.c.zones[name] = r.choose.option("zone of "+name, draw("zone of "+name, 3), "a", "b", "b")
		}
	}
	if f.taints && len(workers) > 0 {
		c.dedicated, c.tainted = true, r.choose.option("tainted", draw("tainted", len(workers)), workers...)
		if r.choose.flag("skip lone worker", draw("lone worker", 2) == 0) {
			c.addRollout("drain: {skipLoneWorker: true}")
		}
	}
	if f.budgets {
		c.c.Deploy(model.Workload{Name: "api", MinAvailable: 2}, 3)
		if f.zones {
			c.c.Deploy(model.Workload{Name: "db", Zone: "b", MinAvailable: 3}, 4)
		}
		r.relaxBudgets(c)
	}
	if f.busy {
		c.deployBusy()
		c.deployVaried("")
	}
	if f.windows {
		c.reboots = "window"
		c.addRollout(fmt.Sprintf("windows: [{schedule: '*/%.0f * * * *', duration: %.0fm}]", windowPeriod.Minutes(), windowLength.Minutes()))
	}
	for _, m := range c.c.Machines {
		m.SDBoot = f.sdBoot
	}
	if f.cloud && !c.reference { // The reference cluster declares its own installer.
		c.runOn("nocloud")
		c.installerFor = "nocloud"
	}
	if f.encrypted {
		c.stateKeys = []string{nodeKey}
	}
	if f.promotion {
		c.addRollout(afterStaging())
		r.fleet.shared = 1
		r.fleet.sharesLive = true
	}
}

// runOn makes the cluster's machines, and those that are added later, boot a cloud platform.
func (c *wantedCluster) runOn(cloud string) {
	c.c.cloud = cloud
	for _, m := range c.c.Machines {
		m.Cloud = cloud
	}
}

// deployBusy adds the workloads that must not hold a rollout, and one that shows a fault of storage.
func (c *wantedCluster) deployBusy() {
	c.c.Plugins = true
	c.c.Deploy(model.Workload{Name: "web"}, 3)
	c.c.Deploy(model.Workload{Name: "pinned", Pinned: "w-1"}, 1)
	c.c.Deploy(model.Workload{Name: "broken", Fails: true}, 2)
	c.c.Deploy(model.Workload{Name: "ci", Busy: true}, 3)
}

// deployVaried adds workloads that are autoscaled, flap, belong to an operator or select a label. The suffix
// of their names determines when they scale and flap.
func (c *wantedCluster) deployVaried(suffix string) {
	c.poolKey = "pool"
	c.c.Deploy(model.Workload{Name: "scaled" + suffix, Autoscaled: true}, 3)
	c.c.Deploy(model.Workload{Name: "flapping" + suffix, Flaps: true}, 3)
	c.c.Deploy(model.Workload{Name: "postgres" + suffix, Operator: true}, 2)
	c.c.Deploy(model.Workload{Name: "selective" + suffix, Selector: "pool=apps"}, 2)
}

func afterStaging() string {
	return fmt.Sprintf("after: {cluster: %s, soak: %.0fm}", clusterNames()[1], soakTime.Minutes())
}

// relaxBudgets removes each budget whose workload fits fewer than two machines, because it would
// rightly block every drain.
func (r *run) relaxBudgets(c *wantedCluster) {
	r.locked(func() {
		for _, w := range c.c.Workloads {
			fitting := 0
			for name, want := range c.machines {
				repels := name == c.tainted || c.dedicated && want.m.ControlPlane()
				if want.approved && !want.m.Scrapped() && want.m.Wiped == 0 && !repels && (w.Zone == "" || c.c.zoneOf(name) == w.Zone) {
					fitting++
				}
			}
			if fitting < 2 {
				w.MinAvailable = 0
			}
		}
	})
}

// staging returns the cluster that the first one follows, or nil.
func (r *run) staging() *wantedCluster {
	if !r.features.promotion {
		return nil
	}
	return r.fleet.clusters[1]
}

// seeToPromotion raises the cluster with the lower versions by one step, so that in the end the
// staging cluster soaks what its follower declares. Without an agent, it ends the promotion.
func (r *run) seeToPromotion() {
	prod, staging := r.fleet.clusters[0], r.staging()
	if r.features.apply && strings.Contains(prod.rollout, afterStaging()) { // Only an agent counts the time of a soak.
		prod.removeRollout(afterStaging())
		r.push(prod.c.Name + " no longer follows its staging cluster")
	}
	if staging == nil {
		return
	}
	if prod.declared() == staging.declared() {
		r.seeToNewerStaging(prod, staging)
		return
	}
	behind := staging
	if prod.step() < staging.step() {
		behind = prod
	}
	if prod.step() != staging.step() {
		behind.versions = upgradePath[behind.step()+1]
	}
	prod.patches = patches{max(prod.patches.talos, staging.patches.talos), max(prod.patches.kubernetes, staging.patches.kubernetes)}
	staging.patches = prod.patches
	r.push(fmt.Sprintf("%s is at %v", behind.c.Name, behind.declared()))
}

// seeToNewerStaging raises the versions in Git, as the status advises, if the follower waits for a staging
// cluster with a machine that is ahead. No version soaks while its machines differ.
func (r *run) seeToNewerStaging(prod, staging *wantedCluster) {
	if !r.restsWith(prod, "UpgradePending") || !r.restsWith(staging, "Ahead") {
		return
	}
	if next := staging.step() + 1; next < len(upgradePath) {
		staging.versions = upgradePath[next]
	} else {
		staging.patches = r.newest
	}
	r.push(fmt.Sprintf("%s is at %v", staging.c.Name, staging.declared()))
}

// restsWith reports whether a cluster is Ready on the newest commit, and its status names a condition.
func (r *run) restsWith(c *wantedCluster, condition string) bool {
	state := r.stateOf(c.c)
	return state != nil && readout.Of(state.Ready).Status && state.Revision.Applied == r.w.git.Tip() && strings.Contains(statetest.Message(state.Ready), condition)
}
