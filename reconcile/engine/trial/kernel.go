package trial

import (
	"maps"
	"slices"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/kube/workload"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos/machineconfig/kernelsettings"
)

// Another program can overwrite a kernel setting, and Talos does not notice. That alone is no fault. But if a workload
// had begun to fail with the setting in effect, its recovery says nothing about the change. The setting then becomes a
// finding itself, which lasts until Git changes it.

// changedKernelSettings returns the declared value of each sysctl and sysfs value that the trial has changed on a machine.
func changedKernelSettings(d *steps.Decision, t *clusterstate.Trial, name string) map[string]string {
	sent, active := sentPart(t, name, ConfigPart), d.In.Seen[name].Active
	if sent == nil || active == nil {
		return nil
	}
	changed := sent.Lines
	declared := kernelsettings.Of(active)
	maps.DeleteFunc(declared, func(setting, _ string) bool {
		key := kernelsettings.Key(setting)
		unchanged := len(changed) > 0 && !slices.Contains(changed, keyDigest(key))
		return unchanged || kernelsettings.IsModule(setting) || settings(d).Ignores(key)
	})
	return declared
}

// kernelQuery selects the changed settings of the machines that have findings.
func kernelQuery(d *steps.Decision, t *clusterstate.Trial) (q workload.Query) {
	machines := map[string]bool{}
	for _, f := range t.Findings {
		machines[f.Machine] = machines[f.Machine] || mayFollowFromKernel(f) || len(f.Kernel) > 0 && f.Kind != workload.Kernel
	}
	for _, name := range slices.Sorted(maps.Keys(machines)) {
		if !machines[name] || !runsPods(d, name) {
			continue
		}
		for _, setting := range slices.Sorted(maps.Keys(changedKernelSettings(d, t, name))) {
			q.Kernel = append(q.Kernel, workload.KernelSetting{Machine: name, Name: setting})
		}
	}
	return q
}

// mayFollowFromKernel is false for a pod that has yet to start, because its own start may overwrite a setting.
func mayFollowFromKernel(f clusterstate.Finding) bool {
	return !f.Unobserved && !f.Starting && f.Kind != workload.Kernel
}

// noteKernel records in each finding which changed settings are in effect while it fails.
func noteKernel(d *steps.Decision, t *clusterstate.Trial) {
	query := kernelQuery(d, t)
	if !d.In.Workloads.Query.Covers(query) { // A finding is new.
		d.Plan.NeedWorkloads = d.Plan.NeedWorkloads.Merge(query)
		return
	}
	for n, f := range t.Findings {
		if !mayFollowFromKernel(f) || startsAfterBoot(d, t, f) || superseded(d, t, f) {
			continue
		}
		declared := changedKernelSettings(d, t, f.Machine)
		for _, setting := range slices.Sorted(maps.Keys(declared)) {
			content, read := d.In.Workloads.Kernel[workload.KernelSetting{Machine: f.Machine, Name: setting}]
			if read && kernelsettings.InEffect(declared[setting], content) {
				if t.Findings[n].Kernel == nil {
					t.Findings[n].Kernel = map[string]string{}
				}
				t.Findings[n].Kernel[setting] = valueDigest(d, f.Machine, declared[setting])
			}
		}
	}
}

// startsAfterBoot reports whether a finding may only be a pod that starts after a reboot. Programs such as
// kube-proxy overwrite settings at that time.
func startsAfterBoot(d *steps.Decision, t *clusterstate.Trial, f clusterstate.Finding) bool {
	node, _ := core.NodeOf(d.In, f.Machine)
	before := t.Machines[f.Machine].BootID
	return before != "" && before != node.BootID && Age(d, f.Since) < d.In.Timing.Patience
}

// checkKernel adds a finding to the record for each setting that was overwritten during a failure. It returns those
// findings, and the ones that cannot end because their settings were not read.
func checkKernel(d *steps.Decision, t *clusterstate.Trial) (found []clusterstate.Finding) {
	for _, f := range slices.Clone(t.Findings) {
		if len(f.Kernel) == 0 || reverted(f) {
			continue
		}
		if d.In.Seen[f.Machine].Active == nil && runsPods(d, f.Machine) { // An unread config may still have the settings.
			f.Unobserved = true
			found = append(found, f)
			continue
		}
		if f.Kind == workload.Kernel {
			continue
		}
		declared := changedKernelSettings(d, t, f.Machine)
		for _, setting := range slices.Sorted(maps.Keys(f.Kernel)) {
			value, isDeclared := declared[setting]
			content, read := d.In.Workloads.Kernel[workload.KernelSetting{Machine: f.Machine, Name: setting}]
			switch {
			case !isDeclared, f.Kernel[setting] != valueDigest(d, f.Machine, value):
			case !read:
				f.Unobserved = true
				found = append(found, f)
			case !kernelsettings.InEffect(value, content):
				recordOverwrite(t, f, setting)
			}
		}
	}
	for _, f := range t.Findings {
		if f.Kind == workload.Kernel && stillDeclared(d, t, f) {
			f.Unobserved = false
			found = append(found, f)
		}
	}
	return found
}

// recordOverwrite gives the new finding the commit and the timeout of the failure that it stands for.
func recordOverwrite(t *clusterstate.Trial, failure clusterstate.Finding, setting string) {
	f := clusterstate.Finding{
		Machine: failure.Machine, Kind: workload.Kernel, Name: kernelsettings.Key(setting), Symptom: clusterstate.SymptomFails,
		Phase: failure.Phase, Since: failure.Since, Commit: failure.Commit, Parts: slices.Clone(failure.Parts), Edits: failure.Edits,
		Kernel: map[string]string{setting: failure.Kernel[setting]},
	}
	f.Message = diag.Newf("%s %s failed while %s was in effect on %s, and another program has overwritten that setting since",
		failure.Kind, failure.Name, setting, f.Machine)
	if xslices.Find(t.Findings, func(other clusterstate.Finding) bool { return keyOf(other) == keyOf(f) }) == nil {
		t.Findings = append(t.Findings, f)
	}
}

// stillDeclared reports whether a machine's config still has an overwritten setting, as it was during the failure.
// A change of any other setting proves nothing, because the overwritten one is no longer in effect.
func stillDeclared(d *steps.Decision, t *clusterstate.Trial, f clusterstate.Finding) bool {
	for setting, value := range changedKernelSettings(d, t, f.Machine) {
		if f.Kernel[setting] == valueDigest(d, f.Machine, value) {
			return true
		}
	}
	return false
}

// valueDigest is keyed, because it is stored and the value can come from an encrypted patch.
func valueDigest(d *steps.Decision, name, value string) string {
	return shortDigest(d.In.Seen[name].Active.Machine().Security().Token(), value)
}
