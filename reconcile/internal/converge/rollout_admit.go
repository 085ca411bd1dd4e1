package converge

import (
	"ichor.maesh.dev/internal/diag"
	"ichor.maesh.dev/reconcile/internal/admit"
	"ichor.maesh.dev/reconcile/internal/upgrade"
	"ichor.maesh.dev/schema"
)

// request describes a step of a machine's config change for its admission.
func (f *roller) request(step admit.Step, name string) admit.Request {
	seen, _ := f.In.Observed(name)
	r := admit.Request{Step: step, Machine: name, Obstacle: upgrade.EtcdImageObjection(f.In, f.Next, name)}
	if r.Obstacle == diag.None && upgrade.TooOldForConfig(seen) {
		r.Obstacle = diag.Newf("the config has documents that need Talos %s, and %s runs %s", seen.Config.NeedsTalos, name, seen.TalosVersion)
	}
	if f.repairs(name) {
		r.Exceptions = append(r.Exceptions, admit.Repair)
	}
	if f.states[name] == configUnstored {
		r.Exceptions = append(r.Exceptions, admit.Started)
	}
	return r
}

func (f *roller) ask(step admit.Step, m *schema.TalosMachine) admit.Verdict {
	return admit.Ask(f.Decision, f.request(step, m.Metadata.Name))
}

// describeRebootWait returns the end of the status of a machine whose reboot is not admitted, or diag.None.
func describeRebootWait(v admit.Verdict) diag.Message {
	if v.Admitted() || v.Reason == admit.ManualReboots || v.Reason == admit.Calendar {
		return v.Message
	}
	return diag.Newf("waiting: %s", v.Message)
}
