package soak

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/readout"
	"ichor.maesh.dev/test/model"
	"ichor.maesh.dev/test/support/statetest"
)

// work is a stage of Ichor's work that events are aimed at.
type work struct {
	name string
	// starts are the names of the [triggers] that cause it.
	starts []string
	// at reports whether a flight is in this stage. m is its machine.
	at func(s *clusterstate.State, f clusterstate.Flight, m *model.Machine) bool
}

// triggers are the commits that start work.
func triggers() map[string]func(*run, *wantedCluster) {
	return map[string]func(*run, *wantedCluster){
		"live change":          (*run).changeLive,
		"change with a reboot": (*run).changeAtBoot,
		"Talos upgrade":        (*run).raiseTalos,
		"Kubernetes upgrade":   (*run).raiseKubernetes,
		"signed reboot":        (*run).requestReboot,
		"broken config":        (*run).breakConfig,
		"broken boot":          (*run).breakBoot,
		"broken upgrade":       (*run).breakUpgrade,
		"hurt workloads":       (*run).hurtWorkloads,
	}
}

func works() []work {
	type starts = []string
	disruptive := starts{"change with a reboot", "Talos upgrade"}
	return []work{
		{"try", starts{"live change"}, func(_ *clusterstate.State, _ clusterstate.Flight, m *model.Machine) bool { return m.BeforeTry != nil }},
		{"drain", disruptive, func(_ *clusterstate.State, _ clusterstate.Flight, m *model.Machine) bool {
			return cordonedByIchor(m) && m.RunsPods() && m.HasPods()
		}},
		{"install", starts{"Talos upgrade"}, func(_ *clusterstate.State, f clusterstate.Flight, _ *model.Machine) bool {
			return f.Node != nil && f.Node.Phase == "installing"
		}},
		{"reboot", disruptive, func(_ *clusterstate.State, _ clusterstate.Flight, m *model.Machine) bool { return downByCall(m) }},
		{"Kubernetes step", starts{"Kubernetes upgrade"}, func(_ *clusterstate.State, f clusterstate.Flight, _ *model.Machine) bool { return f.Component != nil }},
		{"wave", append(starts{"live change"}, disruptive...), func(s *clusterstate.State, _ clusterstate.Flight, _ *model.Machine) bool { return len(s.Wave()) > 1 }},
		{"operation", starts{"signed reboot"}, func(_ *clusterstate.State, f clusterstate.Flight, _ *model.Machine) bool {
			return f.Intent != nil && f.Intent.Operation != ""
		}},
		{"failing config", starts{"broken config"}, func(_ *clusterstate.State, f clusterstate.Flight, m *model.Machine) bool {
			return f.Rollout != nil && m.Cluster.Harm(m.Active) != ""
		}},
		{"rollback", starts{"broken boot"}, func(_ *clusterstate.State, f clusterstate.Flight, _ *model.Machine) bool { return f.Rollback != nil }},
		{"stopped rollout", starts{"broken config"}, func(_ *clusterstate.State, f clusterstate.Flight, _ *model.Machine) bool {
			return f.Rollout != nil && f.Rollout.Stopped != diag.None
		}},
		{"held rollout", starts{"hurt workloads"}, func(s *clusterstate.State, _ clusterstate.Flight, m *model.Machine) bool {
			if readout.Of(s.Ready).Reason == "WouldStrandWorkloads" {
				return true
			}
			return regressed(s, m.Name) || s.Machines[m.Name] != nil && readout.Of(s.Machines[m.Name].Ready).Reason == "CheckingWorkloads"
		}},
		{"stopped upgrade", starts{"broken upgrade"}, func(_ *clusterstate.State, f clusterstate.Flight, _ *model.Machine) bool {
			return f.Rollout == nil && stopOf(f) != ""
		}},
	}
}

// stopOf returns why a flight has stopped, or "".
func stopOf(f clusterstate.Flight) (why string) {
	if f.Rollout != nil {
		why = display.Text(f.Rollout.Stopped)
	}
	if f.Node != nil {
		why = display.Text(cmp.Or(diag.New(why), f.Node.Stopped))
	}
	if f.Component != nil {
		why = display.Text(cmp.Or(diag.New(why), f.Component.Stopped))
	}
	return why
}

// flightsOf returns each record of a machine that is changed alone, and then the flights of the wave.
func flightsOf(s *clusterstate.State) []clusterstate.Flight {
	if s == nil {
		return nil
	}
	own := statetest.Alone(s)
	split := []clusterstate.Flight{{Rollout: own.Rollout}, {Rollback: own.Rollback}, {Node: own.Node}, {Component: own.Component}, {Intent: s.LoneIntent()}}
	return slices.DeleteFunc(append(split, s.Wave()...), func(f clusterstate.Flight) bool { return f.Machine() == "" })
}

// machineAt returns a machine that is in a stage of work, or nil.
func (r *run) machineAt(c *wantedCluster, w work) (found *model.Machine) {
	r.locked(func() {
		s := r.w.stateOf(c.c.Name)
		for _, f := range flightsOf(s) {
			if m := c.c.Machine(f.Machine()); found == nil && m != nil && w.at(s, f, m) {
				found = m
			}
		}
		for _, m := range c.c.Machines {
			hurt := m.Hurt() != "" || c.harmful.mislabels
			if found != nil || s == nil || !hurt {
				continue
			}
			if w.name == "held rollout" && w.at(s, clusterstate.Flight{}, m) { // It has no flight.
				found = m
			}
		}
	})
	return found
}

func (r *run) changeLive(c *wantedCluster) {
	c.live++
	r.push(fmt.Sprintf("a live setting of %s is %d", c.c.Name, c.live))
}

func (r *run) changeAtBoot(c *wantedCluster) {
	c.reboot++
	r.push(fmt.Sprintf("a file on the machines of %s, which needs a reboot, is %d", c.c.Name, c.reboot))
}

func (r *run) requestReboot(c *wantedCluster) {
	if m := r.machineOf(c, ""); m != nil {
		r.requestRebootOf(c, m)
	}
}

func (r *run) requestRebootOf(c *wantedCluster, m *model.Machine) {
	name := r.sign(c.c, nodeBody(m, schema.ActionReboot, ""), false, time.Hour)
	r.push(fmt.Sprintf("%s: reboot %s of %s", name, m.Name, c.c.Name))
}

func (r *run) raiseTalos(c *wantedCluster)      { r.raisePatch(c, patches{talos: 1}) }
func (r *run) raiseKubernetes(c *wantedCluster) { r.raisePatch(c, patches{kubernetes: 1}) }

// raisePatch commits a patch release that the cluster has not declared before, to its staging cluster too.
func (r *run) raisePatch(c *wantedCluster, by patches) {
	c.before, r.newest = c.patches, patches{r.newest.talos + by.talos, r.newest.kubernetes + by.kubernetes}
	if by.talos > 0 {
		c.patches.talos = r.newest.talos
	} else {
		c.patches.kubernetes = r.newest.kubernetes
	}
	if staging := r.staging(); staging != nil {
		staging.before, staging.patches = staging.patches, c.patches
	}
	r.push(fmt.Sprintf("%s is at %v", c.c.Name, c.declared()))
}

// harmful is a patch that Talos accepts and that breaks a machine. It stays in Git until it is reverted.
type harmful struct {
	patch string
	// pool has the machines that get it.
	pool []string
	// mislabels also gives them a wrong value for [wantedCluster.poolKey].
	mislabels bool
}

func (r *run) breakBoot(c *wantedCluster) {
	r.commitHarm(c, "machine: {files: [{path: /var/harm, op: create, permissions: 0o644, content: '"+model.SettingStopsBoot+": 1'}]}\n")
}

func (r *run) breakConfig(c *wantedCluster) {
	if r.oneIn(2, "stops the boot") {
		r.breakBoot(c)
		return
	}
	patch := "machine: {kubelet: {extraArgs: {" + model.FlagStopsKubelet + ": '1'}}}\n"
	if c.hasDocuments() {
		patch = "apiVersion: v1alpha1\nkind: KubeletConfig\nextraArgs: {" + model.FlagStopsKubelet + ": '1'}\n"
	}
	r.commitHarm(c, patch)
}

// commitHarm gives a harmful patch to all machines, to the workers, or to all workers but the first.
// Half of these commits also change every machine, so that the others pass a canary.
func (r *run) commitHarm(c *wantedCluster, patch string) {
	pool := c.approved(schema.RoleWorker)
	if which := r.oneOf("machines", "all", "later workers", "workers"); which == "all" || len(pool) == 0 {
		pool = append(pool, c.approved(schema.RoleControlPlane)...)
	} else if which == "later workers" && len(pool) > 1 {
		pool = pool[1:]
	}
	c.harmful = harmful{patch: patch, pool: pool}
	if r.oneIn(2, "changes all machines") && strings.Contains(patch, model.SettingStopsBoot) {
		c.reboot++
	}
	r.w.befell("harmful config")
	r.push(fmt.Sprintf("%v of %s get %q", pool, c.c.Name, patch))
}

// hurtWorkloads commits a config or a release with which machines are healthy, but their pods are not.
func (r *run) hurtWorkloads(c *wantedCluster) {
	hurt := r.oneOf("hurt", model.Hurts...)
	switch r.oneOf("by", "sysctl", "file", "Talos", "controller manager", "mirror", "label", "no room", "refused pods") {
	case "no room":
		r.commitHarm(c, harmfulFile(model.SettingNoRoom))
	case "refused pods":
		r.refusePods(c)
	case "label":
		r.mislabelWorkers(c)
	case "mirror":
		r.commitHarm(c, mirrorPatch(model.DeadMirror))
	case "controller manager":
		r.raiseTalos(c)
		r.w.say("the controller manager of Talos %s stops when it leads", c.declared().talos)
		r.locked(func() { c.c.HurtingImages[c.declared().talos] = model.FlagStopsManager })
	case "sysctl":
		r.commitHarm(c, "machine: {sysctls: {"+hurt+": '1'}}\n")
	case "file":
		r.commitHarm(c, harmfulFile(hurt))
	default:
		r.raiseTalos(c)
		r.w.say("Talos %s has the fault %s", c.declared().talos, hurt)
		r.locked(func() { c.c.HurtingImages[c.declared().talos] = hurt })
	}
	r.w.befell("hurt workloads")
}

// harmfulFile returns a patch that brings a setting with a reboot.
func harmfulFile(setting string) string {
	return "machine: {files: [{path: /var/hurt, op: create, permissions: 0o644, content: '" + setting + ": 1'}]}\n"
}

// refusePods makes the API servers refuse new pods. That shows on the workers, which the same commit reboots.
func (r *run) refusePods(c *wantedCluster) {
	patch := "cluster: {apiServer: {extraArgs: {" + model.FlagRefusesPods + ": '1'}}}\n"
	if c.hasDocuments() {
		patch = "apiVersion: v1alpha1\nkind: KubeAPIServerConfig\nextraArgs: {" + model.FlagRefusesPods + ": '1'}\n"
	}
	c.harmful = harmful{patch: patch, pool: c.approved(schema.RoleControlPlane)}
	c.reboot++
	r.push("the API servers of " + c.c.Name + " refuse new pods, and the machines reboot")
}

// mislabelWorkers commits a mistyped label together with a file, whose reboots displace the pods that select the label.
func (r *run) mislabelWorkers(c *wantedCluster) {
	const patch = "machine: {files: [{path: /var/label, op: create, permissions: 0o644, content: 'mislabelled: 1'}]}\n"
	c.harmful = harmful{patch: patch, pool: c.approved(schema.RoleWorker), mislabels: true}
	r.push("the workers of " + c.c.Name + " get a mistyped label and a file")
}

// mirrorPatch makes a mirror the only source of the workloads' images.
func mirrorPatch(url string) string {
	return fmt.Sprintf("apiVersion: v1alpha1\nkind: RegistryMirrorConfig\nname: %s\nendpoints: [{url: %q}]\nskipFallback: true\n", model.Registry, url)
}

// breakUpgrade commits a release whose installer or one of whose components is broken.
func (r *run) breakUpgrade(c *wantedCluster) {
	parts := []string{"installer", "Talos", "API server", "controller manager"}
	n := slices.Index(parts, r.oneOf("broken", parts...))
	r.raisePatch(c, []patches{{talos: 1}, {kubernetes: 1}}[n/2])
	v := c.declared()
	image := []string{":" + v.talos, ":" + v.talos, "kube-apiserver:" + v.kubernetes, "kube-controller-manager:" + v.kubernetes}[n]
	fault := model.ImageNeverReady
	if n == 0 {
		fault = model.ImageFailsInstall
	}
	r.w.say("the image %s has fault %d", image, fault)
	r.w.befell("broken image")
	r.locked(func() { c.c.Images[image] = fault })
}
