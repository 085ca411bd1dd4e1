package recovery

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"golang.org/x/mod/semver"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/connection"
	"ichor.maesh.dev/talos/machineconfig/installation/imagename"
	"ichor.maesh.dev/talos/render"
)

// A restore with Marker.Downgrade undoes a Kubernetes minor upgrade in two steps. The kubelets go
// first, because they may be older than the API server but not newer. The other components follow
// while no etcd runs, so that the old API server never reads what the new one has written, and the
// new one never writes to the snapshot's data.

// factComponents names the components of a downgrade.
const factComponents = "components"

var allComponents = []render.Component{render.APIServer, render.ControllerManager, render.Scheduler, render.Proxy, render.Kubelet}

// downgradesKubelets reports whether a restore with a downgrade has yet to touch the old etcd.
func (m *Marker) downgradesKubelets() bool {
	if m.Downgrade == "" || m.Phase != PhaseLeaving && m.Phase != PhaseConfiguring {
		return false
	}
	return !slices.ContainsFunc(m.Intents, func(i Intent) bool { return i.Action == ActLeave || i.Action == ActReset })
}

// downgradeKubelets sets every kubelet's image, and then lets them start while the API still responds.
// It gives up on a machine in the end, because the status reports a kubelet that stays too new.
func (d *decision) downgradeKubelets() nextStep {
	if !d.m.downgradesKubelets() {
		return nextStep{}
	}
	var waiting nextStep
	for _, m := range d.m.everyone() {
		step := d.downgradeKubelet(m)
		if step.Action != nil {
			return step
		}
		waiting = cmp.Or(waiting, step)
	}
	if d.Driven > d.Timing.Broken {
		return nextStep{}
	}
	return waiting
}

func (d *decision) downgradeKubelet(m Machine) nextStep {
	seen, last := d.Seen[m.Name], d.m.last(ActDowngrade, m.Name)
	if seen.Active == nil || seen.BootID == "" || !strings.EqualFold(seen.UUID, m.UUID) {
		return nextStep{}
	}
	if d.isTooNew(seen, render.Kubelet) {
		step := d.downgrade(m.Name, render.Kubelet)
		if step.Stop != diag.None || d.Driven > d.Timing.Broken && last != nil {
			return nextStep{}
		}
		return step
	}
	kubelet := kubeletOf(seen.Services)
	if last != nil && (started(kubelet) == last.Facts[factKubelet] || kubelet.Healthy != fact.Yes) {
		return wait("waiting for the kubelet on %s to start with %s", m.Name, d.m.Downgrade)
	}
	return nextStep{}
}

// downgradeControlPlane is what must be done until a control plane shows the older version of every component.
func (d *decision) downgradeControlPlane(name string) nextStep {
	if d.m.Downgrade == "" {
		return nextStep{}
	}
	seen := d.Seen[name]
	if seen.Active == nil || seen.BootID == "" {
		return wait("cannot read the config of %s: %s", name, cmp.Or(seen.Problem, "no response"))
	}
	if !slices.ContainsFunc(allComponents, func(c render.Component) bool { return d.isTooNew(seen, c) }) {
		return nextStep{}
	}
	return d.downgrade(name, allComponents...)
}

// isTooNew also checks the stored config, which the machine's next boot would use.
func (d *decision) isTooNew(seen Seen, c render.Component) bool {
	return hasNewerMinor(seen.Active, c, d.m.Downgrade) || hasNewerMinor(seen.Persistent, c, d.m.Downgrade)
}

func hasNewerMinor(provider config.Provider, c render.Component, version string) bool {
	release := imagename.ReleaseOf(render.ImagesOf(provider).Of(c))
	return semver.Compare(semver.MajorMinor(release), semver.MajorMinor(version)) > 0
}

// downgrade sends the call, or repeats it once the last one has had time to show. A repeat is harmless.
func (d *decision) downgrade(name string, components ...render.Component) nextStep {
	seen := d.Seen[name]
	scope := fmt.Sprint(components)
	attempts := 0
	if last := d.m.last(ActDowngrade, name); last != nil && last.Facts[factComponents] == scope && !d.earlier(last) {
		attempts = last.Attempt
		switch {
		case last.Outcome == OutcomeRefused && !neverSent(last):
			return stop("%s rejected Kubernetes %s: %s", name, d.m.Downgrade, last.Message)
		case d.since(last) < d.Timing.Retry:
			return wait("waiting for the config of %s to show Kubernetes %s", name, d.m.Downgrade)
		case last.Outcome == OutcomeOK && attempts >= maxConfigs:
			return stop("%s accepted Kubernetes %s, but its config does not show it", name, d.m.Downgrade).
				With(remedy.Do("check what else changes its config"))
		}
	}
	what := "Kubernetes"
	if len(components) == 1 {
		what = "the " + string(components[0])
	}
	facts := map[string]string{factComponents: scope, factKubelet: started(kubeletOf(seen.Services))}
	step := d.act(ActDowngrade, name, facts, fmt.Sprintf("downgrading %s on %s to %s", what, name, d.m.Downgrade))
	step.Action.Attempt = attempts + 1
	step.Action.Images = map[render.Component]string{}
	for _, c := range components {
		if hasNewerMinor(seen.Active, c, d.m.Downgrade) {
			step.Action.Images[c] = imagename.WithRelease(render.ImagesOf(seen.Active).Of(c), d.m.Downgrade)
		}
	}
	return step
}

// sendDowngrade edits the active config, so that nothing but the images changes.
func (r *Run) sendDowngrade(ctx context.Context, s Session, a *action) error {
	edited, err := render.SetImages(r.seen[a.Machine].Active, a.Images)
	if err != nil {
		return fmt.Errorf("%w: %w", err, connection.ErrNotSent)
	}
	return s.ApplyConfig(ctx, talos.ApplyRequest{Config: edited.Bytes, Mode: talos.ApplyNoReboot})
}
