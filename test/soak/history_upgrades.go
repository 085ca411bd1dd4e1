package soak

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/mod/semver"

	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos/machineconfig/installation/imagename"
	"ichor.maesh.dev/test/model"
	"ichor.maesh.dev/test/support/statetest"
)

// versions are the Talos and Kubernetes versions of a cluster in Git.
type versions struct{ talos, kubernetes string }

// upgradePath starts at the versions of fleettest.Cluster.
var upgradePath = []versions{{"v1.13.6", "v1.36.2"}, {"v1.14.1", "v1.36.3"}, {"v1.14.1", "v1.37.0"}}

// declared returns the versions in Git.
func (c *wantedCluster) declared() versions {
	v := cmp.Or(c.versions, upgradePath[0])
	return versions{c.raisedTalos(c.patches.talos), addPatch(v.kubernetes, c.patches.kubernetes)}
}

// raisedTalos returns the Talos version after it has been raised n times.
func (c *wantedCluster) raisedTalos(n int) string {
	if n > 0 && c.nextTalos != "" {
		return addPatch(c.nextTalos, n-1)
	}
	return addPatch(cmp.Or(c.versions, upgradePath[0]).talos, n)
}

// waiveSnapshot adds a suspended backup to a cluster without backups once its minor versions change, as its owner must.
func (c *wantedCluster) waiveSnapshot() {
	now := c.declared()
	c.firstVersions = cmp.Or(c.firstVersions, now)
	sameTalos := semver.MajorMinor(now.talos) == semver.MajorMinor(c.firstVersions.talos)
	sameKubernetes := semver.MajorMinor(now.kubernetes) == semver.MajorMinor(c.firstVersions.kubernetes)
	if !c.lacksBackup && (!sameTalos || !sameKubernetes) {
		c.suspendedBackup = true
	}
}

// installer returns spec.install.image, or "".
func (c *wantedCluster) installer() string {
	repository := "factory.talos.dev/" + cmp.Or(c.installerFor, "metal") + "-installer/"
	switch {
	case c.schematics > 0:
		return repository + model.DemandingSchematic(c.schematics)
	case c.schematic != "":
		return repository + c.schematic
	case c.installerFor != "":
		return repository + schema.EmptySchematic
	}
	return ""
}

// step returns the cluster's place in upgradePath.
func (c *wantedCluster) step() int {
	return slices.Index(upgradePath, cmp.Or(c.versions, upgradePath[0]))
}

// patches are added to the patch numbers of versions.
type patches struct{ talos, kubernetes int }

func addPatch(version string, by int) string {
	if by == 0 {
		return version
	}
	minor := semver.MajorMinor(version) + "."
	patch, _ := strconv.Atoi(strings.TrimPrefix(version, minor))
	return minor + strconv.Itoa(patch+by)
}

func lower(a, b string) bool { return semver.Compare(a, b) < 0 }

func (r *run) pushUpgrade() bool { return r.moveVersions(1) }

func (r *run) pushRevert() bool { return r.moveVersions(-1) }

func (r *run) moveVersions(by int) bool {
	c := r.aCluster()
	n := c.step() + by
	if c.hasEtcdDocuments() || n < 0 || n >= len(upgradePath) || n == 0 && c.reference { // Its contract needs its release.
		return false
	}
	if c.versions = upgradePath[n]; r.features.images && by > 0 && !c.reference {
		c.schematics++
	}
	if staging := r.staging(); staging != nil && by > 0 && staging.step() == n-1 {
		staging.versions = c.versions
	}
	r.w.befell(map[int]string{1: "version raised", -1: "version reverted"}[by])
	r.push(fmt.Sprintf("%s is at %v", c.c.Name, c.declared()))
	return true
}

const bootEntryChecked = "    bootEntryChecked: true\n"

// signUpgrade signs the upgrade of a machine to the version in Git.
func (r *run) signUpgrade(c *wantedCluster, name, more string) string {
	spec := schema.ClusterSpec{TalosVersion: c.declared().talos}
	spec.Install.Image = c.installer()
	image := spec.Target(schema.MachineSpec{}).Image
	op := r.sign(c.c, nodeBody(c.machines[name].m, schema.ActionUpgrade, "    image: "+image+"\n"+more), more != "" && more != bootEntryChecked, 2*time.Hour)
	r.push(fmt.Sprintf("%s: upgrade %s of %s", op, name, c.c.Name))
	return op
}

// seeToBootEntries corrects the default boot entry where the status asks for it.
func (r *run) seeToBootEntries(c *wantedCluster, state *clusterstate.State) {
	for _, name := range c.names() {
		m := c.machines[name].m
		if strings.Contains(statetest.Message(state.Ready), "upgrade "+name+" --boot-entry-checked") && m.Stage == model.StageRunning && !m.RunsDefault() {
			r.locked(func() { m.TouchedAt = time.Now(); m.Rollback() })
		}
	}
}

// behind returns a message if a machine runs an older version than Git declares.
func (c *wantedCluster) behind(m *model.Machine) string {
	kubelet := imagename.ReleaseOf(m.Active.Images.Kubelet)
	if want := c.declared(); semver.Compare(m.Version, want.talos) < 0 || semver.Compare(kubelet, want.kubernetes) < 0 {
		return fmt.Sprintf("%s runs Talos %s and kubelet %s", m.Name, m.Version, kubelet)
	}
	if c.schematics > 0 && m.Version == c.declared().talos && m.Schematic != model.DemandingSchematic(c.schematics) {
		return fmt.Sprintf("%s runs schematic %q", m.Name, m.Schematic)
	}
	return ""
}

// firstSeedOnTalos115 starts the seeds whose clusters have Talos 1.15 and its contract. Lower seeds keep their histories.
const firstSeedOnTalos115 = 100_000_000

// moveToTalos115 is for a cluster that has not started. Its etcd restarts for a config change, and its etcd CA can be rotated.
func (c *wantedCluster) moveToTalos115() {
	c.versions, c.contract = versions{"v1.15.0", "v1.37.0"}, "v1.15"
	for _, m := range c.machines {
		m.m.Version = c.versions.talos
	}
}
