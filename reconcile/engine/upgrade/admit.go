package upgrade

import (
	"cmp"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/reconcile/engine/admit"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos/machineconfig/installation/imagename"
)

// askTalos asks for a step of a machine's Talos upgrade. signed may be nil.
func askTalos(d *steps.Decision, step admit.Step, m *schema.TalosMachine, signed *schema.NodeOperation) admit.Verdict {
	name := m.Metadata.Name
	r := admit.Request{Step: step, Machine: name, Signed: signed, TalosVersion: d.In.Seen[name].Config.Installer.Version}
	if signed != nil {
		r.TalosVersion = imagename.ReleaseOf(signed.Image)
	}
	if seen, _ := d.In.Observed(name); !core.ImagesCompared(seen) || seen.BootID == "" {
		r.Obstacle = diag.Newf("cannot compare %s with Git: %s", name, cmp.Or(seen.Config.Problem, seen.Problem, "it is still booting"))
	} else {
		r.Obstacle = unsettledForInstall(d, m, signed != nil)
	}
	if step == admit.SignedTalos {
		r.Refusal = func() diag.Message { return signedObjection(d, m, signed) }
	}
	if signed != nil && hasStarted(d.Next, name, signed) && !hasFailedInstall(d.Next, name) {
		r.Exceptions = append(r.Exceptions, admit.Started)
	}
	staged, _ := configToStage(d, m, signed != nil)
	r.StagesConfig = staged != ""
	return admit.Ask(d, r)
}

// hasStarted reports whether a machine is already being upgraded to an operation's image.
func hasStarted(s *clusterstate.State, name string, signed *schema.NodeOperation) bool {
	n := s.FlightOf(name).Node
	return n != nil && n.Image == signed.Image
}

func askKubernetes(d *steps.Decision, c change) admit.Verdict {
	seen, _ := d.In.Observed(c.machine)
	return admit.Ask(d, admit.Request{Step: admit.Kubernetes, Machine: c.machine, Component: c.component, Obstacle: unsettled(d.Next, c.machine, seen)})
}

// exceptions are those of the flight's calls that the decision cannot derive.
func (n node) exceptions() []core.Exception {
	if n.phase() != preparing {
		return []core.Exception{admit.Started}
	}
	if admit.Overrides(n.signed) {
		return []core.Exception{admit.Override}
	}
	return nil
}
